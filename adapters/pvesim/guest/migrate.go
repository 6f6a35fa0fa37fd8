package guest

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// migrationMethods returns the methods that migrate a VM and check beforehand whether that is possible.
func (s *Guests) migrationMethods() []cluster.Method {
	const path = "/nodes/{node}/qemu/{vmid}/migrate"
	node := cluster.InPath["node"]
	return []cluster.Method{
		cluster.Get(path, cluster.Method{
			Protected: true, Perm: cluster.OnGuest("VM.Migrate"),
			Params: map[string]cluster.Param{"target": node}, Handle: s.with(checkMigration),
		}),
		cluster.Post(path, cluster.Method{
			Protected: true, Perm: cluster.OnGuest("VM.Migrate"), Handle: s.with(migrate), Params: map[string]cluster.Param{
				"target": cluster.Required(node), "online": cluster.BooleanParam,
				"with-local-disks": cluster.BooleanParam, "with-conntrack-state": cluster.BooleanParam,
				"force": cluster.BooleanParam, "migration_type": cluster.EnumParam("secure", "insecure"),
				"migration_network": cluster.StringParam,
				"bwlimit":           cluster.NaturalParam, "targetstorage": cluster.StringParam,
			},
		}),
	}
}

// checkMigration is GET migrate (qemu-server: PVE::API2::Qemu#migrate_vm_precondition).
func checkMigration(c *call) {
	g := c.theGuest(cluster.QEMU)
	if g == nil {
		return
	}
	allowed, others := []string{}, map[string]any{}
	for _, n := range c.s.cluster.Order {
		if n == c.Node || g.Running {
			continue // a running guest can take its disks to any storage
		}
		if missing := c.s.unavailableStorages(g, n); len(missing) > 0 {
			others[n.Name] = map[string]any{"unavailable_storages": missing}
			continue
		}
		allowed, others[n.Name] = append(allowed, n.Name), map[string]any{}
	}
	c.OK(map[string]any{
		"running": cluster.Flag(g.Running), "allowed_nodes": allowed, "not_allowed_nodes": others, "local_disks": c.s.localDisks(g),
		"local_resources": []string{}, "mapped-resources": []string{}, "mapped-resource-info": map[string]any{}, "has-dbus-vmstate": 1,
	})
}

// unavailableStorages returns the storages of the guest's drives that n can't use.
func (s *Guests) unavailableStorages(g *Guest, n *cluster.Node) (missing []string) {
	for _, d := range cluster.Drives(g.Conf.Values) {
		if id := storage.StorageOf(d.VolID); s.storages.Usable(id, n) != "" && !slices.Contains(missing, id) {
			missing = append(missing, id)
		}
	}
	return missing
}

// localDisks describes the guest's volumes that only its node has.
func (s *Guests) localDisks(g *Guest) []map[string]any {
	out := []map[string]any{}
	for _, key := range slices.SortedFunc(maps.Keys(g.Conf.Values), cluster.ByDriveOrder) {
		unused := cluster.UnusedKey.MatchString(key)
		if !unused && !cluster.DriveKey.MatchString(key) {
			continue
		}
		volid, options, _ := strings.Cut(g.Conf.Values[key], ",")
		st, v := s.storages.Volume(g.Node, volid)
		if v == nil || st.Shared {
			continue
		}
		out = append(out, map[string]any{
			"drivename": key, "volid": volid, "size": v.Size, "shared": 0, "replicate": 1,
			"is_attached": cluster.Flag(!unused), "is_unused": cluster.Flag(unused),
			"cdrom":        cluster.Flag(cluster.Option(options, "media") == "cdrom"),
			"is_cloudinit": cluster.Flag(strings.Contains(volid, "cloudinit")),
			"is_tpmstate":  cluster.Flag(key == "tpmstate0"), "is_vmstate": 0,
		})
	}
	return out
}

// migrate is POST migrate (qemu-server: PVE::API2::Qemu#migrate_vm).
func migrate(c *call) {
	s := c.s
	vmid := c.VMID()
	name := c.Params["target"]
	g, target := s.GuestOn(c.Node, cluster.QEMU, vmid), s.cluster.Nodes[name]

	switch {
	case name == c.Node.Name:
		c.FailParam("target", "target is local node.")
	case !c.Node.Quorate:
		c.Fail(noQuorum)
	case target == nil:
		c.Fail("no such cluster node '" + name + "'")
	case c.refusesOptions("force", "migration_type", "migration_network"):
	case g == nil:
		c.Fail(noConfig(cluster.QEMU, c.Node.Name, vmid))
	case g.Locked() != "":
		c.Fail(g.Locked())
	case g.Running && !c.On("online"):
		c.Fail("can't migrate running VM without --online")
	case c.refusesStorages(c.Params["targetstorage"], target):
	default:
		stages := s.migrationStages(cluster.QEMU, vmid, target, parseStorageMap(c.Params["targetstorage"]))
		if !c.On("with-local-disks") {
			stages = slices.Insert(stages, 2, cluster.Instant(cluster.StagePrepare, 0, s.refuseLocalDisks(vmid))) // after the lock
		}
		s.tasks.Fork(c.Call, cluster.QEMU.MigrationTask(), strconv.Itoa(vmid), stages...)
	}
}

// migrationStages returns the stages of a migration, which moves volumes and memory under the migration lock and then
// the config.
func (s *Guests) migrationStages(kind cluster.GuestKind, vmid int, to *cluster.Node, onto storageMap) []cluster.Stage {
	lock := flockStage(cluster.StageMigration, Migration, vmid, cluster.LockFailure(migrationPath(vmid)))
	move := cluster.Instant(cluster.StageAct, s.cluster.Pace.Power, func(t *cluster.Task) string {
		g := s.GuestOn(t.Node, kind, vmid)
		switch {
		case g == nil:
			return noConfig(kind, t.Node.Name, vmid)
		case g.Locked() != "":
			return g.Locked()
		case !t.Node.Quorate:
			return noQuorum
		case !s.canCopyDisks(t, g, onto):
			return "migration aborted"
		}
		s.moveTo(g, to, onto, true)
		return ""
	})

	move.Cleanup = func(t *cluster.Task) {
		if len(onto) > 0 {
			return // only copies on the same storage are simulated
		}
		if g := s.GuestOn(t.Node, cluster.QEMU, vmid); g != nil && g.Locked() == "" && t.Node.Quorate {
			s.abortMigration(t, g, to)
		}
	}

	return []cluster.Stage{s.tasks.StartStage(), lock, move}
}

// abortMigration ends a VM's migration whose disks were copied. It frees the copies by pvesm on the target.
// (qemu-server: PVE::QemuMigrate#cleanup_remotedisks)
func (s *Guests) abortMigration(t *cluster.Task, g *Guest, to *cluster.Node) {
	say := func(text string) { t.Print(t.Node.Now().Format("2006-01-02 15:04:05 ") + text) }
	say("starting migration of VM " + t.ID + " to node '" + to.Name + "' (192.0.2.12)")
	var copies []string
	for _, volid := range g.Disks() {
		st, v := s.storages.Volume(g.Node, volid)
		if _, there := s.storages.Volume(to, volid); v == nil || st.ClusterWide || there != nil {
			continue // shared or replicated
		}
		s.storages.PutVolume(st, to, v.VolumeInfo)
		say("volume '" + volid + "' is '" + volid + "' on the target")
		copies = append(copies, volid)
	}
	say("aborting phase 1 - cleanup resources")
	if len(copies) > 0 && t.KilledInCleanup() {
		t.Kill()
		s.storages.FreeWithoutCaller(to, copies[0], g.VMID)
		return
	}
	for _, volid := range slices.Backward(copies) {
		s.storages.FreeAsRoot(to, volid, g.VMID)
	}
	t.Unwind = func(string) string { return "migration aborted" }
}

// refuseLocalDisks ends the migration of a running guest with local disks.
func (s *Guests) refuseLocalDisks(vmid int) func(*cluster.Task) string {
	return func(t *cluster.Task) string {
		g := s.GuestOn(t.Node, cluster.QEMU, vmid)
		if g == nil || !g.Running || len(s.localDisks(g)) == 0 {
			return ""
		}
		t.Print("ERROR: migration aborted (duration 00:00:00): Problem found while scanning volumes - " +
			"can't live migrate attached local disks without with-local-disks option")
		return "migration aborted"
	}
}
