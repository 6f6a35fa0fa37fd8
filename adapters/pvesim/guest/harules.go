package guest

import (
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// haRuleMethods returns the calls that list and add rules (pve-ha-manager: PVE::API2::HA::Rules). Only node affinities are simulated.
func (s *Guests) haRuleMethods() []cluster.Method {
	text := cluster.Required(cluster.StringParam)
	return []cluster.Method{
		cluster.Get("/cluster/ha/rules", cluster.Method{Perm: cluster.OnRoot("Sys.Audit"), Handle: s.with(listHARules)}),
		cluster.Post("/cluster/ha/rules", cluster.Method{
			Protected: true, Perm: cluster.OnRoot("Sys.Console"), Handle: s.with(addHARule),
			Params: map[string]cluster.Param{
				"rule": text, "resources": text, "nodes": text, "type": cluster.Required(cluster.EnumParam("node-affinity")),
				"strict": cluster.BooleanParam,
			},
		}),
	}
}

func listHARules(c *call) {
	out := []map[string]string{}
	for _, id := range slices.Sorted(maps.Keys(c.s.haRules)) {
		out = append(out, c.s.haRules[id])
	}
	c.OK(out)
}

// addHARule moves the rule's started guests to its first node, unless they are on one of its nodes. It knows no priorities.
func addHARule(c *call) {
	s, nodes := c.s, strings.Split(c.Params["nodes"], ",")
	first := s.cluster.Nodes[nodes[0]]
	if first == nil {
		c.Fail("create ha rule failed: cannot use non-existent node(s) " + nodes[0] + ".")
		return
	}
	s.haRules[c.Params["rule"]] = maps.Clone(c.Params)
	for _, vmid := range slices.Sorted(maps.Keys(s.HA)) {
		named := slices.Contains(cluster.SplitList(c.Params["resources"]), s.sidOf(vmid))
		if g := s.Guests[vmid]; g != nil && named && s.HA[vmid] == "started" && !slices.Contains(nodes, g.Node.Name) {
			s.moveByHA(g, first)
		}
	}
	c.OK(nil)
}
