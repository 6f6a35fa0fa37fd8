package projections_test

import (
	"context"
	"errors"
	"iter"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/viewtest"
)

// A backlog has events that its subscriptions never deliver. Reading each takes a while, and an error may follow the last.
type backlog struct {
	eventstore.Store

	events int
	each   time.Duration
	err    error
}

func (b backlog) ReadAll(ctx context.Context, _ eventstore.Cursor, _ eventstore.Filter) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		for i := range b.events {
			select {
			case <-time.After(b.each):
			case <-ctx.Done():
			}
			if !yield(eventstore.Recorded{Stream: "s0", Position: eventstore.Position(i + 1)}, ctx.Err()) {
				return
			}
		}
		if b.err != nil {
			yield(eventstore.Recorded{}, b.err)
		}
	}
}

type counter struct{ *tally }

func (counter) Apply(ctx context.Context, view *projections.Changes, _ projections.Event) error {
	n, err := projections.Row[int](ctx, view, "count")
	view.SetValue("count", n+1)
	return err
}

func TestCurrentReadIsCompleteOrFailsInTime(t *testing.T) {
	const patience, behind = 3 * time.Second, `"tally" is far behind`
	for name, c := range map[string]struct {
		ledger backlog
		want   string // in the error
	}{
		"many events":      {backlog{events: projections.MaxMissing}, ""},
		"too many events":  {backlog{events: projections.MaxMissing + 1}, behind},
		"a slow ledger":    {backlog{events: 100, each: time.Second}, behind},
		"a silent ledger":  {backlog{events: 1, each: time.Hour}, "deadline exceeded"},
		"a failing ledger": {backlog{events: 2, err: errors.New("disk")}, "disk"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c.ledger.Store = storetest.NewMemory(ledger)
			r := projections.New(c.ledger, "memory", viewtest.NewMemory(), counter{newTally()}, quiet())
			r.LimitWaits(patience)
			go func() { _ = r.Run(t.Context()) }()
			wantAll := func(view projections.ViewReader, _ eventstore.Cursor) error {
				if n, err := projections.Row[int](t.Context(), view, "count"); n != c.ledger.events || err != nil || c.ledger.err != nil {
					t.Errorf("%s: the reader got an incomplete view: %d events, %v", name, n, err)
				}
				return nil
			}
			began := time.Now()
			err := r.ReadCurrent(t.Context(), wantAll)
			if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) || time.Since(began) > patience {
				t.Errorf("%s: got %v after %s, want %q", name, err, time.Since(began), c.want)
			}
			if err := r.AwaitCurrent(t.Context(), wantAll); !errors.Is(err, c.ledger.err) {
				t.Errorf("%s: without limits, got %v, want %v", name, err, c.ledger.err)
			}
		})
	}
}
