package guest

import (
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// snapshotMethods returns the methods below /snapshot of a guest.
func (s *Guests) snapshotMethods(kind cluster.GuestKind) []cluster.Method {
	all := "/nodes/{node}/" + string(kind) + "/{vmid}/snapshot"
	one := all + "/{snapname}"
	anyOf := func(privs ...string) func(*cluster.Grant) string {
		return func(g *cluster.Grant) string { return g.Any("/vms/"+g.Vars["vmid"], privs...) }
	}

	take := map[string]cluster.Param{"snapname": cluster.Required(cluster.SnapshotName), "description": cluster.StringParam}
	if kind == cluster.QEMU {
		take["vmstate"] = cluster.BooleanParam
	}
	feature := map[string]cluster.Param{
		"feature": cluster.Required(cluster.EnumParam("snapshot", "clone", "copy")), "snapname": cluster.SnapshotName,
	}

	return []cluster.Method{
		cluster.Get("/nodes/{node}/"+string(kind)+"/{vmid}/feature", cluster.Method{
			Protected: true, Perm: cluster.OnGuest("VM.Audit"), Params: feature, Handle: s.with(guestFeature(kind)),
		}),
		cluster.Get(all, cluster.Method{Protected: true, Perm: cluster.OnGuest("VM.Audit"), Handle: s.with(guestSnapshots(kind))}),
		cluster.Post(all, cluster.Method{
			Protected: true, Perm: cluster.OnGuest("VM.Snapshot"), Params: take, Handle: s.with(createSnapshot(kind)),
		}),
		cluster.Del(one, cluster.Method{
			Protected: true, Perm: cluster.OnGuest("VM.Snapshot"),
			Params: map[string]cluster.Param{"force": cluster.BooleanParam}, Handle: s.with(deleteSnapshot(kind)),
		}),
		cluster.Get(one+"/config", cluster.Method{
			Perm: anyOf("VM.Snapshot", "VM.Snapshot.Rollback", "VM.Audit"), Handle: s.with(snapshotConfig(kind)),
		}),
		cluster.Put(one+"/config", cluster.Method{
			Protected: true, Perm: cluster.OnGuest("VM.Snapshot"), Params: map[string]cluster.Param{"description": cluster.StringParam},
			Handle: s.with(describeSnapshot(kind)),
		}),
		cluster.Post(one+"/rollback", cluster.Method{
			Protected: true, Perm: anyOf("VM.Snapshot", "VM.Snapshot.Rollback"), Params: rollbackParams(kind),
			Handle: s.with(rollback(kind)),
		}),
	}
}

func rollbackParams(kind cluster.GuestKind) map[string]cluster.Param {
	params := map[string]cluster.Param{"start": cluster.BooleanParam}
	if kind == cluster.QEMU {
		params["sync-time-on-resume"] = cluster.Since93(cluster.BooleanParam) // simulated guests have no clock
	}
	return params
}

func guestSnapshots(kind cluster.GuestKind) func(*call) {
	return func(c *call) {
		g := c.theGuest(kind)
		if g == nil {
			return
		}

		out := []map[string]any{}
		for i := range g.Conf.Snapshots {
			sn := &g.Conf.Snapshots[i]
			m := map[string]any{"name": sn.Name, "snaptime": sn.Time, "description": cluster.ShownDescription(kind, sn.Description)}
			if kind == cluster.QEMU {
				m["vmstate"] = cluster.Flag(sn.VMState != "")
			}
			if sn.Parent != "" {
				m["parent"] = sn.Parent
			}
			if sn.State != "" {
				m["snapstate"] = sn.State
			}
			out = append(out, m)
		}

		now := map[string]any{
			"name": "current", "description": "You are here!", "digest": g.Conf.Digest(), "running": cluster.Flag(g.Running),
		}
		if p := g.Conf.Values["parent"]; p != "" {
			now["parent"] = p
		}
		c.OK(append(out, now))
	}
}

// theSnapshot returns the snapshot in the path, or answers with an error and returns nil.
func (c *call) theSnapshot(kind cluster.GuestKind, name string) *cluster.Snapshot {
	g := c.theGuest(kind)
	if g == nil {
		return nil
	}
	sn := g.Conf.Snapshot(name)
	if sn == nil {
		c.Fail(noSnapshot(name))
	}
	return sn
}

func noSnapshot(name string) string { return "snapshot '" + name + "' does not exist" }

func snapshotConfig(kind cluster.GuestKind) func(*call) {
	return func(c *call) {
		if sn := c.theSnapshot(kind, c.Params["snapname"]); sn != nil {
			c.OK(cluster.JSONValues(kind, sn.Keys()))
		}
	}
}

// describeSnapshot works without a task, under the config's lock.
func describeSnapshot(kind cluster.GuestKind) func(*call) {
	return func(c *call) {
		c.underConfigLock(kind, func() string {
			g := c.s.GuestOn(c.Node, kind, c.VMID())
			if g == nil {
				return noConfig(kind, c.Node.Name, c.VMID())
			}
			if text := g.Locked(); text != "" {
				return text
			}
			sn := g.Conf.Snapshot(c.Params["snapname"])
			if sn == nil {
				return noSnapshot(c.Params["snapname"])
			}
			if text := unwritable(c.Node, kind, g.VMID, c.Node.DaemonPID()); text != "" {
				return text
			}
			if c.Has("description") {
				sn.Description = c.Params["description"]
			}
			return ""
		})
	}
}

// createSnapshot checks only the name before the task, and for a VM the config.
func createSnapshot(kind cluster.GuestKind) func(*call) {
	reserved := map[cluster.GuestKind][]string{cluster.QEMU: {"current", "pending"}, cluster.LXC: {"current", "vzdump"}}[kind]
	return func(c *call) {
		name := c.Params["snapname"]
		for _, r := range reserved {
			ignoresCase := r == "pending"
			if name == r || (ignoresCase && strings.EqualFold(name, r)) {
				c.Fail("unable to use snapshot name '" + r + "' (reserved name)")
				return
			}
		}
		if kind == cluster.QEMU && c.theGuest(kind) == nil {
			return
		}
		j := c.snapshotJob(kind)
		j.comment, j.memory = c.Params["description"], c.On("vmstate")
		c.s.tasks.Fork(c.Call, kind.Prefix()+"snapshot", strconv.Itoa(j.vmid), j.create()...)
	}
}

// deleteSnapshot checks nothing before the task.
func deleteSnapshot(kind cluster.GuestKind) func(*call) {
	return func(c *call) {
		j := c.snapshotJob(kind)
		j.force = c.On("force")
		c.s.tasks.Fork(c.Call, kind.Prefix()+"delsnapshot", strconv.Itoa(j.vmid), j.delete()...)
	}
}

func rollback(kind cluster.GuestKind) func(*call) {
	return func(c *call) {
		j := c.snapshotJob(kind)
		j.start = c.On("start")

		needsPower := j.start
		if c.s.cluster.Version.Since93() {
			if kind == cluster.QEMU && c.theSnapshot(kind, j.name) == nil {
				return
			}
			needsPower = j.changesPower(c.s.GuestOn(c.Node, kind, j.vmid))
		}
		if text := c.Rights().All("/vms/"+strconv.Itoa(j.vmid), "VM.PowerMgmt"); needsPower && text != "" {
			c.Forbid(text)
			return
		}

		c.s.tasks.Fork(c.Call, kind.Prefix()+"rollback", strconv.Itoa(j.vmid), j.rollback()...)
	}
}

// changesPower reports whether a rollback changes whether a guest runs. The guest may be nil.
// (qemu-server: PVE::API2::Qemu#rollback, pve-container: PVE::API2::LXC::Snapshot#rollback)
func (j *snapshotJob) changesPower(g *Guest) bool {
	if g == nil {
		return j.start
	}

	sn := g.Conf.Snapshot(j.name)
	runsAfterwards := j.start || (sn != nil && sn.VMState != "")
	return runsAfterwards != g.Running
}

func (c *call) snapshotJob(kind cluster.GuestKind) *snapshotJob {
	return &snapshotJob{s: c.s, kind: kind, vmid: c.VMID(), name: c.Params["snapname"]}
}

// guestFeature reports whether the storages of all drives support an operation.
func guestFeature(kind cluster.GuestKind) func(*call) {
	return func(c *call) {
		g := c.theGuest(kind)
		if g == nil {
			return
		}

		values := g.Conf.Values
		if name := c.Params["snapname"]; name != "" {
			sn := g.Conf.Snapshot(name)
			if sn == nil {
				c.Fail(noSnapshot(name))
				return
			}
			values = sn.Values
		}

		able := true
		for _, d := range cluster.Drives(values) {
			able = able && c.s.able(g.Node, d.VolID, c.Params["feature"])
		}

		m := map[string]any{"hasFeature": cluster.Flag(able)}
		if kind == cluster.QEMU {
			m["nodes"] = []string{c.Node.Name}
		}
		c.OK(m)
	}
}

// able reports whether a volume exists and its storage supports the operation.
func (s *Guests) able(n *cluster.Node, volid, feature string) bool {
	st, v := s.storages.Volume(n, volid)
	switch {
	case v == nil:
		return false
	case feature == "snapshot":
		return st.CanSnapshot(v)
	case feature == "clone":
		return storage.IsBase(volid)
	}
	return true
}
