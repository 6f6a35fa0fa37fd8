package inventory_test

import (
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
)

func TestVolumeAttachedTwiceHasTheLargerSize(t *testing.T) {
	const volume = "local-lvm:vm-107-disk-1"
	r := proxmoxtest.NewClassRig(t, true)
	r.Guest(pvesim.LXC)
	r.Sim.EditGuest(107, map[string]string{"mp0": volume + ",mp=/a,size=2G", "mp1": volume + ",mp=/b,size=4G", "mp2": volume + ",mp=/c,size=1G"})

	config, err := r.Host.ReadConfig(t.Context(), "pve1", op.Guest{Type: op.LXC, VMID: 107})
	r.Add(err)
	for range 100 { // the order of a map changes with each loop
		if got := config.Sizes()[volume]; got != 4<<30 {
			t.Fatalf("got %d bytes, want 4 GiB", got)
		}
	}
}
