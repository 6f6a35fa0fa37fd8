package guest

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// stopAllMethods returns the shutdowns of many guests.
func (s *Guests) stopAllMethods() []cluster.Method {
	params := map[string]cluster.Param{
		"vms": cluster.StringListParam, "force-stop": cluster.BooleanParam,
		"timeout": cluster.NaturalParam, "max-workers": cluster.PositiveParam,
	}
	inCluster := maps.Clone(params)
	inCluster["maxworkers"] = cluster.PositiveParam
	return []cluster.Method{
		cluster.Post("/nodes/{node}/stopall", cluster.Method{Protected: true, Params: params, Handle: s.with(func(c *call) {
			c.stopAll("stopall", c.Node)
		})}),
		cluster.Post("/cluster/bulk-action/guest/shutdown",
			cluster.Method{Protected: true, Params: inCluster, Handle: s.with(func(c *call) { c.stopAll("bulk-shutdown", nil) })}),
	}
}

// stopAll starts a shutdown for each running guest of a node, or of the cluster if the node is nil. A list limits the call to
// those guests. Unlike the host's, its task doesn't wait for them.
// (pve-manager: PVE::API2::Nodes#stopall, PVE::API2::Cluster::BulkAction::Guest#shutdown)
func (c *call) stopAll(taskType string, on *cluster.Node) {
	s, listed := c.s, cluster.SplitList(c.Params["vms"])
	if !c.mayPowerAll(listed) {
		return
	}
	force := !c.Has("force-stop") || c.On("force-stop")
	timeout := time.Duration(c.Int("timeout", 180)) * time.Second
	s.tasks.Fork(c.Call, taskType, "", s.tasks.StartStage(), cluster.Instant(cluster.StageAct, 0, func(t *cluster.Task) string {
		for _, vmid := range slices.Sorted(maps.Keys(s.Guests)) {
			g, id := s.Guests[vmid], strconv.Itoa(vmid)
			inScope := on == nil || g.Node == on
			selected := (len(listed) == 0 && !s.HAManaged(vmid)) || slices.Contains(listed, id)
			if inScope && selected && g.Running {
				timeout := timeout
				if own, err := strconv.Atoi(cluster.Option(g.Conf.Values["startup"], "down")); err == nil {
					timeout = time.Duration(own) * time.Second
				}
				p := &powerJob{s: s, kind: g.Kind, vmid: vmid, what: "shutdown", force: force, timeout: &timeout}
				s.tasks.Spawn(g.Node, g.Kind.Prefix()+"shutdown", id, t.User, p.stages()...)
			}
		}
		return ""
	}))
}

// mayPowerAll answers with an error unless the caller may start and stop all guests, or each of a list.
func (c *call) mayPowerAll(listed []string) bool {
	refusal := c.Rights().All("/", "VM.PowerMgmt")
	if refusal != "" {
		for _, vmid := range listed {
			if refusal = c.Rights().All("/vms/"+vmid, "VM.PowerMgmt"); refusal != "" {
				break
			}
		}
	}
	if refusal != "" {
		c.Forbid(refusal)
	}
	return refusal == ""
}
