package esdbserver_test

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/writ-pve/writ/adapters/esdbserver"
)

func TestOpenReadsAreLimited(t *testing.T) {
	n := start(t, esdbserver.Config{Store: newSystemStore(), MaxReads: 2, MaxReadsSetting: "limits.subscribers"})
	n.subscribe(t, ofAll)
	for range 5 { // each returns its slot
		if _, err := n.read(t, ofAll); err != nil {
			t.Fatal(err)
		}
	}

	n.subscribe(t, ofAll)
	for _, options := range [][]readOption{{ofAll}, {ofAll, subscribing}} {
		_, err := n.read(t, options...)
		if status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "limits.subscribers") {
			t.Fatalf("got %v, want RESOURCE_EXHAUSTED with the setting", err)
		}
	}
}
