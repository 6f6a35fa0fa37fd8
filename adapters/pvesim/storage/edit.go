package storage

import (
	"maps"

	"github.com/writ-pve/writ/adapters/pvesim/api"
	"github.com/writ-pve/writ/adapters/pvesim/notation"
	"github.com/writ-pve/writ/adapters/pvesim/schema"
)

// editMethods returns the methods that add and change storages. Only folders can be added. (pve-storage: PVE::API2::Storage::Config)
func (s *Storages) editMethods() []api.Method {
	allocate := func(g *api.Grant) string { return g.All("/storage", "Datastore.Allocate") }
	add := map[string]schema.Param{
		"content": schema.StringList, "nodes": schema.StringList, "shared": schema.Boolean, "disable": schema.Boolean,
		"prune-backups": schema.String, "max-protected-backups": schema.Integer,
	}
	change := maps.Clone(add)
	change["delete"], change["digest"] = schema.StringList, schema.Param{Kind: "string", MaxLen: 64}
	add["storage"], add["type"], add["path"] = schema.Required(schema.InPath["storage"]), schema.Required(schema.Enum("dir")), schema.Required(schema.String)
	return []api.Method{
		api.Post("/storage", api.Method{Protected: true, Perm: allocate, Params: add, Handle: s.with(addStorage)}),
		api.Put("/storage/{storage}", api.Method{Protected: true, Perm: allocate, Params: change, Handle: s.with(changeStorage)}),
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
	for _, name := range notation.List(c.Params["delete"]) {
		values[name] = ""
	}
	maps.Copy(values, c.Params)
	for name, value := range values {
		switch name {
		case "content":
			d.Content = notation.List(value)
		case "nodes":
			d.Nodes = notation.List(value)
		case "shared":
			d.Shared = value == "1"
		case "disable":
			d.Disabled = value == "1"
		case "prune-backups":
			d.PruneBackups = value
		}
	}
	c.s.AddStorage(d)
	c.OK(map[string]any{"storage": d.ID, "type": d.Type})
}
