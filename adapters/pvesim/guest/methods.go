package guest

import (
	"maps"
	"slices"

	"github.com/writ-pve/writ/adapters/pvesim/api"
	"github.com/writ-pve/writ/adapters/pvesim/guestcfg"
	"github.com/writ-pve/writ/adapters/pvesim/schema"
)

// Methods returns the API methods of this package.
func (s *Guests) Methods() []api.Method {
	return slices.Concat(s.haMethods(), s.migrationMethods(), s.restartMigrationMethods(), s.guestMethods(guestcfg.QEMU), s.guestMethods(guestcfg.LXC), s.jobMethods())
}

func (s *Guests) guestMethods(kind guestcfg.Kind) []api.Method {
	all := "/nodes/{node}/" + string(kind)
	one := all + "/{vmid}"
	edit := func(g *api.Grant) string { return g.Any("/vms/"+g.Vars["vmid"], privilegesToEdit[kind]...) }
	made := map[string]schema.Param{"vmid": schema.Required(schema.Param{Kind: "integer", Check: schema.CheckVMID}), "pool": schema.String, "start": schema.Boolean, "storage": schema.String, "bwlimit": schema.Natural}
	list, kill := map[string]schema.Param{}, map[string]schema.Param{"purge": schema.Boolean, "destroy-unreferenced-disks": schema.Boolean}
	change := map[string]schema.Param{"digest": {Kind: "string", MaxLen: 40}, "delete": schema.StringList, "revert": schema.StringList}
	if kind == guestcfg.QEMU {
		list["full"], kill["skiplock"] = schema.Boolean, schema.Boolean
		change["skiplock"], change["force"] = schema.Boolean, schema.Param{Kind: "boolean", Requires: "delete"}
		made["archive"], made["live-restore"], made["import-working-storage"] = schema.String, schema.Boolean, schema.String
		made["force"], made["unique"] = schema.Param{Kind: "boolean", Requires: "archive"}, schema.Param{Kind: "boolean", Requires: "archive"}
	} else {
		kill["force"] = schema.Boolean
		made["ostemplate"], made["password"], made["ssh-public-keys"] = schema.Required(schema.String), schema.String, schema.String
		made["restore"], made["force"], made["ignore-unpack-errors"] = schema.Boolean, schema.Boolean, schema.Boolean
		made["unique"] = schema.Param{Kind: "boolean", Requires: "restore"}
	}
	out := []api.Method{
		api.Get(all, api.Method{Protected: true, Params: list, Handle: s.with(listGuests(kind))}),
		api.Post(all, api.Method{Protected: true, Params: made, Also: configSchema(kind), Handle: s.with(createGuest(kind))}),
		api.Del(one, api.Method{Protected: true, Perm: api.OnGuest("VM.Allocate"), Params: kill, Handle: s.with(destroyGuest(kind))}),
		api.Get(one+"/config", api.Method{Perm: api.OnGuest("VM.Audit"), Params: map[string]schema.Param{"current": schema.Boolean, "snapshot": schema.SnapshotName}, Handle: s.with(guestConfig(kind))}),
		api.Get(one+"/pending", api.Method{Perm: api.OnGuest("VM.Audit"), Handle: s.with(guestPending(kind))}),
		api.Put(one+"/config", api.Method{Protected: true, Perm: edit, Params: change, Also: configSchema(kind), Handle: s.with(setConfig(kind))}),
		api.Get(one+"/status/current", api.Method{Protected: true, Perm: api.OnGuest("VM.Audit"), Handle: s.with(guestCurrent(kind))}),
		api.Get(one+"/rrddata", api.Method{Protected: true, Perm: api.OnGuest("VM.Audit"), Params: map[string]schema.Param{
			"timeframe": schema.Required(schema.Enum("hour", "day", "week", "month", "year")), "cf": schema.Enum("AVERAGE", "MAX"),
		}, Handle: s.with(guestTraffic(kind))}),
	}
	if kind == guestcfg.QEMU {
		queued := maps.Clone(change)
		queued["background_delay"] = schema.Param{Kind: "integer", Min: new(1), Max: new(30)}
		out = append(out, api.Post(one+"/config", api.Method{Protected: true, Perm: edit, Params: queued, Also: configSchema(kind), Handle: s.with(queueConfig)}), s.cloneMethod())
		out = append(out, api.Put(one+"/unlink", api.Method{
			Protected: true, Perm: api.OnGuest("VM.Config.Disk"), Params: map[string]schema.Param{"idlist": schema.Required(schema.StringList), "force": schema.Boolean}, Handle: s.with(unlinkDisks),
		}))
	}
	template := map[string]schema.Param{}
	if kind == guestcfg.QEMU {
		template["disk"] = schema.String
	}
	out = append(out, api.Post(one+"/template", api.Method{Protected: true, Perm: api.OnGuest("VM.Allocate"), Params: template, Handle: s.with(makeTemplate(kind))}))
	out = append(out, s.resizeMethod(kind), s.moveDiskMethod(kind), s.consoleMethod(kind))
	out = append(out, s.powerMethods(kind)...)
	return append(out, s.snapshotMethods(kind)...)
}
