package esdbserver_test

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/writ-pve/writ/adapters/esdbserver"
)

func TestRestoredLedgerRefusesSubscriptionsFromBeyondItsEnd(t *testing.T) {
	store := newSystemStore()
	n := start(t, esdbserver.Config{Store: store, Writer: store, RestoredAt: time.Date(2026, 5, 4, 12, 0, 0, 0, time.UTC)})
	n.must(t, "op-a", noStream, event("Started", "x"))
	end, err := store.Newest(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	for _, options := range [][]readOption{
		{ofAll},
		{ofAll, fromEnd},
		{ofAll, fromPosition(uint64(end))},
		{ofStream("$ce-op")},
		{ofStream("$ce-op"), fromEnd},
		{ofStream("$ce-op"), fromRevision(0)},
		{ofStream("$et-Ended")},
		{ofStream("$et-Ended"), fromEnd},
		{ofStream("op-a"), fromRevision(7)},
	} {
		n.subscribe(t, options...)
	}

	for name, options := range map[string][]readOption{
		"$all":     {ofAll, fromPosition(uint64(end) + 1)},
		"links":    {ofStream("$ce-op"), fromRevision(1)},
		"no links": {ofStream("$et-Ended"), fromRevision(0)},
	} {
		call, err := n.streams.Read(t.Context(), readRequest(append(options, subscribing)...))
		if err == nil {
			_, err = call.Recv()
		}
		if status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), "restored at 2026-05-04T12:00:00Z") {
			t.Errorf("%s: got %v, want INVALID_ARGUMENT with the restore", name, err)
		}
	}
}
