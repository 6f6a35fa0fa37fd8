package engine_test

import (
	"context"
	"strings"
	"sync"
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

const hold = 5 * time.Minute // of DefaultTiming

// lostLaunch returns a restarted service whose predecessor sent a request that got lost.
func lostLaunch(t *testing.T, opts ...option) (*world, signedop.Document) {
	t.Helper()
	w := newWorld(t)
	w.host.ProtectWhenFenced()
	w.host.Launcher = timeout
	d := order(web3())
	d.ExpiresAt = d.NotBefore.Add(12 * time.Hour)
	w.engine.RunSignedJob(context.Background(), signed(t, d))
	synctest.Wait()
	w.stop()
	w.host.Do(func(h *hosttest.Host) { h.Launcher = nil })
	w.start(append([]option{recovering(w)}, opts...)...)
	return w, d
}

func (w *world) guest() op.Observed {
	w.host.Lock()
	defer w.host.Unlock()
	return w.host.Guests[105]
}

func (w *world) lifted() int {
	w.host.Lock()
	defer w.host.Unlock()
	return w.host.Lifts
}

// wantComeBack submits an order that must wait for a fence.
func (w *world) wantComeBack(d signedop.Document) {
	w.t.Helper()
	before := len(w.types(d.Nonce.Stream()))
	a := w.engine.RunSignedJob(context.Background(), signed(w.t, d))
	if a.Outcome != job.Unavailable || !strings.Contains(a.Detail, "protected against a late call") {
		w.t.Errorf("got %s: %s, want the fence as the reason", a.Outcome, a.Detail)
	}
	if after := len(w.types(d.Nonce.Stream())); after != before || len(w.refusals()) != 0 {
		w.t.Errorf("got %d events more, and refusals %v, want neither", after-before, w.refusals())
	}
}

func TestFenceIsLiftedAndWritRunsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := lostLaunch(t)
		pass(time.Minute)
		w.wantTypes(d.Nonce, op.TypeStarted, op.TypeLaunching, op.TypeFenced, op.TypeFailed)
		w.wantComeBack(d)
		w.wantComeBack(another("another order for the guest"))
		pass(hold - 90*time.Second)
		if w.lifted() != 0 || !w.guest().Protection {
			t.Fatal("the protection was lifted before its time")
		}
		pass(90 * time.Second)
		if g := w.guest(); g.Protection || g.Digest != web3().Digest {
			t.Fatalf("got %+v, want the guest as it was before", g)
		}
		w.wantTypes(d.Nonce, op.TypeStarted, op.TypeLaunching, op.TypeFenced, op.TypeFailed, op.TypeFenceReleased)
		pass(time.Hour)
		if n := w.host.LaunchCount(); n != 1 {
			t.Fatalf("launches: got %d, want the one before the crash", n)
		}
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Succeeded)
	})
}

func TestWaitingOpIsInterruptedByFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := lostLaunch(t)
		next := another("next in line")
		w.wantOutcome(w.runToEnd(signed(t, next)), job.Failed)
		o := w.op(next.Nonce)
		if o.Failed.Kind != op.KindInterrupted ||
			!strings.Contains(o.Failed.Message, "protected against a late call of op "+w.op(d.Nonce).OpID) {
			t.Errorf("got %s: %s, want the fence as the reason", o.Failed.Kind, o.Failed.Message)
		}
	})
}

func TestFenceIsLiftedAfterCrash(t *testing.T) {
	for name, typ := range map[string]string{
		"the end is not on record": op.TypeFailed, "it is lifted, which is not on record": op.TypeFenceReleased,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, d := lostLaunch(t)
				store := w.store
				store.Change(func(f *storetest.Faulty) {
					f.Before = func(c storetest.AppendCall) {
						if c.Events[0].Type == typ {
							store.Cut()
						}
					}
				})
				pass(10 * time.Minute)
				w.stop()
				w.store = storetest.NewFaulty(w.memory)
				w.start(recovering(w))
				pass(10 * time.Minute)
				if g := w.guest(); g.Protection || g.Digest != web3().Digest || w.lifted() != 1 {
					t.Errorf("got %+v, lifted %d times; want the guest as it was before, by one write", g, w.lifted())
				}
				w.wantTypes(d.Nonce, op.TypeStarted, op.TypeLaunching, op.TypeFenced, op.TypeFailed, op.TypeFenceReleased)
				w.wantOutcome(w.runToEnd(signed(t, d)), job.Succeeded)
			})
		})
	}
}

func TestLostReplyToLiftIsCheckedLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := lostLaunch(t)
		w.host.Do(func(h *hosttest.Host) { h.Failures["the answer to LiftFence"] = 1 })
		pass(hold + time.Minute)
		if w.lifted() != 1 || w.op(d.Nonce).Released != nil {
			t.Fatalf("got %d lifts, released %+v; want one whose reply was lost", w.lifted(), w.op(d.Nonce).Released)
		}
		pass(hold + time.Minute)
		if r := w.op(d.Nonce).Released; r == nil || !r.Lifted || w.lifted() != 1 {
			t.Errorf("got %+v after %d writes, want it found out by a look", r, w.lifted())
		}
	})
}

func TestProtectionIsLeftToPeople(t *testing.T) {
	noLift := func(c *setup) { c.Timing = journal.DefaultIntervals(); c.Timing.LiftFence = 0 }
	edit := func(f func(*op.Observed)) func(*world) {
		return func(w *world) {
			w.host.Do(func(h *hosttest.Host) { g := h.Guests[105]; f(&g); h.Guests[105] = g })
		}
	}
	for name, tt := range map[string]struct {
		opt  option
		meet func(*world)
		when time.Duration // it is released by then
		says string
	}{
		"the setting is 0": {
			noLift, nil, time.Minute, "this service lifts no protection, as it is configured. To remove it: qm set 105 --delete protection",
		},
		"the configuration was changed": {
			func(*setup) {}, edit(func(g *op.Observed) { g.Digest = "changed" }), hold + time.Minute, "protected by others",
		},
		"others had protected it before": {func(*setup) {}, nil, hold + time.Minute, "protected by others"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				opt := tt.opt
				if strings.HasPrefix(name, "others") {
					opt = func(c *setup) {
						h := c.Host.(*hosttest.Host)
						h.Do(func(h *hosttest.Host) { g := h.Guests[105]; g.Protection = true; h.Guests[105] = g })
					}
				}
				w, d := lostLaunch(t, opt)
				pass(30 * time.Second)
				if tt.meet != nil {
					tt.meet(w)
				}
				pass(tt.when)
				r := w.op(d.Nonce).Released
				if r == nil || r.Lifted || !strings.Contains(r.Reason, tt.says) || !w.guest().Protection {
					t.Fatalf("got %+v, want it left to people, and that it says %q", r, tt.says)
				}
				w.wantOutcome(w.runToEnd(signed(t, d)), job.Failed)
				if f := w.op(d.Nonce).Failed; f.Kind != op.KindPrecondition || !strings.Contains(f.Message, "protected") {
					t.Errorf("the next delivery: got %+v, want that the guest is protected", f)
				}
			})
		})
	}
}

func TestProtectionOfLockedGuestIsLeftToPeople(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := lostLaunch(t)
		w.host.Do(func(h *hosttest.Host) { h.CannotLift = true })
		pass(hold + 50*time.Minute)
		if r := w.op(d.Nonce).Released; r != nil {
			t.Fatalf("got %+v, want it tried for an hour", r)
		}
		pass(11 * time.Minute)
		if r := w.op(d.Nonce).Released; r == nil || r.Lifted || !strings.Contains(r.Reason, "it is locked") {
			t.Errorf("got %+v, want it left to people", r)
		}
	})
}

// beside records another op on the same guest, announced at the same time.
func (w *world) beside(d signedop.Document) op.Nonce {
	w.t.Helper()
	synctest.Wait() // a recovery that is due at this moment would end the op between its two events
	first := w.op(d.Nonce)
	n := nonce("beside it")
	o := op.New(string(ledgerID), n)
	started, launching := *first.Started, *first.Launching
	started.Nonce, started.OpID = n, op.OpID(n, 1, started.Claim)
	launching.Nonce, launching.OpID = n, started.OpID
	for _, e := range []op.Event{&started, &launching} {
		rec, after, err := o.Propose(e)
		if err != nil {
			w.t.Fatal(err)
		}
		if done := journal.AppendRecord(context.Background(), w.memory, n.Stream(), rec); done.Outcome != journal.AppendOK {
			w.t.Fatal(done.Err)
		}
		o = after
	}
	return n
}

// The first fence has protected the guest, and the second one relies on that.
func TestProtectionStaysWhileAnotherFenceNeedsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.host.ProtectWhenFenced()
		w.host.Launcher = timeout
		d := order(web3())
		w.engine.RunSignedJob(context.Background(), signed(t, d))
		synctest.Wait()
		w.stop()
		second := w.beside(d)
		var late string // the op that can't be decided yet
		w.host.Do(func(h *hosttest.Host) {
			h.Searcher = func(h *hosttest.Host, l *op.Launching) host.TaskSearch {
				// The task history of the second one can't be read for a while.
				if late == "" && len(h.Fenced) == 1 && !h.Fenced[l.OpID] {
					late = l.OpID
				}
				return host.TaskSearch{Exact: true, Complete: l.OpID != late}
			}
		})
		w.start(recovering(w))
		pass(3 * hold)
		if w.lifted() != 0 || late == "" {
			t.Fatalf("lifted %d times while an op on the guest was in flight (%q)", w.lifted(), late)
		}
		w.host.Do(func(h *hosttest.Host) {
			h.Searcher = finds(host.TaskSearch{Exact: true, Complete: true})
		})
		ended := func(n op.Nonce) time.Time {
			if o := w.op(n); o.Failed != nil {
				return o.Failed.At
			}
			return time.Time{}
		}
		for ended(d.Nonce).IsZero() || ended(second).IsZero() {
			pass(time.Second)
		}
		last := ended(d.Nonce)
		if ended(second).After(last) {
			last = ended(second)
		}
		for w.lifted() == 0 {
			pass(time.Second)
		}
		if held := time.Since(last); held < hold || held > hold+time.Minute {
			t.Errorf("lifted %s after the later one of the two had ended, want %s", held, hold)
		}
		pass(time.Minute)
		rests := 0
		for _, n := range []op.Nonce{d.Nonce, second} {
			o := w.op(n)
			if o.Released == nil || !o.Released.Lifted {
				t.Errorf("%s: got %+v, want it released", o.OpID, o.Released)
			}
			if o.Fenced.RestsOn != "" {
				rests++
			}
		}
		if rests != 1 || w.lifted() != 1 {
			t.Errorf("got %d fences that rest on another's and %d writes, want one of each", rests, w.lifted())
		}
	})
}

// They settle another op on the guest, whose request may still act.
func TestResolveLeavesProtectionToPeople(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := lostLaunch(t)
		pass(time.Minute)
		second := w.beside(d)
		w.host.Do(func(h *hosttest.Host) {
			h.Fencer = unfenced("node pve1 is cut off")
		})
		pass(2 * time.Minute)
		a := w.engine.Resolve(context.Background(), settling(w, second, as("failed", op.EffectUnknown), person("alice")), "test")
		w.wantOutcome(a, job.Failed)
		pass(time.Hour)
		r := w.op(d.Nonce).Released
		if r == nil || r.Lifted || !strings.Contains(r.Reason, "people settle op "+w.op(second).OpID) || w.lifted() != 0 {
			t.Errorf("got %+v and %d writes, want it left to people", r, w.lifted())
		}
	})
}

func TestResolveNamesRemainingProtection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := lostLaunch(t)
		w.host.Do(func(h *hosttest.Host) {
			h.Searcher = finds(host.TaskSearch{Exact: true})
		})
		pass(time.Minute)
		a := w.engine.Resolve(context.Background(), settling(w, d.Nonce, as("failed", op.EffectUnknown), person("alice")), "test")
		w.wantOutcome(a, job.Failed)
		if !strings.Contains(a.Detail, "qm set 105 --delete protection") || !w.guest().Protection {
			t.Errorf("got %q, want it to name what is left to do", a.Detail)
		}
	})
}

func TestVoidLeavesProtectionToPeople(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := lostLaunch(t)
		pass(time.Minute)
		a := w.engine.Void(context.Background(), d.Nonce, op.No{By: "alice", Reason: "ticket closed"})
		w.wantOutcome(a, job.Voided)
		if !strings.Contains(a.Detail, "qm set 105 --delete protection") {
			t.Errorf("got %q, want it to name what is left to do", a.Detail)
		}
		w.wantTypes(d.Nonce, op.TypeStarted, op.TypeLaunching, op.TypeFenced, op.TypeFailed, op.TypeFenceReleased, op.TypeVoided)
		pass(time.Hour)
		if w.lifted() != 0 {
			t.Errorf("lifted %d times, want it left to people", w.lifted())
		}
	})
}

func TestSuccessorLiftsFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lease := func(c *setup) { c.Lease = time.Minute }
		w, d := lostLaunch(t, lease)
		pass(2 * time.Minute)
		b := newWorldOver(w, "node-b", recovering(w), lease)
		w.stop()
		pass(hold + 2*time.Minute) // it waits as long again
		o := w.op(d.Nonce)
		if o.Released == nil || !o.Released.Lifted || o.Released.Instance != "node-b" || w.lifted() != 1 {
			t.Errorf("got %+v and %d writes, want it lifted by node-b", o.Released, w.lifted())
		}
		b.wantOutcome(b.runToEnd(signed(t, d)), job.Succeeded)
	})
}

// The writ is voided right before the write that lifts the protection.
func TestVoidStopsLiftingOfFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := lostLaunch(t)
		pass(20 * time.Second)
		if o := w.op(d.Nonce); !o.FenceStands() {
			t.Fatal("no fence stands")
		}
		var mu sync.Mutex // guards the two below
		reads, at := 0, time.Now()
		var void sync.Once
		voided := false
		w.store.Change(func(f *storetest.Faulty) {
			f.OnRead = func(c storetest.ReadCall) (int, error) {
				mu.Lock()
				if now := time.Now(); now.After(at) {
					reads, at = 0, now
				}
				ofOp := c.Stream == eventstore.StreamID(d.Nonce.Stream())
				if ofOp {
					reads++
				}
				again := reads >= 2
				mu.Unlock()
				if again && !ofOp && c.Stream != op.StoreStream { // Void itself reads that stream
					// It has read the op again and is checking its leadership. Other jobs may check
					// at the same time, so every answer waits until the writ is voided.
					void.Do(func() {
						voided = true
						w.wantOutcome(w.engine.Void(context.Background(), d.Nonce, op.No{By: "alice", Reason: "ticket closed"}), job.Voided)
					})
				}
				return 0, nil
			}
		})
		pass(hold)
		synctest.Wait()
		if !voided {
			t.Fatal("the protection was never about to be lifted")
		}
		if w.lifted() != 0 || !w.guest().Protection {
			t.Errorf("lifted %d times, want it left to people", w.lifted())
		}
	})
}

// The op is read again once its target is locked. People may have voided the writ to keep the guest.
func TestFenceIsNotLiftedAfterVoid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := lostLaunch(t)
		pass(20 * time.Second)
		stood := w.op(d.Nonce)
		w.wantOutcome(w.engine.Void(context.Background(), d.Nonce, op.No{By: "alice", Reason: "ticket closed"}), job.Voided)
		release := job.NewRecovery(journal.Identity{}, journal.Intervals{}, stood)
		release.Begin(systemClock{}.Now())
		if c, ok := release.Step(systemClock{}.Now(), job.TargetLocked{}).(job.ReadOp); !ok {
			t.Fatalf("got %T, want the op read again", c)
		}
		if c, lifts := release.Step(systemClock{}.Now(), job.OpRead{Op: w.op(d.Nonce)}).(job.LiftFence); lifts {
			t.Errorf("got %+v, want the protection left to people", c)
		}
	})
}

// twoLost returns a stopped service with two lost requests for one guest.
func twoLost(t *testing.T) (w *world, first, second op.Nonce) {
	t.Helper()
	w = newWorld(t)
	w.host.ProtectWhenFenced()
	w.host.Launcher = timeout
	d := order(web3())
	w.engine.RunSignedJob(context.Background(), signed(t, d))
	synctest.Wait()
	w.stop()
	return w, d.Nonce, w.beside(d)
}

// Both have protected the guest, as people had lifted the protection in between. Then people changed the
// guest.
func TestTwoFencesDoNotWaitForEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, first, second := twoLost(t)
		lifted := false
		w.host.Do(func(h *hosttest.Host) {
			h.Searcher = func(h *hosttest.Host, _ *op.Launching) host.TaskSearch {
				if len(h.Fenced) == 1 && !lifted {
					lifted, h.Guests[105] = true, web3()
				}
				return host.TaskSearch{Exact: true, Complete: true}
			}
		})
		w.start(recovering(w))
		pass(time.Minute)
		for _, n := range []op.Nonce{first, second} {
			if o := w.op(n); !o.FenceStands() || o.Fenced.Protection == nil {
				t.Fatalf("got %+v, want a protection of its own", o.Fenced)
			}
		}
		w.host.Do(func(h *hosttest.Host) { g := h.Guests[105]; g.Digest = "changed"; h.Guests[105] = g })
		pass(3 * hold)
		for _, n := range []op.Nonce{first, second} {
			if o := w.op(n); o.Released == nil || o.Released.Lifted {
				t.Errorf("got %+v, want it left to people", o.Released)
			}
		}
	})
}

// The voided writ's request is held back by another op's fence.
func TestProtectionStaysForVoidedWrit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _, _ := twoLost(t)
		var elder string
		cutOff := true
		w.host.Do(func(h *hosttest.Host) {
			whole := h.Fencer
			h.Fencer = func(h *hosttest.Host, l *op.Launching) host.Fence {
				if elder == "" {
					elder = l.OpID
				}
				if l.OpID != elder && cutOff {
					return host.Fence{Reasons: []string{"node pve1 is cut off"}}
				}
				return whole(h, l)
			}
		})
		w.start(recovering(w))
		pass(hold - time.Minute)
		w.host.Do(func(*hosttest.Host) { cutOff = false })
		var late op.Op
		for late.Failed == nil {
			pass(time.Second)
			for _, n := range []op.Nonce{nonce("beside it"), order(web3()).Nonce} {
				if o := w.op(n); o.OpID != elder {
					late = o
				}
			}
		}
		w.wantOutcome(w.engine.Void(context.Background(), late.Nonce, op.No{By: "alice", Reason: "ticket closed"}), job.Voided)
		for range 20 * 60 {
			if w.lifted() > 0 {
				break
			}
			pass(time.Second)
		}
		if held := time.Since(late.Fenced.VoidAt); held < hold {
			t.Errorf("lifted %s after the later request was made void, want %s", held, hold)
		}
	})
}

// Its predecessor's write may still be on its way, and would also lift the protection of the next attempt.
func TestNewLeaderWaitsBeforeLiftingFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, _ := lostLaunch(t)
		pass(hold - 10*time.Second)
		w.stop()
		pass(time.Minute)
		w.start(recovering(w))
		pass(hold - 10*time.Second)
		if n := w.lifted(); n != 0 {
			t.Fatalf("lifted %d times, want the new leader to wait", n)
		}
		pass(time.Minute)
		if n := w.lifted(); n != 1 {
			t.Errorf("lifted %d times, want once", n)
		}
	})
}

func TestInstanceLeadingAgainWaitsBeforeLiftingFence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		short := func(c *setup) { c.Lease = lease }
		a, d := lostLaunch(t, short)
		pass(time.Minute)
		b := newWorldOver(a, "node-b", recovering(a), short)
		a.store.Cut()
		pass(2 * lease)
		if !b.engine.Leadership().Leads {
			t.Fatal("b is not the leader")
		}
		a.store.Heal()
		pass(hold - 3*lease)
		b.store.Cut()
		for !a.engine.Leadership().Leads {
			pass(time.Second)
		}
		pass(hold - 10*time.Second)
		if n := a.lifted(); n != 0 {
			t.Fatalf("lifted %d times, want it to wait again", n)
		}
		pass(time.Minute)
		if r := a.op(d.Nonce).Released; r == nil || !r.Lifted || r.Instance != "node-a" || a.lifted() != 1 {
			t.Errorf("got %+v and %d writes, want it lifted by node-a", r, a.lifted())
		}
	})
}

// With the guest gone, the lost request would hit the next one with its VMID.
func TestNextAttemptWaitsAlthoughPeopleLiftedProtection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, d := lostLaunch(t)
		pass(30 * time.Second)
		w.host.Do(func(h *hosttest.Host) { h.Guests[105] = web3() })
		pass(time.Minute)
		w.wantComeBack(d)
		pass(hold)
		if r := w.op(d.Nonce).Released; r == nil || !r.Lifted || w.lifted() != 0 {
			t.Errorf("got %+v and %d writes, want it released by a look", r, w.lifted())
		}
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Succeeded)
	})
}

func TestProtectionSetByResolveIsLifted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.host.Launcher = timeout
		w.host.Fencer = unfenced("node pve1 is cut off")
		d := order(web3())
		w.engine.RunSignedJob(context.Background(), signed(t, d))
		synctest.Wait()
		w.stop()
		w.start(recovering(w))
		pass(time.Minute)
		w.host.ProtectWhenFenced()
		a := w.engine.Resolve(context.Background(), settling(w, d.Nonce, as("failed", op.EffectNone), person("alice")), "test")
		w.wantOutcome(a, job.Failed)
		w.wantComeBack(d)
		pass(hold + time.Minute)
		if r := w.op(d.Nonce).Released; r == nil || !r.Lifted || w.lifted() != 1 {
			t.Errorf("got %+v and %d writes, want it lifted", r, w.lifted())
		}
	})
}

func TestProtectsSaysWhenToTryAgain(t *testing.T) {
	for name, c := range map[string]struct {
		unsettled bool
		want      string
	}{
		"a fence that ends automatically":      {want: " until "},
		"an operation that people must settle": {unsettled: true, want: " until that is settled (writ recovery show "},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, d := lostLaunch(t)
				if c.unsettled {
					w.host.Do(func(h *hosttest.Host) {
						h.Searcher = finds(host.TaskSearch{Exact: true})
					})
				}
				pass(time.Minute)
				got := w.engine.Protects(d.Target)
				if !strings.Contains(got, w.op(d.Nonce).OpID) || !strings.Contains(got, c.want) ||
					!strings.HasSuffix(got, ": try again after that") {
					t.Errorf("got %q", got)
				}
				if c.unsettled {
					return
				}
				pass(hold + time.Minute)
				if got := w.engine.Protects(d.Target); got != "" {
					t.Errorf("once the protection is gone: got %q", got)
				}
			})
		})
	}
}
