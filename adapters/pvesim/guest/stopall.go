package guest

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/api"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/notation"
	"github.com/writ-pve/writ/adapters/pvesim/schema"
	"github.com/writ-pve/writ/adapters/pvesim/task"
)

// stopAllMethods returns the shutdowns of many guests.
func (s *Guests) stopAllMethods() []api.Method {
	params := map[string]schema.Param{"vms": schema.StringList, "force-stop": schema.Boolean, "timeout": schema.Natural, "max-workers": schema.Positive}
	return []api.Method{
		api.Post("/nodes/{node}/stopall", api.Method{Protected: true, Params: params, Handle: s.with(func(c *call) { c.stopAll("stopall", c.Node) })}),
		api.Post("/cluster/bulk-action/guest/shutdown", api.Method{Protected: true, Params: params, Handle: s.with(func(c *call) { c.stopAll("bulk-shutdown", nil) })}),
	}
}

// stopAll starts a shutdown for each running guest of a node, or with nil of the cluster, or for those that are listed. Unlike the
// host's, its task doesn't wait for them. (pve-manager: PVE::API2::Nodes#stopall, PVE::API2::Cluster::BulkAction::Guest#shutdown)
func (c *call) stopAll(taskType string, on *cluster.Node) {
	s, listed := c.s, notation.List(c.Params["vms"])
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
		return
	}
	force, patience := !c.Has("force-stop") || c.On("force-stop"), time.Duration(c.Int("timeout", 180))*time.Second
	s.tasks.Fork(c.Call, taskType, "", s.tasks.StartStage(), task.Instant(task.StageAct, 0, func(t *task.Task) string {
		for _, vmid := range slices.Sorted(maps.Keys(s.Guests)) {
			if g, id := s.Guests[vmid], strconv.Itoa(vmid); (on == nil || g.Node == on) && g.Running && (len(listed) == 0 || slices.Contains(listed, id)) {
				p := &powerJob{s: s, kind: g.Kind, vmid: vmid, what: "shutdown", force: force, patience: &patience}
				s.tasks.Spawn(g.Node, g.Kind.Prefix()+"shutdown", id, t.User, p.stages()...)
			}
		}
		return ""
	}))
}
