package engine_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// wantObstacles compares the attempt, the cause and the ending of each obstacle on record.
func (w *world) wantObstacles(n op.Nonce, want ...string) {
	w.t.Helper()
	var got []string
	for rec, err := range w.memory.ReadStream(w.t.Context(), eventstore.StreamID(journal.ObstaclePrefix+n), 0) {
		var e journal.ObstacleFound
		if err == nil && op.Unmarshal(rec.Data, &e) == nil {
			got = append(got, fmt.Sprintf("%d %s %s", e.Attempt, e.Cause, e.Ends))
		}
	}

	if !slices.Equal(got, want) {
		w.t.Errorf("obstacles: got %q, want %q", got, want)
	}
}

// withUnclearOp submits an op whose task fails, and whose target proves nothing.
func withUnclearOp(w *world) op.Nonce {
	task("failed", false)(w)
	w.host.Finding = found(op.EffectUnknown, "it was restored")
	d := order(web3())
	w.wantOutcome(w.runToEnd(signed(w.t, d)), job.Indeterminate)
	return d.Nonce
}

func TestLeaderRecordsOnceThatAnOpNeedsPeople(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		n := withUnclearOp(w)
		answer := settling(w, n, as("failed", op.EffectUnknown), person("alice"))

		pass(10 * time.Second)
		w.wantObstacles(n, "1 unclear people")

		w.stop()
		w.start(recovering(w))
		pass(20 * time.Minute)
		w.wantObstacles(n, "1 unclear people")

		w.wantTypes(n, op.TypeStarted, op.TypeLaunching, op.TypeTaskRunning)
		w.wantOutcome(w.engine.Resolve(t.Context(), answer, "test"), job.Failed)
	})
}

func TestRecordFollowsANodeThatFallsSilentAndReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.stop()
		w.start(recovering(w))
		w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
			return h.StartTask(l, host.Task{Phase: host.TaskActive}), nil
		}

		first, second := order(web3()), another("second")
		w.engine.RunSignedJob(t.Context(), signed(t, first))
		pass(time.Second)
		w.engine.RunSignedJob(t.Context(), signed(t, second))
		pass(time.Minute)
		w.wantObstacles(first.Nonce)
		w.wantObstacles(second.Nonce)

		w.host.Do(func(h *hosttest.Host) { h.Failures["Task"] = 1000 })
		pass(45 * time.Second)
		w.host.Do(func(h *hosttest.Host) { h.Failures["Task"] = 0 })
		pass(time.Minute)
		w.wantObstacles(first.Nonce, "1 unreachable after-repair", "1 running itself")
		w.wantObstacles(second.Nonce, "1 queued after-repair", "1 queued itself")
	})
}

func TestFailedObstacleIsRepeatedAndHoldsNothingUp(t *testing.T) {
	for _, heals := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			w.store.Change(func(f *storetest.Faulty) {
				f.OnAppend = func(c storetest.AppendCall) storetest.Fault {
					if c.Events[0].Type == journal.TypeObstacleFound {
						return storetest.Lost
					}
					return 0
				}
			})

			n := withUnclearOp(w)
			pass(time.Minute)
			w.wantObstacles(n)

			if heals {
				w.store.Change(func(f *storetest.Faulty) { f.OnAppend = nil })
				pass(10 * time.Second)
				w.wantObstacles(n, "1 unclear people")
			}
			w.wantOutcome(settleAsFailed(w, n, op.EffectUnknown), job.Failed)
		})
	}
}

func TestNoObstacleIsRecordedDuringAHalt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var skew atomic.Int64
		w := newWorld(t, func(c *setup) {
			c.RollbackDetection.HostTime = func(context.Context) (time.Time, error) {
				return time.Now().Add(time.Duration(skew.Load())), nil
			}
		})
		n := withUnclearOp(w)

		skew.Store(int64(time.Hour))
		if err := w.engine.CheckClock(t.Context()); err == nil {
			t.Fatalf("got %v, want a halt", err)
		}
		pass(5 * time.Minute)
		w.wantObstacles(n)

		skew.Store(0)
		pass(2 * time.Minute)
		w.wantObstacles(n, "1 unclear people")
	})
}
