package storage

import (
	"maps"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// editMethods returns the methods that add and change storages. Only folders can be added. (pve-storage: PVE::API2::Storage::Config)
func (s *Storages) editMethods() []cluster.Method {
	allocate := func(g *cluster.Grant) string { return g.All("/storage", "Datastore.Allocate") }
	add := map[string]cluster.Param{
		"content": cluster.StringListParam, "nodes": cluster.StringListParam,
		"shared": cluster.BooleanParam, "disable": cluster.BooleanParam,
		"prune-backups": cluster.StringParam, "max-protected-backups": cluster.IntegerParam,
		"content-dirs": cluster.StringParam, "namespace": cluster.StringParam, "subdir": cluster.StringParam,
	}
	change := maps.Clone(add)
	change["delete"] = cluster.StringListParam
	change["digest"] = cluster.Param{Kind: "string", MaxLen: 64}
	add["storage"] = cluster.Required(cluster.InPath["storage"])
	add["type"] = cluster.Required(cluster.EnumParam("dir"))
	add["path"] = cluster.Required(cluster.StringParam)
	return []cluster.Method{
		cluster.Post("/storage", cluster.Method{Protected: true, Perm: allocate, Params: add, Handle: s.with(addStorage)}),
		cluster.Put("/storage/{storage}", cluster.Method{Protected: true, Perm: allocate, Params: change, Handle: s.with(changeStorage)}),
	}
}

func addStorage(c *call) {
	id := c.Params["storage"]
	if c.s.Stores[id] != nil {
		c.Fail("create storage failed: storage ID '" + id + "' already defined")
		return
	}
	c.define(Definition{ID: id, Type: c.Params["type"], Path: c.Params["path"]})
}

func changeStorage(c *call) {
	switch st := c.s.Stores[c.Params["storage"]]; {
	case c.Has("digest") && c.Params["digest"] != c.s.storageDigest():
		c.Fail("update storage failed: detected modified configuration - file changed by other user? Try again.")
	case st == nil:
		c.Fail("update storage failed: storage '" + c.Params["storage"] + "' does not exist")
	default:
		c.define(st.Definition)
	}
}

// define applies a call's parameters to a definition, and stores it.
func (c *call) define(d Definition) {
	values := make(map[string]string)
	for _, name := range cluster.SplitList(c.Params["delete"]) {
		values[name] = ""
	}
	maps.Copy(values, c.Params)

	for name, value := range values {
		switch name {
		case "content":
			d.Content = cluster.SplitList(value)
		case "nodes":
			d.Nodes = cluster.SplitList(value)
		case "shared":
			d.Shared = value == "1"
		case "disable":
			d.Disabled = value == "1"
		case "prune-backups":
			d.PruneBackups = value
		case "content-dirs", "max-protected-backups", "namespace", "subdir":
			options := make(map[string]string)
			maps.Copy(options, d.Options)
			options[name] = value
			d.Options = options
		}
	}

	c.s.AddStorage(d)
	c.OK(map[string]any{"storage": d.ID, "type": d.Type})
}

// removeStorage is DELETE /storage/{storage}. The volumes stay where they are, even if guests use them.
// (pve-storage: PVE::API2::Storage::Config#delete)
func removeStorage(c *call) {
	id := c.Params["storage"]
	if c.s.Stores[id] == nil {
		c.Fail("delete storage failed: storage '" + id + "' does not exist")
		return
	}
	delete(c.s.Stores, id)
	c.s.cluster.Users.RemovePath("/storage/" + id)
	c.OK(nil)
}
