package projections_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/viewtest"
)

// A gatedView delays its reads until its gate is closed, if it has one.
type gatedView struct {
	projections.ViewStore

	gate chan struct{}
}

func (v *gatedView) Get(ctx context.Context, key string) ([]byte, bool, error) {
	if v.gate != nil {
		<-v.gate
	}
	return v.ViewStore.Get(ctx, key)
}

func TestSecondRunOnlyTrustsStoredCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, view := storetest.NewMemory(ledger), &gatedView{ViewStore: viewtest.NewMemory()}
		last := grow(t, store, 0, 5)
		r := projections.New(store, "memory", view, newTally(), quiet())

		ctx, stop := context.WithCancelCause(t.Context())
		go func() { _ = r.Run(ctx) }()
		synctest.Wait()
		halted := errors.New("the disk is full")
		stop(halted)
		synctest.Wait()
		if err := r.WaitCaughtUp(t.Context()); !errors.Is(err, halted) {
			t.Errorf("between the runs: got %v, want the cause", err)
		}

		view.ViewStore, view.gate = viewtest.NewMemory(), make(chan struct{}) // all commits are lost
		defer start(t, r)()
		synctest.Wait()
		if _, isAhead := r.Lag().Applied.Position(); isAhead || r.Lag().CaughtUp {
			t.Errorf("before the checkpoint is read: got %+v, want no progress", r.Lag())
		}

		close(view.gate)
		if err := r.WaitFor(t.Context(), last); err != nil {
			t.Fatal(err)
		}
		holds(t, view, all(5))
	})
}
