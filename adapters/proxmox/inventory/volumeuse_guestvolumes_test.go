package inventory_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

// volumeObserver reads container 107, and returns a function that observes its volumes.
func volumeObserver(t *testing.T, h *proxmox.Host) func(stray bool) (op.Observed, error) {
	t.Helper()
	target := proxmoxtest.Target(op.LXC, 107)
	seen, config, err := h.ReadGuestConfig(t.Context(), target)
	if err != nil {
		t.Fatal(err)
	}

	return func(stray bool) (op.Observed, error) {
		in := op.Intent{Class: op.GuestDestroy, Target: target, Params: op.Params{DestroyUnreferencedDisks: &stray}}
		return inventory.ObserveVolumes(t.Context(), h.Cluster, host.Attempt{Intent: in}, seen, config)
	}
}

func failingReads(path string) cluster.Fault {
	return cluster.Fault{Kind: cluster.FaultAnswer, Method: "GET", Path: path, Status: 400, Reason: "broken", Times: -1}
}

func rigWithContainerOnZFS(t *testing.T) *proxmoxtest.ClassRig {
	t.Helper()
	r := proxmoxtest.NewClassRig(t, false)
	r.Sim.AddStorage(pvesim.Storage{ID: "tank", Type: "zfspool", Content: []string{"rootdir"}})
	r.Guest(pvesim.LXC, func(g *pvesim.Guest) { g.Disks = []string{"tank:1"} })
	return r
}

func TestObserveVolumesFailsIfHostFailsMidway(t *testing.T) {
	slowtest.OnlyInCI(t)
	for _, stray := range []bool{false, true} {
		for answered := 0; ; answered++ {
			r := rigWithContainerOnZFS(t)
			observe := volumeObserver(t, r.Host)
			_, before := r.Calls.Since(0)
			r.Calls.After(answered, func() { r.Fault(failingReads("")) })

			_, err := observe(stray)
			reads, _ := r.Calls.Since(before)
			failed := len(reads) > answered
			if (err != nil) != failed {
				t.Fatalf("stray %t: got the error %v after %d answers to %q", stray, err, answered, reads)
			}
			if !failed {
				break
			}
		}
	}
}

func TestObserveVolumesFailsIfOwnerIsUnknown(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	r.Linstor()
	r.Guest(pvesim.LXC, func(g *pvesim.Guest) { g.Disks = []string{"linstor:1"} })
	r.Fault(failingReads("/nodes/pve1/storage/linstor/content"))

	if _, err := volumeObserver(t, r.Host)(false); err == nil || !strings.Contains(err.Error(), "is the guest's own") {
		t.Errorf("got %v, want an error about the owner", err)
	}
}

func TestDisabledStorageIsNotSearchedForClones(t *testing.T) {
	r := rigWithContainerOnZFS(t)
	r.Sim.EditStorage("tank", func(s *pvesim.Storage) { s.Disabled = true })

	seen, err := volumeObserver(t, r.Host)(false)
	if err != nil || len(seen.Stays) != 1 || r.Calls.ListedInFull() {
		t.Errorf("got %v, %v; want one volume that stays, and no full list", seen.Stays, err)
	}
}

func TestBackupIsNoUnreferencedDisk(t *testing.T) {
	r := rigWithContainerOnZFS(t)
	r.Sim.EditStorage("local", func(s *pvesim.Storage) { s.Content = []string{"rootdir", "backup"} })
	r.Backup(107)

	if seen, err := volumeObserver(t, r.Host)(true); err != nil || len(seen.Stray) > 0 {
		t.Errorf("got %q, %v; want no unreferenced disks", seen.Stray, err)
	}
}

func TestSignerTakesHiddenUnreferencedDisksFromRequest(t *testing.T) {
	const own, stray = "local-lvm:vm-107-disk-0", "local-lvm:vm-107-disk-7"
	r := proxmoxtest.NewClassRig(t, false)
	r.Linstor()
	r.Guest(pvesim.LXC, func(g *pvesim.Guest) { g.Disks = []string{"local-lvm:1", "linstor:1"} })
	r.BlindTo()
	r.Conf.ForSigner = true
	h := proxmoxtest.NewHost(t, r.Conf)
	observe := volumeObserver(t, h)

	if _, err := observe(true); !inventory.IsPrivilegeError(err) {
		t.Errorf("without a request: got %v, want a missing privilege", err)
	}

	h.Signer.Claimed = map[string]*op.VolumeSeen{own: {}, stray: {}}
	if seen, err := observe(true); err != nil || !slices.Equal(seen.Stray, []string{stray}) {
		t.Errorf("got %q, %v; want only %s", seen.Stray, err, stray)
	}

	hidesOwner := func(gap op.PlanGap) bool { return strings.HasPrefix(gap.What, "whose linstor:") }
	if hidden := h.Signer.Hidden(); !slices.ContainsFunc(hidden, hidesOwner) {
		t.Errorf("got %v, want the owner noted as hidden", hidden)
	}
}

func TestObserveVolumesFailsIfItCannotCompareDisksOfOneName(t *testing.T) {
	r := proxmoxtest.NewClassRig(t, false)
	r.NAS()
	r.Sim.AddStorage(pvesim.Storage{ID: "other", Type: "dir", Path: "/mnt/other", Content: []string{"images", "rootdir"}})
	r.Guest(pvesim.LXC, func(g *pvesim.Guest) { g.Disks = []string{"nas:1"} })
	r.Volume(pvesim.Volume{VolID: "other:107/vm-107-disk-0.raw", VMID: 107})
	observe := volumeObserver(t, r.Host)
	r.Fault(failingReads("/cluster/resources"))

	if seen, err := observe(true); err == nil || len(seen.Stray) > 0 {
		t.Errorf("got %q, %v; want only an error", seen.Stray, err)
	}
}
