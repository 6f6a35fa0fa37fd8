package call_test

import (
	"net/url"
	"testing"

	"github.com/writ-pve/writ/adapters/gateway/call"
)

func TestRestoreOfAnotherGuestsBackupIsSigned(t *testing.T) {
	for path, form := range map[string]string{
		"/nodes/pve1/qemu": "vmid=911&force=1&archive=local:backup/a.vma",
		"/nodes/pve1/lxc":  "vmid=911&force=1&restore=1&storage=local&ostemplate=local:backup/a.tar",
	} {
		for _, value := range []string{"0", "1"} {
			params, err := url.ParseQuery(form + "&allow-identity-mismatch=" + value)
			if err != nil {
				t.Fatal(err)
			}
			v := call.Judge(call.Call{Method: "POST", Path: path, Params: call.Params(params)})
			signed := v.Intent.Params.AllowIdentityMismatch
			if v.Kind != call.Orders || (signed != nil) != (value == "1") {
				t.Errorf("%s with %s: got %s, want an order that has the parameter only if it is on", path, value, told(v))
			}
		}
	}
}

func TestRollbackKeepsTheChoiceToSetTheClock(t *testing.T) {
	const rollback = "/nodes/pve1/qemu/911/snapshot/before/rollback"
	const ordered = "orders snapshot-rollback of qemu 911 (node pve1) snapshot=before "
	host{}.check(t, "POST", rollback, "sync-time-on-resume=1", ordered+`sync_time_on_resume=true`)
	host{}.check(t, "POST", rollback, "sync-time-on-resume=0", ordered+`sync_time_on_resume=false`) // it overrides the agent option
}

func TestMigrationWithoutConfigCheckCanBeApproved(t *testing.T) {
	for _, value := range []string{"0", "1"} {
		host{}.check(t, "POST", "/nodes/pve1/lxc/302/migrate", "target=pve2&restart=1&skip-config-check="+value, approval)
	}
}

func TestNewStorageSettingsCanBeApproved(t *testing.T) {
	for _, form := range []string{
		"type=lvm&vgname=san&on-volume-remove=discard=1",
		"type=iscsi&managed-multipath=1",
		"type=nvmeof&portals=192.0.2.1,192.0.2.2&subsysnqn=nqn.2014-08.example:san&fast-io-fail-tmo=30",
	} {
		checkVerdict(t, newBackupHost(nil), "POST", "/storage", "storage=new&prune-backups=keep-last=1&"+form, approval)
	}
	host{}.check(t, "DELETE", "/storage/old", "digest=0123abcd", approval)
}

func TestNewHarmlessCallsPass(t *testing.T) {
	for _, c := range []struct{ method, path, form string }{
		{"PUT", "/cluster/ceph/health-mute/OSD_DOWN", "value=1&ttl=1h"},
		{"PUT", "/cluster/multipath/overrides", "overrides=defaults+{}"},
		{"POST", "/cluster/multipath/wwid", "wwid=3600a0980383030&nodes=pve1"},
		{"PUT", "/cluster/multipath/wwid/3600a0980383030", "paths-expected=4&delete=alias&delete=no-path-retry"},
		{"DELETE", "/cluster/multipath/wwid/3600a0980383030", ""},
		{"DELETE", "/nodes/pve1/san/nvmeof/controller/nvme3", "portal=192.0.2.1"},
	} {
		host{}.check(t, c.method, c.path, c.form, passes)
	}
}

func TestWipeOfLUNIsRefusedWithItsReason(t *testing.T) {
	for _, disk := range []string{"/dev/disk/by-id/dm-uuid-mpath-3600a0980383030", "/dev/mapper/data1"} {
		host{}.check(t, "PUT", "/nodes/pve1/disks/wipedisk", "disk="+disk, "refused: disk: writ can't see whether other hosts use this LUN")
	}
}

func TestMaintenanceNeedsApprovalIfItRestartsContainers(t *testing.T) {
	const status = "/cluster/ha/status/manager_status"
	for _, c := range []struct{ mode, services, want string }{
		{"enable", ``, passes},
		{"enable", `"vm:302": {"node": "pve1"}`, passes},
		{"enable", `"ct:301": {"node": "pve1"}`, passes}, // it may be rebooted
		{"enable", `"ct:304": {"node": "pve1"}`, passes}, // it is stopped
		{"enable", `"ct:303": {"node": "pve2"}`, passes},
		{"enable", `"ct:302": {"node": "pve1"}`, approval},
		{"disable", `"ct:303": {"node": "pve2"}`, passes},
		{"disable", `"ct:302": {"node": "pve1", "maintenance_node": "pve1"}`, passes},
		{"disable", `"ct:303": {"node": "pve2", "maintenance_node": "pve1"}`, approval},
		{"enable", `broken`, "the status of HA can't be read"},
	} {
		h := host{status: {"manager_status": `{"service_status": {` + c.services + `}}`}}
		h.check(t, "PUT", "/nodes/pve1/maintenance", "maintenance-mode="+c.mode, c.want)
	}
	host{}.check(t, "PUT", "/nodes/pve1/maintenance", "maintenance-mode=enable", "can't read "+status)
	host{}.check(t, "PUT", "/nodes/localhost/maintenance", "maintenance-mode=enable", "refused: node: localhost")
}
