package guest

import (
	"maps"
	"slices"
	"strconv"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// maintenanceMethods returns the call that switches a node's maintenance mode, and the one that shows where HA has moved guests.
func (s *Guests) maintenanceMethods() []cluster.Method {
	return []cluster.Method{
		cluster.Put("/nodes/{node}/maintenance", cluster.Method{
			Protected: true, Perm: cluster.OnRoot("Sys.Modify"), Handle: s.with(switchMaintenance),
			Params: map[string]cluster.Param{"maintenance-mode": cluster.Since93(cluster.Required(cluster.EnumParam("enable", "disable")))},
		}),
		cluster.Get("/cluster/ha/status/manager_status", cluster.Method{Perm: cluster.OnRoot("Sys.Audit"), Handle: s.with(managerStatus)}),
	}
}

// switchMaintenance moves HA's started guests to the first other node, or back. Unlike the real stack, it acts at once.
// (pve-ha-manager: PVE::HA::Manager#next_state_started)
func switchMaintenance(c *call) {
	s, ends := c.s, c.Params["maintenance-mode"] == "disable"
	other := slices.IndexFunc(s.cluster.Order, func(n *cluster.Node) bool { return n != c.Node && !n.Down })
	for _, vmid := range slices.Sorted(maps.Keys(s.HA)) {
		switch g := s.Guests[vmid]; {
		case g == nil || s.HA[vmid] != "started":
		case ends && s.haLeft[vmid] == c.Node.Name:
			delete(s.haLeft, vmid)
			s.moveByHA(g, c.Node)
		case !ends && g.Node == c.Node && other >= 0:
			s.haLeft[vmid] = c.Node.Name
			s.moveByHA(g, s.cluster.Order[other])
		}
	}
	c.OK(nil)
}

func (s *Guests) moveByHA(g *Guest, to *cluster.Node) {
	if g.Node == to {
		return
	}
	stages := s.migrationStages(g.Kind, g.VMID, to, nil)
	if g.Kind == cluster.LXC {
		stages = s.containerMigration(g.VMID, to, nil, true)
	}
	s.tasks.Spawn(g.Node, g.Kind.MigrationTask(), strconv.Itoa(g.VMID), cluster.RootUser, stages...)
}

// managerStatus shows the node of each managed resource, and the node that it has left for a maintenance.
func managerStatus(c *call) {
	services := map[string]any{}
	for vmid := range c.s.HA {
		g := c.s.Guests[vmid]
		if g == nil || c.s.HA[vmid] == "ignored" {
			continue
		}
		service := map[string]any{"node": g.Node.Name, "state": c.s.HAManagerState(vmid)}
		if left := c.s.haLeft[vmid]; left != "" {
			service["maintenance_node"] = left
		}
		services[c.s.sidOf(vmid)] = service
	}
	c.OK(map[string]any{"manager_status": map[string]any{"service_status": services}})
}
