package pvesim_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
)

// listed returns the ids of the volumes that a storage shows to auth on a node, or the error.
func (r *rig) listed(node, storage, auth string) string {
	r.t.Helper()
	rep := r.call("GET", "/nodes/"+node+"/storage/"+storage+"/content", auth, "")
	if rep.Status != 200 {
		return rep.Reason
	}
	rows, _ := rep.Data.([]any)
	var out []string
	for _, row := range rows {
		m, _ := row.(map[string]any)
		volid, _ := m["volid"].(string)
		out = append(out, volid)
	}
	return strings.Join(out, " ")
}

// row returns the list's entry with this value.
func (r *rig) row(path, key, value string) map[string]any {
	r.t.Helper()
	rows, _ := r.call("GET", path, admin, "").Data.([]any)
	for _, row := range rows {
		if m, _ := row.(map[string]any); m[key] == any(value) {
			return m
		}
	}
	r.t.Fatalf("%s: got no row with %s %s, want one", path, key, value)
	return nil
}

// TestNamesOfOnePlace tests storages with the same volumes.
func TestNamesOfOnePlace(t *testing.T) {
	images := []string{"images", "rootdir"}
	share := pvesim.Storage{ID: "nas", Type: "nfs", Server: "10.0.0.9", Export: "/tank/vm", Content: images}
	for name, pair := range map[string][2]pvesim.Storage{
		"a folder where a share is mounted": {share, {ID: "again", Type: "dir", Path: "/mnt/pve/nas/", Content: images}},
		"one share twice":                   {share, {ID: "again", Type: "nfs", Server: "10.0.0.9", Export: "/tank/vm/", Content: images}},
		"one folder twice": {
			{ID: "nas", Type: "dir", Path: "/srv/vm", Content: images}, {ID: "again", Type: "dir", Path: "/srv/vm", Content: images},
		},
		"one Ceph pool": {
			{ID: "nas", Type: "rbd", Pool: "vm", Content: images},
			{ID: "again", Type: "rbd", Pool: "vm", Content: images, Options: map[string]string{"krbd": "1"}},
		},
		"one thin pool": {
			{ID: "nas", Type: "lvmthin", VG: "pve", Content: images}, {ID: "again", Type: "lvmthin", VG: "pve", Content: images},
		},
		"unknown type": {
			{ID: "nas", Type: "san", On: "array 1", Content: images}, {ID: "again", Type: "san", On: "array 1", Content: images},
		},
		"defined the other way": {
			{ID: "nas", Type: "dir", Path: "/mnt/pve/again", Content: images}, {ID: "again", Type: "nfs", Content: images},
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, pvesim.Pace{})
			r.storage(pair[0])
			r.storage(pair[1])
			g := r.vm(105, 0, func(g *pvesim.Guest) { g.Disks = []string{"nas:1"} })
			other := strings.Replace(g.Disks[0], "nas:", "again:", 1)
			check(t, "by its own name", r.listed("pve1", "nas", admin), g.Disks[0])
			check(t, "by the other", r.listed("pve1", "again", admin), other)
			check(t, "volumes", r.disks(), 1)
			totals := [2]any{
				r.row("/nodes/pve1/storage", "storage", "nas")["total"], r.row("/nodes/pve1/storage", "storage", "again")["total"],
			}
			check(t, "total size", totals[1], totals[0])
			check(t, "deletion", r.exit(r.upid("DELETE", content+"again/content/"+other, admin)), "OK")
			check(t, "afterwards", r.listed("pve1", "nas", admin), "")
		})
	}
}

// TestPlacesApart tests similar storages with different volumes.
func TestPlacesApart(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	images := []string{"images"}
	r.storage(pvesim.Storage{ID: "nas", Type: "nfs", Server: "10.0.0.9", Export: "/tank/vm", Content: images})
	r.storage(pvesim.Storage{ID: "inside", Type: "dir", Path: "/mnt/pve/nas/more", Content: images})
	r.storage(pvesim.Storage{ID: "second", Type: "dir", Path: "/srv/vm", Content: images})
	r.storage(pvesim.Storage{ID: "beside", Type: "nfs", Server: "10.0.0.9", Export: "/tank/vm2", Content: images})
	r.vm(105, 0, func(g *pvesim.Guest) { g.Disks = []string{"nas:1", "local:1"} })
	for _, id := range []string{"inside", "second", "beside"} {
		check(t, id, r.listed("pve1", id, admin), "")
	}
	total := func(id string) any { return r.row("/nodes/pve1/storage", "storage", id)["total"] }
	check(t, "a folder of a share has the share's size", total("inside"), total("nas"))
	check(t, "folders of one disk have its size", total("second"), total("local"))
	check(t, "another share has another", total("beside") != total("nas"), true)
	r.sim.EditStorage("nas", func(st *pvesim.Storage) { st.Offline = true })
	check(t, "a folder of a share goes with it", r.listed("pve1", "inside", admin),
		"unable to activate storage 'inside' - directory '/mnt/pve/nas/more' does not exist or is unreachable")
	check(t, "others do not", r.listed("pve1", "beside", admin), "")
}

// Each node has its own volumes on a storage that isn't shared.
func TestLocalVolumesOfOneName(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	disk := r.vm(105, 1).Disks[0]
	must(t, r.sim.AddVolume(pvesim.Volume{VolID: disk, Node: "pve2", VMID: 105, Size: 1 << 30}))
	check(t, "pve2", r.listed("pve2", "local-lvm", admin), disk)
	check(t, "deletion", r.exit(r.upid("DELETE", "/nodes/pve2/storage/local-lvm/content/"+disk, admin)), "OK")
	check(t, "pve2 afterwards", r.listed("pve2", "local-lvm", admin), "")
	check(t, "pve1 afterwards", r.listed("pve1", "local-lvm", admin), disk)
}

// Only the content list has the owner.
func TestVolumesNamedByAPlugin(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.storage(pvesim.Storage{ID: "linstor", Type: "linstor", Shared: true, Content: []string{"images"}})
	for volid, vmid := range map[string]int{"linstor:pm-12cf742a_130": 130, "linstor:lun-7": 130, "linstor:lun-8": 0} {
		r.volume(pvesim.Volume{VolID: volid, VMID: vmid, Size: 1 << 30})
	}
	g := r.vm(130, 0, func(g *pvesim.Guest) { g.Disks = []string{"linstor:pm-12cf742a_130", "linstor:lun-7", "linstor:1"} })
	row := r.row(content+"linstor/content", "volid", "linstor:lun-7")
	check(t, "owner", row["vmid"], any(130.0))
	check(t, "one of the plugin's own making", strings.HasPrefix(g.Disks[2], "linstor:pm-") && strings.HasSuffix(g.Disks[2], "_130"), true)
	upid := r.upid("DELETE", "/nodes/pve1/qemu/130", admin)
	check(t, "exit", r.exit(upid), "OK")
	check(t, "left of the guest's", r.listed("pve1", "linstor", admin), "linstor:lun-8")
	check(t, "deletion's id", strings.Split(r.upid("DELETE", content+"linstor/content/lun-8", admin), ":")[6], "linstor")
}

// TestOptionsOfStorages compares each type with a real /storage.
func TestOptionsOfStorages(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	for _, c := range []struct {
		st   pvesim.Storage
		want map[string]any
	}{
		{pvesim.Storage{Type: "dir", Path: "/lab/store"}, map[string]any{"path": "/lab/store"}},
		{
			pvesim.Storage{Type: "nfs", Server: "10.0.0.9", Export: "/tank/vm", Options: map[string]string{"options": "vers=4.2"}},
			map[string]any{"server": "10.0.0.9", "export": "/tank/vm", "path": "/mnt/pve/st1", "shared": 1.0, "options": "vers=4.2"},
		},
		{pvesim.Storage{Type: "lvm", VG: "vg1", Nodes: []string{"pve1", "pve2"}}, map[string]any{"vgname": "vg1", "nodes": "pve1,pve2"}},
		{pvesim.Storage{Type: "lvmthin", Disabled: true}, map[string]any{"vgname": "st1", "thinpool": "data", "disable": 1.0}},
		{
			pvesim.Storage{Type: "rbd", Pool: "vm", MonHost: "10.0.0.1 10.0.0.2"},
			map[string]any{"pool": "vm", "monhost": "10.0.0.1 10.0.0.2", "shared": 1.0},
		},
	} {
		c.st.ID, c.st.Content = "st1", []string{"images"}
		r.storage(c.st)
		one, _ := r.call("GET", "/storage/st1", admin, "").Data.(map[string]any)
		for path, got := range map[string]map[string]any{"list": r.row("/storage", "storage", "st1"), "one": one} {
			c.want["storage"], c.want["type"], c.want["content"], c.want["digest"] = "st1", c.st.Type, "images", got["digest"]
			check(t, c.st.Type+", "+path+": keys", len(got), len(c.want))
			for k, v := range c.want {
				check(t, c.st.Type+", "+path+": "+k, got[k], v)
			}
		}
	}
}

// Recorded: http:perm-none-storage-content.
func TestContentIsListedByRights(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.token("svc@pve!t", pvesim.Token{})
	disks := slices.Concat(r.vm(105, 1).Disks, r.vm(106, 1).Disks)
	list := func() string { return r.listed("pve1", "local-lvm", "svc@pve!t") }
	check(t, "no right", list(), "Permission check failed (/storage/local-lvm, Datastore.Audit|Datastore.AllocateSpace)")
	r.sim.Grant("/storage/local-lvm", "svc@pve", "PVEAuditor", false)
	check(t, "Datastore.Audit", list(), "")
	r.sim.Grant("/vms/105", "svc@pve", "PVEAuditor", false)
	check(t, "and VM.Audit", list(), "")
	r.sim.AddRole("Disk", "VM.Config.Disk")
	r.sim.Grant("/vms/105", "svc@pve", "Disk", false)
	check(t, "and VM.Config.Disk", list(), disks[0])
	r.sim.AddRole("Store", "Datastore.Allocate", "Datastore.Audit")
	r.sim.Grant("/storage/local-lvm", "svc@pve", "Store", false)
	check(t, "Datastore.Allocate", list(), strings.Join(disks, " "))
}

// Recorded with a disabled storage: destroy-more.
func TestStoragesOutOfReach(t *testing.T) {
	for name, c := range map[string]struct {
		st     pvesim.Storage
		reason string
	}{
		"disabled":      {pvesim.Storage{Type: "dir", Disabled: true}, "storage 'gone' is disabled"},
		"share offline": {pvesim.Storage{Type: "nfs", Offline: true}, "storage 'gone' is not online"},
		"folder gone": {
			pvesim.Storage{Type: "dir", Offline: true},
			"unable to activate storage 'gone' - directory '/srv/gone' does not exist or is unreachable",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, pvesim.Pace{})
			r.storage(pvesim.Storage{ID: "gone", Type: c.st.Type, Content: []string{"images", "rootdir"}})
			state := func(disabled, offline bool) {
				t.Helper()
				check(t, "changed", r.sim.EditStorage("gone", func(st *pvesim.Storage) {
					st.Disabled, st.Offline = disabled, offline
				}), true)
			}
			disk := r.vm(134, 0, func(g *pvesim.Guest) { g.Disks = []string{"gone:1"} }).Disks[0]
			ct := r.vm(135, 0, func(g *pvesim.Guest) { g.Kind, g.Disks = pvesim.LXC, []string{"gone:1"} }).Disks[0]
			state(c.st.Disabled, c.st.Offline)
			check(t, "list", r.listed("pve1", "gone", admin), c.reason)
			check(t, "active", r.row("/nodes/pve1/storage", "storage", "gone")["active"], any(0.0))
			upid := r.upid("DELETE", "/nodes/pve1/qemu/134", admin)
			check(t, "VM", r.exit(upid), "WARNINGS: 1")
			check(t, "log", r.log(upid), "WARN: Could not remove disk '"+disk+"', check manually: "+c.reason+"\nTASK WARNINGS: 1")
			check(t, "container", r.exit(r.upid("DELETE", "/nodes/pve1/lxc/135", admin)), c.reason)
			_, there := r.sim.Guest(135)
			check(t, "container is still there", there, true)
			state(false, false)
			check(t, "disks are whole", r.listed("pve1", "gone", admin), disk+" "+ct)
		})
	}
}

// Recorded: storage-list and storage-one.
func TestContentTypesComeInAnyOrder(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	seen := map[any]bool{}
	for range 20 {
		seen[r.row("/storage", "storage", "local-lvm")["content"]] = true
	}
	check(t, "orders", len(seen), 2)
}

func TestClusterListsStorageForFiveMinutesAfterItGoesOff(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	r.sim.EditStorage("local", func(st *pvesim.Storage) { st.Offline = true })
	for _, want := range []any{"available", "unknown"} {
		r.clock.Advance(4 * time.Minute)
		check(t, "status", r.row("/cluster/resources?type=storage", "storage", "local")["status"], want)
	}
}
