//go:build slow || long

package service

import (
	"context"
	"iter"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/recoveryqueue"
	"github.com/writ-pve/writ/projections/viewtest"
)

// A lateFeed delays events, as a network does.
type lateFeed struct {
	eventstore.Store
	late time.Duration
}

func (l lateFeed) Subscribe(ctx context.Context, after eventstore.Cursor, f eventstore.Filter) iter.Seq2[eventstore.Notice, error] {
	return func(yield func(eventstore.Notice, error) bool) {
		for n, err := range l.Store.Subscribe(ctx, after, f) {
			if n.Kind == eventstore.NewEvent {
				_ = clock.System{}.Wait(ctx, l.late)
			}
			if !yield(n, err) {
				return
			}
		}
	}
}

// After a takeover, recovery must see everything that is in flight. Here the standby's view lags behind.
func TestTakeoverSeesOpsThatViewLacks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(context.Background())
		m := storetest.NewMemory("3f9c2ab41d6e4a70")
		feed := projections.New(lateFeed{m, 300 * time.Millisecond}, "memory",
			viewtest.NewMemory(), &recoveryqueue.Queue{}, slog.New(slog.DiscardHandler))
		ended := make(chan struct{})
		go func() { defer close(ended); _ = feed.Run(ctx) }()
		pending := recoveryqueue.InFlight(feed)
		if _, err := pending(ctx); err != nil { // caught up
			t.Fatal(err)
		}
		n := op.Nonce("6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e")
		o := op.New("3f9c2ab41d6e4a70", n)
		target := op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}
		var claim op.Claim
		rec, _, err := o.Propose(&op.Started{
			Header: op.Header{
				OpID: op.OpID(n, 1, claim), Nonce: n, Attempt: 1, Class: op.GuestDestroy,
				Target: target, Agent: "lab", Instance: "a", Epoch: 1, At: time.Now().UTC(),
			},
			Claim: claim, Intent: op.Intent{Class: op.GuestDestroy, Target: target}, Envelope: []byte("x"),
			PayloadSHA256: op.DigestOf([]byte("x")), Role: "operator", Signers: nil, PolicySerial: 1,
		})
		if err != nil {
			t.Fatal(err)
		}
		if done := journal.AppendRecord(ctx, m, n.Stream(), rec); done.Outcome != journal.AppendOK {
			t.Fatal(done.Err)
		}
		who := journal.Identity{Site: gate.Site{Agent: "lab", Ledger: "3f9c2ab41d6e4a70"}, Instance: "b"}
		if _, err := leader.TakeOver(ctx, m, who, clock.System{}); err != nil {
			t.Fatal(err)
		}
		got, err := pending(ctx)
		if err != nil || len(got) != 1 {
			t.Errorf("in flight after the takeover: got %v, %v; want the recorded op", got, err)
		}
		cancel()
		<-ended
	})
}
