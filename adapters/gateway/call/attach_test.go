package call_test

import (
	"net/url"
	"slices"
	"testing"

	"github.com/writ-pve/writ/adapters/gateway/call"
)

func TestAttachmentsNameTheGuestsThatLoseDisks(t *testing.T) {
	const vm, container = "/nodes/pve1/qemu/105/config", "/nodes/pve1/lxc/106/config"
	for _, c := range []struct {
		path, form string
		owners     []int
	}{
		{vm, "scsi1=local-lvm:vm-200-disk-0,size=8G", []int{200}},
		{vm, "sata0=backup=0,file=local:200/vm-200-disk-0.qcow2", []int{200}},
		{vm, "unused0=tank:base-100-disk-0/vm-200-disk-0&efidisk0=tank:vm-201-disk-1", []int{201, 200}},
		{vm, "virtio0=/dev/zvol/tank/vm-200-disk-0", []int{200}},
		{vm, "vmstate=tank:vm-200-state-monday", []int{200}},
		{vm, "scsi1=linstor:pm-3fa9c2", []int{0}},
		{container, "mp0=volume=tank:subvol-200-disk-0,mp=/srv", []int{200}},
		{"/nodes/pve1/lxc", "vmid=300&mp1=tank:subvol-200-disk-0,mp=/srv", []int{200}},
		{"/nodes/pve1/lxc/106/move_volume", "volume=mp0&target-vmid=300", []int{106}},

		{vm, "scsi1=local-lvm:vm-105-disk-1", nil},
		{vm, "scsi1=local-lvm:8&ide0=none,media=cdrom&ide2=local:iso/vm-200-setup.iso,media=cdrom", nil},
		{vm, "scsi1=local-lvm:0,import-from=local-lvm:vm-200-disk-0", nil},
		{vm, "description=local-lvm:vm-200-disk-0", nil},
		{"/nodes/pve1/qemu", "vmid=200&scsi0=local-lvm:vm-200-disk-0", nil},
		{"/nodes/pve1/qemu/105/remote_migrate", "target-vmid=300", nil},
	} {
		form, err := url.ParseQuery(c.form)
		if err != nil {
			t.Fatal(err)
		}
		var owners []int
		for _, a := range (call.Call{Path: c.path, Params: call.Params(form)}).Attachments() {
			owners = append(owners, a.Owner)
		}
		if !slices.Equal(owners, c.owners) {
			t.Errorf("%s %s: got %v, want %v", c.path, c.form, owners, c.owners)
		}
	}
}
