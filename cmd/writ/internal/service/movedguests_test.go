//go:build slow || long

package service

import (
	"fmt"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit/launch"
)

// The second check stops an op on a guest that moved without its disks. This shows that an audit would find
// it too.
func TestAuditFindsGuestMovedWithoutDisks(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		class  op.Class
		others bool // the other node has volumes with the same names
	}{{op.GuestDestroy, false}, {op.RestoreOverwrite, true}, {op.SnapshotRollback, false}, {op.SnapshotDelete, true}} {
		t.Run(string(c.class), func(t *testing.T) {
			t.Parallel()
			r := proxmoxtest.NewClassRig(t, false)
			in := r.Fit(c.class, pvesim.QEMU)
			unmet := func() string {
				seen, _ := r.Look(in)
				if seen.Disks == nil {
					t.Fatal("the adapter did not look for the disks")
				}
				return fmt.Sprint(launch.UnmetVolumes(signedop.Expect{}, in,
					&op.Launching{Node: seen.Node, Observed: seen}, &op.VolumesSeen{Node: seen.Node, DisksSeen: *seen.Disks}, nil))
			}
			if got := unmet(); got != "[]" {
				t.Errorf("before the move: got %s, want no finding", got)
			}
			for _, v := range r.Sim.Volumes() {
				if v.Node = "pve2"; c.others && v.VMID == 107 && v.Content != "backup" {
					r.Add(r.Sim.AddVolume(v))
				}
			}
			r.Add(r.Sim.MoveConfig(107, "pve2"))
			if got := unmet(); !strings.Contains(got, "vm-107-disk-0") || !strings.Contains(got, "node pve2") {
				t.Errorf("after the move: got %s, want the volume and the node", got)
			}
		})
	}
}
