package request_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

const heldBack = "ordered before its wait began"

// inLaterWorld runs a test in which guests wait without the recycle bin, and the role urgent signs files.
func inLaterWorld(t *testing.T, test func(*testing.T, *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := newLaterWorld(t)
		w.allowAtOnce()
		test(t, w)
	})
}

// waitFor makes a guest or volume wait, and lets a minute pass. A file of the same second would count as older.
func (w *world) waitFor(spec request.Spec, in time.Duration) request.Request {
	w.t.Helper()
	spec.In = in
	r := w.approveBoth(w.make(agent, spec))
	clocktest.Pass(time.Minute)
	return r
}

func (w *world) wantHeld(file job.Submission) {
	w.t.Helper()
	if got := w.run(file); got.Outcome != job.Failed || !strings.Contains(got.Detail, heldBack) {
		w.t.Errorf("got %s: %s; want it held", got.Outcome, got.Detail)
	}
}

func (w *world) wantRun(file job.Submission) {
	w.t.Helper()
	if got := w.run(file); got.Outcome != job.Succeeded {
		w.t.Errorf("got %s: %s; want it to run", got.Outcome, got.Detail)
	}
}

func TestWaitHoldsEarlierFiles(t *testing.T) {
	deleteSnapshot := op.Intent{Class: op.SnapshotDelete, Target: op.Target{Guest: &guest105}, Params: op.Params{Snapshot: "daily"}}
	orders := map[string]op.Intent{
		"destroy": destroy(105).Intent, "delete a snapshot": deleteSnapshot, "delete a disk": deleteVolume(spareDisk).Intent,
		"delete a disk whose name doesn't show whose": deleteVolume("local-lvm:pm-3fa9c2").Intent, "wipe a pool": wipe(),
	}
	waits := map[string]struct {
		begin func(*world)
		state bin.State
	}{
		"for a later day": {func(w *world) { w.waitFor(destroy(105), 5*aDay) }, bin.StateWaiting},
		"stranded": {func(w *world) {
			w.waitFor(destroy(105), 5*aDay)
			w.host.Change(105, func(g *op.Observed) { g.Config.Fingerprint = "tagged" })
			w.passHours(27)
		}, bin.StateStranded},
	}
	for order, in := range orders {
		for how, wait := range waits {
			t.Run(order+", "+how, func(t *testing.T) {
				inLaterWorld(t, func(_ *testing.T, w *world) {
					showSnapshot := func(s *op.SnapshotSeen) {
						if in.Class == op.SnapshotDelete { // the fake host shows it to every class
							w.host.Change(105, func(g *op.Observed) { g.Snapshot = s })
						}
					}
					daily := &op.SnapshotSeen{Name: "daily", Time: 1}
					showSnapshot(daily)
					earlier, postDated := w.signFile(in, 0), w.signFile(in, time.Second)
					showSnapshot(nil)
					wait.begin(w)
					w.wantState(wait.state, "")
					w.restart()
					showSnapshot(daily)
					w.wantHeld(earlier)
					w.wantHeld(postDated)
					w.wantRun(w.signFile(in, 0))
				})
			})
		}
	}
}

// The document of such an op is always newer than the wait.
func TestWaitHoldsOpsUnderStandingOrders(t *testing.T) {
	inLaterWorld(t, func(t *testing.T, w *world) {
		w.waitFor(destroy(105), 5*aDay)
		for class, want := range map[op.Class]bool{op.GuestDestroy: true, op.SnapshotRollback: true, op.GuestStop: false} {
			doc := signedop.Document{
				Nonce: op.NonceOf(w.draw()), Class: class, Target: op.Target{Node: "pve1", Guest: &guest105},
				NotBefore: time.Now(), StandingOrder: op.NonceOf(w.draw()),
			}
			if held, err := w.guest().HoldsAgainst(t.Context(), w.memory, doc); held != want || err != nil {
				t.Errorf("%s: got %t, %v; want %t", class, held, err, want)
			}
		}
	})
}

func TestWaitHoldsNoOtherGuestWithItsNumber(t *testing.T) {
	inLaterWorld(t, func(_ *testing.T, w *world) {
		file := w.signFile(deleteVolume(spareDisk).Intent, 0)
		w.waitFor(destroy(105), 5*aDay)
		w.host.Make(105) // which the stream doesn't know yet
		w.wantRun(file)
	})
}

func TestNewerRequestDoesNotMoveTheStartOfTheWait(t *testing.T) {
	inLaterWorld(t, func(_ *testing.T, w *world) {
		earlier := w.signFile(deleteVolume(spareDisk).Intent, 0)
		w.waitFor(destroy(105), 5*aDay)
		during := w.signFile(deleteVolume(spareDisk).Intent, 0)
		w.waitFor(destroy(105), 6*aDay)
		w.wantHeld(earlier)
		w.wantRun(during)
	})
}

func TestWaitOfAVolumeHoldsEarlierOrdersThatTakeIt(t *testing.T) {
	inLaterWorld(t, func(_ *testing.T, w *world) {
		w.host.Change(105, func(g *op.Observed) { g.Volumes = append(g.Volumes, spareDisk) })
		volume, owner := w.signFile(deleteVolume(spareDisk).Intent, 0), w.signFile(destroy(105).Intent, 0)
		w.waitFor(deleteVolume(spareDisk), 5*aDay)
		w.wantHeld(volume)
		w.wantHeld(owner)
	})
}

func TestWaitHoldsEarlierOrderThatWaitsItself(t *testing.T) {
	inLaterWorld(t, func(t *testing.T, w *world) {
		volume := w.waitFor(deleteVolume(spareDisk), aDay)
		w.waitFor(destroy(105), 5*aDay)
		w.passHours(27)
		if o := w.op(volume.Nonce); o.Failed == nil || !strings.Contains(o.Failed.Message, heldBack) {
			t.Errorf("the volume's op is %s (%+v), want it held", o.State, o.Failed)
		}
	})
}

func TestWaitEndsEarlierRequestsAndWarnsApproversOfLaterOnes(t *testing.T) {
	inLaterWorld(t, func(t *testing.T, w *world) {
		earlier := w.make(agent, deleteVolume(spareDisk))
		wait := w.waitFor(destroy(105), 5*aDay)
		_, err := w.desk.Approve(t.Context(), desk, earlier.Nonce, sign(t, earlier, signer("alice")))
		if err == nil || !strings.Contains(err.Error(), heldBack) {
			t.Errorf("approve the earlier request: got %v, want it withdrawn", err)
		}
		later := w.make(agent, deleteVolume(spareDisk))
		if !later.GuestWaits || earlier.GuestWaits || wait.GuestWaits {
			t.Errorf("guest_waits: got %t, %t and %t, want it only for the first", later.GuestWaits, earlier.GuestWaits, wait.GuestWaits)
		}
		w.approveBoth(later)
		if got := w.engine.Wait(t.Context(), later.Nonce); got.Outcome != job.Succeeded {
			t.Errorf("the later request: got %s: %s", got.Outcome, got.Detail)
		}
	})
}

func TestWaitThatBeginsAfterTheSecondLookStopsTheLaunch(t *testing.T) {
	for name, in := range map[string]op.Intent{
		"destroy": destroy(105).Intent, "delete a disk": deleteVolume(spareDisk).Intent, "wipe": wipe(),
	} {
		t.Run(name, func(t *testing.T) {
			inLaterWorld(t, func(t *testing.T, w *world) {
				announcing, proceed := make(chan struct{}, 1), make(chan struct{})
				w.store.Change(func(f *storetest.Faulty) {
					f.Before = func(c storetest.AppendCall) {
						if c.Events[0].Type == op.TypeLaunching {
							announcing <- struct{}{}
							<-proceed
						}
					}
				})
				file := w.signFile(in, 0)
				n := w.engine.RunSignedJob(t.Context(), file).Nonce
				<-announcing
				w.requestIn(5 * aDay)
				close(proceed)
				got := w.engine.Wait(t.Context(), n)
				if !strings.Contains(got.Detail, "has just begun to wait") || w.host.Launched(n) != 0 {
					t.Fatalf("got %s: %s", got.Outcome, got.Detail)
				}
				w.wantHeld(file)
			})
		})
	}
}
