//go:build slow || long

package gateway

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

// This file has the calls that TestApprovedCallDoesWhatTheHostDoes plays, and the clusters that it plays them on.

// An opCall is a call that becomes an op.
type opCall struct {
	row  string // method and path, as in the host's schema
	form string // the parameters that make it an op
	// with are values for the placeholders of the path, besides those of stage.fill.
	with map[string]string
	// on are the types of guests whose states matter. Without any, the call is played once with a virtual machine.
	on        []pvesim.Kind
	runs      bool   // the guest is running, unless its state says otherwise
	by        string // the person who sends it; empty for a tool
	inBrowser bool
	setup     func(*stage)
	// stopsLater: the guest stops some time after the answer, without a task.
	stopsLater bool
	// twin: it shares its code with another call, so only a long run varies its guest.
	twin bool
	// asks: it must wait for approval in some play, because a call that only passes proves nothing.
	asks bool
	// adds are parameters that the gateway adds to its op.
	adds string
}

var (
	machines   = []pvesim.Kind{pvesim.QEMU}
	containers = []pvesim.Kind{pvesim.LXC}
	bothTypes  = []pvesim.Kind{pvesim.QEMU, pvesim.LXC}
)

func opCalls() []opCall {
	const content, tighter = "/nodes/{node}/storage/{storage}/content/{volume}", "prune-backups=keep-last%3D1"
	volume := func(storage, id string) map[string]string { return map[string]string{"storage": storage, "volume": id} }
	named := func(key, value string) map[string]string { return map[string]string{key: value} }
	all := []opCall{
		{row: "POST /nodes/{node}/qemu", form: "vmid=300&force=1&archive={archive}", on: machines},
		{row: "POST /nodes/{node}/lxc", form: "vmid=300&force=1&restore=1&storage=local-lvm&ostemplate={archive}", on: containers},
		{row: "POST /nodes/{node}/qemu/{vmid}/status/reset", on: machines, runs: true},
		{row: "POST /nodes/{node}/qemu/{vmid}/config", form: "delete=unused0", on: machines, twin: true},
		{row: "POST /nodes/{node}/qemu/{vmid}/config", form: "protection=0", on: machines, setup: protect, twin: true},
		{row: "PUT /nodes/{node}/qemu/{vmid}/unlink", form: "idlist=unused0", on: machines},
		{row: "POST /nodes/{node}/qemu/{vmid}/move_disk", form: "disk=unused0&target-vmid=301&target-disk=unused5", on: machines},
		{row: "POST /nodes/{node}/lxc/{vmid}/move_volume", form: "volume=unused0&target-vmid=301&target-volume=unused5", on: containers},
		{row: "POST /nodes/{node}/lxc/{vmid}/migrate", form: "target=pve2&restart=1", on: containers, runs: true},
		{row: "POST /nodes/{node}/migrateall", form: "target=pve2&vms=300&with-local-disks=1", on: containers, runs: true, twin: true},
		{row: "POST /cluster/bulk-action/guest/migrate", form: "target=pve2&vms=300&online=1", on: containers, runs: true, twin: true},
		{row: "POST /nodes/{node}/stopall", form: "vms=300", on: bothTypes, runs: true},
		{row: "POST /cluster/bulk-action/guest/shutdown", form: "vms=300", on: bothTypes, runs: true, twin: true},
		{row: "POST /nodes/{node}/vzdump", form: "vmid=300&storage=local&mode=stop", on: bothTypes, runs: true},

		{row: "DELETE " + content, with: volume("local-lvm", unusedOf300), on: machines},
		{row: "DELETE " + content, with: volume("local-lvm", "local-lvm:vm-300-disk-0")},
		{row: "DELETE " + content, with: volume("local", "{archive}"), on: machines},
		{row: "PUT " + content, with: volume("local", "{archive}"), form: "protected=0", setup: protectBackup},
		{row: "DELETE /nodes/{node}/storage/{storage}/prunebackups", with: named("storage", "local"), form: tighter},
		{row: "DELETE /nodes/{node}/disks/zfs/{name}", with: named("name", "tank"), setup: addPools},
		{row: "DELETE /nodes/{node}/disks/zfs/{name}", with: named("name", "used"), setup: addPools},
		{row: "DELETE /nodes/{node}/disks/lvm/{name}", with: named("name", "vg1"), setup: addPools},
		{row: "DELETE /nodes/{node}/disks/lvmthin/{name}", with: named("name", "data"), form: "volume-group=vg2", setup: addPools},
		{row: "DELETE /nodes/{node}/disks/directory/{name}", with: named("name", "big"), setup: addPools},
		{row: "PUT /nodes/{node}/disks/wipedisk", form: "disk=/dev/sdg", by: cluster.RootUser, setup: addPools},

		{row: "POST /cluster/backup", form: "id=second&schedule=22:00&vmid=300&storage=local&" + tighter},
		{row: "PUT /cluster/backup/{id}", with: named("id", "nightly"), form: tighter},
		{row: "POST /storage", form: "storage=again&type=dir&path=/var/lib/vz&content=backup&" + tighter},
		{row: "PUT /storage/{storage}", with: named("storage", "local"), form: tighter},
		{row: "DELETE /storage/{storage}", with: named("storage", "local-lvm")},
		{row: "DELETE /cluster/replication/{id}", with: named("id", "300-0"), setup: replicate},
		{row: "PUT /cluster/options", form: "delete=next-id", setup: func(s *stage) { s.Sim.SetOption("next-id", "enforce=1,unique=1") }},
		{
			row: "POST /nodes/{node}/status", with: named("node", "pve2"), form: "command=shutdown",
			runs: true, setup: moveAway, stopsLater: true,
		},
	}
	for _, kind := range bothTypes {
		guest, on := "/nodes/{node}/"+string(kind)+"/{vmid}", []pvesim.Kind{kind}
		all = slices.Insert(all, 0, opCall{row: "DELETE " + guest, on: on}) // first, as they wait for the recycle bin
		all = append(all,
			opCall{row: "DELETE " + guest + "/snapshot/{snapname}", on: on},
			opCall{row: "POST " + guest + "/snapshot/{snapname}/rollback", on: on},
			opCall{row: "PUT " + guest + "/config", form: "delete=unused0", on: on},
			opCall{row: "PUT " + guest + "/config", form: "protection=0", on: on, setup: protect},
			opCall{row: "POST " + guest + "/status/stop", on: on, runs: true},
			opCall{row: "POST " + guest + "/status/shutdown", on: on, runs: true},
			opCall{row: "POST " + guest + "/status/reboot", on: on, runs: true},
		)
	}
	return slices.Concat(callsThatAsk(), all) // first, as a reboot takes seconds
}

// callsThatAsk returns calls that pass, or are refused, unless the cluster is set up for them.
func callsThatAsk() []opCall {
	const maintenance, ceph = "PUT /nodes/{node}/maintenance", "PUT /nodes/{node}/ceph/pool/{name}"
	rbd, root := map[string]string{"name": "rbd"}, cluster.RootUser
	all := []opCall{
		{row: "POST /nodes/{node}/termproxy", form: "cmd=upgrade", by: root, inBrowser: true},
		{row: "POST /nodes/{node}/vncshell", form: "cmd=login", by: root, inBrowser: true},
		{row: "POST /nodes/{node}/spiceshell", by: root, inBrowser: true},
		{row: ceph, with: rbd, form: "size=2", setup: func(s *stage) { s.Sim.AddCephPool("rbd") }},
		{row: maintenance, form: "maintenance-mode=enable", on: containers, runs: true, setup: addToHA},
		{row: maintenance, form: "maintenance-mode=disable", on: containers, runs: true, setup: beginMaintenance, twin: true},
		{row: "PUT /pools", form: "poolid=shop&vms=300", setup: addPoolWithJob},
		{row: "PUT /pools/{poolid}", with: map[string]string{"poolid": "shop"}, form: "vms=300&allow-move=1", setup: joinOtherPool},
		{
			row: "POST /nodes/{node}/status", with: map[string]string{"node": "pve2"}, form: "command=reboot",
			runs: true, setup: moveAway, stopsLater: true,
		},
		{
			row: "POST /nodes/{node}/vzdump", form: "vmid=300&storage=local&remove=1", adds: "lockwait=0",
			by: backupUser, setup: fillRetention,
		},
	}
	for i := range all {
		all[i].asks = true
	}
	return all
}

// A guestState is how the guest of a call differs from a plain one.
type guestState struct {
	name   string
	made   func(*pvesim.Guest)
	setup  func(*stage)
	noUndo bool // the policy has no recycle bin; only played for destroys
	onDisk bool // it is about the guest's disks, so only a long run plays it for calls that stop a guest
}

const plain = "plain"

func guestStates() []guestState {
	inHA := func(state string, running bool) func(*pvesim.Guest) {
		return func(g *pvesim.Guest) { g.HA, g.Running = state, running }
	}
	return []guestState{
		{name: plain},
		{name: "running", made: func(g *pvesim.Guest) { g.Running = true }},
		{name: "stopped", made: func(g *pvesim.Guest) { g.Running = false }},
		{name: "protected", setup: protect},
		{name: "locked", setup: func(s *stage) { s.Sim.EditGuest(300, map[string]string{"lock": "backup"}) }},
		{name: "started by HA", made: inHA("started", true)},
		{name: "stopped by HA", made: inHA("stopped", false)},
		{name: "ignored by HA", made: func(g *pvesim.Guest) { g.HA = "ignored" }},
		{name: "template", made: func(g *pvesim.Guest) { g.Template, g.Running = true, false }},
		{name: "replicated", onDisk: true, setup: replicate},
		{name: "with another guest's disk", setup: func(s *stage) {
			s.attach(300, "local-lvm:vm-301-disk-0")
			s.Sim.EditGuest(300, map[string]string{"unused0": "local-lvm:vm-301-disk-1"})
			s.Sim.DropSnapshot(300, "monday")
			s.Sim.AddSnapshot(300, "monday", "")
		}},
		{name: "whose disks another guest has", onDisk: true, setup: func(s *stage) {
			s.attach(301, "local-lvm:vm-300-disk-0")
			s.Sim.EditGuest(301, map[string]string{"unused1": unusedOf300})
		}},
		{name: "with a stray disk elsewhere", onDisk: true, setup: func(s *stage) { s.addDisk("local:300/vm-300-disk-9.raw") }},
		{name: "without a recycle bin", noUndo: true},
		{name: "running without a recycle bin", noUndo: true, made: func(g *pvesim.Guest) { g.Running = true }},
	}
}

// A scene is a call about a guest in some state.
type scene struct {
	call  opCall
	kind  pvesim.Kind
	state guestState
}

func (s scene) String() string {
	words := []string{s.call.row, s.call.with["volume"], s.call.with["name"], s.call.form, string(s.kind), s.state.name}
	return strings.NewReplacer("/nodes/{node}/", "", "/", ".").Replace(strings.Join(strings.Fields(strings.Join(words, " ")), " "))
}

func parityScenes() (all []scene) {
	for _, c := range opCalls() {
		if c.on == nil || (c.twin && !slowtest.LongWanted()) {
			all = append(all, scene{c, slices.Concat(c.on, machines)[0], guestState{name: plain}})
			continue
		}
		destroys := strings.HasPrefix(c.row, "DELETE ") && strings.HasSuffix(c.row, "/{vmid}")
		for _, kind := range c.on {
			for _, state := range guestStates() {
				isPlain := (state.name == "running" && c.runs) || (state.name == "stopped" && !c.runs)
				isRemote := state.onDisk && c.runs && !slowtest.LongWanted()
				if !isPlain && !isRemote && (destroys || !state.noUndo) {
					all = append(all, scene{c, kind, state})
				}
			}
		}
	}
	return all
}

// forms returns the call's own parameters, alone and with others. For the plain guest, each parameter of the schema is added by
// itself. The other states get all switches at once. A long run adds more values, in every state.
func (s scene) forms(schema map[string][]parameter) []string {
	const many = 6
	with := func(more string) string { return strings.Trim(s.call.form+"&"+more, "&") }
	own, _ := url.ParseQuery(s.call.form)
	params := slices.DeleteFunc(slices.Clone(schema[s.call.row]), func(p parameter) bool {
		return own.Has(p.name) || strings.Contains(s.call.row, "{"+p.name+"}")
	})
	forms := []string{with("")}
	if s.state.name == plain {
		forms = append(forms, with("mistyped=1"))
	}
	var switches []string
	for _, p := range params {
		if p.typ == "boolean" && p.name != "skiplock" && p.name != "keepActive" { // only root may use those
			switches = append(switches, p.name+"=1")
		}
		values := p.values()
		if !slowtest.LongWanted() {
			values = values[:1]
		}
		if s.state.name == plain || (slowtest.LongWanted() && len(params) <= many) {
			for _, value := range values {
				forms = append(forms, with(p.example()+"="+url.QueryEscape(value)))
			}
		}
	}
	if all := with(strings.Join(switches, "&")); len(params) <= many && !slices.Contains(forms, all) {
		forms = append(forms, all)
	}
	return forms
}

const unusedOf300 = "local-lvm:vm-300-disk-7"

// newStage returns a cluster with the scene's guest 300 and its neighbour 301. The guest has a snapshot, an unused disk, a stray
// disk, two backups and a backup job. The service isn't started.
func (s scene) newStage(t *testing.T) *stage {
	t.Helper()
	st := &stage{World: newCallSite(t, "pve1", "pve2"), scene: s, approved: map[op.Nonce]bool{}}
	letBobWorkAlone(st.World)
	editPolicy(st.World, strings.NewReplacer(
		", undo: 14d", map[bool]string{false: ", undo: 1s"}[s.state.noUndo],
		"allow: [", shellRole+"{classes: [storage-wipe], on: {storages: [tank, used, vms, vg1, vg2, data, big, sdg]}}, ",
	).Replace)
	st.Sim.AddUser(cluster.RootUser, "root's password")
	st.Conf.Host.Proxmox.WipePasswordFile = writtest.File(t, "root", "root's password\n")
	for _, g := range st.Sim.Guests() {
		st.Sim.DestroyGuest(g.VMID)
	}
	st.must(st.Sim.Upgrade("9.3"))
	onDay := func(day int) { st.Behind.Store(int64(time.Since(time.Date(2020, 1, day, 12, 0, 0, 0, time.UTC)))) }
	onDay(1)
	for _, vmid := range []int{300, 301} {
		g := pvesim.Guest{
			Kind: s.kind, VMID: vmid, Name: fmt.Sprint("guest-", vmid), Disks: []string{"local-lvm:1", "local-lvm:1"},
			MACs: []string{fmt.Sprint("02:00:00:00:00:", vmid-290)}, Running: s.call.runs && vmid == 300,
			Config: map[string]string{"onboot": "1"},
		}
		if s.kind == pvesim.QEMU {
			g.UUID, g.GenID = fmt.Sprint("00000000-0000-0000-0000-000000000", vmid), fmt.Sprint("00000000-0000-0000-0001-000000000", vmid)
		}
		if s.state.made != nil && vmid == 300 {
			s.state.made(&g)
		}
		mustAddGuest(st.World, g)
	}
	awaitTask(st.World, st.Host, st.Call(st.Host, "POST", "/nodes/pve1/"+string(s.kind)+"/301/status/start").Text()) // the task list reaches back
	st.archive = backUp(st.World, 300).VolID
	onDay(2)
	st.Sim.AddSnapshot(300, "monday", "")
	backUp(st.World, 300)
	st.addDisk(unusedOf300)
	st.addDisk("local-lvm:vm-300-disk-8")
	st.Sim.EditGuest(300, map[string]string{"unused0": unusedOf300, "memory": "1024"})
	addJob(st.World, "nightly", "vmid=300,301")
	for _, setup := range []func(*stage){s.call.setup, s.state.setup} {
		if setup != nil {
			setup(st)
		}
	}
	st.Behind.Store(0)
	st.before, st.effects = st.facts(), len(st.Sim.Effects())
	return st
}

// fill replaces the placeholders in a path or form.
func (s *stage) fill(text string) string {
	for name, value := range s.scene.call.with {
		text = strings.ReplaceAll(text, "{"+name+"}", value)
	}
	return strings.NewReplacer("{node}", "pve1", "{vmid}", "300", "{snapname}", "monday", "{archive}", s.archive,
		"{guest}", "/nodes/pve1/"+string(s.scene.kind)+"/300").Replace(text)
}

func (s *stage) must(err error) {
	s.T.Helper()
	if err != nil {
		s.T.Fatal(err)
	}
}

func (s *stage) addDisk(id string) {
	s.T.Helper()
	content := map[pvesim.Kind]string{pvesim.LXC: "rootdir"}[s.scene.kind]
	s.must(s.Sim.AddVolume(pvesim.Volume{VolID: id, Node: "pve1", VMID: 300, Size: 1 << 30, Content: cmp.Or(content, "images")}))
}

func (s *stage) attach(vmid int, volume string) {
	if s.scene.kind == pvesim.LXC {
		s.Sim.EditGuest(vmid, map[string]string{"mp5": volume + ",mp=/shared,size=1G"})
	} else {
		s.Sim.EditGuest(vmid, map[string]string{"scsi5": volume + ",size=1G"})
	}
}

func protect(s *stage)   { s.Sim.EditGuest(300, map[string]string{"protection": "1"}) }
func replicate(s *stage) { s.Sim.AddReplication(300, "pve2") }
func moveAway(s *stage)  { s.must(s.Sim.MoveGuest(300, "pve2")) }
func protectBackup(s *stage) {
	s.Call(s.Host, "PUT", "/nodes/pve1/storage/local/content/"+s.archive, "protected=1")
}

// addPools adds a pool of each kind, the ZFS pool "used" with a storage and a guest's disk, and the free disk /dev/sdg.
func addPools(s *stage) {
	for _, name := range []string{"sdb", "sdc", "sdd", "sde", "sdf", "sdg"} {
		s.must(s.Sim.AddDisk(pvesim.Disk{Node: "pve1", DevPath: "/dev/" + name, Size: 1 << 30, Serial: name, GPT: true}))
	}
	for _, p := range []pvesim.DiskPool{
		{Kind: storage.PoolZFS, Name: "tank", Members: []string{"/dev/sdb"}},
		{Kind: storage.PoolZFS, Name: "used", Members: []string{"/dev/sdc"}},
		{Kind: storage.PoolLVM, Name: "vg1", Members: []string{"/dev/sdd"}},
		{Kind: storage.PoolLVM, Name: "vg2", Members: []string{"/dev/sde"}},
		{Kind: storage.PoolLVMThin, VG: "vg2", Name: "data"},
		{Kind: storage.PoolDirectory, Name: "big", Members: []string{"/dev/sdf"}},
	} {
		p.Node, p.Size = "pve1", 1<<30
		s.must(s.Sim.AddDiskPool(p))
	}
	for id, pool := range map[string]string{"tank": "tank", "vms": "used"} {
		s.Sim.AddStorage(pvesim.Storage{ID: id, Type: "zfspool", Pool: pool, Content: []string{"images"}, Nodes: []string{"pve1"}})
	}
	s.addDisk("vms:vm-300-disk-0")
	s.attach(300, "vms:vm-300-disk-0")
}

func addToHA(s *stage) {
	if g, _ := s.Sim.Guest(300); g.HA == "" {
		s.Sim.SetHA(300, map[bool]string{false: "stopped", true: "started"}[g.Running])
	}
}

func beginMaintenance(s *stage) {
	addToHA(s)
	s.Call(s.Host, "PUT", "/nodes/pve1/maintenance", "maintenance-mode=enable")
}

// addPoolWithJob adds the pool "shop", whose backup job would prune the guest's backups.
func addPoolWithJob(s *stage) {
	s.Sim.AddPool("shop", "")
	addJob(s.World, "shop", "pool=shop&prune-backups=keep-last%3D1")
}

func joinOtherPool(s *stage) {
	addPoolWithJob(s)
	s.Sim.AddPool("other", "")
	s.Sim.SetPool(300, "other")
}

// backupUser may back up guests, but not choose a retention.
const backupUser = "dave@pve"

// fillRetention leaves no room for another backup of the guest.
func fillRetention(s *stage) {
	s.Sim.EditStorage("local", func(local *pvesim.Storage) { local.PruneBackups = "keep-last=2" })
	s.Sim.AddUser(backupUser, "dave's password")
	s.Sim.Grant("/vms", backupUser, "PVEVMAdmin", true)
	s.Sim.Grant("/storage", backupUser, "PVEDatastoreUser", true)
}
