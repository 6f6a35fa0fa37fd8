package period

import "testing"

func TestVolumeOwnerAgreesWithProxmoxVE(t *testing.T) {
	for volume, want := range map[string]int{
		"local-lvm:vm-105-disk-0":                                      105,
		"local-lvm:vm-1050-disk-0":                                     1050,
		"local-lvm:vm-105-state-vm-106-old":                            105,
		"local-lvm:base-105-disk-0":                                    105,
		"tank:subvol-105-disk-0":                                       105,
		"tank:basevol-900-disk-0/subvol-105-disk-0":                    105,
		"ceph:base-900-disk-0/vm-105-disk-0":                           105,
		"local:105/mydisk.raw":                                         105,
		"local:105/vm-106-disk-0.qcow2":                                105,
		"local:900/base-900-disk-0.qcow2/105/clone.qcow2":              105,
		"local:backup/vzdump-qemu-105-2026_11_01-00_00_00.vma.zst":     105,
		"local:backup/vzdump-openvz-105-2014_11_01-00_00_00.tar":       105,
		"pbs:backup/ct/105/2026-11-01T00:00:00Z":                       105,
		"pbs:backup/host/105/2026-11-01T00:00:00Z":                     105,
		"pbs:backup/host/files/2026-11-01T00:00:00Z":                   0,
		"local:backup/copy-vzdump-lxc-105-2026_11_01-00_00_00.tar.zst": 0,
		"local:iso/vm-105-setup.iso":                                   0,
		"local:snippets/vm-105-user.yaml":                              0,
		"vm-105-store:lun1":                                            0,
		"local-lvm:vm-99-disk-0":                                       0,
		"":                                                             0,
	} {
		if got := VolumeOwner(volume); got != want {
			t.Errorf("%s: got guest %d, want %d", volume, got, want)
		}
	}
}
