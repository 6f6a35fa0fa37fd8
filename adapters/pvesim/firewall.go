package pvesim

import (
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// firewalls keep the main options and the rules of the datacenter and its nodes (pve-firewall API2/Firewall). They filter nothing,
// and have no digests.
type firewalls struct {
	options map[string]row  // by owner
	rules   map[string]rows // by owner
	sets    map[string]bool // the names of the datacenter's IP sets
}

// An owner returns whose firewall a call is about.
type owner func(*cluster.Call) string

func firewallMethods() []cluster.Method {
	f := firewalls{options: make(map[string]row), rules: make(map[string]rows), sets: make(map[string]bool)}
	datacenter := func(*cluster.Call) string { return "" }
	node := func(c *cluster.Call) string { return "node " + c.Node.Name }
	group := func(c *cluster.Call) string { return "group " + c.Params["group"] }
	ofNode := map[string]cluster.Param{"enable": cluster.BooleanParam, "delete": cluster.StringParam, "digest": cluster.StringParam}
	ofCluster := maps.Clone(ofNode)
	ofCluster["enable"], ofCluster["policy_in"] = cluster.NaturalParam, cluster.EnumParam("ACCEPT", "REJECT", "DROP")
	return slices.Concat(
		f.optionMethods("/cluster/firewall/options", datacenter, cluster.OnRoot, ofCluster),
		f.optionMethods("/nodes/{node}/firewall/options", node, cluster.OnNode, ofNode),
		f.ruleMethods("/cluster/firewall/rules", datacenter, cluster.OnRoot),
		f.ruleMethods("/nodes/{node}/firewall/rules", node, cluster.OnNode),
		f.ruleMethods("/cluster/firewall/groups/{group}", group, cluster.OnRoot),
		[]cluster.Method{cluster.Post("/cluster/firewall/ipset", cluster.Method{
			Protected: true, Perm: cluster.OnRoot("Sys.Modify"), Handle: f.addSet,
			Params: map[string]cluster.Param{"name": cluster.Required(cluster.StringParam), "comment": cluster.StringParam},
		})},
	)
}

func (f firewalls) addSet(c *cluster.Call) {
	name := c.Params["name"]
	if f.sets[name] {
		c.FailParam("name", "IPSet '"+name+"' already exists")
		return
	}
	f.sets[name] = true
	c.OK(nil)
}

func (f firewalls) optionMethods(
	path string, of owner, on func(...string) func(*cluster.Grant) string, params map[string]cluster.Param,
) []cluster.Method {
	current := func(c *cluster.Call) row {
		options := row{}
		maps.Copy(options, f.options[of(c)])
		return options
	}
	set := func(c *cluster.Call) {
		options := current(c)
		for name := range strings.SplitSeq(c.Params["delete"], ",") {
			delete(options, name)
		}
		copyFirewallParams(c, options, "policy_in")
		f.options[of(c)] = options
		c.OK(nil)
	}
	return []cluster.Method{
		cluster.Get(path, cluster.Method{Perm: on("Sys.Audit"), Handle: func(c *cluster.Call) { c.OK(current(c)) }}),
		cluster.Put(path, cluster.Method{Protected: true, Perm: on("Sys.Modify"), Params: params, Handle: set}),
	}
}

func (f firewalls) ruleMethods(path string, of owner, on func(...string) func(*cluster.Grant) string) []cluster.Method {
	texts := []string{"type", "action", "macro", "proto", "dport", "source", "dest", "iface", "comment"}
	params := map[string]cluster.Param{"enable": cluster.NaturalParam}
	for _, name := range texts {
		params[name] = cluster.StringParam
	}
	params["type"] = cluster.Required(cluster.EnumParam("in", "out", "forward", "group"))
	params["action"] = cluster.Required(cluster.StringParam)

	list := func(c *cluster.Call) {
		all := rows{}
		for pos, rule := range f.rules[of(c)] {
			rule["pos"] = pos
			all = append(all, rule)
		}
		c.OK(all)
	}

	add := func(c *cluster.Call) {
		// Even the set management must be defined before a rule can name it.
		set, isSet := strings.CutPrefix(c.Params["source"], "+")
		if set = strings.TrimPrefix(set, "dc/"); isSet && !f.sets[set] {
			c.FailParam("source", "no such ipset '"+set+"'")
			return
		}

		rule := row{"enable": 0}
		copyFirewallParams(c, rule, texts...)
		f.rules[of(c)] = slices.Insert(f.rules[of(c)], 0, rule) // a new rule comes first
		c.OK(nil)
	}

	return []cluster.Method{
		cluster.Get(path, cluster.Method{Perm: on("Sys.Audit"), Handle: list}),
		cluster.Post(path, cluster.Method{Protected: true, Perm: on("Sys.Modify"), Params: params, Handle: add}),
	}
}

// copyFirewallParams copies the number enable and some texts, if the call has them.
func copyFirewallParams(c *cluster.Call, to row, texts ...string) {
	if c.Has("enable") {
		to["enable"] = c.Int("enable", 0)
	}
	for _, name := range texts {
		if c.Has(name) {
			to[name] = c.Params[name]
		}
	}
}
