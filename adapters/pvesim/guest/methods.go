package guest

import (
	"maps"
	"slices"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// Methods returns the API methods of this package.
func (s *Guests) Methods() []cluster.Method {
	return slices.Concat(s.haMethods(), s.migrationMethods(), s.restartMigrationMethods(), s.guestMethods(cluster.QEMU),
		s.guestMethods(cluster.LXC), s.jobMethods(), s.maintenanceMethods())
}

func (s *Guests) guestMethods(kind cluster.GuestKind) []cluster.Method {
	all := "/nodes/{node}/" + string(kind)
	one := all + "/{vmid}"
	edit := func(g *cluster.Grant) string { return g.Any("/vms/"+g.Vars["vmid"], privilegesToEdit[kind]...) }

	made := map[string]cluster.Param{
		"vmid": cluster.Required(cluster.Param{Kind: "integer", Check: cluster.CheckVMID}), "pool": cluster.StringParam,
		"start": cluster.BooleanParam, "storage": cluster.StringParam, "bwlimit": cluster.NaturalParam,
		"allow-identity-mismatch": cluster.Since93(cluster.BooleanParam), "ha-managed": cluster.BooleanParam,
	}
	list := map[string]cluster.Param{}
	kill := map[string]cluster.Param{"purge": cluster.BooleanParam, "destroy-unreferenced-disks": cluster.BooleanParam}
	change := map[string]cluster.Param{
		"digest": {Kind: "string", MaxLen: 40}, "delete": cluster.StringListParam, "revert": cluster.StringListParam,
	}

	if kind == cluster.QEMU {
		list["full"] = cluster.BooleanParam
		kill["skiplock"] = cluster.BooleanParam
		change["skiplock"] = cluster.BooleanParam
		change["force"] = cluster.Param{Kind: "boolean", Requires: "delete"}
		made["archive"] = cluster.StringParam
		made["live-restore"] = cluster.BooleanParam
		made["import-working-storage"] = cluster.StringParam
		made["force"] = cluster.Param{Kind: "boolean", Requires: "archive"}
		made["unique"] = cluster.Param{Kind: "boolean", Requires: "archive"}
	} else {
		kill["force"] = cluster.BooleanParam
		made["ostemplate"] = cluster.Required(cluster.StringParam)
		made["password"] = cluster.StringParam
		made["ssh-public-keys"] = cluster.StringParam
		made["restore"] = cluster.BooleanParam
		made["force"] = cluster.BooleanParam
		made["ignore-unpack-errors"] = cluster.BooleanParam
		made["unique"] = cluster.Param{Kind: "boolean", Requires: "restore"}
	}

	out := []cluster.Method{
		cluster.Get(all, cluster.Method{Protected: true, Params: list, Handle: s.with(listGuests(kind))}),
		cluster.Post(all, cluster.Method{Protected: true, Params: made, Also: configSchema(kind), Handle: s.with(createGuest(kind))}),
		cluster.Del(one, cluster.Method{
			Protected: true, Perm: cluster.OnGuest("VM.Allocate"), Params: kill, Handle: s.with(destroyGuest(kind)),
		}),
		cluster.Get(one+"/config", cluster.Method{Perm: cluster.OnGuest("VM.Audit"), Params: map[string]cluster.Param{
			"current": cluster.BooleanParam, "snapshot": cluster.SnapshotName,
		}, Handle: s.with(guestConfig(kind))}),
		cluster.Get(one+"/pending", cluster.Method{Perm: cluster.OnGuest("VM.Audit"), Handle: s.with(guestPending(kind))}),
		cluster.Put(one+"/config", cluster.Method{
			Protected: true, Perm: edit, Params: change, Also: configSchema(kind), Handle: s.with(setConfig(kind)),
		}),
		cluster.Get(one+"/status/current",
			cluster.Method{Protected: true, Perm: cluster.OnGuest("VM.Audit"), Handle: s.with(guestCurrent(kind))}),
		cluster.Get(one+"/rrddata", cluster.Method{Protected: true, Perm: cluster.OnGuest("VM.Audit"), Params: map[string]cluster.Param{
			"timeframe": cluster.Required(cluster.EnumParam("hour", "day", "week", "month", "year")),
			"cf":        cluster.EnumParam("AVERAGE", "MAX"),
		}, Handle: s.with(guestTraffic(kind))}),
	}

	if kind == cluster.QEMU {
		queued := maps.Clone(change)
		queued["background_delay"] = cluster.Param{Kind: "integer", Min: new(1), Max: new(30)}
		out = append(out, cluster.Post(one+"/config",
			cluster.Method{
				Protected: true, Perm: edit, Params: queued, Also: configSchema(kind), Handle: s.with(queueConfig),
			}), s.cloneMethod())
		out = append(out, cluster.Put(one+"/unlink", cluster.Method{
			Protected: true, Perm: cluster.OnGuest("VM.Config.Disk"), Params: map[string]cluster.Param{
				"idlist": cluster.Required(cluster.StringListParam), "force": cluster.BooleanParam,
			}, Handle: s.with(unlinkDisks),
		}))
	}

	template := map[string]cluster.Param{}
	if kind == cluster.QEMU {
		template["disk"] = cluster.StringParam
	}
	out = append(out, cluster.Post(one+"/template",
		cluster.Method{Protected: true, Perm: cluster.OnGuest("VM.Allocate"), Params: template, Handle: s.with(makeTemplate(kind))}))

	out = append(out, s.resizeMethod(kind), s.moveDiskMethod(kind), s.consoleMethod(kind))
	out = append(out, s.powerMethods(kind)...)
	return append(out, s.snapshotMethods(kind)...)
}
