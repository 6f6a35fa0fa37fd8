package executor_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
)

func TestProbeOfFailedDestroyChecksSnapshots(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Snapshots = []string{"first"} })
	l := r.Order(proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU)).L
	x := r.Host.Executors()[op.GuestDestroy]

	r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Path: "/nodes/pve1/qemu/107/snapshot", Status: 400})
	if f, err := x.Probe(t.Context(), l, "out of memory", nil); err == nil {
		t.Errorf("without the list of snapshots: got %+v, want an error", f)
	}

	r.AsRoot("DELETE", "/nodes/pve1/storage/local-lvm/content/local-lvm:vm-107-disk-0")
	f, err := x.Probe(t.Context(), l, "out of memory", nil)
	reasons := strings.Join(f.Evidence.Reasons, "; ")
	if err != nil || !strings.Contains(reasons, "volumes that are gone") || !strings.Contains(reasons, "snapshots") {
		t.Errorf("with one disk gone: got %q, %v; want a warning about the other's snapshots", reasons, err)
	}
}

// Only the time of the task shows whether writ's own write explains a recycled guest's new configuration.
func TestProbeOfUnprotectedGuestFailsWithoutTheTaskList(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	r.Guest(pvesim.QEMU, func(*pvesim.Guest) {})
	l := r.Order(proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU)).L
	l.Observed.Protection = true

	r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Path: "/nodes/pve1/tasks", Status: 400, Times: -1})
	if f, err := r.Host.Executors()[op.GuestDestroy].Probe(t.Context(), l, "out of memory", nil); err == nil {
		t.Errorf("got %+v, want an error", f)
	}
}
