package engine_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// endedByOther records that another instance has ended the attempt without effect.
func endedByOther(w *world, n op.Nonce) {
	w.t.Helper()
	o := w.op(n)
	h := o.Started.Header
	h.Instance, h.At = "node-slow", o.Since
	appendEvent(w, &o, &op.Failed{Header: h, Kind: op.KindInterrupted, Effect: op.EffectNone, Message: "nothing was sent"})
}

// The op ends while recovery waits for the host.
func TestRecoveryDoesNotFenceEndedOp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		d := leftLaunching(w)
		w.forgetLog()
		answered := make(chan struct{})
		w.host.Searcher = finds(host.TaskSearch{Complete: true})
		w.host.HoldSearches = answered
		w.start(recovering(w))
		<-w.engine.Ready()
		pass(time.Second)
		endedByOther(w, d.Nonce)
		w.host.Do(func(h *hosttest.Host) { h.HoldSearches = nil }) // for others
		close(answered)
		pass(10 * time.Second)
		if w.host.FenceCount() != 0 {
			t.Errorf("fences: got %d, want none", w.host.FenceCount())
		}
		w.logMu.Lock()
		if log := w.log.String(); strings.Contains(log, `"ERROR"`) {
			t.Errorf("an op that has ended well is no error: %s", log)
		}
		w.logMu.Unlock()
		w.host.Do(func(h *hosttest.Host) { h.Launcher = nil })
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Succeeded)
	})
}

func TestNextAttemptIsNotBlockedByEarlierOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		d := leftLaunching(w)
		w.host.Failures["FindTasks"] = 1 << 30
		w.start(recovering(w))
		for len(w.engine.Unresolved()) == 0 {
			pass(time.Second)
		}
		endedByOther(w, d.Nonce)
		w.host.Do(func(h *hosttest.Host) { h.Launcher = nil })
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Succeeded)
	})
}

// The recovery has read an earlier attempt than the one that runs when it goes on.
func TestStaleRecoveryKeepsNextAttemptLive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		d := dieAt(w, op.TypeLaunching)
		all, slow, read := []op.Nonce{d.Nonce}, make(map[eventstore.StreamID]bool), make(chan struct{})
		for i := range 20 { // more than are read at a time
			n := nonce(fmt.Sprint("slow to read ", i))
			all, slow[eventstore.StreamID(n.Stream())] = append(all, n), true
		}
		w.start(func(c *setup) {
			c.Store = unreadable{c.Store, slow, func(ctx context.Context) error {
				select {
				case <-read:
					return eventstore.ErrStreamNotFound
				case <-ctx.Done():
					return ctx.Err()
				}
			}}
			c.Pending = func(context.Context) ([]op.Nonce, error) { return all, nil }
		})
		pass(time.Second)
		endedByOther(w, d.Nonce)
		w.host.Do(func(h *hosttest.Host) { h.Launcher = timeout })
		w.wantOutcome(w.engine.RunSignedJob(context.Background(), signed(t, d)), job.InFlight)
		pass(time.Minute) // the recovery goes on
		close(read)
		<-w.engine.Ready()
		w.wantOutcome(w.engine.Wait(context.Background(), d.Nonce), job.Indeterminate)
		second := another("second")
		w.wantOutcome(w.runToEnd(signed(t, second)), job.Failed)
		if w.host.LaunchCount() != 1 {
			t.Errorf("launches: got %d, want 1", w.host.LaunchCount())
		}
	})
}

// Its end can't be recorded for a while.
func TestUnannouncedOpDelaysNoLaunch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		d := dieAt(w, op.TypeLaunching)
		lose := losesAppends(w)
		lose(func(s eventstore.StreamID) bool { return s == eventstore.StreamID(d.Nonce.Stream()) })
		w.start(recovering(w))
		second := another("second")
		w.wantOutcome(w.runToEnd(signed(t, second)), job.Succeeded)
		w.wantTypes(d.Nonce, op.TypeStarted)
		lose(toNone)
		pass(time.Minute)
		w.wantTypes(d.Nonce, op.TypeStarted, op.TypeFailed)
	})
}

// losesAppends loses appends to the streams that the returned function was last given.
func losesAppends(w *world) func(to func(eventstore.StreamID) bool) {
	w.t.Helper()
	var lost atomic.Pointer[func(eventstore.StreamID) bool]
	w.store.OnAppend = func(c storetest.AppendCall) storetest.Fault {
		if to := lost.Load(); to != nil && (*to)(c.Stream) {
			return storetest.Lost
		}
		return 0
	}
	return func(to func(eventstore.StreamID) bool) { lost.Store(&to) }
}

func toAll(eventstore.StreamID) bool  { return true }
func toNone(eventstore.StreamID) bool { return false }

// leadsAgain returns an instance that leads again and still runs a job of its first term. Another instance
// led in between.
func leadsAgain(t *testing.T, during func(a *world) signedop.Document) (a *world, d signedop.Document) {
	t.Helper()
	a = newWorld(t)
	a.stop()
	lose := losesAppends(a)
	a.start(sharing(a))
	pass(2 * lease)
	d = during(a)
	lose(func(s eventstore.StreamID) bool { return s == eventstore.StreamID(op.AliveStream("lab")) })
	b := newWorldOver(a, "node-b", sharing(a), func(c *setup) {
		c.Pending = func(context.Context) ([]op.Nonce, error) { return nil, nil }
	})
	pass(3 * lease)
	if !b.engine.Leadership().Leads || a.engine.Leadership().Leads {
		t.Fatalf("a: %+v, b: %+v", a.engine.Leadership(), b.engine.Leadership())
	}
	lose(toNone)
	b.stop()
	<-a.engine.Ready()
	return a, d
}

func TestRecoveryWaitsForJobOfEarlierTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answered, hang := make(chan struct{}), make(chan struct{})
		a, d := leadsAgain(t, func(a *world) signedop.Document {
			a.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
				<-answered
				return h.StartTask(l, host.Task{Phase: host.TaskEnded, ExitStatus: "VM is locked (backup)"}), nil
			}
			d := order(web3())
			a.wantOutcome(a.engine.RunSignedJob(context.Background(), signed(t, d)), job.InFlight)
			pass(time.Second)
			return d
		})
		a.forgetLog()
		a.host.Do(func(h *hosttest.Host) { h.Launcher, h.HoldSearches = nil, hang })
		close(answered)
		a.wantOutcome(a.engine.Wait(context.Background(), d.Nonce), job.Failed)
		a.wantOutcome(a.engine.RunSignedJob(context.Background(), signed(t, d)), job.InFlight)
		close(hang)
		a.wantOutcome(a.engine.Wait(context.Background(), d.Nonce), job.Succeeded)
		a.logMu.Lock()
		defer a.logMu.Unlock()
		if log := a.log.String(); strings.Contains(log, `"ERROR"`) {
			t.Errorf("both attempts have ended well: %s", log)
		}
	})
}

func TestResolvePreemptsTwoRecoveries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, d := leadsAgain(t, func(a *world) signedop.Document {
			a.stop()
			a.start(sharing(a))
			pass(2 * lease)
			a.host.Launcher = timeout
			a.host.HoldSearches = make(chan struct{})
			d := order(web3())
			a.wantOutcome(a.runToEnd(signed(t, d)), job.Indeterminate)
			pass(time.Minute)
			return d
		})
		a.host.Do(func(h *hosttest.Host) { h.HoldSearches = nil }) // for others
		raw := settling(a, d.Nonce, as("failed", op.EffectUnknown), person("alice"))
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		a.wantOutcome(a.engine.Resolve(ctx, raw, "test"), job.Failed)
	})
}

// claimedAnewElsewhere returns an instance that can't record the end of its attempt, and a leader that runs
// the next one.
func claimedAnewElsewhere(t *testing.T) (a, b *world, d signedop.Document, lose func(func(eventstore.StreamID) bool)) {
	t.Helper()
	a = newWorld(t)
	a.stop()
	lose = losesAppends(a)
	var blind atomic.Bool
	blind.Store(true)
	a.start(sharing(a), func(c *setup) {
		list := c.Pending
		c.Pending = func(ctx context.Context) ([]op.Nonce, error) {
			if blind.Load() {
				return nil, errors.New("input/output error")
			}
			return list(ctx)
		}
	})
	pass(2 * lease)
	d = order(web3())
	a.wantOutcome(a.engine.RunSignedJob(context.Background(), signed(t, d)), job.InFlight)
	lose(toAll)
	b = newWorldOver(a, "node-b", sharing(a))
	pass(3 * lease)
	a.host.Do(func(h *hosttest.Host) {
		h.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
			return h.StartTask(l, host.Task{Phase: host.TaskActive}), nil
		}
	})
	b.wantOutcome(b.engine.RunSignedJob(context.Background(), signed(t, d)), job.InFlight)
	pass(time.Second)
	b.wantTypes(d.Nonce, op.TypeStarted, op.TypeFailed, op.TypeStarted, op.TypeLaunching, op.TypeTaskRunning)
	blind.Store(false)
	return a, b, d, lose
}

// An instance leads again and still has a job for an op that another instance has moved on.
func TestRecoveryTakesUpOpsHeldByOldJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, d, lose := claimedAnewElsewhere(t)
		b.stop()
		lose(func(s eventstore.StreamID) bool { return s == eventstore.StreamID(d.Nonce.Stream()) })
		<-a.engine.Ready()
		second := another("second")
		a.wantOutcome(a.engine.RunSignedJob(context.Background(), signed(t, second)), job.InFlight)
		pass(time.Minute)
		a.wantTypes(second.Nonce, op.TypeStarted)
	})
}

func TestWaitReturnsEndOfAnotherInstancesAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, d, lose := claimedAnewElsewhere(t)
		lose(toNone)
		pass(10 * time.Second)
		go func() {
			time.Sleep(time.Minute)
			b.host.Do(func(h *hosttest.Host) {
				for upid := range h.Tasks {
					h.Tasks[upid] = host.Task{Phase: host.TaskEnded, ExitStatus: "OK"}
				}
				delete(h.Guests, web3().VMID)
			})
		}()
		a.wantOutcome(a.engine.Wait(context.Background(), d.Nonce), job.Succeeded)
	})
}

func TestLiveOpDoesNotWaitForRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.stop()
		claimed, done := make(chan struct{}), make(chan struct{})
		w.start(func(c *setup) {
			list := inFlight(w)
			c.Pending = func(ctx context.Context) ([]op.Nonce, error) {
				<-claimed
				return list(ctx)
			}
		})
		w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
			<-done
			return h.CarryOut(l, "OK"), nil
		}
		w.wantOutcome(w.engine.RunSignedJob(context.Background(), signed(t, order(web3()))), job.InFlight)
		close(claimed)
		pass(time.Minute)
		if got := w.engine.Waiting(); len(got) != 0 {
			t.Errorf("got %v, want nothing", got)
		}
		close(done)
	})
}
