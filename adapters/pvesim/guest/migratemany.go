package guest

import (
	"maps"
	"slices"
	"strconv"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// restartMigrationMethods returns the single and bulk migrations that can restart containers.
func (s *Guests) restartMigrationMethods() []cluster.Method {
	target := cluster.Required(cluster.InPath["node"])
	ofNode := map[string]cluster.Param{
		"target": target, "vms": cluster.StringListParam, "maxworkers": cluster.PositiveParam, "max-workers": cluster.PositiveParam,
		"with-local-disks": cluster.BooleanParam,
	}
	ofCluster := maps.Clone(ofNode)
	ofCluster["online"] = cluster.BooleanParam
	return []cluster.Method{
		cluster.Post("/nodes/{node}/lxc/{vmid}/migrate",
			cluster.Method{
				Protected: true, Perm: cluster.OnGuest("VM.Migrate"), Handle: s.with(migrateContainer), Params: map[string]cluster.Param{
					"target": target, "online": cluster.BooleanParam, "restart": cluster.BooleanParam,
					"timeout": cluster.IntegerParam, "bwlimit": cluster.NaturalParam,
					"target-storage": cluster.StringParam, "skip-config-check": cluster.Since93(cluster.BooleanParam),
				},
			}),
		cluster.Post("/nodes/{node}/migrateall",
			cluster.Method{Protected: true, Params: ofNode, Handle: s.with(func(c *call) { c.migrateMany("migrateall", c.Node, true) })}),
		cluster.Post("/cluster/bulk-action/guest/migrate", cluster.Method{
			Protected: true, Params: ofCluster, Handle: s.with(func(c *call) { c.migrateMany("bulk-migrate", nil, c.On("online")) }),
		}),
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
	target := c.migrationTarget(c.Node)
	if target == nil || c.theGuest(cluster.LXC) == nil || c.refusesStorages(c.Params["target-storage"], target) {
		return
	}
	stages := c.s.containerMigration(c.VMID(), target, parseStorageMap(c.Params["target-storage"]), c.On("restart"))
	c.s.tasks.Fork(c.Call, cluster.LXC.MigrationTask(), strconv.Itoa(c.VMID()), stages...)
}

// containerMigration returns the stages of a container's migration. A running container stops first, and starts on the target.
func (s *Guests) containerMigration(vmid int, to *cluster.Node, onto storageMap, restart bool) []cluster.Stage {
	stopped := false
	stop := cluster.Instant(cluster.StageStop, 0, func(t *cluster.Task) string {
		switch g := s.GuestOn(t.Node, cluster.LXC, vmid); {
		case g == nil || !g.Running || g.Locked() != "":
		case !restart:
			return "running container can only be migrated in restart mode"
		default:
			s.StopGuest(t, g)
			stopped = true
		}
		return ""
	})
	start := cluster.Instant(cluster.StageUp, 0, func(t *cluster.Task) string {
		if g := s.GuestOn(to, cluster.LXC, vmid); g != nil && stopped {
			s.StartGuest(t, g)
		}
		return ""
	})
	return append(slices.Insert(s.migrationStages(cluster.LXC, vmid, to, onto), 2, stop), start)
}

// migrateMany starts a migration for each guest of a node, or of the cluster if from is nil. Unlike the host's task, this one
// doesn't wait for them. (pve-manager: PVE::API2::Nodes#migrateall, PVE::API2::Cluster::BulkAction::Guest#migrate)
func (c *call) migrateMany(taskType string, from *cluster.Node, online bool) {
	s, listed := c.s, cluster.SplitList(c.Params["vms"])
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

	s.tasks.Fork(c.Call, taskType, "", s.tasks.StartStage(), cluster.Instant(cluster.StageAct, 0, func(t *cluster.Task) string {
		for _, vmid := range slices.Sorted(maps.Keys(s.Guests)) {
			g, id := s.Guests[vmid], strconv.Itoa(vmid)
			switch {
			case g.Node == target, from != nil && g.Node != from, len(listed) > 0 && !slices.Contains(listed, id):
			case g.Kind == cluster.LXC:
				s.tasks.Spawn(g.Node, g.Kind.MigrationTask(), id, t.User, s.containerMigration(vmid, target, nil, online)...)
			case g.Running && !c.canMigrateLive(g, online):
				t.Warn("VM " + id + " is running, and can't be migrated with these options")
			default:
				s.tasks.Spawn(g.Node, g.Kind.MigrationTask(), id, t.User, s.migrationStages(g.Kind, vmid, target, nil)...)
			}
		}
		return ""
	}))
}

// canMigrateLive reports whether the options allow a running VM to migrate.
func (c *call) canMigrateLive(g *Guest, online bool) bool {
	if !online {
		return false
	}
	return c.On("with-local-disks") || len(c.s.localDisks(g)) == 0
}
