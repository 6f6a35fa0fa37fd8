package executor_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/op"
)

// deleteSharedVolume deletes one of a guest's two volumes on a storage that all nodes share.
func deleteSharedVolume(t *testing.T, r *proxmoxtest.ClassRig) *op.Launching {
	t.Helper()
	const volid = "nas:107/vm-107-disk-8.raw"
	r.NAS()
	r.Volume(pvesim.Volume{VolID: volid, VMID: 107})
	r.Volume(pvesim.Volume{VolID: "nas:107/vm-107-disk-9.raw", VMID: 107})

	o := r.Order(proxmoxtest.DeletionOf(volid))
	o.Play().Want(t, "none", op.EffectDone)
	return o.L
}

func TestProbeFailsIfItCannotSearchForMoves(t *testing.T) {
	for _, path := range []string{"/nodes/pve1/time", "/nodes/pve1/tasks", "/cluster/status", "/nodes/pve2/tasks"} {
		r := proxmoxtest.NewClassRig(t, false)
		l := deleteSharedVolume(t, r)
		r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Path: path, Status: 400, Times: -1})

		if f, err := r.Host.Executors()[op.VolumeDelete].Probe(t.Context(), l, "OK", nil); err == nil {
			t.Errorf("without %s: got %+v, want an error", path, f)
		}
	}
}

func TestOfflineNodeMayHaveMovedVolumeUnlessTaskRemovedIt(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	l := deleteSharedVolume(t, r)
	r.Node("pve2", pvesim.NodeControl{Up: new(false)})
	r.Node("pve1", pvesim.NodeControl{Quorate: new(true)})

	for exit, want := range map[string]op.Effect{"OK": op.EffectDone, "out of memory": op.EffectUnknown} {
		f, err := r.Host.Executors()[op.VolumeDelete].Probe(t.Context(), l, exit, nil)
		namesNode := strings.Contains(strings.Join(f.Evidence.Reasons, "; "), "node pve2 is off")
		if err != nil || f.Evidence.Effect != want || namesNode != (want == op.EffectUnknown) {
			t.Errorf("%s: got %+v, %v; want %s", exit, f, err, want)
		}
	}
}
