package executor_test

import (
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

func wantDefiniteRefusal(t *testing.T, o *proxmoxtest.Order) {
	t.Helper()
	_, err := o.Launch(t.Context())
	if !host.IsDefinite(err) {
		t.Errorf("%s: got %v, want a definite refusal", o.A.Intent.Class, err)
	}
}

func TestPausedMachinesRefusalIsDefinite(t *testing.T) {
	for _, class := range []op.Class{op.GuestShutdown, op.GuestReboot} {
		r := proxmoxtest.NewClassRig(t, true)
		r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Paused = true })
		wantDefiniteRefusal(t, r.Order(proxmoxtest.GuestIntent(class, pvesim.QEMU)))
	}
}

func TestForcedShutdownStopsPausedMachine(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, true)
	r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Paused = true })
	in := proxmoxtest.GuestIntent(op.GuestShutdown, pvesim.QEMU)
	in.Params.ForceStop = new(true)
	r.Order(in).Play().Want(t, "none", op.EffectDone)
}

func TestRefusalOfLostStorageIsDefinite(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	o := r.Restore(pvesim.QEMU)
	r.Sim.EditStorage(op.Target{Volume: o.A.Intent.Params.Archive}.Storage(), func(s *pvesim.Storage) { s.Offline = true })
	wantDefiniteRefusal(t, o)

	r = proxmoxtest.NewClassRig(t, false)
	o = r.Restore(pvesim.LXC)
	r.Sim.EditStorage(o.A.Intent.Params.Storage, func(s *pvesim.Storage) { s.VG, s.ThinPool = "gone", "data" })
	wantDefiniteRefusal(t, o)
}

func TestRestoresRareRefusalsAreDefinite(t *testing.T) {
	for _, text := range []string{
		"can't find file 'local:backup/a.vma'",
		"missing privileges to access local:backup/a.vma",
		"unable to parse PBS volume name 'backup/a.vma'",
		"connection check for storage 'nas' failed - timeout",
		"activating LV 'pve/data' failed: Check of pool pve/data failed",
		"failed to create content directory '/mnt/a/dump' for content 'backup' - Read-only file system",
		"storage 'a' uses directory /mnt/a for multiple content types",
		"'/mnt/a' is not a btrfs file system",
	} {
		r := proxmoxtest.NewClassRig(t, false)
		r.Fault(cluster.Fault{Kind: cluster.FaultAnswer, Method: "POST", Path: "/nodes/*/qemu", Status: 500, Reason: text})
		wantDefiniteRefusal(t, r.Restore(pvesim.QEMU))
	}
}
