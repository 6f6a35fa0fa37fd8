package journal_test

import (
	"context"
	"iter"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// oldReads is a ledger whose reads lack its events for a while. Its appends are current.
type oldReads struct {
	eventstore.Store

	t       *testing.T
	until   time.Time
	appends int
}

func (s *oldReads) node() eventstore.Store {
	if time.Now().Before(s.until) {
		return storetest.Deposed{Store: s.Store}
	}
	return s.Store
}

func (s *oldReads) Head(ctx context.Context, stream eventstore.StreamID) (eventstore.Recorded, error) {
	return s.node().Head(ctx, stream)
}

func (s *oldReads) ReadStream(ctx context.Context, stream eventstore.StreamID, from eventstore.Revision) iter.Seq2[eventstore.Recorded, error] {
	return s.node().ReadStream(ctx, stream, from)
}

func (s *oldReads) Append(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	if s.appends++; s.appends > 20 {
		s.t.Fatal("the writer repeats its lost append without a pause")
	}
	return s.Store.Append(ctx, stream, expected, events...)
}

func TestWritersPauseWhileReadsAreOld(t *testing.T) {
	writers := map[string]func(context.Context, eventstore.Store) error{
		"Journal": func(ctx context.Context, store eventstore.Store) error {
			_, err := open(store).Update(ctx, take("b", 3))
			return err
		},
		"Appender": func(ctx context.Context, store eventstore.Store) error {
			build := func(uint64) ([]byte, error) { return op.Marshal(taken{"b"}) }
			_, err := journal.NewAppender(store, places().Name).Append(ctx, "places", "Taken", build)
			return err
		},
	}

	for name, write := range writers {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				memory := storetest.NewMemory("3f9c2ab41d6e4a70")
				if _, err := open(memory).Update(t.Context(), take("a", 3)); err != nil {
					t.Fatal(err)
				}

				store := &oldReads{Store: memory, t: t, until: time.Now().Add(4 * time.Second)}
				if err := write(t.Context(), store); err != nil {
					t.Fatal(err)
				}
				wantPlaces(t, memory, "a", "b")
			})
		})
	}
}

func TestLossesAtNewRevisionsCostNoPause(t *testing.T) {
	var losses journal.Losses
	for revision := range uint64(3) {
		_ = losses.Note(t.Context(), revision, func(context.Context, time.Duration) error {
			t.Errorf("the loss at revision %d has paused", revision)
			return nil
		})
	}
}
