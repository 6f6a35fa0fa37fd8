package guest

import (
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// makeTemplate turns a guest into a template and its disks into bases. For a container the checks come before the
// task, and the reply is null.
// (qemu-server: PVE::API2::Qemu#template, pve-container: PVE::API2::LXC#template)
func makeTemplate(kind cluster.GuestKind) func(*call) {
	return func(c *call) {
		s, vmid := c.s, c.VMID()
		check := func(n *cluster.Node) string {
			return templateRefusal(kind, n, vmid, s.GuestOn(n, kind, vmid), c.Has("disk"))
		}
		if text := check(c.Node); text != "" {
			c.Fail(text)
			return
		}

		convert := func(t *cluster.Task) string {
			if text := check(t.Node); text != "" {
				return text
			}
			return s.templatePlan(t, s.GuestOn(t.Node, kind, vmid), c.Params["disk"])
		}

		stages := []cluster.Stage{s.tasks.StartStage(), lockStage(kind, vmid), cluster.Instant(cluster.StagePrepare, 0, convert)}
		if kind == cluster.LXC {
			s.tasks.Spawn(c.Node, "vztemplate", strconv.Itoa(vmid), c.Auth, stages...)
			c.OK(nil)
			return
		}
		c.s.tasks.Fork(c.Call, "qmtemplate", strconv.Itoa(vmid), stages...)
	}
}

func templateRefusal(kind cluster.GuestKind, n *cluster.Node, vmid int, g *Guest, oneDisk bool) string {
	if g == nil {
		return noConfig(kind, n.Name, vmid)
	}
	word := kind.Word()
	switch {
	case g.Locked() != "":
		return g.Locked()
	case len(g.Conf.Snapshots) > 0:
		return "unable to create template, because " + word + " contains snapshots"
	case g.Conf.Values["template"] == "1" && !oneDisk:
		return "you can't convert a template to a template"
	case g.Running && kind == cluster.LXC:
		return "you can't convert a CT to template if the CT is running"
	case g.Running:
		return "you can't convert a VM to template if VM is running"
	}
	return ""
}

// templatePlan marks the config and renames the volumes one by one, or only a single drive.
func (s *Guests) templatePlan(t *cluster.Task, g *Guest, only string) string {
	if text := unwritable(t.Node, g.Kind, g.VMID, t.PID); text != "" {
		return text
	}
	g.Conf.Values["template"] = "1"
	s.NoteWrite(g)
	var plan []cluster.Stage
	for i, d := range cluster.Drives(g.Conf.Values) {
		otherDisk := only != "" && d.Key != only
		if otherDisk || storage.IsBase(d.VolID) {
			continue
		}
		plan = append(plan, cluster.Instant(cluster.StageVolume+strconv.Itoa(i), s.cluster.Pace.Volume,
			func(t *cluster.Task) string { return s.rebase(t.Node, g, d) }))
	}
	t.Prepend(plan...)
	return ""
}

// rebase renames a volume to a base, on the storage and then in the config.
func (s *Guests) rebase(n *cluster.Node, g *Guest, d cluster.Drive) string {
	st, v := s.storages.Volume(n, d.VolID)
	switch {
	case v == nil:
		return s.storages.MissingVolume(n, d.VolID)
	case st.Type == "lvm":
		if g.Kind == cluster.LXC {
			return "Template feature is not available for '" + d.VolID + "'"
		}
		return ""
	}

	id := strconv.Itoa(g.VMID)
	to := strings.Replace(d.VolID, "vm-"+id+"-", "base-"+id+"-", 1)
	if st.Type == "zfspool" {
		to = strings.Replace(to, "subvol-"+id+"-", "basevol-"+id+"-", 1)
	}

	moved := *v
	v.Drop()
	moved.VolID = to
	s.storages.PutVolume(st, n, moved.VolumeInfo)
	if _, now := s.storages.Volume(n, to); now != nil {
		now.Snapshots = slices.Clone(moved.Snapshots)
	}

	g.Conf.Values[d.Key] = strings.Replace(g.Conf.Values[d.Key], d.VolID, to, 1)
	return ""
}
