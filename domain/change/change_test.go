package change_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/change"
)

func TestConcerns(t *testing.T) {
	for _, tt := range []struct {
		path, param, value, old string
		want                    bool
	}{
		{path: "/nodes/pve1/qemu/105/config", want: true},
		{path: "/nodes/pve1/qemu/1051/config"},
		{path: "/nodes/pve1/storage/local/content/local:backup/vzdump-lxc-105-2026_12_23-08_00_00.tar.zst", want: true},
		{path: "/nodes/pve1/storage/local/content/local:105/mydisk.raw", want: true},
		{path: "/nodes/pve1/storage/local/content/local:1051/mydisk.raw"},
		{path: "/nodes/pve1/storage/local-lvm/content/vm-105-disk-0", want: true},
		{path: "/nodes/pve1/storage/pbs/content/pbs:backup/vm/105/2026-12-23T08:00:00Z", want: true},
		{path: "/cluster/ha/resources/vm:105", want: true},
		{path: "/cluster/ha/resources/ct:105/migrate", want: true},
		{path: "/cluster/ha/resources/105", want: true},
		{path: "/cluster/ha/resources/105/relocate", want: true},
		{path: "/cluster/ha/resources/1051"},
		{path: "/cluster/ha/resources", param: "sid", value: "105", want: true},
		{path: "/cluster/replication/105-0", want: true},
		{path: "/nodes/pve1/tasks/UPID:pve1:0000B346:0007E1CA:6B299BBF:vzdump:105:root@pam:", want: true},
		{path: "/nodes/pve1/tasks/UPID:pve:00000105:0007E1CA:6B299BBF:vzdump:911:root@pam:"},
		{path: "/nodes/pve1/qemu/911/clone", param: "newid", value: "105", want: true},
		{path: "/nodes/pve1/qemu/911/move_disk", param: "target-vmid", value: "105", want: true},
		{path: "/nodes/pve1/startall", param: "vms", value: "104;105 106", want: true},
		{path: "/cluster/backup/nightly", param: "vmid", value: "104", old: "104,105", want: true},
		{path: "/access/acl", param: "path", value: "/vms/105", want: true},
		{path: "/access/acl", param: "path", value: "/storage/nas105"},
		{path: "/cluster/ha/resources", param: "sid", value: "vm:105", want: true},
		{path: "/cluster/ha/rules/apart", param: "resources", value: "vm:104,vm:105", want: true},
		{path: "/cluster/replication", param: "id", value: "105-0", want: true},
		{path: "/nodes/pve1/qemu/911/config", param: "memory", value: "105"},
	} {
		c := change.Call{Path: tt.path}
		if tt.param != "" {
			c.Params = []change.Param{{Name: tt.param, Value: &tt.value, Old: &tt.old}}
		}
		if got := c.Concerns(105); got != tt.want {
			t.Errorf("%s %s=%s (was %s): got %t", tt.path, tt.param, tt.value, tt.old, got)
		}
	}
}
