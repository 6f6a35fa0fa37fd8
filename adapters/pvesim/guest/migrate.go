package guest

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/api"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/guestcfg"
	"github.com/writ-pve/writ/adapters/pvesim/notation"
	"github.com/writ-pve/writ/adapters/pvesim/schema"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
	"github.com/writ-pve/writ/adapters/pvesim/task"
)

// migrationMethods returns the methods that migrate a VM and check beforehand whether that is possible.
func (s *Guests) migrationMethods() []api.Method {
	const path = "/nodes/{node}/qemu/{vmid}/migrate"
	node := schema.InPath["node"]
	return []api.Method{
		api.Get(path, api.Method{Protected: true, Perm: api.OnGuest("VM.Migrate"), Params: map[string]schema.Param{"target": node}, Handle: s.with(checkMigration)}),
		api.Post(path, api.Method{Protected: true, Perm: api.OnGuest("VM.Migrate"), Handle: s.with(migrate), Params: map[string]schema.Param{
			"target": schema.Required(node), "online": schema.Boolean, "with-local-disks": schema.Boolean, "with-conntrack-state": schema.Boolean,
			"force": schema.Boolean, "migration_type": schema.Enum("secure", "insecure"), "migration_network": schema.String, "bwlimit": schema.Natural,
		}}),
	}
}

// checkMigration is GET migrate (qemu-server: PVE::API2::Qemu#migrate_vm_precondition).
func checkMigration(c *call) {
	g := c.theGuest(guestcfg.QEMU)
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
		"running": notation.Flag(g.Running), "allowed_nodes": allowed, "not_allowed_nodes": others, "local_disks": c.s.localDisks(g),
		"local_resources": []string{}, "mapped-resources": []string{}, "mapped-resource-info": map[string]any{}, "has-dbus-vmstate": 1,
	})
}

// unavailableStorages returns the storages of the guest's drives that n can't use.
func (s *Guests) unavailableStorages(g *Guest, n *cluster.Node) (missing []string) {
	for _, d := range guestcfg.Drives(g.Conf.Values) {
		if id := storage.StorageOf(d.VolID); s.storages.Usable(id, n) != "" && !slices.Contains(missing, id) {
			missing = append(missing, id)
		}
	}
	return missing
}

// localDisks describes the guest's volumes that only its node has.
func (s *Guests) localDisks(g *Guest) []map[string]any {
	out := []map[string]any{}
	for _, key := range slices.SortedFunc(maps.Keys(g.Conf.Values), guestcfg.ByDriveOrder) {
		unused := guestcfg.UnusedKey.MatchString(key)
		if !unused && !guestcfg.DriveKey.MatchString(key) {
			continue
		}
		volid, options, _ := strings.Cut(g.Conf.Values[key], ",")
		st, v := s.storages.Volume(g.Node, volid)
		if v == nil || st.Shared {
			continue
		}
		out = append(out, map[string]any{
			"drivename": key, "volid": volid, "size": v.Size, "shared": 0, "replicate": 1, "is_attached": notation.Flag(!unused), "is_unused": notation.Flag(unused),
			"cdrom": notation.Flag(guestcfg.Option(options, "media") == "cdrom"), "is_cloudinit": notation.Flag(strings.Contains(volid, "cloudinit")),
			"is_tpmstate": notation.Flag(key == "tpmstate0"), "is_vmstate": 0,
		})
	}
	return out
}

// migrate is POST migrate (qemu-server: PVE::API2::Qemu#migrate_vm).
func migrate(c *call) {
	s, vmid, name := c.s, c.VMID(), c.Params["target"]
	g, target := s.GuestOn(c.Node, guestcfg.QEMU, vmid), s.cluster.Nodes[name]
	switch {
	case name == c.Node.Name:
		c.FailParam("target", "target is local node.")
	case !c.Node.Quorate:
		c.Fail(noQuorum)
	case target == nil:
		c.Fail("no such cluster node '" + name + "'")
	case c.refusesOptions("force", "migration_type", "migration_network"):
	case g == nil:
		c.Fail(NoConfig(guestcfg.QEMU, c.Node.Name, vmid))
	case g.Locked() != "":
		c.Fail(g.Locked())
	case g.Running && !c.On("online"):
		c.Fail("can't migrate running VM without --online")
	default:
		stages := s.migrationStages(guestcfg.QEMU, vmid, target)
		if !c.On("with-local-disks") {
			stages = slices.Insert(stages, 2, task.Instant(task.StagePrepare, 0, s.refuseLocalDisks(vmid))) // after the lock
		}
		s.tasks.Fork(c.Call, guestcfg.QEMU.MigrationTask(), strconv.Itoa(vmid), stages...)
	}
}

// migrationStages returns the stages of a migration, which moves volumes and memory under the migration lock and then
// the config.
func (s *Guests) migrationStages(kind guestcfg.Kind, vmid int, to *cluster.Node) []task.Stage {
	lock := flockStage(task.StageMigration, Migration, vmid, task.LockFailure(migrationPath(vmid)))
	move := task.Instant(task.StageAct, s.cluster.Pace.Power, func(t *task.Task) string {
		g := s.GuestOn(t.Node, kind, vmid)
		switch {
		case g == nil:
			return NoConfig(kind, t.Node.Name, vmid)
		case g.Locked() != "":
			return g.Locked()
		case !t.Node.Quorate:
			return noQuorum
		}
		s.Move(g, to)
		return ""
	})
	move.Cleanup = func(t *task.Task) {
		if g := s.GuestOn(t.Node, guestcfg.QEMU, vmid); g != nil && g.Locked() == "" && t.Node.Quorate {
			s.abortMigration(t, g, to)
		}
	}
	return []task.Stage{s.tasks.StartStage(), lock, move}
}

// abortMigration ends a VM's migration whose disks were copied. It frees the copies by pvesm on the target.
// (qemu-server: PVE::QemuMigrate#cleanup_remotedisks)
func (s *Guests) abortMigration(t *task.Task, g *Guest, to *cluster.Node) {
	say := func(text string) { t.Print(t.Node.Now().Format("2006-01-02 15:04:05 ") + text) }
	say("starting migration of VM " + t.ID + " to node '" + to.Name + "' (192.0.2.12)")
	for _, volid := range g.Disks() {
		st, v := s.storages.Volume(g.Node, volid)
		if _, there := s.storages.Volume(to, volid); v == nil || st.ClusterWide || there != nil {
			continue // shared or replicated
		}
		s.storages.PutVolume(st, to, v.VolumeInfo)
		say("volume '" + volid + "' is '" + volid + "' on the target")
		defer s.storages.FreeAsRoot(to, volid, v.VMID)
	}
	say("aborting phase 1 - cleanup resources")
	t.Unwind = func(string) string { return "migration aborted" }
}

// refuseLocalDisks ends the migration of a running guest with local disks.
func (s *Guests) refuseLocalDisks(vmid int) func(*task.Task) string {
	return func(t *task.Task) string {
		g := s.GuestOn(t.Node, guestcfg.QEMU, vmid)
		if g == nil || !g.Running || len(s.localDisks(g)) == 0 {
			return ""
		}
		t.Print("ERROR: migration aborted (duration 00:00:00): Problem found while scanning volumes - can't live migrate attached local disks without with-local-disks option")
		return "migration aborted"
	}
}
