package pvesim

import (
	"cmp"
	"maps"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// poolMethods returns the two spellings of the call that changes a pool (pve-manager: PVE::API2::Pool#update_pool).
func (s *Sim) poolMethods() []cluster.Method {
	inPath := cluster.Method{
		Protected: true, Handle: s.with(changePool),
		Perm: func(g *cluster.Grant) string {
			id, named := g.Vars["poolid"]
			if !named {
				id = g.Raw["poolid"].Text
			}
			return g.All("/pool/"+id, "Pool.Allocate")
		},
		Params: map[string]cluster.Param{
			"comment": cluster.StringParam, "vms": cluster.StringListParam, "storage": cluster.StringListParam,
			"allow-move": cluster.BooleanParam, "delete": cluster.BooleanParam,
		},
	}
	inForm := inPath
	inForm.Params = maps.Clone(inPath.Params)
	inForm.Params["poolid"] = cluster.Required(cluster.StringParam)
	return []cluster.Method{cluster.Put("/pools", inForm), cluster.Put("/pools/{poolid}", inPath)}
}

func changePool(c *call) {
	for _, vmid := range cluster.SplitList(c.Params["vms"]) {
		if complaint := cluster.CheckVMID(vmid); complaint != "" {
			c.FailParam("vms", complaint)
			return
		}
	}
	refusal := ""
	c.s.cluster.WriteUsers(c.Node, func() {
		if refusal = c.whyPoolStays(); refusal == "" {
			c.editPool()
		}
	}, func(lockErr string) {
		if text := refusal + lockErr; text != "" {
			c.Fail("update pools failed: " + text)
			return
		}
		c.OK(nil)
	})
}

// whyPoolStays returns the first objection to a change of a pool, or "". The host then changes nothing.
func (c *call) whyPoolStays() string {
	users, id, leaves := c.s.cluster.Users, c.Params["poolid"], c.On("delete")
	if users.Pools[id] == nil {
		return "pool '" + id + "' does not exist"
	}

	var objections []string
	for _, vmid := range cluster.SplitList(c.Params["vms"]) {
		objections = append(objections, c.Rights().Any("/vms/"+vmid, "Permissions.Modify", "VM.Allocate"))
		switch now := users.PoolOf[int(cluster.LeadingInt(vmid))]; {
		case leaves && now != id:
			objections = append(objections, "VM "+vmid+" is not a pool member")
		case leaves, now == "":
		case now == id:
			objections = append(objections, "VM "+vmid+" is already a pool member")
		case !c.On("allow-move"):
			objections = append(objections, "VM "+vmid+" belongs already to pool '"+now+"' and 'allow-move' is not set")
		default:
			objections = append(objections, c.Rights().All("/pool/"+now, "Pool.Allocate"))
		}
	}

	for _, storage := range cluster.SplitList(c.Params["storage"]) {
		objections = append(objections, c.Rights().Any("/storage/"+storage, "Permissions.Modify", "Datastore.Allocate"))
		switch member := users.Pools[id].Storages[storage]; {
		case leaves && !member:
			objections = append(objections, "Storage '"+storage+"' is not a pool member")
		case !leaves && member:
			objections = append(objections, "Storage '"+storage+"' is already a pool member")
		}
	}
	return cmp.Or(objections...)
}

func (c *call) editPool() {
	users, joined := c.s.cluster.Users, c.Params["poolid"]
	pool := users.Pools[joined]
	if c.On("delete") {
		joined = ""
	}
	if c.Has("comment") {
		pool.Comment = c.Params["comment"]
	}
	for _, vmid := range cluster.SplitList(c.Params["vms"]) {
		users.SetPool(int(cluster.LeadingInt(vmid)), joined)
	}
	for _, storage := range cluster.SplitList(c.Params["storage"]) {
		pool.Storages[storage] = true
		if joined == "" {
			delete(pool.Storages, storage)
		}
	}
	users.Changed()
}
