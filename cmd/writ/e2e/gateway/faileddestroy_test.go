//go:build slow || long

package gateway

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/audit"
)

// addBusyContainer adds container 202, with the snapshot "before". Its only disk is on LVM-thin, and busy once.
func addBusyContainer(w *servicetest.World) {
	w.T.Helper()
	aMinuteAgo(w, func() {
		mustAddGuest(w, pvesim.Guest{
			Kind: pvesim.LXC, VMID: 202, Name: "ct", Disks: []string{"local-lvm:1"}, MACs: []string{""},
			Snapshots: []string{"before"},
		})
	})
	injectFault(w, cluster.Fault{Kind: cluster.VolumeBusy, Volume: "local-lvm:vm-202-*"})
}

// requestOnContainer makes a request for container 202.
func requestOnContainer(w *servicetest.World, class op.Class, p op.Params) request.Request {
	w.T.Helper()
	in := op.Intent{Class: class, Target: op.Target{Guest: &op.Guest{Type: op.LXC, VMID: 202}}, Params: p}
	r, err := w.Service.Desk.Make(w.T.Context(), request.Caller{Name: "alice"}, request.Spec{Intent: in, Reason: "a test"})
	if err != nil {
		w.T.Fatal(err)
	}
	return r
}

func TestRollbackAfterFailedDestroyKeepsTheDisk(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addBusyContainer(w)
		run := func(class op.Class, snapshot string) op.Op {
			r := requestOnContainer(w, class, op.Params{Snapshot: snapshot})
			w.Sign(r)
			return endedOp(w, r.Nonce)
		}
		if f := run(op.GuestDestroy, "").Failed; f == nil || f.Effect != op.EffectPartial {
			t.Fatalf("the destroy: got %+v, want it partial", f)
		}
		restartService(w)
		f := run(op.SnapshotRollback, "before").Failed
		if f == nil || f.Kind != op.KindPrecondition || !strings.Contains(f.Message, "pct rollback 202 before") {
			t.Errorf("the rollback: got %+v, want it refused, with the way on the node", f)
		}
		if !hasVolume(w, "local-lvm:vm-202-disk-0") {
			t.Fatal("the disk is gone")
		}

		w.Behind.Store(-int64(2 * time.Second)) // snapshots have whole seconds
		w.Sim.AddSnapshot(202, "after", "")
		w.Behind.Store(0)
		if o := run(op.SnapshotRollback, "after"); o.State != op.StateSucceeded {
			t.Errorf("a rollback to a later snapshot: got %s, %+v", o.State, o.Failed)
		}
	})
}

func TestFailedDestroyFromBinEndsStrandedAndProtected(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		addPastTask(w)
		shortenUndo(w)
		addBusyContainer(w)
		r := requestOnContainer(w, op.GuestDestroy, op.Params{})
		w.Sign(r)
		var g bin.Guest
		w.Until("the end of the guest's wait", func() bool {
			var err error
			if g, err = bin.Load(t.Context(), w.Service.Store, bin.GuestStream(202)); err != nil {
				t.Fatal(err)
			}
			return g.State == bin.StateStranded || !g.State.Active()
		})
		if now, _ := w.Sim.Guest(202); g.State != bin.StateStranded || !now.Protection {
			t.Errorf("the guest is %s (%s), protected: %t; want it stranded and protected", g.State, g.Reason, now.Protection)
		}
		if f := endedOp(w, r.Nonce).Failed; f == nil || f.Effect != op.EffectPartial {
			t.Errorf("the op: got %+v, want it partial", f)
		}
		rep, err := audit.Verify(t.Context(), audit.NewStoreReader(w.Service.Store), audit.Options{})
		if err != nil || !rep.Sound {
			t.Errorf("the audit: got the findings %+v, %v", rep.Findings, err)
		}
	})
}
