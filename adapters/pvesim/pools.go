package pvesim

import (
	"cmp"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// poolMethods returns the calls that create, change and delete a pool (pve-manager: PVE::API2::Pool). The last two take its name in
// the path or as a parameter.
func (s *Sim) poolMethods() []cluster.Method {
	method := func(handle func(*call), params map[string]cluster.Param) cluster.Method {
		return cluster.Method{Protected: true, Perm: mayAllocatePool, Handle: s.with(handle), Params: params}
	}
	named := func(m cluster.Method) cluster.Method {
		m.Params = maps.Clone(m.Params)
		m.Params["poolid"] = cluster.Required(cluster.Param{Kind: "string", Check: checkPoolName})
		return m
	}

	create := method(createPool, map[string]cluster.Param{"comment": cluster.StringParam})
	remove := method(deletePool, map[string]cluster.Param{})
	change := method(changePool, map[string]cluster.Param{
		"comment": cluster.StringParam, "vms": cluster.StringListParam, "storage": cluster.StringListParam,
		"allow-move": cluster.BooleanParam, "delete": cluster.BooleanParam,
	})
	return []cluster.Method{
		cluster.Post("/pools", named(create)),
		cluster.Put("/pools", named(change)), cluster.Put("/pools/{poolid}", change),
		cluster.Del("/pools", named(remove)), cluster.Del("/pools/{poolid}", remove),
	}
}

func mayAllocatePool(g *cluster.Grant) string {
	id, inPath := g.Vars["poolid"]
	if !inPath {
		id = g.Raw["poolid"].Text
	}
	return g.All("/pool/"+id, "Pool.Allocate")
}

var poolNameForm = regexp.MustCompile(`^[\w.-]+(/[\w.-]+)*$`)

// checkPoolName returns an error text for an invalid name, or "" (pve-access-control: PVE::AccessControl#verify_poolname).
func checkPoolName(id string) string {
	switch {
	case strings.Count(id, "/") > 2:
		return "invalid format - pool name '" + id + "' nested too deeply (max levels = 3)\n"
	case !poolNameForm.MatchString(id):
		return "invalid format - pool name '" + id + "' contains invalid characters\n"
	}
	return ""
}

// writePools makes a change under the lock of user.cfg, unless whyNot returns an objection.
func (c *call) writePools(failure string, whyNot func() string, change func()) {
	refusal := ""
	c.s.cluster.WriteUsers(c.Node, func() {
		if refusal = whyNot(); refusal == "" {
			change()
		}
	}, func(lockErr string) {
		if text := refusal + lockErr; text != "" {
			c.Fail(failure + ": " + text)
			return
		}
		c.OK(nil)
	})
}

func createPool(c *call) {
	c.writePools("create pool failed", c.whyNoNewPool, func() {
		users := c.s.cluster.Users
		users.Pools[c.Params["poolid"]] = &cluster.Pool{Comment: c.Params["comment"], Storages: map[string]bool{}, VMs: map[int]bool{}}
		users.Changed()
	})
}

func (c *call) whyNoNewPool() string {
	pools, id := c.s.cluster.Users.Pools, c.Params["poolid"]
	parent, leaf := path.Split(id)
	parent = strings.TrimSuffix(parent, "/")

	switch {
	case pools[id] != nil:
		return "pool '" + id + "' already exists"
	case parent != "" && pools[parent] == nil:
		return "parent '" + parent + "' of pool '" + id + "' does not exist"
	case !unicode.IsLetter(rune(leaf[0])):
		return "pool name must start with a letter"
	}
	return ""
}

func deletePool(c *call) {
	c.writePools("delete pool failed", c.whyPoolIsNeeded, func() {
		users, id := c.s.cluster.Users, c.Params["poolid"]
		for vmid := range users.Pools[id].VMs {
			users.SetPool(vmid, "")
		}

		delete(users.Pools, id)
		users.RemovePath("/pool/" + id)
		users.Changed()
	})
}

// whyPoolIsNeeded returns the first objection to a pool's deletion, or "". Members that no longer exist don't count.
func (c *call) whyPoolIsNeeded() string {
	pools, id := c.s.cluster.Users.Pools, c.Params["poolid"]
	if pools[id] == nil {
		return "pool '" + id + "' does not exist"
	}

	var members []string
	for _, other := range slices.Sorted(maps.Keys(pools)) {
		if strings.HasPrefix(other, id+"/") {
			members = append(members, "pool '"+other+"'")
		}
	}
	for _, vmid := range slices.Sorted(maps.Keys(pools[id].VMs)) {
		if c.s.guests.Guests[vmid] != nil {
			members = append(members, "VM "+strconv.Itoa(vmid))
		}
	}
	for _, storage := range slices.Sorted(maps.Keys(pools[id].Storages)) {
		if c.s.storages.Stores[storage] != nil {
			members = append(members, "storage '"+storage+"'")
		}
	}

	if len(members) > 0 {
		return "pool '" + id + "' is not empty (contains " + members[0] + ")"
	}
	return ""
}

func changePool(c *call) {
	for _, vmid := range cluster.SplitList(c.Params["vms"]) {
		if complaint := cluster.CheckVMID(vmid); complaint != "" {
			c.FailParam("vms", complaint)
			return
		}
	}
	c.writePools("update pools failed", c.whyPoolStays, c.editPool)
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
