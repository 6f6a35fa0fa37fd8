package period

import (
	"cmp"
	"testing"

	"github.com/writ-pve/writ/domain/op"
)

// The owners are those of parse_volname in pve-storage's plugins.
func TestServiceAndAuditorAgreeOnVolumeOwners(t *testing.T) {
	t.Parallel()
	disk := op.VolumeName{DiskOwner: 105, NamedAfter: 105}
	backup := op.VolumeName{BackupOwner: 105, BackupID: "105", NamedAfter: 105}
	// The host knows no owner of these. But ledgers have the number in the names of their streams.
	onlyNamed := op.VolumeName{NamedAfter: 105}
	for volume, want := range map[string]op.VolumeName{
		"local-lvm:vm-105-disk-0":                         disk,
		"local-lvm:vm-105-disk-0.qcow2":                   disk,
		"local-lvm:vm-105-cloudinit":                      disk,
		"local-lvm:vm-105-state-vm-106-old":               disk,
		"local-lvm:base-105-disk-0":                       disk,
		"local-lvm:vm-1050-disk-0":                        {DiskOwner: 1050, NamedAfter: 1050},
		"tank:subvol-105-disk-0":                          disk,
		"tank:basevol-900-disk-0/subvol-105-disk-0":       disk,
		"ceph:base-900-disk-0/vm-105-disk-0":              disk,
		"local:105/mydisk.raw":                            disk,
		"local:105/vm-106-disk-0.qcow2":                   disk,
		"local:900/base-900-disk-0.qcow2/105/clone.qcow2": disk,
		"vm-106-store:vm-105-disk-0":                      disk,

		// Third-party plugins.
		"plugin:pool/vm-105-disk-0":                disk,
		"plugin:pool/images/105/vm-106-disk-0.raw": disk,
		"linstor:pm-1a2b3c4d_105":                  {},

		"local:backup/vzdump-qemu-105-2026_11_01-00_00_00.vma.zst": backup,
		"local:backup/vzdump-lxc-105-2026_11_01-00_00_00.tar.zst":  backup,
		"local:backup/vzdump-openvz-105-2014_11_01-00_00_00.tar":   backup,
		"pbs:backup/vm/105/2026-11-01T00:00:00Z":                   backup,
		"pbs:backup/ct/105/2026-11-01T00:00:00Z":                   backup,
		"pbs:backup/host/105/2026-11-01T00:00:00Z":                 backup,
		"pbs:backup/host/files/2026-11-01T00:00:00Z":               {},
		"local:backup/vzdump-qemu-99-2026_11_01-00_00_00.vma":      {BackupID: "99"},
		"local:backup/vzdump-xen-105-2026_11_01-00_00_00.tar":      {},
		"local:backup/copy-vzdump-lxc-105-2026_11_01-00_00_00.tar": {},

		"local:backup/vm-105-old.tar":                             onlyNamed,
		"local:iso/vm-105-setup.iso":                              onlyNamed,
		"local:snippets/vm-105-user.yaml":                         onlyNamed,
		"local:vztmpl/vzdump-lxc-105-2026_11_01-00_00_00.tar.zst": onlyNamed,

		"local:iso/user-data-105.iso":    {},
		"vm-105-store:lun1":              {},
		"san:0.0.1.scsi-36001405":        {},
		"local-lvm:vm-99-disk-0":         {},
		"local-lvm:vm-1000000000-disk-0": {},
		"":                               {},
	} {
		if got := op.ParseVolumeID(volume); got != want {
			t.Errorf("%s: the service reads %+v, want %+v", volume, got, want)
		}
		if got := (op.Target{Volume: volume}).Owner(); got != want.NamedAfter {
			t.Errorf("%s: guest %d guards it, want %d", volume, got, want.NamedAfter)
		}
		if got, owner := VolumeOwner(volume), cmp.Or(want.DiskOwner, want.BackupOwner); got != owner {
			t.Errorf("%s: the auditor reads guest %d, want %d", volume, got, owner)
		}
	}
}
