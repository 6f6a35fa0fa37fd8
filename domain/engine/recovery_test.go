package engine_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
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
	"github.com/writ-pve/writ/domain/signedop"
)

// inFlight lists ops in flight and ops whose fence stands.
func inFlight(w *world) func(context.Context) ([]op.Nonce, error) {
	var listed sync.Map // by an op's last event: folding every op for each scan would take half of the tests' time
	return func(ctx context.Context) ([]op.Nonce, error) {
		var nonces []op.Nonce
		last := make(map[op.Nonce]eventstore.EventID)
		for e, err := range w.memory.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{StreamPrefixes: []string{op.StreamPrefix}}) {
			if err != nil {
				return nil, err
			}
			if n, ok := op.NonceOfStream(string(e.Stream)); ok {
				if _, seen := last[n]; !seen {
					nonces = append(nonces, n)
				}
				last[n] = e.ID
			}
		}
		return slices.DeleteFunc(nonces, func(n op.Nonce) bool {
			if is, known := listed.Load(last[n]); known {
				return !is.(bool)
			}
			o, err := journal.LoadOp(ctx, w.memory, ledgerID, n)
			if err != nil {
				return true
			}
			is := o.State.InFlight() || o.FenceStands()
			listed.Store(last[n], is) // if the op has moved on meanwhile, this key is outdated anyway
			return !is
		}), nil
	}
}

func recovering(w *world) option { return func(c *setup) { c.Pending = inFlight(w) } }

// dieAt submits an order and lets the process die before an append.
func dieAt(w *world, typ string) signedop.Document {
	w.t.Helper()
	w.store.Before = func(c storetest.AppendCall) {
		if c.Events[0].Type == typ {
			w.store.Cut()
		}
	}
	d := order(web3())
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	w.engine.RunSignedJob(ctx, signed(w.t, d))
	pass(20 * time.Second)
	w.stop()
	w.store = storetest.NewFaulty(w.memory)
	return d
}

func TestRecovery(t *testing.T) {
	lostBeforeEffect := func(w *world) {
		w.host.Launcher = timeout
	}
	lostAfterEffect := func(w *world) {
		w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
			h.CarryOut(l, "OK")
			return "", errors.New("connection reset")
		}
	}
	none := host.TaskSearch{Exact: true, Complete: true}
	tests := map[string]struct {
		prepare func(w *world) // before the op
		die     string         // the append that the process does not survive; empty: it lives
		meet    func(w *world) // before recovery
		state   op.State
		kind    op.FailureKind
		events  string
		says    string // of what is left, if it is indeterminate
		effects int
	}{
		"started": {
			nil, op.TypeLaunching, nil,
			op.StateFailedClean, op.KindInterrupted, "OpStarted OpFailed", "", 0,
		},
		"launching, the reply was lost": {
			lostAfterEffect, "", nil,
			op.StateSucceeded, "", "OpStarted OpLaunching OpTaskRunning OpSucceeded", "", 1,
		},
		"launching, the process died before the task was on record": {
			nil, op.TypeTaskRunning, nil,
			op.StateSucceeded, "", "OpStarted OpLaunching OpTaskRunning OpSucceeded", "", 1,
		},
		"launching, the request never arrived": {
			lostBeforeEffect, "", nil,
			op.StateFailedClean, op.KindNotExecuted, "OpStarted OpLaunching OpFailed", "", 0,
		},
		"launching, others removed the guest": {
			lostBeforeEffect, "",
			func(w *world) { delete(w.host.Guests, 105) },
			op.StateLaunching, "", "OpStarted OpLaunching", "removed outside writ after a late call was blocked", 0,
		},
		"launching, two tasks could be ours": {
			lostBeforeEffect, "",
			func(w *world) {
				w.host.Searcher = finds(host.TaskSearch{UPIDs: []string{"UPID:a", "UPID:b"}, Complete: true})
			},
			op.StateLaunching, "", "OpStarted OpLaunching", "2 tasks of the host", 0,
		},
		"launching, the fence can't be had": {
			lostBeforeEffect, "",
			func(w *world) {
				w.host.Fencer = unfenced("node pve1 is cut off")
			},
			op.StateLaunching, "", "OpStarted OpLaunching", "node pve1 is cut off", 0,
		},
		"launching, the history is too short": {
			lostBeforeEffect, "",
			func(w *world) {
				w.host.Searcher = finds(host.TaskSearch{Exact: true, Reasons: []string{"the oldest task of pve1 is newer"}})
			},
			op.StateLaunching, "", "OpStarted OpLaunching", "the oldest task of pve1 is newer", 0,
		},
		"launching, fenced, but the target has changed": {
			lostBeforeEffect, "",
			func(w *world) {
				w.host.Searcher = func(*hosttest.Host, *op.Launching) host.TaskSearch { return none }
				w.host.Finding = found(op.EffectPartial, "a disk is missing")
			},
			op.StateLaunching, "", "OpStarted OpLaunching", "a disk is missing", 0,
		},
		"launching, the host is away for long": {
			lostBeforeEffect, "",
			func(w *world) {
				w.host.Failures["FindTasks"], w.host.Failures["Fence"], w.host.Failures["Probe"] = 40, 5, 5
			},
			op.StateFailedClean, op.KindNotExecuted, "OpStarted OpLaunching OpFailed", "", 0,
		},
		"task-running": {
			nil, op.TypeSucceeded, nil,
			op.StateSucceeded, "", "OpStarted OpLaunching OpTaskRunning OpSucceeded", "", 1,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				if tt.prepare != nil {
					tt.prepare(w)
				}
				d := dieAt(w, tt.die)
				launched := w.host.LaunchCount()
				if tt.meet != nil {
					tt.meet(w)
				}
				w.start(recovering(w))
				<-w.engine.Ready()
				pass(30 * time.Minute)

				o := w.op(d.Nonce)
				if o.State != tt.state || (o.Failed != nil && o.Failed.Kind != tt.kind) {
					t.Errorf("state: got %s (%s), want %s", o.State, failure(o), tt.state)
				}
				w.wantTypes(d.Nonce, strings.Fields(tt.events)...)
				if w.host.LaunchCount() != launched {
					t.Errorf("recovery launched: got %d launches, want the %d before it", w.host.LaunchCount(), launched)
				}
				if w.host.Effects[d.Nonce] != tt.effects {
					t.Errorf("effects: got %d, want %d", w.host.Effects[d.Nonce], tt.effects)
				}
				left := w.engine.Unresolved()
				switch {
				case tt.says == "" && len(left) != 0:
					t.Errorf("left in flight: got %+v, want nothing", left)
				case tt.says != "" && (len(left) != 1 || !strings.Contains(left[0].Detail, tt.says)):
					t.Errorf("left in flight: got %+v, want one that says %q", left, tt.says)
				}
			})
		})
	}
}

func TestUnresolvedOpKeepsTheHostsAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.host.Launcher = func(*hosttest.Host, *op.Launching) (string, error) { return "", errors.New("500 wrong key") }
		w.host.Fencer = unfenced("no quorum")
		w.stop()
		w.start(recovering(w))

		w.engine.RunSignedJob(context.Background(), signed(t, order(web3())))
		pass(10 * time.Minute)

		left := w.engine.Unresolved()
		if len(left) != 1 || !strings.Contains(left[0].Detail, "no quorum") || strings.Count(left[0].Detail, "500 wrong key") != 1 {
			t.Errorf("got %+v, want what recovery has found, and the host's answer once", left)
		}
	})
}

func TestRecoveryTriesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.host.Launcher = timeout
		w.host.Fencer = unfenced("no quorum")
		w.stop()
		w.start(recovering(w))
		d := order(web3())
		w.engine.RunSignedJob(context.Background(), signed(t, d))
		pass(10 * time.Minute)
		if o := w.op(d.Nonce); o.State != op.StateLaunching {
			t.Fatalf("state: got %s, want launching", o.State)
		}
		w.host.Do(func(h *hosttest.Host) { h.Fencer = nil })
		pass(10 * time.Minute)
		if o := w.op(d.Nonce); o.State != op.StateFailedClean || o.Failed.Kind != op.KindNotExecuted {
			t.Errorf("state: got %s, want it settled", o.State)
		}

		t.Log("and the same writ may run again, as the next attempt of a known one")
		w.host.Do(func(h *hosttest.Host) { h.Launcher = nil })
		got := w.runToEnd(signed(t, d))
		w.wantOutcome(got, job.Succeeded)
		last := w.host.Launches()[w.host.LaunchCount()-1].Attempt
		if last.Number != 2 || !slices.Equal(last.Earlier, []int{1}) || last.ExpiresAt.IsZero() {
			t.Errorf("attempt: got %+v, want number 2 after 1", last)
		}
	})
}

func TestRecoveryLeavesLiveOpsAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.stop()
		w.start(recovering(w))
		hold := w.host.HoldLaunches()
		running := order(web3())
		waiting := another("waiting")
		for _, d := range []signedop.Document{running, waiting} {
			w.wantOutcome(w.engine.RunSignedJob(context.Background(), signed(t, d)), job.InFlight)
			synctest.Wait()
		}
		pass(time.Hour - time.Minute)
		w.wantTypes(running.Nonce, op.TypeStarted, op.TypeLaunching)
		w.wantTypes(waiting.Nonce, op.TypeStarted)
		if w.host.Fences != 0 {
			t.Errorf("fences: got %d, want none", w.host.Fences)
		}
		close(hold)
		w.wantOutcome(w.engine.Wait(context.Background(), running.Nonce), job.Succeeded)
	})
}

// Another op could free the VMID, and the late request would hit the next guest.
func TestIndeterminateOpBlocksTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.host.Launcher = timeout
		first := order(web3())
		w.wantOutcome(w.runToEnd(signed(t, first)), job.Indeterminate)
		second := another("second")
		got := w.runToEnd(signed(t, second))
		w.wantOutcome(got, job.Failed)
		if got.Failure.Effect != op.EffectNone || !strings.Contains(got.Detail, "indeterminate") || w.host.LaunchCount() != 1 {
			t.Errorf("got effect %s, %q, %d launches", got.Failure.Effect, got.Detail, w.host.LaunchCount())
		}

		t.Log("after a restart too, from the first moment on")
		w.stop()
		w.host.Fencer = unfenced("no quorum")
		w.start(recovering(w))
		w.wantOutcome(w.runToEnd(signed(t, second)), job.Failed)
		if w.host.LaunchCount() != 1 {
			t.Errorf("launches: got %d, want 1", w.host.LaunchCount())
		}
	})
}

// With a shared token, it could be either one's.
func TestOneTaskIsAdoptedByOneOp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		var upid string
		w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
			if upid == "" {
				upid = h.CarryOut(l, "OK")
			}
			return "", errors.New("timeout")
		}
		w.host.Searcher = func(*hosttest.Host, *op.Launching) host.TaskSearch {
			return host.TaskSearch{UPIDs: []string{upid}, Complete: true}
		}
		docs := manyOrders(t, w, 2)
		for _, d := range docs {
			w.wantOutcome(w.runToEnd(signed(t, d)), job.Indeterminate)
		}
		w.stop()
		w.start(recovering(w))
		<-w.engine.Ready()
		pass(10 * time.Minute)
		adopted := 0
		for _, d := range docs {
			if o := w.op(d.Nonce); o.Running != nil {
				adopted++
			}
		}
		if adopted != 1 {
			t.Errorf("ops that have the task: got %d, want 1", adopted)
		}
	})
}

func TestAnotherCopyOfTheLedgerStopsLaunching(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		docs := manyOrders(t, w, 2)
		w.host.Launcher = func(*hosttest.Host, *op.Launching) (string, error) {
			return "", &host.OtherCopyError{Why: "the host remembers attempt 2, this ledger does not"}
		}
		w.wantOutcome(w.runToEnd(signed(t, docs[0])), job.Indeterminate)
		if w.engine.Suspended() == nil {
			t.Fatal("launching goes on")
		}
		got := w.runToEnd(signed(t, docs[1]))
		w.wantOutcome(got, job.Unavailable)
		w.wantTypes(docs[1].Nonce)
		if !strings.Contains(got.Detail, "another copy") || w.host.LaunchCount() != 1 {
			t.Errorf("got %q, %d launches", got.Detail, w.host.LaunchCount())
		}
	})
}

func TestNothingIsLaunchedBeforeFirstScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.stop()
		listed := make(chan struct{})
		w.start(func(c *setup) {
			c.Pending = func(ctx context.Context) ([]op.Nonce, error) {
				select {
				case <-listed:
					return nil, nil
				case <-ctx.Done():
					return nil, ctx.Err()
				}
			}
		})
		d := order(web3())
		w.wantOutcome(w.engine.RunSignedJob(context.Background(), signed(t, d)), job.InFlight)
		pass(time.Minute)
		w.wantTypes(d.Nonce, op.TypeStarted)
		close(listed)
		w.wantOutcome(w.engine.Wait(context.Background(), d.Nonce), job.Succeeded)
	})
}

func TestWaitingSaysWhatRecoveryWaitsFor(t *testing.T) {
	for question, want := range map[string]string{
		"FindTasks": "the host's tasks could not be searched, asked ",
		"Fence":     "no task was found, and a late call could not be blocked, asked ",
		"Probe":     "a late call is blocked, no task was found, and the target could not be read, asked ",
	} {
		t.Run(question, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				d := leftLaunching(w)
				w.host.Failures[question] = 1 << 30
				w.start(recovering(w))
				<-w.engine.Ready()
				pass(12 * time.Second)
				if got := w.engine.Waiting()[d.Nonce]; !strings.Contains(got, want) {
					t.Errorf("got %q, want %q…", got, want)
				}
				w.host.Do(func(h *hosttest.Host) { h.Failures[question] = 0 })
				pass(10 * time.Minute)
				if got := w.engine.Waiting(); len(got) != 0 {
					t.Errorf("once it has ended: got %v, want nothing", got)
				}
			})
		})
	}
}

func TestWaitingSaysThatHostDoesNotAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.host.Failures["Task"] = 1 << 30
		d := order(web3())
		w.wantOutcome(w.engine.RunSignedJob(context.Background(), signed(t, d)), job.InFlight)
		pass(10 * time.Second)
		if got := w.engine.Waiting()[d.Nonce]; !strings.Contains(got, "the host could not be asked about the task, asked ") {
			t.Errorf("got %q", got)
		}
		w.host.Do(func(h *hosttest.Host) { h.Failures["Task"] = 0 })
		w.wantOutcome(w.engine.Wait(context.Background(), d.Nonce), job.Succeeded)
		if got := w.engine.Waiting(); len(got) != 0 {
			t.Errorf("once it has ended: got %v, want nothing", got)
		}
	})
}

func TestFailedTaskBlocksTargetUntilProbed(t *testing.T) {
	for exit, want := range map[string]int{"unexpected status": 1, "OK": 2} {
		t.Run(exit, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.stop()
				w.start(recovering(w))
				task(exit, false)(w)
				w.host.Failures["Probe"] = 1 << 30
				w.wantOutcome(w.runToEnd(signed(t, order(web3()))), job.Indeterminate)
				got := w.runToEnd(signed(t, another("rival")))
				if w.host.LaunchCount() != want {
					t.Errorf("a rival: got %d launches, want %d; %s", w.host.LaunchCount(), want, got.Detail)
				}
			})
		})
	}
}

func TestKilledWorkerBlocksTargetWhileChildMayRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.stop()
		w.start(recovering(w))
		task("unexpected status", false)(w)
		w.host.Finding = &host.Finding{
			MayStillAct: true, Evidence: op.Evidence{Effect: op.EffectUnknown, Reasons: []string{"a child may be at work"}},
		}
		d := order(web3())
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Indeterminate)
		got := w.runToEnd(signed(t, another("rival")))
		w.wantOutcome(got, job.Failed)
		if !strings.Contains(got.Detail, "may still act") || w.host.LaunchCount() != 1 {
			t.Errorf("a rival: got %q, %d launches; want it kept away", got.Detail, w.host.LaunchCount())
		}
		raw := settling(w, d.Nonce, as("failed", op.EffectNone), person("alice"))
		got = w.engine.Resolve(context.Background(), raw, "test")
		w.wantOutcome(got, job.Conflict)
		if !strings.Contains(evidenceOf(w, d.Nonce), "a child may be at work") {
			t.Errorf("effect none: got %q", got.Detail)
		}
		w.host.Do(func(h *hosttest.Host) { h.Finding = found(op.EffectNone, "the node has restarted since") })
		pass(10 * time.Minute)
		if o := w.op(d.Nonce); o.State != op.StateFailedClean {
			t.Errorf("once it is ruled out: got %s, want failed without effect", o.State)
		}
	})
}

// A countingStore counts streams that are read at the same time. Each takes a second.
type countingStore struct {
	eventstore.Store

	reading, most, read atomic.Int32
}

func (s *countingStore) ReadStream(
	ctx context.Context, stream eventstore.StreamID, from eventstore.Revision,
) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		now := s.reading.Add(1)
		for was := s.most.Load(); now > was && !s.most.CompareAndSwap(was, now); was = s.most.Load() {
		}
		time.Sleep(time.Second)
		s.reading.Add(-1)
		s.read.Add(1)
		for e, err := range s.Store.ReadStream(ctx, stream, from) {
			if !yield(e, err) {
				return
			}
		}
	}
}

func TestRecoveryReadsFewOpsAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.stop()
		store := &countingStore{}
		w.start(func(c *setup) {
			store.Store, c.Store = c.Store, store
			c.Pending = func(context.Context) ([]op.Nonce, error) {
				var all []op.Nonce
				for i := range 100 {
					all = append(all, nonce(fmt.Sprint("in flight ", i)))
				}
				return all, nil
			}
		})
		<-w.engine.Ready()
		if most := store.most.Load(); most < 2 || most > 16 {
			t.Errorf("got %d streams read at a time, want a few", most)
		}
	})
}

// A countingHost counts searches for tasks at the same time.
type countingHost struct {
	host.Executor

	asked, most atomic.Int32
}

func (h *countingHost) FindTasks(ctx context.Context, l *op.Launching) (host.TaskSearch, error) {
	now := h.asked.Add(1)
	defer h.asked.Add(-1)
	for was := h.most.Load(); now > was && !h.most.CompareAndSwap(was, now); was = h.most.Load() {
	}
	time.Sleep(time.Second)
	return h.Executor.FindTasks(ctx, l)
}

// manyLeftLaunching stops the service after requests for many guests got no answer.
func manyLeftLaunching(w *world, n int) []signedop.Document {
	w.t.Helper()
	w.host.Launcher = timeout
	docs := manyOrders(w.t, w, n)
	var running sync.WaitGroup
	for _, d := range docs {
		running.Go(func() { w.wantOutcome(w.runToEnd(signed(w.t, d)), job.Indeterminate) })
	}
	running.Wait()
	w.stop()
	return docs
}

func TestRecoveryLimitsQuestionsToHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		docs := manyLeftLaunching(w, 100)
		hosts, store := &countingHost{Executor: w.host}, &countingStore{}
		w.start(recovering(w), func(c *setup) {
			store.Store, c.Store = c.Store, store
			c.Executors = map[op.Class]host.Executor{op.GuestDestroy: hosts}
			c.Parallel = 16
		})
		<-w.engine.Ready()
		pass(3 * time.Minute)
		for _, d := range docs {
			if o := w.op(d.Nonce); o.State.InFlight() {
				t.Errorf("op %s is %s", d.Nonce.Short(), o.State)
			}
		}
		if most := hosts.most.Load(); most < 8 || most > 32 {
			t.Errorf("got %d searches for tasks at a time, want some", most)
		}
		if most := store.most.Load(); most < 8 || most > 40 { // with those that look before they fence
			t.Errorf("got %d streams read at a time, want some", most)
		}
	})
}

// A halfDeadHost has a node that doesn't answer.
type halfDeadHost struct {
	host.Executor

	dead func(*op.Launching) bool
}

func (h halfDeadHost) FindTasks(ctx context.Context, l *op.Launching) (host.TaskSearch, error) {
	if h.dead(l) {
		time.Sleep(45 * time.Second)
		return host.TaskSearch{}, errors.New("timeout")
	}
	return h.Executor.FindTasks(ctx, l)
}

func TestRecoveryIsNotDelayedByDeadNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		docs := manyLeftLaunching(w, 64)
		w.start(recovering(w), func(c *setup) {
			half := halfDeadHost{w.host, func(l *op.Launching) bool { return l.Target.Guest.VMID < 160 }}
			c.Executors = map[op.Class]host.Executor{op.GuestDestroy: half}
		})
		<-w.engine.Ready()
		pass(20 * time.Second)
		for _, d := range docs {
			if o := w.op(d.Nonce); o.State.InFlight() != (d.Target.Guest.VMID < 160) {
				t.Errorf("the op on %d is %s", d.Target.Guest.VMID, o.State)
			}
		}
	})
}

func TestRecoveryReadsAllOpsBeforeAskingHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		d := leftLaunching(w)
		store := &countingStore{}
		const others = 100
		w.host.Searcher = func(_ *hosttest.Host, l *op.Launching) host.TaskSearch {
			if read := store.read.Load(); read < others-16 { // a few are read at a time
				t.Errorf("the host was asked when %d of %d ops were read", read, others+1)
			}
			return host.TaskSearch{Complete: true}
		}
		w.start(func(c *setup) {
			store.Store, c.Store = c.Store, store
			c.Pending = func(context.Context) ([]op.Nonce, error) {
				all := []op.Nonce{d.Nonce}
				for i := range others {
					all = append(all, nonce(fmt.Sprint("in flight ", i)))
				}
				return all, nil
			}
		})
		<-w.engine.Ready()
		pass(10 * time.Minute)
		if o := w.op(d.Nonce); o.State.InFlight() {
			t.Errorf("the op is %s", o.State)
		}
	})
}

func TestUnreadableOpsDelayLaunchesButNotRecovery(t *testing.T) {
	for name, read := range map[string]func(context.Context) error{
		"an error":  func(context.Context) error { return errors.New("input/output error") },
		"no answer": func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				d := leftLaunching(w)
				w.host.Searcher = finds(host.TaskSearch{Complete: true})
				store := unreadable{bad: make(map[eventstore.StreamID]bool), read: read}
				var all []op.Nonce
				for i := range 100 { // more than are read at a time
					n := nonce(fmt.Sprint("on a bad block ", i))
					all, store.bad[eventstore.StreamID(n.Stream())] = append(all, n), true
				}
				all = slices.Insert(all, 50, d.Nonce)
				w.host.Failures["FindTasks"] = 10 // more than one try asks
				w.start(func(c *setup) {
					store.Store = c.Store
					c.Store = store
					c.Pending = func(context.Context) ([]op.Nonce, error) { return all, nil }
				})
				pass(10 * time.Minute)
				if o := w.op(d.Nonce); o.State.InFlight() {
					t.Errorf("the op that can be read is %s", o.State)
				}
				select {
				case <-w.engine.Ready():
					t.Error("surveyed, and the target of an op in flight is not known")
				default:
				}
			})
		})
	}
}

// An unreadable store can't read some streams.
type unreadable struct {
	eventstore.Store
	bad  map[eventstore.StreamID]bool
	read func(context.Context) error // what comes instead
}

func (s unreadable) ReadStream(
	ctx context.Context, stream eventstore.StreamID, from eventstore.Revision,
) iter.Seq2[eventstore.Recorded, error] {
	if !s.bad[stream] {
		return s.Store.ReadStream(ctx, stream, from)
	}
	return func(yield func(eventstore.Recorded, error) bool) { yield(eventstore.Recorded{}, s.read(ctx)) }
}

// The agent's epochs begin again with its new name.
func TestRecoveryAfterAgentWasRenamed(t *testing.T) {
	for name, restarts := range map[string]int{"its epoch is lower": 3, "its epoch is the same": 0} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				for range restarts {
					w.stop()
					w.start()
					<-w.engine.Ready()
				}
				d := leftLaunching(w)
				w.host.Searcher = finds(host.TaskSearch{Complete: true})
				w.who.Site.Agent = "renamed"
				w.start(recovering(w))
				<-w.engine.Ready()
				pass(journal.DefaultIntervals().HostRetry / 2)
				if w.host.FenceCount() != 1 {
					t.Errorf("fences before anything that takes time: got %d, want 1", w.host.FenceCount())
				}
				pass(10 * time.Minute)
				if o := w.op(d.Nonce); o.State.InFlight() {
					t.Errorf("the op is %s", o.State)
				}
				w.host.Launcher = nil
				next := order(web3(), func(d *signedop.Document) {
					d.Nonce, d.Audience = nonce("next"), "renamed/"+string(ledgerID)
				})
				w.wantOutcome(w.runToEnd(signed(t, next)), job.Succeeded)
			})
		})
	}
}
