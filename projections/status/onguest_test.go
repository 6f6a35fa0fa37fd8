package status_test

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/status"
	"github.com/writ-pve/writ/projections/viewtest"
)

// People have voided a lost op, and many ops on its guest have failed since it began. Its request may still arrive.
func TestOpsOnGuestHaveOldOpThatJustEnded(t *testing.T) {
	t.Parallel()
	ledger := storetest.NewMemory("3f9c2ab41d6e4a70")
	began, ended := viewtest.Start, viewtest.Start.Add(time.Hour)
	lost := viewtest.NewStory(t, ledger, viewtest.Nonce(0)).At(began)
	lost.Started()
	lost.Launching()
	for n := range uint64(2 * status.MaxLimit) {
		other := viewtest.NewStory(t, ledger, viewtest.Nonce(n+1)).At(began.Add(time.Minute))
		other.Started()
		other.Failed(op.KindPrecondition, op.EffectNone)
	}
	lost.At(ended)
	lost.Fenced()
	lost.Failed(op.KindNotExecuted, op.EffectNone)
	lost.Voided()
	view := projections.New(ledger, "memory", viewtest.NewMemory(), status.View{}, slog.New(slog.DiscardHandler))
	ops := status.New(view)
	if got, err := ops.OnGuest(t.Context(), 105, ended); err == nil {
		t.Errorf("before the view has caught up: got %d ops, want an error", len(got))
	}
	go func() { _ = view.Run(t.Context()) }()
	if err := view.WaitCaughtUp(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got, err := ops.OnGuest(t.Context(), 105, ended); err != nil || !slices.Equal(got, []op.Nonce{viewtest.Nonce(0)}) {
		t.Errorf("got %v, %v; want the lost op alone", got, err)
	}
}
