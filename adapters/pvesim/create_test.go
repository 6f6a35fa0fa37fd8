package pvesim_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
)

func TestCreateGuestRefusals(t *testing.T) {
	const powerless = "svc@pve!none"
	const template = "&ostemplate=local:vztmpl/debian.tar.zst"
	r := newRig(t, pvesim.Pace{})
	r.token(powerless, pvesim.Token{})
	r.vm(105, 1, func(g *pvesim.Guest) { g.Lock = "backup" })

	for _, c := range []struct{ kind, auth, body, want string }{
		{"lxc", powerless, "vmid=106" + template, "Permission check failed"},
		{"lxc", powerless, "vmid=105" + template, "VM 105 already exists"},
		{"qemu", powerless, "vmid=105", "Permission check failed"},
		{"qemu", admin, "vmid=105&force=1&archive=0", "unable to create VM 105 - VM is locked (backup)"},
		{"qemu", admin, "vmid=106&scsi0=missing:1", "storage 'missing' does not exist"},
	} {
		if got := r.call("POST", "/nodes/pve1/"+c.kind, c.auth, c.body); !strings.HasPrefix(got.Reason, c.want) {
			t.Errorf("%s %s: got %q, want %q", c.kind, c.body, got.Reason, c.want)
		}
	}

	_, created := r.sim.Guest(106)
	check(t, "guest created", created, false)
}

func TestCreateGuestManagedByHA(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	check(t, "status", r.call("POST", "/nodes/pve1/qemu", admin, "vmid=105&ha-managed=1&start=1").Status, 200)

	resource, _ := r.call("GET", "/cluster/ha/resources/vm:105", admin, "").Data.(map[string]any)
	check(t, "HA state", resource["state"], any("started"))
}
