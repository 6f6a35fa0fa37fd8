package gateway

import (
	"slices"
	"testing"
)

func TestDisksInVolumesAndPaths(t *testing.T) {
	t.Parallel()
	for volume, want := range map[string][]namedDisk{
		"local-lvm:vm-105-disk-0":                    {{"vm-105-disk-0", 105}},
		"local:105/vm-105-disk-0.qcow2":              {{"vm-105-disk-0.qcow2", 105}},
		"local:105/mydisk.raw":                       {{"mydisk.raw", 105}},
		"tank:base-900-disk-0/vm-105-disk-0":         {{"base-900-disk-0", 900}, {"vm-105-disk-0", 105}},
		"/dev/zvol/rpool/data/vm-105-disk-0":         {{"vm-105-disk-0", 105}},
		"/dev/mapper/san-vm-105-disk-0":              {{"vm-105-disk-0", 105}},
		"/var/lib/vz/images/105/a:b.raw":             {{"b.raw", 105}},
		"/rpool/data/subvol-105-disk-0/srv/2024/may": {{"subvol-105-disk-0", 105}, {"may", 2024}},
		"/dev/sdb": nil,
		"":         nil,
	} {
		if got := disksIn(volume); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", volume, got, want)
		}
	}
}
