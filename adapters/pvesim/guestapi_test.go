package pvesim_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
)

// protection=0 stays in the config; only deleting the key restores the earlier config.
func TestProtectionLeavesALine(t *testing.T) {
	for _, kind := range []pvesim.Kind{pvesim.QEMU, pvesim.LXC} {
		t.Run(string(kind), func(t *testing.T) {
			r := newRig(t, pvesim.Pace{})
			r.vm(420, 1, func(g *pvesim.Guest) { g.Kind = kind })
			path := "/nodes/pve1/" + string(kind) + "/420/config"
			config := func() map[string]any {
				m, _ := r.call("GET", path, admin, "").Data.(map[string]any)
				return m
			}
			set := func(body string) map[string]any {
				t.Helper()
				check(t, body, r.call("PUT", path, admin, body).Status, 200)
				return config()
			}
			before := config()
			_, line := before["protection"]
			check(t, "at first: a line", line, false)
			on := set("protection=1")
			off := set("protection=0")
			check(t, "off: the line", off["protection"], any(0.0))
			check(t, "off: another digest than before", off["digest"] != before["digest"] && off["digest"] != on["digest"], true)
			check(t, "no line: the digest of before", set("delete=protection")["digest"], before["digest"])
			check(t, "deleted again", set("delete=protection")["digest"], before["digest"])
		})
	}
}

// Recorded: cluster. Requests to the node itself get 595 without a body, and the cluster's list still has its guests.
func TestGuestsOfANodeThatIsOff(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.vm(301, 1, func(g *pvesim.Guest) { g.Node, g.Running = "pve2", true })
	r.clock.Advance(time.Minute)
	r.node("pve2", pvesim.NodeControl{Up: new(false)})
	for _, path := range []string{"/qemu/301/config", "/qemu/301/status/current", "/qemu", "/storage/local-lvm/content"} {
		got := r.call("GET", "/nodes/pve2"+path, admin, "")
		check(t, path, got.Status, 595)
		check(t, path+": body", len(got.Body), 0)
	}
	status := func() any { return r.row("/cluster/resources?type=vm", "id", "qemu/301")["status"] }
	check(t, "for five minutes", status(), any("running"))
	r.clock.Advance(6 * time.Minute)
	check(t, "and then", status(), any("unknown"))
	r.node("pve2", pvesim.NodeControl{Up: new(true)})
	r.clock.Advance(time.Minute)
	check(t, "up again", status(), any("stopped"))
}

// A machine from before Proxmox VE assigned UUIDs.
func TestMachineWithoutIdentity(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	g := r.vm(107, 1, func(g *pvesim.Guest) { g.Config = map[string]string{"smbios1": "", "vmgenid": ""} })
	config, _ := r.call("GET", "/nodes/pve1/qemu/107/config", admin, "").Data.(map[string]any)
	check(t, "smbios1", config["smbios1"], nil)
	check(t, "vmgenid", config["vmgenid"], nil)
	check(t, "shown", g.UUID+g.GenID, "")
}

func TestConfigWriteNeedsPrivileges(t *testing.T) {
	const all = "VM.Config.Disk|VM.Config.CPU|VM.Config.Memory|VM.Config.Network|VM.Config.Options"
	r := newRig(t, pvesim.Pace{})
	r.vm(450, 1, func(g *pvesim.Guest) { g.Kind = pvesim.LXC })
	r.token("svc@pve!t", pvesim.Token{})
	for _, c := range []struct{ privs, reason string }{
		{"VM.Audit", "Permission check failed (/vms/450, " + all + ")"},
		{"VM.Audit,VM.Config.Disk", "Permission check failed (/vms/450, VM.Config.Options)"},
		{"VM.Config.Options", "OK"},
	} {
		r.sim.AddRole("Given", strings.Split(c.privs, ",")...)
		r.sim.Grant("/vms", "svc@pve", "Given", true)
		check(t, c.privs, r.call("PUT", "/nodes/pve1/lxc/450/config", "svc@pve!t", "description=writ").Reason, c.reason)
	}
}
