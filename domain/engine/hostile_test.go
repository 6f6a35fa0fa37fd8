package engine_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestWaitFollowsAnotherInstancesAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.host.Launcher = timeout
		d := order(web3())
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Indeterminate)
		o := w.op(d.Nonce)
		h := o.Launching.Header
		appendEvent(w, &o, &op.Failed{Header: h, Kind: op.KindNotExecuted, Effect: op.EffectNone, Message: "fenced"})
		hold := w.host.HoldLaunches()
		other := newWorldOver(w, "node-b")
		w.wantOutcome(other.engine.RunSignedJob(context.Background(), signed(t, d)), job.InFlight)
		answer := make(chan job.Answer)
		go func() { answer <- w.engine.Wait(context.Background(), d.Nonce) }()
		synctest.Wait()
		close(hold)
		w.wantOutcome(<-answer, job.Succeeded)
	})
}

func TestWaitReturnsEndRecordedByAnotherInstance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		d := order(web3())
		w.store.Before = func(c storetest.AppendCall) {
			if c.Events[0].Type != op.TypeSucceeded {
				return
			}
			o := w.op(d.Nonce)
			appendEvent(w, &o, &op.Succeeded{
				Header: nextHeader(o), ExitStatus: "OK", Evidence: op.Evidence{Effect: op.EffectDone, Reasons: []string{"gone"}},
			})
		}
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Succeeded)
	})
}

func TestOpEndsDespiteHugeHostOutput(t *testing.T) {
	long := strings.Repeat("\x01\"\xff", 4<<10)
	many := make([]string, 500)
	for i := range many {
		many[i] = long
	}
	for name, f := range map[string]host.Finding{
		"done":    {Evidence: op.Evidence{Effect: op.EffectDone, Reasons: many}, Residue: many},
		"partial": {Evidence: op.Evidence{Effect: op.EffectPartial, Reasons: many}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.host.Finding = &f
				w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
					return h.StartTask(l, host.Task{Phase: host.TaskEnded, ExitStatus: long, Log: many}), nil
				}
				d := order(web3())
				w.runToEnd(signed(t, d))
				if o := w.op(d.Nonce); !o.State.Final() {
					t.Errorf("state: got %s, want an end", o.State)
				}
			})
		})
	}
}

func TestUnrecordableLookEndsAttempt(t *testing.T) {
	for name, guest := range map[string]func(*op.Observed){
		"too large":   func(g *op.Observed) { g.Name = strings.Repeat("x", 1<<20) },
		"not unicode": func(g *op.Observed) { g.Name = "\xff" },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				d := order(web3(), func(d *signedop.Document) { d.Expect.Name = "" })
				w.host.OnLook = func() {
					g := web3()
					guest(&g)
					w.host.Put(g)
				}
				got := w.runToEnd(signed(t, d))
				w.wantOutcome(got, job.Failed)
				if got.Failure.Effect != op.EffectNone || w.host.LaunchCount() != 0 {
					t.Errorf("got effect %s and %d launches, want none and 0", got.Failure.Effect, w.host.LaunchCount())
				}
			})
		})
	}
}

func TestUnknownTaskPhaseIsAskedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) { return h.StartTask(l, host.Task{}), nil }
		d := order(web3())
		w.wantOutcome(w.engine.RunSignedJob(context.Background(), signed(t, d)), job.InFlight)
		pass(time.Minute)
		if o := w.op(d.Nonce); o.State != op.StateTaskRunning {
			t.Errorf("state: got %s, want %s", o.State, op.StateTaskRunning)
		}
		w.host.Do(func(h *hosttest.Host) {
			h.Tasks[w.op(d.Nonce).Running.UPID] = host.Task{Phase: host.TaskEnded, ExitStatus: "boom"}
		})
		w.wantOutcome(w.engine.Wait(context.Background(), d.Nonce), job.Failed)
	})
}

func TestCallerMayReuseSubmissionBuffers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		d := order(web3())
		sub := signed(t, d)
		guest := *sub.Intent.Target.Guest
		sub.Intent.Target.Guest = &guest
		want := string(sub.Envelope)
		w.host.OnFacts = sync.OnceFunc(func() {
			clear(sub.Envelope)
			guest.VMID = 106
		})
		w.wantOutcome(w.runToEnd(sub), job.Succeeded)
		if o := w.op(d.Nonce); string(o.Started.Envelope) != want || o.Launching.Target.Guest.VMID != 105 {
			t.Errorf("on record: envelope of %d bytes for guest %d, want what was submitted",
				len(o.Started.Envelope), o.Launching.Target.Guest.VMID)
		}
	})
}

// The newest one on record is in force.
func TestConcurrentlyEnforcedPolicies(t *testing.T) {
	for range 300 {
		b := engine.NewPolicyBook(storetest.NewMemory(ledgerID), journal.Identity{Instance: "x"}, systemClock{})
		var wg sync.WaitGroup
		for _, skew := range []string{"10s", "20s", "30s", "40s"} {
			wg.Go(func() {
				p := policy()
				p.ClockSkew = skew
				if _, err := b.Enforce(context.Background(), p, op.Digest{}); err != nil {
					t.Errorf("enforce: %v", err)
				}
			})
		}
		wg.Wait()
		if _, err := b.Current(context.Background()); err != nil {
			t.Fatalf("current: %v", err)
		}
	}
}

func TestStreamDeletedWhileReadIsNotAbsent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		d := order(web3())
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Succeeded)
		w.store.OnRead = func(c storetest.ReadCall) (int, error) {
			if c.Method == "ReadStream" {
				return 2, eventstore.ErrStreamNotFound
			}
			return 0, nil
		}
		if a := w.engine.Status(context.Background(), d.Nonce); a.Outcome == job.Unknown {
			t.Errorf("outcome: got %s for an op with events on record", a.Outcome)
		}
	})
}

func TestStoreErrorsDoNotLeakNonce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		d := order(web3())
		w.store.Before = func(c storetest.AppendCall) {
			if c.Events[0].Type != op.TypeTaskRunning {
				return
			}
			o := w.op(d.Nonce)
			appendEvent(w, &o, &op.Failed{Header: nextHeader(o), Kind: op.KindResolved, Effect: op.EffectUnknown, Message: "x"})
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		answers := []job.Answer{w.engine.RunSignedJob(ctx, signed(t, d)), w.engine.Wait(ctx, d.Nonce)}
		w.store.OnRead = func(c storetest.ReadCall) (int, error) {
			return 0, errors.New("read " + string(c.Stream) + ": disk gone")
		}
		answers = append(answers, w.engine.RunSignedJob(ctx, signed(t, d)), w.engine.Status(ctx, d.Nonce))
		w.stop()
		for _, a := range answers {
			if strings.Contains(a.Detail, string(d.Nonce)) {
				t.Errorf("an answer shows the nonce whole: %s", a.Detail)
			}
		}
		w.logMu.Lock()
		defer w.logMu.Unlock()
		if strings.Contains(w.log.String(), string(d.Nonce)) {
			t.Errorf("the log shows the nonce whole: %s", w.log)
		}
	})
}

func TestRefusalOfHugeIntentIsRecorded(t *testing.T) {
	for name, change := range map[string]func(*job.Submission){
		"class too long":    func(s *job.Submission) { s.Intent.Class = op.Class(strings.Repeat("x", 1<<20)) },
		"node too long":     func(s *job.Submission) { s.Intent.Target.Node = strings.Repeat("x", 1<<20) },
		"type too long":     func(s *job.Submission) { s.Intent.Target.Guest.Type = op.GuestType(strings.Repeat("x", 1<<20)) },
		"class not unicode": func(s *job.Submission) { s.Intent.Class = "\xff" },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				sub := signed(t, order(web3()))
				change(&sub)
				w.wantOutcome(w.runToEnd(sub), job.RefusedByGate)
				if got := len(w.refusals()); got != 1 {
					t.Fatalf("refusals on record: got %d, want 1", got)
				}
				head, err := w.memory.Head(context.Background(), eventstore.StreamID(op.GateStream("node-a")))
				if err != nil || len(head.Data) > 16<<10 {
					t.Errorf("the record: got %d bytes, %v; want few", len(head.Data), err)
				}
			})
		})
	}
}

// The announcement takes several tries. Meanwhile another instance sees it and ends the op.
func TestNoLaunchIfAnotherInstanceEndedAnnouncedOp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		d := order(web3())
		var announced int
		w.store.OnAppend = func(c storetest.AppendCall) storetest.Fault {
			if c.Events[0].Type == op.TypeLaunching && announced == 1 {
				return storetest.DoneButFailed
			}
			return 0
		}
		w.store.Before = func(c storetest.AppendCall) {
			if c.Events[0].Type != op.TypeLaunching {
				return
			}
			if announced++; announced == 2 {
				o := w.op(d.Nonce)
				appendEvent(w, &o, &op.Failed{Header: nextHeader(o), Kind: op.KindNotExecuted, Effect: op.EffectNone, Message: "fenced"})
			}
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		w.engine.RunSignedJob(ctx, signed(t, d))
		w.wantOutcome(w.engine.Wait(ctx, d.Nonce), job.Failed)
		if w.host.LaunchCount() != 0 {
			t.Errorf("launches: got %d, want 0", w.host.LaunchCount())
		}
	})
}
