package pvesim_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// Both notations of Terraform's provider.
func TestDriveNotations(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	check(t, "machine", r.run("POST", "/nodes/pve1/qemu", "vmid=120&scsi0=file%3Dlocal-lvm%3A8%2Caio%3Dio_uring"), "OK")
	check(t, "container", r.run("POST", "/nodes/pve1/lxc", "vmid=121&ostemplate=local:vztmpl/x.tar.gz&rootfs=volume%3Dlocal%3A5"), "OK")
	check(t, "with no disk of its own",
		r.run("POST", "/nodes/pve1/lxc", "vmid=122&ostemplate=local:vztmpl/x.tar.gz&storage=local-lvm"), "OK")
	for vmid, want := range map[int]string{
		120: "local-lvm:vm-120-disk-0", 121: "local:121/vm-121-disk-0.raw", 122: "local-lvm:vm-122-disk-0",
	} {
		if g, _ := r.sim.Guest(vmid); len(g.Disks) != 1 || g.Disks[0] != want {
			t.Errorf("guest %d: got disks %q, want %s", vmid, g.Disks, want)
		}
	}
}

func TestReplacedDiskIsKept(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.vm(105, 1)
	check(t, "put", r.call("PUT", del105+"/config", admin, "scsi0=local-lvm:2").Status, 200)
	g, _ := r.sim.Guest(105)
	check(t, "scsi0", g.Config["scsi0"], "local-lvm:vm-105-disk-1,size=2G")
	check(t, "unused0", g.Config["unused0"], "local-lvm:vm-105-disk-0")
}

func TestMoveDisk(t *testing.T) {
	for name, c := range map[string]struct{ body, unused string }{
		"and its source stays": {"disk=scsi0&storage=local", "local-lvm:vm-105-disk-0"},
		"and its source goes":  {"disk=scsi0&storage=local&delete=1", ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, pvesim.Pace{})
			r.vm(105, 1)
			check(t, "move", r.run("POST", del105+"/move_disk", c.body), "OK")
			g, _ := r.sim.Guest(105)
			check(t, "unused0", g.Config["unused0"], c.unused)
			if !strings.HasPrefix(g.Config["scsi0"], "local:105/vm-105-disk-0.raw,") {
				t.Errorf("scsi0: got %q", g.Config["scsi0"])
			}
		})
	}
}

func TestTemplateReplacesAVolume(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.vm(105, 1, func(g *pvesim.Guest) { g.Kind = pvesim.LXC })
	check(t, "create", r.run("POST", "/nodes/pve1/lxc", "vmid=121&ostemplate=local:vztmpl/x.tar.gz&rootfs=local-lvm:vm-105-disk-0"), "OK")
	if e := r.sim.Effects(); len(e) != 1 || e[0].Kind != cluster.VolumeOverwritten || e[0].Volume != "local-lvm:vm-105-disk-0" {
		t.Errorf("effects: got %+v", e)
	}
}

// With force, a VMID in use on the same node is used again, even without an archive: "0" is enough, which is false in
// Perl.
func TestForceWithoutAnArchive(t *testing.T) {
	for _, archive := range []string{"archive=", "archive=0"} {
		r := newRig(t, pvesim.Pace{})
		r.vm(105, 1)
		check(t, "without force", r.call("POST", "/nodes/pve1/qemu", admin, "vmid=105&"+archive).Reason,
			"unable to create VM 105 - VM 105 already exists on node 'pve1'")
		check(t, "with force", r.run("POST", "/nodes/pve1/qemu", "vmid=105&force=1&"+archive), "OK")
		if g, _ := r.sim.Guest(105); len(g.Disks) > 0 || r.sim.Effects()[0].Kind != cluster.GuestOverwritten {
			t.Errorf("got disks %q, effects %+v, want the guest of before lost", g.Disks, r.sim.Effects())
		}
	}
}
