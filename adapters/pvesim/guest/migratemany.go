package guest

import (
	"maps"
	"slices"
	"strconv"

	"github.com/writ-pve/writ/adapters/pvesim/api"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/guestcfg"
	"github.com/writ-pve/writ/adapters/pvesim/notation"
	"github.com/writ-pve/writ/adapters/pvesim/schema"
	"github.com/writ-pve/writ/adapters/pvesim/task"
)

// restartMigrationMethods returns the migrations that can restart containers: that of one, and those of many guests.
func (s *Guests) restartMigrationMethods() []api.Method {
	target := schema.Required(schema.InPath["node"])
	ofNode := map[string]schema.Param{
		"target": target, "vms": schema.StringList, "maxworkers": schema.Positive, "max-workers": schema.Positive, "with-local-disks": schema.Boolean,
	}
	ofCluster := maps.Clone(ofNode)
	ofCluster["online"] = schema.Boolean
	return []api.Method{
		api.Post("/nodes/{node}/lxc/{vmid}/migrate", api.Method{Protected: true, Perm: api.OnGuest("VM.Migrate"), Handle: s.with(migrateContainer), Params: map[string]schema.Param{
			"target": target, "online": schema.Boolean, "restart": schema.Boolean, "timeout": schema.Integer, "bwlimit": schema.Natural,
		}}),
		api.Post("/nodes/{node}/migrateall", api.Method{Protected: true, Params: ofNode, Handle: s.with(func(c *call) { c.migrateMany("migrateall", c.Node, true) })}),
		api.Post("/cluster/bulk-action/guest/migrate", api.Method{Protected: true, Params: ofCluster, Handle: s.with(func(c *call) { c.migrateMany("bulk-migrate", nil, c.On("online")) })}),
	}
}

// migrationTarget returns the node to which guests of another node go, or answers with an error and returns nil.
func (c *call) migrationTarget(from *cluster.Node) *cluster.Node {
	switch target := c.s.cluster.Nodes[c.Params["target"]]; {
	case target == nil:
		c.Fail("no such cluster node '" + c.Params["target"] + "'")
	case target == from:
		c.FailParam("target", "target is local node.")
	case !c.Node.Quorate:
		c.Fail(noQuorum)
	default:
		return target
	}
	return nil
}

// migrateContainer is POST migrate (pve-container: PVE::API2::LXC#migrate_vm).
func migrateContainer(c *call) {
	if target := c.migrationTarget(c.Node); target != nil && c.theGuest(guestcfg.LXC) != nil {
		c.s.tasks.Fork(c.Call, guestcfg.LXC.MigrationTask(), strconv.Itoa(c.VMID()), c.s.containerMigration(c.VMID(), target, c.On("restart"))...)
	}
}

// containerMigration returns the stages of a container's migration. A running container stops first, and starts on the target.
func (s *Guests) containerMigration(vmid int, to *cluster.Node, restart bool) []task.Stage {
	stopped := false
	stop := task.Instant(task.StageStop, 0, func(t *task.Task) string {
		switch g := s.GuestOn(t.Node, guestcfg.LXC, vmid); {
		case g == nil || !g.Running || g.Locked() != "":
		case !restart:
			return "running container can only be migrated in restart mode"
		default:
			s.StopGuest(t, g)
			stopped = true
		}
		return ""
	})
	start := task.Instant(task.StageUp, 0, func(t *task.Task) string {
		if g := s.GuestOn(to, guestcfg.LXC, vmid); g != nil && stopped {
			s.StartGuest(t, g)
		}
		return ""
	})
	return append(slices.Insert(s.migrationStages(guestcfg.LXC, vmid, to), 2, stop), start)
}

// migrateMany starts a migration for each guest of a node, or with nil of the cluster. Unlike the host's, its task doesn't wait
// for them. (pve-manager: PVE::API2::Nodes#migrateall, PVE::API2::Cluster::BulkAction::Guest#migrate)
func (c *call) migrateMany(taskType string, from *cluster.Node, online bool) {
	s, listed := c.s, notation.List(c.Params["vms"])
	refusal := ""
	if len(listed) == 0 {
		refusal = c.Rights().All("/", "VM.Migrate")
	}
	for _, vmid := range listed {
		if refusal == "" {
			refusal = c.Rights().All("/vms/"+vmid, "VM.Migrate")
		}
	}
	if refusal != "" {
		c.Forbid(refusal)
		return
	}
	target := c.migrationTarget(from)
	if target == nil {
		return
	}
	s.tasks.Fork(c.Call, taskType, "", s.tasks.StartStage(), task.Instant(task.StageAct, 0, func(t *task.Task) string {
		for _, vmid := range slices.Sorted(maps.Keys(s.Guests)) {
			g, id := s.Guests[vmid], strconv.Itoa(vmid)
			switch {
			case g.Node == target, from != nil && g.Node != from, len(listed) > 0 && !slices.Contains(listed, id):
			case g.Kind == guestcfg.LXC:
				s.tasks.Spawn(g.Node, g.Kind.MigrationTask(), id, t.User, s.containerMigration(vmid, target, online)...)
			case g.Running && (!online || !c.On("with-local-disks") && len(s.localDisks(g)) > 0):
				t.Warn("VM " + id + " is running, and can't be migrated with these options")
			default:
				s.tasks.Spawn(g.Node, g.Kind.MigrationTask(), id, t.User, s.migrationStages(g.Kind, vmid, target)...)
			}
		}
		return ""
	}))
}
