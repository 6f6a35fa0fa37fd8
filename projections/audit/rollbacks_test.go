package audit_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/projections/audit"
)

func TestEachRollbackHasItsPrecedingSealAndAudience(t *testing.T) {
	t.Parallel()
	store := storetest.NewMemory("3f9c2ab41d6e4a70")
	hour := func(n int) time.Time { return time.Date(2026, 5, 4, n, 0, 0, 0, time.UTC) }
	for n := 1; n <= 12; n++ {
		stream, kind, event := seal.Stream, seal.TypeSealed, any(seal.Sealed{At: hour(n)})
		if n%5 == 0 {
			stream, kind, event = op.LedgerStream, op.TypeRollbackAccepted, op.RollbackAccepted{At: hour(n), Audience: fmt.Sprint("from", n)}
		}

		data := func(uint64) ([]byte, error) { return op.Marshal(event) }
		if _, err := journal.NewAppender(store, stream).Append(t.Context(), "test", kind, data); err != nil {
			t.Fatal(err)
		}
	}

	read, err := audit.ReadRollbacks(t.Context(), store)
	if err != nil {
		t.Fatal(err)
	}
	var replayed audit.RollbackLog
	for e, err := range store.ReadAll(t.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
		if err != nil {
			t.Fatal(err)
		}
		replayed.Observe(&e)
	}

	for n := 1; n <= 12; n++ {
		order := request.Timeline{OrderedAt: hour(n).Add(-time.Minute), ExpiresAt: hour(n)}
		if want := n%5 == 0; read.MayHaveRun(order) != want || replayed.MayHaveRun(order) != want {
			t.Errorf("order that expires at %d: read %t, replayed %t, want %t", n, read.MayHaveRun(order), replayed.MayHaveRun(order), want)
		}
	}
	for audience, want := range map[string]bool{"lab/3f9c2ab41d6e4a70": true, "lab/from5": true, "lab/from10": false} {
		if got := read.MayHaveRun(request.Timeline{Audience: audience}); got != want {
			t.Errorf("file for %s: got %t, want %t", audience, got, want)
		}
	}
}
