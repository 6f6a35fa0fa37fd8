//go:build slow || long

package keyview

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/viewtest"
)

// A laggingStore delivers nothing to a subscriber that has caught up.
type laggingStore struct{ eventstore.Store }

func (s laggingStore) Subscribe(ctx context.Context, after eventstore.Cursor, f eventstore.Filter) iter.Seq2[eventstore.Notice, error] {
	return func(yield func(eventstore.Notice, error) bool) {
		for n, err := range s.Store.Subscribe(ctx, after, f) {
			if !yield(n, err) {
				return
			}
			if n.Kind == eventstore.CaughtUp {
				<-ctx.Done()
			}
		}
	}
}

func TestLastUsesAreRightHoweverFarTheViewLags(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2027, 1, n, 0, 0, 0, 0, time.UTC) }
	started := func(nonce op.Nonce, on int, key string) op.Started {
		return op.Started{Header: op.Header{Nonce: nonce, Attempt: 1, At: day(on)}, Signers: []op.Signer{{Person: "alice", Key: key}}}
	}
	events := []struct {
		prefix, typ string
		data        any
	}{
		{op.StreamPrefix, op.TypeStarted, started("a", 1, "laptop")},
		{request.StreamPrefix, request.TypeApproved, request.Approved{Header: request.Header{Nonce: "b", At: day(2)}, Key: "phone"}},
		{op.StreamPrefix, op.TypeStarted, started("b", 16, "phone")}, // after the recycle bin
		{op.StreamPrefix, op.TypeStarted, started("c", 17, "laptop")},
	}
	want := map[string]time.Time{"phone": day(2), "laptop": day(17)}
	for applied := range events {
		synctest.Test(t, func(t *testing.T) {
			store := storetest.NewMemory("3f9c2ab41d6e4a70")
			view := projections.New(laggingStore{store}, "memory", viewtest.NewMemory(), View{}, slog.New(slog.DiscardHandler))
			for i, e := range events {
				data, err := op.Marshal(e.data)
				if err == nil {
					event := eventstore.Proposed{ID: eventstore.EventID{byte(i + 1)}, Type: e.typ, Data: data, Metadata: []byte("{}")}
					_, err = store.Append(t.Context(), eventstore.StreamID(fmt.Sprint(e.prefix, i)), eventstore.NoStream(), event)
				}
				if err != nil {
					t.Fatal(err)
				}
				if i == applied {
					go func() { _ = view.Run(t.Context()) }()
					synctest.Wait()
				}
			}
			if got, err := LastUses(t.Context(), view); err != nil || !maps.EqualFunc(got, want, time.Time.Equal) {
				t.Errorf("with %d events in the view: got %v, %v", applied+1, got, err)
			}
		})
	}
}
