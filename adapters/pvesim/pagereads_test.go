package pvesim_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
)

// The members are those that Proxmox VE 9.2.11 returned to its web page.
func TestPageReads(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.vm(105, 1, func(g *pvesim.Guest) { g.Tags = []string{"prod"} })
	r.vm(106, 1)
	r.sim.AddBackupJob(106)
	for path, want := range map[string]string{
		"//cluster/notifications/matchers":             "",
		"//cluster/notifications/targets":              "",
		"/access/tfa":                                  "",
		"/cluster/backup-info/not-backed-up":           "name type vmid",
		"/cluster/config/join":                         "config_digest nodelist preferred_node totem",
		"/cluster/config/nodes":                        "name node nodeid quorum_votes ring0_addr",
		"/cluster/jobs/realm-sync":                     "",
		"/cluster/options":                             "allowed-tags description mac_prefix",
		"/nodes/localhost/capabilities/qemu/cpu":       "custom name vendor",
		"/nodes/localhost/capabilities/qemu/cpu-flags": "description name supported-on",
		"/nodes/localhost/subscription":                "message serverid status url",
		"/nodes/pve1/network?type=any_bridge":          "active address autostart bridge_fd bridge_ports bridge_stp cidr families iface method method6 netmask priority type",
		"/nodes/pve1/qemu/105/migrate":                 "allowed_nodes has-dbus-vmstate local_disks local_resources mapped-resource-info mapped-resources not_allowed_nodes running",
		"/nodes/pve1/qemu/105/firewall/rules":          "",
		"/nodes/pve1/replication?guest=105":            "",
		"/nodes/pve1/vzdump/defaults?storage=local": "all bwlimit compress dumpdir fleecing ionice lockwait mailnotification mode notification-mode performance pigz prune-backups quiet remove " +
			"stdexcludes stop stopwait storage zstd",
		"/nodes/pve2/capabilities/qemu/migration": "has-dbus-vmstate",
	} {
		got := r.call("GET", path, admin, "")
		check(t, path, got.Status, 200)
		one, _ := got.Data.(map[string]any)
		if list, ok := got.Data.([]any); ok && len(list) > 0 {
			one, _ = list[0].(map[string]any)
		}
		check(t, path, strings.Join(slices.Sorted(maps.Keys(one)), " "), want)
	}
	check(t, "without a backup job", string(r.call("GET", "/cluster/backup-info/not-backed-up", admin, "").Body),
		`{"data":[{"name":"web","type":"qemu","vmid":105}]}`)
	check(t, "Ceph", r.reason("GET", "/nodes/pve1/ceph/status", ""), "binary not installed: /usr/bin/ceph-mon")
}
