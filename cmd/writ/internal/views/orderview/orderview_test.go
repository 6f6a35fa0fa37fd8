//go:build slow || long

package orderview_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/writ-pve/writ/cmd/writ/internal/views/orderview"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/viewtest"
)

// A pausedView commits nothing while a test holds its permit.
type pausedView struct {
	projections.ViewStore

	permit chan struct{}
}

func (v pausedView) Commit(ctx context.Context, b projections.Batch) error {
	v.permit <- struct{}{}
	defer func() { <-v.permit }()
	return v.ViewStore.Commit(ctx, b)
}

func TestLaterEventDropsStoredStatus(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, view := storetest.NewMemory("3f9c2ab41d6e4a70"), pausedView{viewtest.NewMemory(), make(chan struct{}, 1)}
		runner := projections.New(store, "memory", view, orderview.New(store), slog.New(slog.DiscardHandler))
		go func() { _ = runner.Run(t.Context()) }()
		n := viewtest.Nonce(1)
		want := func(when string, outcome request.Outcome) {
			t.Helper()
			synctest.Wait()
			if got := orderview.Reader(runner, store)(t.Context(), []op.Nonce{n})[n].Status.Outcome; got != outcome {
				t.Errorf("%s: got %q, want %q", when, got, outcome)
			}
		}
		writ := viewtest.NewStory(t, store, n)
		writ.Started()
		want("while it runs", "")
		writ.Failed(op.KindPrecondition, op.EffectNone)
		want("after a failure", request.OutcomeFailed)

		view.permit <- struct{}{}
		writ.Started()
		want("while the view lacks the next attempt", "")
		<-view.permit
		want("during the next attempt", "")
		writ.Launching()
		writ.Running("UPID:x")
		writ.Succeeded()
		want("after a success", request.OutcomeSucceeded)

		writ.Write(op.TypeFailed, []byte("{}"))
		want("after damage", "")
		if lag := runner.Lag(); !lag.CaughtUp {
			t.Errorf("the damage has stopped the view: %v", lag.Err)
		}
	})
}

func TestLaggingViewDoesNotHideLateNo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, view := storetest.NewMemory("3f9c2ab41d6e4a70"), pausedView{viewtest.NewMemory(), make(chan struct{}, 1)}
		runner := projections.New(store, "memory", view, orderview.New(store), slog.New(slog.DiscardHandler))
		go func() { _ = runner.Run(t.Context()) }()
		n := viewtest.Nonce(1)
		read := func() map[op.Nonce]request.Ended {
			synctest.Wait()
			return orderview.Reader(runner, store)(t.Context(), []op.Nonce{n})
		}

		writ := viewtest.NewStory(t, store, n)
		writ.Started()
		writ.Launching()
		writ.Failed(op.KindRejected, op.EffectNone)
		if len(read()) != 1 {
			t.Fatal("the failed order has no stored status")
		}

		view.permit <- struct{}{}
		if err := journal.RecordLateNo(t.Context(), store, clocktest.Clock{}, op.LateNo{Header: writ.Header(), By: "bob"}); err != nil {
			t.Error(err)
		}
		if len(read()) != 0 {
			t.Error("while the view lacks the no: got the outdated status, want none")
		}

		<-view.permit
		if got := read()[n].Status.LateNoes; len(got) != 1 {
			t.Errorf("once the view is current: got the late noes %v, want bob's", got)
		}
	})
}
