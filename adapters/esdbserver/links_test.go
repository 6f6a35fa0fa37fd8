package esdbserver_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/EventStore/EventStore-Client-Go/v4/esdb"
	"github.com/EventStore/EventStore-Client-Go/v4/protos/streams"
	"google.golang.org/protobuf/proto"

	"github.com/writ-pve/writ/adapters/esdbserver"
)

func TestLinksByCategoryAndType(t *testing.T) {
	n := withEvents(t, "op-a Started", "open Started", "op-b-c Started", "gate-op Refused", "op-a Ended")
	for want, options := range map[string][]readOption{
		"0@op-a 0@op-b-c 1@op-a":          {ofStream("$ce-op")},
		"0@op-a->0 0@open->1 0@op-b-c->2": {ofStream("$et-Started"), resolvingLinks},
		"1@op-a 0@op-b-c":                 {ofStream("$ce-op"), fromEnd, backwards, count(2)},
		"1@op-a->4":                       {ofStream("$ce-op"), fromRevision(2), resolvingLinks},
		"not-found":                       {ofStream("$ce-op-b")},
	} {
		if got := n.events(t, options...); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if got := n.events(t, ofAll); got != "0 1 2 3 4" {
		t.Errorf("$all has %q, want no links", got)
	}
}

// One server indexes the events as they arrive, and another one all at once.
func TestRebuildGivesTheSameLinks(t *testing.T) {
	store := newSystemStore()
	first := startOver(t, store)
	live := first.subscribe(t, ofStream("$ce-op"), resolvingLinks)
	if got := live.words(1); got != "caught-up" {
		t.Fatalf("before the first event: got %q", got)
	}
	var want []*streams.ReadResp
	for i, gap := range []int{0, 0, 254, 255, 256, 600, 0} { // around the size of a page
		events := []*streams.AppendReq_ProposedMessage{}
		for range gap {
			events = append(events, event("Alive", "{}"))
		}
		first.must(t, "alive-a", anyState, events...)
		first.must(t, fmt.Sprint("op-", i%2), anyState, event("Started", fmt.Sprint(i)))
		m, err := live.Recv()
		if err != nil || m.GetEvent().GetLink().GetStreamRevision() != uint64(i) {
			t.Fatalf("got %v, %v, want link %d", m, err, i)
		}
		want = append(want, m)
	}
	got, err := start(t, esdbserver.Config{Store: store}).read(t, ofStream("$ce-op"), resolvingLinks)
	if err != nil || !slices.EqualFunc(got, want, func(a, b *streams.ReadResp) bool { return proto.Equal(a, b) }) {
		t.Errorf("after a rebuild: got %v, %v\nwant %v", got, err, want)
	}
}

func TestConsumerGroupErrorsNameTheDatabase(t *testing.T) {
	conf, err := esdb.ParseConnectionString("esdb://" + writable(t).addr + "?tls=false")
	if err != nil {
		t.Fatal(err)
	}
	client, err := esdb.NewClient(conf)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	ctx := t.Context()
	_, listed := client.ListAllPersistentSubscriptions(ctx, esdb.ListPersistentSubscriptionsOptions{})
	for call, err := range map[string]error{
		"list":            listed,
		"create for $all": client.CreatePersistentSubscriptionToAll(ctx, "g", esdb.PersistentAllSubscriptionOptions{}),
		"create":          client.CreatePersistentSubscription(ctx, "$ce-op", "g", esdb.PersistentStreamSubscriptionOptions{}),
	} {
		if said := fmt.Sprint(err); !strings.Contains(said, "no consumer groups") || !strings.Contains(said, "KurrentDB") {
			t.Errorf("%s: got %v", call, err)
		}
	}
}
