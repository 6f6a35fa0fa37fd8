package executor_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

func TestLastLookTakesFewCalls(t *testing.T) {
	const volume = "local-lvm:vm-300-disk-0"
	guest := []string{"/config", "/status/current"}
	withDisks := append([]string{"/storage/local-lvm/content"}, guest...)
	for _, c := range []struct {
		in    func(*proxmoxtest.ClassRig) op.Intent
		reads []string // the ends of their paths
		alter func(*proxmoxtest.ClassRig)
	}{
		{
			func(r *proxmoxtest.ClassRig) op.Intent { return r.Fit(op.GuestDestroy, pvesim.QEMU) }, withDisks,
			func(r *proxmoxtest.ClassRig) { r.Sim.EditGuest(107, map[string]string{"tags": "new"}) },
		},
		{func(r *proxmoxtest.ClassRig) op.Intent { return r.Fit(op.GuestDestroy, pvesim.LXC) }, withDisks, func(r *proxmoxtest.ClassRig) {
			if err := r.Sim.MoveConfig(107, "pve2"); err != nil {
				t.Fatal(err)
			}
		}},
		{
			func(r *proxmoxtest.ClassRig) op.Intent { return r.Fit(op.SnapshotRollback, pvesim.LXC) },
			withDisks, func(r *proxmoxtest.ClassRig) {
				g, _ := r.Sim.Guest(107)
				r.Sim.DropSnapshot(107, g.Snapshots[0])
			},
		},
		{
			func(r *proxmoxtest.ClassRig) op.Intent { return r.Fit(op.GuestResume, pvesim.QEMU) },
			guest, func(r *proxmoxtest.ClassRig) { r.Sim.DestroyGuest(107) },
		},
		{func(r *proxmoxtest.ClassRig) op.Intent {
			r.Volume(pvesim.Volume{VolID: volume, VMID: 300})
			return proxmoxtest.DeletionOf(volume)
		}, []string{"/content"}, func(r *proxmoxtest.ClassRig) { r.Sim.DropVolume("pve1", volume) }},
		{func(r *proxmoxtest.ClassRig) op.Intent {
			const unused = "local-lvm:vm-107-disk-7"
			r.Guest(pvesim.QEMU)
			r.Volume(pvesim.Volume{VolID: unused, VMID: 107})
			r.Sim.EditGuest(107, map[string]string{"unused0": unused})
			return proxmoxtest.DeletionOf(unused)
		}, []string{"/config", "/content"}, func(r *proxmoxtest.ClassRig) { r.Sim.EditGuest(107, map[string]string{"protection": "1"}) }},
		{func(r *proxmoxtest.ClassRig) op.Intent {
			r.Guest(pvesim.QEMU)
			return proxmoxtest.BackupDeletionOf(r.Backup(107))
		}, []string{"/content"}, (*proxmoxtest.ClassRig).SwapBackup},
		{func(r *proxmoxtest.ClassRig) op.Intent {
			r.WithDisk()
			return proxmoxtest.WipeDisk()
		}, []string{"/disks/list"}, func(r *proxmoxtest.ClassRig) { r.Plug(func(d *pvesim.Disk) { d.Serial = "other" }) }},
	} {
		r := proxmoxtest.NewClassRig(t, false)
		in := c.in(r)
		t.Run(string(in.Class)+" of "+in.Target.String(), func(t *testing.T) {
			look := func(survey *op.Observed) (op.Observed, error) {
				return r.Host.Executors()[in.Class].Observe(t.Context(), host.Attempt{Intent: in, Survey: survey})
			}
			survey, err := look(nil)
			r.Add(err)
			_, before := r.Calls.Since(0)
			if _, err := look(&survey); err != nil {
				t.Fatal(err)
			}
			got, _ := r.Calls.Since(before)
			for _, want := range append([]string{"/cluster/status"}, c.reads...) {
				i := slices.IndexFunc(got, func(path string) bool { return strings.HasSuffix(path, want) })
				if i < 0 {
					t.Fatalf("got %q, want also %q", got, want)
				}
				got = slices.Delete(got, i, i+1)
			}
			if len(got) > 0 {
				t.Errorf("got also %q", got)
			}
			c.alter(r)
			if seen, err := look(&survey); err == nil {
				t.Errorf("got %+v of a target that has changed, want an error", seen)
			}
		})
	}
}

// The survey can be 30 s old. The host destroys whatever is on a pool by now.
func TestLastLookFindsNewDisksOnPool(t *testing.T) {
	for _, p := range proxmoxtest.AllPools {
		t.Run(string(p.Kind), func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, false)
			r.Pools()
			r.Sim.AddStorage(proxmoxtest.StorageOn[p])
			in := proxmoxtest.WipeOf(p, proxmoxtest.WithCleanup)
			look := func(survey *op.Observed) (op.Observed, error) {
				return r.Host.Executors()[in.Class].Observe(t.Context(), host.Attempt{Intent: in, Survey: survey})
			}
			survey, err := look(nil)
			r.Add(err)
			if _, err := look(&survey); err != nil {
				t.Fatal(err)
			}
			r.Volume(pvesim.Volume{VolID: proxmoxtest.DiskOn(p), VMID: 300})
			if seen, err := look(&survey); err == nil || !strings.Contains(err.Error(), proxmoxtest.DiskOn(p)) {
				t.Errorf("got %+v, %v, want an error that names the disk", seen.Pool, err)
			}
		})
	}
}
