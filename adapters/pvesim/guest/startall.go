package guest

import (
	"maps"
	"slices"
	"strconv"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// startAllMethods returns the starts of many guests.
func (s *Guests) startAllMethods() []cluster.Method {
	return []cluster.Method{
		cluster.Post("/nodes/{node}/startall", cluster.Method{
			Protected: true,
			Params: map[string]cluster.Param{
				"vms": cluster.StringListParam, "force": cluster.BooleanParam, "max-workers": cluster.PositiveParam,
			},
			Handle: s.with(func(c *call) { c.startAll("startall", c.Node, c.On("force")) }),
		}),
		cluster.Post("/cluster/bulk-action/guest/start", cluster.Method{
			Protected: true,
			Params: map[string]cluster.Param{
				"vms": cluster.StringListParam, "timeout": cluster.NaturalParam, "max-workers": cluster.PositiveParam,
			},
			Handle: s.with(func(c *call) { c.startAll("bulk-start", nil, true) }),
		}),
	}
}

// startAll starts the stopped guests of a node, or of the cluster if the node is nil. Without force, it only starts those with
// autostart. Without a list, it skips the guests in HA. Unlike the host's, its task doesn't wait for them.
// (pve-manager: PVE::API2::Nodes#startall, PVE::API2::Cluster::BulkAction::Guest#start)
func (c *call) startAll(taskType string, on *cluster.Node, force bool) {
	s, listed, hasList := c.s, cluster.SplitList(c.Params["vms"]), c.Has("vms")
	if !c.mayPowerAll(listed) {
		return
	}
	s.tasks.Fork(c.Call, taskType, "", s.tasks.StartStage(), cluster.Instant(cluster.StageAct, 0, func(t *cluster.Task) string {
		for _, vmid := range slices.Sorted(maps.Keys(s.Guests)) {
			g, id := s.Guests[vmid], strconv.Itoa(vmid)
			inScope := (on == nil || g.Node == on) && g.Conf.Values["template"] != "1"
			selected := slices.Contains(listed, id) || (!hasList && !s.HAManaged(vmid))
			if inScope && selected && !g.Running && (force || g.Conf.Values["onboot"] == "1") {
				p := &powerJob{s: s, kind: g.Kind, vmid: vmid, what: "start"}
				s.tasks.Spawn(g.Node, g.Kind.Prefix()+"start", id, t.User, p.stages()...)
			}
		}
		return ""
	}))
}
