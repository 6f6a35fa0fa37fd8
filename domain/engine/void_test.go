package engine_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
)

func TestVoid(t *testing.T) {
	ctx := context.Background()
	succeed := func(w *world, sub job.Submission) { w.runToEnd(sub) }
	tests := map[string]struct {
		before func(w *world, sub job.Submission)
		want   job.Outcome
		events string
	}{
		"never seen": {func(*world, job.Submission) {}, job.Voided, "OpVoided"},
		"failed without effect": {func(w *world, sub job.Submission) {
			w.host.Launcher = func(*hosttest.Host, *op.Launching) (string, error) { return "", host.Definite(errors.New("no")) }
			w.runToEnd(sub)
		}, job.Voided, "OpStarted OpLaunching OpFailed OpVoided"},
		"voided before": {func(w *world, sub job.Submission) {
			w.engine.Void(ctx, order(web3()).Nonce, op.No{By: "bob", Reason: "first"})
		}, job.Voided, "OpVoided"},
		"applied": {succeed, job.Succeeded, "OpStarted OpLaunching OpTaskRunning OpSucceeded"},
		"in flight": {func(w *world, sub job.Submission) {
			w.host.Launcher = timeout
			w.runToEnd(sub)
		}, job.InFlight, "OpStarted OpLaunching"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				d := order(web3())
				tt.before(w, signed(t, d))
				launched := w.host.LaunchCount()
				w.wantOutcome(w.engine.Void(ctx, d.Nonce, op.No{By: "alice", Reason: "ticket closed"}), tt.want)
				w.wantTypes(d.Nonce, strings.Fields(tt.events)...)
				if tt.want != job.Voided {
					return
				}
				got := w.runToEnd(signed(t, d))
				w.wantOutcome(got, job.RefusedByGate)
				if got.Reason != gate.NonceSpent || w.host.LaunchCount() != launched {
					t.Errorf("delivered after it was voided: got %s, %d launches", got.Reason, w.host.LaunchCount()-launched)
				}
			})
		})
	}
}

func TestVoidRacesWithSubmission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for range 50 {
			w := newWorld(t)
			d := order(web3())
			var wg sync.WaitGroup
			var ran, voided job.Answer
			wg.Go(func() { ran = w.runToEnd(signed(t, d)) })
			wg.Go(func() {
				voided = w.engine.Void(context.Background(), d.Nonce, op.No{By: "alice", Reason: "changed my mind"})
			})
			wg.Wait()
			effects := w.host.Effects[d.Nonce]
			switch voided.Outcome { //nolint:exhaustive // voided or not
			case job.Voided:
				if effects != 0 || (ran.Outcome != job.RefusedByGate && ran.Outcome != job.Voided) {
					t.Fatalf("voided, yet it had %d effects and was answered %s", effects, ran.Outcome)
				}
			default:
				if effects != 1 || ran.Outcome != job.Succeeded {
					t.Fatalf("not voided (%s), yet it had %d effects and was answered %s", voided.Outcome, effects, ran.Outcome)
				}
			}
			w.stop()
		}
	})
}

func TestVoidOfUnknownOutcomeIsUnavailable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		d := order(web3())
		failed := false
		w.store.OnAppend = func(c storetest.AppendCall) storetest.Fault {
			if failed || c.Events[0].Type != op.TypeVoided {
				return 0
			}
			failed = true
			return storetest.DoneButFailed
		}
		got := w.engine.Void(context.Background(), d.Nonce, op.No{By: "alice", Reason: "ticket closed"})
		w.wantOutcome(got, job.Unavailable)
		if strings.Contains(got.Detail, string(d.Nonce)) {
			t.Error("the answer shows the whole nonce")
		}
		w.wantOutcome(w.engine.Void(context.Background(), d.Nonce, op.No{By: "alice", Reason: "ticket closed"}), job.Voided)
		w.wantTypes(d.Nonce, op.TypeVoided)
	})
}
