package pvesim

import (
	"maps"
	"strconv"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// This file has the settings of replicated Ceph pools. They hold no volumes.

// AddCephPool adds a Ceph pool that keeps three copies, and accepts writes with two.
func (s *Sim) AddCephPool(name string) {
	s.clock.Do(func() {
		s.cephPools[name] = map[string]string{"size": "3", "min_size": "2", "crush_rule": "replicated_rule"}
	})
}

// CephPool returns the settings of a Ceph pool, or nil.
func (s *Sim) CephPool(name string) (settings map[string]string) {
	s.clock.Do(func() { settings = maps.Clone(s.cephPools[name]) })
	return settings
}

// cephMethods returns the calls that read and change a pool (pve-manager: PVE::API2::Ceph::Pool).
func (s *Sim) cephMethods() []cluster.Method {
	const pool = "/nodes/{node}/ceph/pool/{name}"
	copies := cluster.Param{Kind: "integer", Min: new(1), Max: new(7)}
	return []cluster.Method{
		cluster.Get(pool+"/status", cluster.Method{
			Protected: true, Handle: s.with(showCephPool),
			Perm: func(g *cluster.Grant) string { return g.Any("/", "Sys.Audit", "Datastore.Audit") },
		}),
		cluster.Put(pool, cluster.Method{
			Protected: true, Perm: cluster.OnRoot("Sys.Modify"), Handle: s.with(changeCephPool), Params: map[string]cluster.Param{
				"size": copies, "min_size": copies, "pg_num": cluster.PositiveParam, "pg_num_min": cluster.IntegerParam,
				"application": cluster.EnumParam("rbd", "cephfs", "rgw"), "pg_autoscale_mode": cluster.EnumParam("on", "off", "warn"),
				"crush_rule": cluster.StringParam, "target_size": cluster.StringParam, "target_size_ratio": cluster.StringParam,
			},
		}),
	}
}

func showCephPool(c *call) {
	pool := c.s.cephPools[c.Params["name"]]
	if pool == nil {
		c.Fail("unrecognized pool '" + c.Params["name"] + "'")
		return
	}
	out := row{"name": c.Params["name"]}
	for key, value := range pool {
		out[key] = value
		if n, err := strconv.Atoi(value); err == nil {
			out[key] = n
		}
	}
	c.OK(out)
}

// changeCephPool skips values that equal the old ones, even though a new size resets min_size.
// (pve-manager: PVE::Ceph::Tools#set_pool)
func changeCephPool(c *call) {
	name := c.Params["name"]
	c.s.tasks.Fork(c.Call, "cephsetpool", name, c.s.tasks.StartStage(), cluster.Instant(cluster.StageAct, 0, func(*cluster.Task) string {
		pool := c.s.cephPools[name]
		if pool == nil {
			return "unrecognized pool '" + name + "'"
		}
		changes := maps.Clone(c.Params)
		maps.DeleteFunc(changes, func(key, value string) bool { return key == "node" || key == "name" || pool[key] == value })
		size := c.Int("size", int(cluster.LeadingInt(pool["size"])))
		if changes["size"] != "" {
			pool["min_size"] = strconv.Itoa(size - size/2)
		}
		failure := ""
		if changes["min_size"] != "" && c.Int("min_size", 0) > size {
			delete(changes, "min_size")
			failure = "Could not set: min_size"
		}
		maps.Copy(pool, changes)
		return failure
	}))
}
