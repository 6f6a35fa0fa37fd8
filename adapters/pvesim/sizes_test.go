package pvesim_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// The figures and texts in this file were recorded on real storages.

func rigWithEveryStorage(t *testing.T) *rig {
	r := newRig(t, pvesim.Pace{})
	for id, typ := range map[string]string{"zfs": "zfspool", "thick": "lvm", "btr": "btrfs", "rbd": "rbd"} {
		r.sim.AddStorage(pvesim.Storage{ID: id, Type: typ, Content: []string{"images", "rootdir"}})
	}
	return r
}

// contentRow returns a volume's row in the content list of a node.
func (r *rig) contentRow(node, volid string) map[string]any {
	r.t.Helper()
	store, _, _ := strings.Cut(volid, ":")
	for _, row := range r.call("GET", "/nodes/"+node+"/storage/"+store+"/content", admin, "").Data.([]any) {
		if m := row.(map[string]any); m["volid"] == volid {
			return m
		}
	}
	r.t.Fatalf("node %s doesn't list %s", node, volid)
	return nil
}

func (r *rig) listedSize(node, volid string) int64 {
	r.t.Helper()
	return int64(r.contentRow(node, volid)["size"].(float64))
}

func TestStoragesRoundSizesUp(t *testing.T) {
	for _, c := range []struct {
		key, request, config string
		listed               int64
	}{
		{"scsi0", "local-lvm:0.01", "local-lvm:vm-120-disk-0,size=10486K", 12582912},
		{"scsi0", "thick:0.01", "thick:vm-120-disk-0,size=10486K", 12582912},
		{"scsi0", "zfs:0.01", "zfs:vm-120-disk-0,size=10486K", 11534336},
		{"scsi0", "btr:0.01", "btr:120/vm-120-disk-0.raw,size=10486K", 10737664},
		{"efidisk0", "local-lvm:1,efitype=4m", "local-lvm:vm-120-disk-0,efitype=4m,size=4M", 4 << 20},
		{"efidisk0", "zfs:1,efitype=4m", "zfs:vm-120-disk-0,efitype=4m,size=1M", 1 << 20},
		{"tpmstate0", "zfs:1", "zfs:vm-120-disk-0,size=4M", 4 << 20},
	} {
		r := rigWithEveryStorage(t)
		check(t, c.request, r.run("POST", "/nodes/pve1/qemu", "vmid=120&"+c.key+"="+url.QueryEscape(c.request)), "OK")
		check(t, "config", r.guest(120).Config[c.key], c.config)
		check(t, c.request+" as listed", r.listedSize("pve1", r.guest(120).Disks[0]), c.listed)
	}
}

func TestResizeRoundsOnlyTheVolume(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.vm(105, 0, func(g *pvesim.Guest) { g.Disks = []string{"local-lvm:0.0625"} })
	check(t, "resize", r.run("PUT", del105+"/resize", "disk=scsi0&size=%2B1M"), "OK")
	check(t, "config", r.guest(105).Config["scsi0"], "local-lvm:vm-105-disk-0,size=65M")
	check(t, "listed", r.listedSize("pve1", "local-lvm:vm-105-disk-0"), 71303168)
}

func TestMigrationCorrectsSizesAndRenamesDisks(t *testing.T) {
	r := rigWithEveryStorage(t)
	check(t, "create", r.run("POST", "/nodes/pve1/qemu", "vmid=105&efidisk0=local:1,efitype%3D4m&scsi0=thick:0.01"), "OK")
	check(t, "to ZFS", r.run("POST", del105+"/migrate", "target=pve2&targetstorage=zfs"), "migration aborted")
	check(t, "to LVM-thin", r.run("POST", del105+"/migrate", "target=pve2&targetstorage=local:local-lvm"), "OK")
	check(t, "efidisk0", r.guest(105).Config["efidisk0"], "local-lvm:vm-105-disk-0,efitype=4m,size=528K")
	check(t, "listed", r.listedSize("pve2", "local-lvm:vm-105-disk-0"), 4194304)
	check(t, "scsi0", r.guest(105).Config["scsi0"], "thick:vm-105-disk-0,size=12M")
}

func TestMountPointWithoutLimitHasSizeZero(t *testing.T) {
	for store, volid := range map[string]string{"zfs": "zfs:subvol-120-disk-0", "btr": "btr:120/subvol-120-disk-0.subvol"} {
		r := rigWithEveryStorage(t)
		check(t, "create", r.run("POST", "/nodes/pve1/lxc",
			"vmid=120&ostemplate=local:vztmpl/x.tar.gz&rootfs=local-lvm:1&mp0="+store+":0,mp%3D/data"), "OK")
		check(t, "config", r.guest(120).Config["mp0"], volid+",mp=/data,size=0T")
		check(t, "listed", r.listedSize("pve1", volid), 0)
		check(t, "ctime", r.contentRow("pve1", volid)["ctime"], nil)
	}
}

func TestContentRowsDifferByStorage(t *testing.T) {
	for store, want := range map[string]string{
		"local-lvm": "ctime string", "thick": "ctime string", "btr": "ctime float64, parent <nil>, used float64",
		"zfs": "name string, parent <nil>", "rbd": "name string, parent <nil>",
	} {
		r := rigWithEveryStorage(t)
		g := r.vm(105, 0, func(g *pvesim.Guest) { g.Disks = []string{store + ":1"} })
		row := r.contentRow("pve1", g.Disks[0])
		var got []string
		for _, key := range []string{"ctime", "name", "parent", "used"} {
			if value, there := row[key]; there {
				got = append(got, fmt.Sprintf("%s %T", key, value))
			}
		}
		check(t, store, strings.Join(got, ", "), want)
	}
}

func TestLinkedCloneOnZFSNamesSnapshotOfBase(t *testing.T) {
	r := rigWithEveryStorage(t)
	r.vm(105, 0, func(g *pvesim.Guest) { g.Disks = []string{"zfs:1"} })
	check(t, "template", r.run("POST", del105+"/template", ""), "OK")
	check(t, "clone", r.run("POST", del105+"/clone", "newid=106"), "OK")
	row := r.contentRow("pve1", "zfs:base-105-disk-0/vm-106-disk-0")
	check(t, "name", row["name"], "vm-106-disk-0")
	check(t, "parent", row["parent"], "base-105-disk-0@__base__")
}

func TestRollbackAndMigrationRenewCreationTime(t *testing.T) {
	for node, path := range map[string]string{"pve1": "/snapshot/before/rollback", "pve2": "/migrate?target=pve2"} {
		r := newRig(t, pvesim.Pace{})
		g := r.vm(105, 1)
		r.sim.AddSnapshot(105, "before", "")
		made := r.contentRow("pve1", g.Disks[0])["ctime"]
		r.clock.Advance(time.Minute)
		path, body, _ := strings.Cut(path, "?")
		check(t, path, r.run("POST", del105+path, body), "OK")
		if r.contentRow(node, g.Disks[0])["ctime"] == made {
			t.Errorf("%s: ctime is still %v", path, made)
		}
	}
}

func TestIgnoredHAResourceShowsOnlyInLists(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.vm(105, 1)
	r.sim.SetHA(105, "ignored")
	status := r.call("GET", del105+"/status/current", admin, "").Data.(map[string]any)
	check(t, "status", fmt.Sprint(status["ha"]), "map[managed:0]")
	listed := r.call("GET", "/cluster/resources?type=vm", admin, "").Data.([]any)[0].(map[string]any)
	check(t, "hastate", listed["hastate"], "ignored")
	check(t, "destroy", r.reason("DELETE", del105, ""), "unable to remove VM 105 - used in HA resources and purge parameter not set.")
}

func TestKilledMigrationLeavesBrokenPipe(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.vm(105, 2)
	r.inject(cluster.Fault{Kind: cluster.TaskFail, TaskType: "qmigrate", Stage: cluster.StageAct, Text: "received interrupt"})
	r.inject(cluster.Fault{Kind: cluster.TaskKill, TaskType: "qmigrate", Stage: cluster.StageCleanup})
	check(t, "migration", r.run("POST", del105+"/migrate", "target=pve2"), "unexpected status")
	tasks := r.call("GET", "/nodes/pve2/tasks?typefilter=imgdel", admin, "").Data.([]any)
	check(t, "deletions", len(tasks), 1)
	deletion := tasks[0].(map[string]any)
	check(t, "id", deletion["id"], "105@local-lvm")
	check(t, "status", deletion["status"], "broken pipe ")
	log := r.call("GET", "/nodes/pve2/tasks/"+deletion["upid"].(string)+"/log", admin, "").Data
	check(t, "log", fmt.Sprint(log), "[map[n:1 t:TASK ERROR: broken pipe ]]")
}

func TestDeletingMissingVolume(t *testing.T) {
	r := rigWithEveryStorage(t)
	for volid, want := range map[string]string{
		"local-lvm:vm-990-disk-0": "OK",
		"zfs:vm-990-disk-0":       "OK",
		"thick:vm-990-disk-0":     `lvremove 'thick/vm-990-disk-0' error:   Failed to find logical volume "thick/vm-990-disk-0"`,
		"rbd:vm-990-disk-0":       "rbd error: rbd: error opening image vm-990-disk-0: (2) No such file or directory",
		"btr:990/vm-990-disk-0.raw": "command 'btrfs subvolume delete -- /srv/btr/images/990/vm-990-disk-0' failed: " +
			"ERROR: Could not statfs: No such file or directory",
	} {
		store, _, _ := strings.Cut(volid, ":")
		check(t, volid, r.run("DELETE", "/nodes/pve1/storage/"+store+"/content/"+volid, ""), want)
	}
}
