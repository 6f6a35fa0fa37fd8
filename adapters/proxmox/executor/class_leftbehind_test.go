package executor_test

import (
	"slices"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
)

func TestDestroyTellsDisksOfOneNameApart(t *testing.T) {
	const outer, inner, other = "outer:107/vm-107-disk-0.raw", "inner:107/vm-107-disk-0.raw", "other:107/vm-107-disk-0.raw"

	for name, c := range map[string]struct{ missing, vanishes string }{
		"one was missing":              {missing: other},
		"one was missing, further in":  {missing: inner},
		"one vanishes":                 {vanishes: other},
		"one was missing, one follows": {missing: inner, vanishes: outer},
	} {
		t.Run(name, func(t *testing.T) {
			r := proxmoxtest.NewClassRig(t, false)
			for id, folder := range map[string]string{"outer": "/mnt/a", "inner": "/mnt/a/b", "other": "/mnt/ab"} {
				r.Sim.AddStorage(pvesim.Storage{ID: id, Type: "dir", Path: folder, Content: []string{"images"}})
			}
			r.Guest(pvesim.QEMU, func(g *pvesim.Guest) { g.Disks = []string{"outer:1", "inner:1", "other:1"} })

			r.Sim.DropVolume("pve1", c.missing)
			o := r.Order(proxmoxtest.GuestIntent(op.GuestDestroy, pvesim.QEMU))
			r.Sim.DropVolume("pve1", c.vanishes)
			ending := o.Play()

			ending.Want(t, "none", op.EffectDone)
			want := slices.DeleteFunc([]string{c.vanishes}, func(volid string) bool { return volid == "" })
			if got := ending.Finding.Residue; !slices.Equal(got, want) {
				t.Errorf("got %q left behind, want %q (%s)", got, want, ending.Reasons())
			}
		})
	}
}
