//go:build slow || long

package gateway

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func setLock(w *servicetest.World, lock string) {
	w.Sim.EditGuest(400, map[string]string{"lock": lock})
}

func request400(w *servicetest.World, class op.Class) request.Request {
	in := op.Intent{Class: class, Target: op.Target{Guest: &op.Guest{Type: op.QEMU, VMID: 400}}}
	if class == op.SnapshotDelete || class == op.SnapshotRollback {
		in.Params.Snapshot = "old"
	}
	r, err := w.Service.Desk.Make(w.T.Context(), request.Caller{Name: "alice"}, request.Spec{Intent: in, Reason: "test"})
	if err != nil {
		w.T.Fatal(err)
	}
	return r
}

func statusAfter(w *servicetest.World, d time.Duration, n op.Nonce) request.Status {
	clocktest.Pass(d)
	s, err := w.Service.Desk.Status(w.T.Context(), bob, n)
	if err != nil {
		w.T.Fatal(err)
	}
	return s
}

func TestOnlyDeletionsWaitOutALock(t *testing.T) {
	for _, c := range []struct {
		class op.Class
		lock  string
		waits bool
	}{
		{op.GuestDestroy, "backup", true},
		{op.GuestDestroy, "clone", true},
		{op.GuestDestroy, "fstrim", true},
		{op.SnapshotDelete, "migrate", true},
		{op.SnapshotDelete, "snapshot", true},
		{op.GuestDestroy, "rollback", false},
		{op.SnapshotRollback, "backup", false},
		{op.GuestShutdown, "backup", false},
	} {
		t.Run(string(c.class)+"/"+c.lock, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newDelayWorld(t)
				w.Sim.PowerGuest(400, c.class == op.GuestShutdown)
				r := request400(w, c.class)
				setLock(w, c.lock)
				w.Sim.AddSnapshot(400, "vzdump", "")
				warning, outcome := "ends this request", request.OutcomeFailed
				if c.waits {
					warning, outcome = "goes on by itself", request.OutcomeSucceeded
				}
				if c.lock == "snapshot" {
					warning = "snapshots change the guest"
				}
				if got := w.Service.Desk.Obstacles(t.Context(), r).String(); !strings.Contains(got, warning) {
					t.Errorf("approvers read %q", got)
				}
				w.Sign(r)
				clocktest.Pass(time.Minute)
				w.Stop()
				w.Start()
				s := statusAfter(w, 20*time.Minute, r.Nonce)
				if c.waits && (s.WaitsFor != request.NeedObstacle || !strings.Contains(s.Why, c.lock) || countEvents(w, op.TypeStarted) > 0) {
					t.Errorf("got %+v after %d attempts", s, countEvents(w, op.TypeStarted))
				}
				if c.waits && s.IsOverdue(time.Now().Add(23*time.Hour)) == (c.lock == "backup") {
					t.Errorf("it is overdue from %s", s.OverdueAt)
				}
				w.Sim.DropSnapshot(400, "vzdump")
				setLock(w, "")
				if s := statusAfter(w, time.Minute, r.Nonce); s.Outcome != outcome {
					t.Errorf("got %+v", s)
				}
				w.WantSound()
			})
		})
	}
}

func TestLockAfterTheClaimUsesUpNoApproval(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newDelayWorld(t)
		slowDown(w, "nas")
		r := request400(w, op.GuestDestroy)
		w.Sign(r)
		setLock(w, "backup")
		clocktest.Pass(10 * time.Minute)
		setLock(w, "")
		if s := statusAfter(w, time.Minute, r.Nonce); s.Outcome != request.OutcomeSucceeded || countEvents(w, op.TypeStarted) != 2 {
			t.Errorf("got %+v after %d attempts", s, countEvents(w, op.TypeStarted))
		}
	})
}

func TestHeldGuestGoesWithinAMinuteOfItsCause(t *testing.T) {
	for name, hold := range map[string]func(w *servicetest.World, held bool){
		"short outage of its storage": setOffline,
		"backup":                      func(w *servicetest.World, held bool) { setLock(w, map[bool]string{true: "backup"}[held]) },
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newNASBin(t)
				w.Remove(400)
				hold(w, true)
				clocktest.Pass(4 * time.Minute)
				hold(w, false)
				before, after := statusAfter(w, 0, lastCall(w)), statusAfter(w, time.Minute, lastCall(w))
				if before.WaitsFor != request.NeedObstacle || after.Outcome != request.OutcomeSucceeded {
					t.Errorf("got %+v, and then %+v", before, after)
				}
			})
		})
	}
}

// newNASBin has a guest on a NAS, and a recycle bin that empties itself after a minute.
func newNASBin(t *testing.T) *servicetest.World {
	w := servicetest.NewUndoWorld(t)
	w.Sim.AddStorage(pvesim.Storage{ID: "nas", Type: "nfs", Shared: true, Content: []string{"images"}})
	mustAddGuest(w, pvesim.Guest{Kind: pvesim.QEMU, VMID: 400, Node: "pve1", Name: "data", Disks: []string{"nas:1"}})
	w.AllowRemovals(toolToken, "1m")
	return w
}

func TestOwnerOfADiskWaitsForItsUserInTheBin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newNASBin(t)
		owner, _ := w.Sim.Guest(400)
		w.Sim.EditGuest(911, map[string]string{"scsi5": owner.Disks[0]})
		w.Remove(911)
		w.Remove(400)
		w.Sim.EditGuest(911, map[string]string{"lock": "backup"})
		if s := statusAfter(w, 5*time.Minute, lastCall(w)); s.WaitsFor != request.NeedObstacle {
			t.Errorf("got %+v", s)
		}
		w.Sim.EditGuest(911, map[string]string{"lock": ""})
		if s := statusAfter(w, 3*time.Minute, lastCall(w)); s.Outcome != request.OutcomeSucceeded {
			t.Errorf("got %+v", s)
		}
	})
}

func TestKeptUserOfADiskStrandsItsOwner(t *testing.T) {
	for name, wait := range map[string]time.Duration{"before the owner's day": 0, "while the owner is held": 5 * time.Minute} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := newNASBin(t)
				owner, _ := w.Sim.Guest(400)
				w.Sim.EditGuest(911, map[string]string{"scsi5": owner.Disks[0]})
				w.Remove(911)
				w.Remove(400)
				if wait > 0 {
					w.Sim.EditGuest(911, map[string]string{"lock": "backup"})
					clocktest.Pass(wait)
				}
				w.Keep(911)
				if s := statusAfter(w, 2*time.Minute, lastCall(w)); s.Phase != request.PhaseStranded {
					t.Errorf("got %+v", s)
				}
			})
		})
	}
}
