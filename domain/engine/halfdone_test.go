package engine_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
)

// Something that the task began may still act, so no other op gets the target.
func TestOpStaysInFlightWhileTargetIsInUse(t *testing.T) {
	for effect, want := range map[op.Effect]job.Outcome{
		op.EffectPartial: job.Failed, op.EffectDone: job.Succeeded, op.EffectNone: job.Failed,
	} {
		t.Run(string(effect), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.stop()
				w.start(recovering(w))
				task("unexpected status", false)(w)
				w.host.Finding = found(effect, "seen")
				w.host.Finding.MayStillAct = true
				d := order(web3())
				w.wantOutcome(w.runToEnd(signed(t, d)), job.Indeterminate)
				got := w.runToEnd(signed(t, another("rival")))
				w.wantOutcome(got, job.Failed)
				if !strings.Contains(got.Detail, "may still act") || w.host.LaunchCount() != 1 {
					t.Errorf("another op: got %q and %d launches, want the target blocked", got.Detail, w.host.LaunchCount())
				}
				w.host.Do(func(h *hosttest.Host) { h.Finding = found(effect, "seen") })
				pass(10 * time.Minute)
				ended := w.engine.Status(context.Background(), d.Nonce)
				w.wantOutcome(ended, want)
				if want == job.Failed && ended.Failure.Effect != effect {
					t.Errorf("got effect %s, want %s", ended.Failure.Effect, effect)
				}
			})
		})
	}
}

// The forgotten task may still be running.
func TestHalfDoneOpWithForgottenTaskStaysInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
			return h.StartTask(l, host.Task{Phase: host.TaskForgotten}), nil
		}
		w.host.Finding = found(op.EffectPartial, "a volume is gone")
		w.wantOutcome(w.runToEnd(signed(t, order(web3()))), job.Indeterminate)
		w.wantOutcome(w.runToEnd(signed(t, another("rival"))), job.Failed)
		if w.host.LaunchCount() != 1 {
			t.Errorf("launches: got %d, want the rival kept away", w.host.LaunchCount())
		}
	})
}

// If the VMID is reused at once, its new guest has no identity at first.
func TestProbeWaitsWhileTargetIsBeingChanged(t *testing.T) {
	for name, tt := range map[string]struct {
		looks int // until it is decided
		want  job.Outcome
	}{
		"decided at the third look": {3, job.Succeeded},
		"never decided":             {1 << 20, job.Indeterminate},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				looks := 0
				w.host.OnProbe = func(string) {
					looks++
					w.host.Finding = &host.Finding{
						Transient: true, Evidence: op.Evidence{Effect: op.EffectUnknown, Reasons: []string{"no marks"}},
					}
					if looks >= tt.looks {
						w.host.Finding = found(op.EffectDone, "another guest")
					}
				}
				began := time.Now()
				w.wantOutcome(w.runToEnd(signed(t, order(web3()))), tt.want)
				if took := time.Since(began); took > 20*time.Second {
					t.Errorf("took %s, want no more than 20s", took)
				}
			})
		})
	}
}

func TestTaskThatNeverStartedHasNoEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		task("unexpected status", false)(w)
		w.host.Finding = &host.Finding{
			NeverStarted: true, Evidence: op.Evidence{Effect: op.EffectNone, Reasons: []string{"its log is empty"}},
		}
		d := order(web3())
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Failed)
		if f := w.op(d.Nonce).Failed; f.Kind != op.KindNotExecuted || f.Effect != op.EffectNone {
			t.Errorf("got %s, effect %s; want %s, which tells callers to submit it again", f.Kind, f.Effect, op.KindNotExecuted)
		}
	})
}
