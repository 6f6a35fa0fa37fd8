package esdbserver_test

import (
	"strings"
	"testing"

	"github.com/EventStore/EventStore-Client-Go/v4/esdb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestStreamsOfOtherProjectionsAreRefused(t *testing.T) {
	n := writable(t)
	n.must(t, "op-1", noStream, event("OpFailed", "x"))
	n.must(t, "open", noStream, event("OpFailedAgain", "y"))
	conf, err := esdb.ParseConnectionString("esdb://" + n.addr + "?tls=false")
	if err != nil {
		t.Fatal(err)
	}
	client, err := esdb.NewClient(conf)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for stream, hint := range map[string]string{
		"$category-op": `stream prefix "op-"`, "$bc-1": "$correlationId", "$streams": "revision 0",
	} {
		if _, err := client.SubscribeToStream(t.Context(), stream, esdb.SubscribeToStreamOptions{}); err == nil ||
			!strings.Contains(err.Error(), hint) {
			t.Errorf("subscribe to %s: got %v, want the hint %s", stream, err, hint)
		}
		if _, err := n.read(t, ofStream(stream)); status.Code(err) != codes.InvalidArgument {
			t.Errorf("read %s: got %v", stream, err)
		}
	}
	for _, hinted := range []readOption{filtered("stream", 32, 1, prefix("op-")), filtered("type", 32, 1, pattern("^OpFailed$"))} {
		if got := n.subscribe(t, ofAll, hinted).words(3); got != "x checkpoint caught-up" {
			t.Errorf("with the filter of a hint: got %q", got)
		}
	}
	n.must(t, "$ce-own", noStream, event("T", "z"))
	if got := n.subscribe(t, ofStream("$ce-own")).words(2); got != "z caught-up" {
		t.Errorf("a stream that a client has written: got %q", got)
	}
}
