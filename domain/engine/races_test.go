package engine_test

import (
	"context"
	"errors"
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
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// leftLaunching stops the service after a request got no answer.
func leftLaunching(w *world) signedop.Document {
	w.t.Helper()
	w.host.Launcher = timeout
	d := order(web3())
	w.wantOutcome(w.runToEnd(signed(w.t, d)), job.Indeterminate)
	w.stop()
	return d
}

func TestOpCanBeResolvedWhileHostIsDown(t *testing.T) {
	away := 1 << 30
	tests := map[string]struct {
		die  string // the append that the first process does not survive
		meet func(w *world, c *setup)
	}{
		"launching":              {"", func(w *world, _ *setup) { w.host.Failures["FindTasks"] = away }},
		"launching, to fence":    {"", func(w *world, _ *setup) { w.host.Failures["Fence"] = away }},
		"launching, to probe":    {"", func(w *world, _ *setup) { w.host.Failures["Probe"] = away }},
		"task-running":           {op.TypeSucceeded, func(w *world, _ *setup) { w.host.Failures["Task"] = away }},
		"task-running, to probe": {op.TypeSucceeded, func(w *world, _ *setup) { w.host.Failures["Probe"] = away }},
		"launching, no executor": {"", func(_ *world, c *setup) { c.Executors = nil }},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				if tt.die == "" {
					w.host.Launcher = timeout
				}
				d := dieAt(w, tt.die)
				w.start(recovering(w), func(c *setup) { tt.meet(w, c) })
				<-w.engine.Ready()
				pass(time.Minute)
				if left := w.engine.Unresolved(); len(left) != 1 || left[0].Nonce != d.Nonce {
					t.Errorf("left in flight: got %+v, want the op", left)
				}
				w.wantOutcome(w.runToEnd(signed(t, another("rival"))), job.Failed)
				raw := settling(w, d.Nonce, as("failed", op.EffectUnknown), person("alice"))
				w.wantOutcome(w.engine.Resolve(context.Background(), raw, "test"), job.Failed)
			})
		})
	}
}

// Recovery ends the op when the host is back.
func TestJobLetsGoWhileHostIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.stop()
		w.start(recovering(w))
		w.host.Failures["Task"] = 1 << 30
		d := order(web3())
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Indeterminate)
		w.host.Do(func(h *hosttest.Host) { h.Failures["Task"] = 0 })
		pass(10 * time.Minute)
		if o := w.op(d.Nonce); o.State != op.StateSucceeded {
			t.Errorf("state: got %s, want succeeded", o.State)
		}
	})
}

func TestNothingIsLaunchedUntilAllOpsAreRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		d := leftLaunching(w)
		w.host.Fencer = noQuorum
		w.store = storetest.NewFaulty(w.memory)
		var reads atomic.Int32
		w.store.OnRead = func(c storetest.ReadCall) (int, error) {
			if string(c.Stream) == d.Nonce.Stream() && reads.Add(1) <= 3 {
				return 0, errors.New("disk is slow")
			}
			return 0, nil
		}
		w.start(recovering(w))
		w.wantOutcome(w.runToEnd(signed(t, another("rival"))), job.Failed)
		if w.host.LaunchCount() != 1 {
			t.Errorf("launches: got %d, want the 1 of the op in flight", w.host.LaunchCount())
		}
	})
}

func TestResolveDuringFirstScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		d := leftLaunching(w)
		raw := settling(w, d.Nonce, as("failed", op.EffectNone), person("alice"))
		open := make(chan struct{})
		var fencing atomic.Bool
		w.host.Fencer = func(h *hosttest.Host, l *op.Launching) host.Fence {
			if fencing.CompareAndSwap(false, true) {
				h.Unlock()
				defer h.Lock()
				time.Sleep(time.Second) // other ops are submitted meanwhile
			}
			return noQuorum(h, l)
		}
		w.start(func(c *setup) {
			c.Pending = func(ctx context.Context) ([]op.Nonce, error) {
				<-open
				return inFlight(w)(ctx)
			}
		})
		var wg sync.WaitGroup
		wg.Go(func() { w.engine.Resolve(context.Background(), raw, "test") })
		synctest.Wait()
		wg.Go(func() { w.runToEnd(signed(t, another("rival"))) })
		synctest.Wait()
		close(open)
		wg.Wait()
		if w.host.LaunchCount() != 1 {
			t.Errorf("launches: got %d, want the 1 of the op in flight", w.host.LaunchCount())
		}
	})
}

func TestRecoveryWithStaleListLeavesLiveOpAlone(t *testing.T) {
	for name, until := range map[string]string{"claimed": op.TypeStarted, "launching": op.TypeLaunching} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.stop()
				w.store = storetest.NewFaulty(w.memory)
				d := order(web3())
				reading, read, hold := make(chan struct{}), make(chan struct{}), make(chan struct{})
				var first, stale atomic.Bool
				w.store.OnRead = func(c storetest.ReadCall) (int, error) {
					if string(c.Stream) == d.Nonce.Stream() && first.CompareAndSwap(false, true) {
						close(reading)
						<-read
					}
					return 0, nil
				}
				wait := func() { <-hold }
				switch until {
				case op.TypeStarted:
					var looks atomic.Int32
					w.host.OnFacts = func() {
						if looks.Add(1) == 2 {
							wait()
						}
					}
				case op.TypeLaunching:
					w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
						wait()
						return h.CarryOut(l, "OK"), nil
					}
				}
				w.start(func(c *setup) {
					c.Pending = func(context.Context) ([]op.Nonce, error) {
						if stale.Load() {
							return []op.Nonce{d.Nonce}, nil
						}
						return nil, nil
					}
				})
				<-w.engine.Ready()
				stale.Store(true)
				<-reading
				w.wantOutcome(w.engine.RunSignedJob(context.Background(), signed(t, d)), job.InFlight)
				synctest.Wait() // it is where it is held
				close(read)
				synctest.Wait()
				close(hold)
				w.wantOutcome(w.engine.Wait(context.Background(), d.Nonce), job.Succeeded)
				pass(time.Minute)
				if types := w.types(op.GateStream("node-a")); len(types) != 0 {
					t.Errorf("gate's stream: got %v, want nothing", types)
				}
			})
		})
	}
}

func TestUnrecordableTaskBlocksTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.host.Launcher = func(*hosttest.Host, *op.Launching) (string, error) { return "UPID:caf\xe9:", nil }
		w.wantOutcome(w.runToEnd(signed(t, order(web3()))), job.Indeterminate)
		w.wantOutcome(w.runToEnd(signed(t, another("rival"))), job.Failed)
		if w.host.LaunchCount() != 1 {
			t.Errorf("launches: got %d, want 1", w.host.LaunchCount())
		}
	})
}

func TestPossiblyRunningTaskBlocksTarget(t *testing.T) {
	for name, launch := range map[string]func(w *world) func(*hosttest.Host, *op.Launching) (string, error){
		"forgotten": func(*world) func(*hosttest.Host, *op.Launching) (string, error) {
			return func(*hosttest.Host, *op.Launching) (string, error) { return "UPID:gone:", nil }
		},
		"followed by another writer": func(w *world) func(*hosttest.Host, *op.Launching) (string, error) {
			return func(h *hosttest.Host, l *op.Launching) (string, error) {
				upid := h.StartTask(l, host.Task{Phase: host.TaskActive})
				o := w.op(l.Nonce)
				head := o.Started.Header
				head.At = o.Since
				appendEvent(w, &o, &op.TaskRunning{Header: head, UPID: upid, Adopted: true})
				return upid, nil
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.host.Launcher = launch(w)
				w.wantOutcome(w.runToEnd(signed(t, order(web3()))), job.Indeterminate)
				got := w.runToEnd(signed(t, another("rival")))
				w.wantOutcome(got, job.Failed)
				if w.host.LaunchCount() != 1 || !strings.Contains(got.Detail, "indeterminate") {
					t.Errorf("got %d launches and %q, want 1 and that it is blocked", w.host.LaunchCount(), got.Detail)
				}
			})
		})
	}
}

// With a shared token, the tasks of two ops look alike.
func TestRecoveryDoesNotAdoptRecordedTask(t *testing.T) {
	for name, next := range map[string]signedop.Document{"another op": another("rival"), "the next attempt": order(web3())} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				next.NotBefore, next.ExpiresAt = order(web3()).NotBefore, order(web3()).ExpiresAt
				var upid string
				w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
					upid = h.StartTask(l, host.Task{Phase: host.TaskEnded, ExitStatus: "VM is locked (backup)"})
					return upid, nil
				}
				w.wantOutcome(w.runToEnd(signed(t, order(web3()))), job.Failed)
				w.host.Launcher = timeout
				w.wantOutcome(w.runToEnd(signed(t, next)), job.Indeterminate)
				w.stop()
				w.host.Searcher = func(*hosttest.Host, *op.Launching) host.TaskSearch {
					return host.TaskSearch{UPIDs: []string{upid}, Complete: true}
				}
				w.start(recovering(w))
				pass(10 * time.Minute)
				if o := w.op(next.Nonce); o.State != op.StateLaunching {
					t.Errorf("state: got %s (%s), want launching: its own request may still act", o.State, failure(o))
				}
			})
		})
	}
}

func TestStopDoesNotWaitForResolve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		d := leftLaunching(w)
		raw := settling(w, d.Nonce, as("failed", op.EffectNone), person("alice"))
		w.start(func(c *setup) {
			c.Executors = map[op.Class]host.Executor{op.GuestDestroy: hangingFence{w.host}}
		})
		go w.engine.Resolve(context.Background(), raw, "test")
		synctest.Wait()
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		began := time.Now()
		_ = w.engine.Stop(ctx)
		if took := time.Since(began); took > 15*time.Second {
			t.Errorf("stop took %s, it was given 1s", took)
		}
	})
}

type hangingFence struct{ host.Executor }

func (hangingFence) Fence(ctx context.Context, _ *op.Launching, _ *op.Fenced) (host.Fence, error) {
	select {
	case <-ctx.Done():
		return host.Fence{}, ctx.Err()
	case <-time.After(time.Hour):
		return host.Fence{}, errors.New("timeout")
	}
}

// The host starts a task for an op that another instance has ended. That is recorded, however often the
// append fails, and no other op gets the target.
func TestContestedTaskRaisesAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		var fails atomic.Int32
		w.store.OnAppend = func(c storetest.AppendCall) storetest.Fault {
			if c.Events[0].Type == op.TypeContested && fails.Add(1) <= 3 {
				return storetest.Lost
			}
			return 0
		}
		d := order(web3())
		w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
			o := w.op(d.Nonce)
			head := o.Started.Header
			head.At = o.Since
			appendEvent(w, &o, &op.Failed{Header: head, Kind: op.KindNotExecuted, Effect: op.EffectNone, Message: "wrongly taken for dead"})
			return h.StartTask(l, host.Task{Phase: host.TaskActive}), nil
		}
		w.wantOutcome(w.engine.RunSignedJob(context.Background(), signed(t, d)), job.InFlight)
		pass(time.Minute)
		if got := w.types(op.GateStream("node-a")); len(got) != 1 || got[0] != op.TypeContested {
			t.Errorf("gate's stream: got %v, want one %s", got, op.TypeContested)
		}
		w.wantOutcome(w.runToEnd(signed(t, another("rival"))), job.Failed)
		if w.host.LaunchCount() != 1 {
			t.Errorf("launches: got %d, want 1: the task of the first may be at work", w.host.LaunchCount())
		}
	})
}

func TestContestedTaskOfCorruptOpEndsJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		d := order(web3())
		w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
			junk := eventstore.Proposed{ID: eventstore.EventID{1}, Type: op.TypeFailed, Data: []byte("{}"), Metadata: []byte("{}")}
			if _, err := w.memory.Append(context.Background(), eventstore.StreamID(d.Nonce.Stream()), eventstore.At(1), junk); err != nil {
				t.Error(err)
			}
			return h.CarryOut(l, "OK"), nil
		}
		w.wantOutcome(w.engine.RunSignedJob(context.Background(), signed(t, d)), job.InFlight)
		pass(10 * time.Minute)
		if left := w.engine.Unresolved(); len(left) != 1 || !strings.Contains(left[0].Detail, "UPID") {
			t.Errorf("left: got %+v, want the op with its task", left)
		}
	})
}
