package guest

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// cloneJob copies a VM. The copy of a template is linked unless a full one is requested. It keeps the original's creation
// time and has its own uid, UUID, generation id and MACs.
// (qemu-server: PVE::API2::Qemu#clone_vm)
type cloneJob struct {
	s              *Guests
	from, to       int
	name, snapname string
	storage, pool  string
	target         *cluster.Node // nil: the original's
	full           *bool
	description    *string

	made []string // new volumes
	g    *Guest   // the copy, set by prepare
}

func (s *Guests) cloneMethod() cluster.Method {
	perm := func(g *cluster.Grant) string {
		if text := g.All("/vms/"+g.Vars["vmid"], "VM.Clone"); text != "" {
			return text
		}
		if p := g.Raw["pool"].Text; p != "" && g.All("/pool/"+p, "VM.Allocate") == "" {
			return ""
		}
		return g.All("/vms/"+g.Raw["newid"].Text, "VM.Allocate")
	}
	return cluster.Post("/nodes/{node}/qemu/{vmid}/clone",
		cluster.Method{Protected: true, Perm: perm, Handle: s.with(cloneGuest), Params: map[string]cluster.Param{
			"newid": cluster.Required(cluster.InPath["vmid"]), "name": cluster.StringParam, "description": cluster.StringParam,
			"full": cluster.BooleanParam, "pool": cluster.StringParam, "snapname": cluster.SnapshotName,
			"storage": cluster.InPath["storage"], "target": cluster.InPath["node"],
			"format": cluster.EnumParam("raw", "qcow2", "vmdk"), "bwlimit": cluster.NaturalParam,
		}})
}

func cloneGuest(c *call) {
	j := &cloneJob{
		s: c.s, from: c.VMID(), to: c.Int("newid", 0), name: c.Params["name"], snapname: c.Params["snapname"],
		storage: c.Params["storage"], pool: c.Params["pool"],
	}
	if name := c.Params["target"]; name != "" && name != "localhost" && name != c.Node.Name {
		j.target = c.s.cluster.Nodes[name]
		if j.target == nil {
			c.Fail("no such cluster node '" + name + "'")
			return
		}
	}
	if c.Has("full") {
		j.full = new(c.On("full"))
	}
	if c.Has("description") {
		j.description = new(c.Params["description"])
	}

	if c.s.GuestOn(c.Node, cluster.QEMU, j.from) == nil {
		c.Fail(noVM(c.Node, j.from))
		return
	}
	if text := j.refusal(c.Node); text != "" {
		c.Fail(text)
		return
	}

	c.s.tasks.Fork(c.Call, "qmclone", strconv.Itoa(j.from), c.s.tasks.StartStage(), lockStage(cluster.QEMU, j.to),
		cluster.Instant(cluster.StagePrepare, 0, j.prepare))
}

// refusal is checked before the reply and again by the worker.
func (j *cloneJob) refusal(n *cluster.Node) string {
	g := j.s.GuestOn(n, cluster.QEMU, j.from)
	switch {
	case j.storage != "" && j.s.storages.Usable(j.storage, n) != "":
		return j.s.storages.Usable(j.storage, n)
	case !n.Quorate:
		return noQuorum
	case g == nil:
		return noConfig(cluster.QEMU, n.Name, j.from)
	case g.Locked() != "":
		return g.Locked()
	case j.snapname != "" && g.Conf.Snapshot(j.snapname) == nil:
		return noSnapshot(j.snapname)
	case j.storage != "" && !j.isFull(g):
		return "parameter 'storage' not allowed for linked clones"
	}

	for _, d := range cluster.Drives(j.source(g)) {
		on := storage.StorageOf(d.VolID)
		if j.storage != "" {
			on = j.storage
		}
		if st := j.s.storages.Stores[on]; j.target != nil && (st == nil || !st.Shared) {
			return "can't clone VM to node '" + j.target.Name + "' (VM uses local storage)"
		}
		if !j.isFull(g) && !storage.IsBase(d.VolID) {
			return "Linked clone feature is not supported for '" + d.VolID + "' (" + d.Key + ")"
		}
	}

	if _, taken := n.Exists(j.to); taken {
		return "unable to create VM " + strconv.Itoa(j.to) + ": config file already exists"
	}
	return j.s.cluster.RefuseVMID(j.to)
}

func (j *cloneJob) isFull(g *Guest) bool {
	if j.full != nil {
		return *j.full
	}
	return g.Conf.Values["template"] != "1"
}

// source returns the present config or that of the requested snapshot.
func (j *cloneJob) source(g *Guest) map[string]string {
	if sn := g.Conf.Snapshot(j.snapname); sn != nil {
		return sn.Values
	}
	return g.Conf.Values
}

func (j *cloneJob) prepare(t *cluster.Task) string {
	if text := j.refusal(t.Node); text != "" {
		return text
	}

	from := j.s.GuestOn(t.Node, cluster.QEMU, j.from)
	t.Print(fmt.Sprintf("creating a clone of VM %d with ID %d", j.from, j.to))
	old := j.source(from)
	j.g = j.s.Insert(t.Node, cluster.QEMU, j.to, map[string]string{"lock": "clone"})

	values := map[string]string{}
	for _, k := range slices.Sorted(maps.Keys(old)) { // in order, as MACs are random
		v := old[k]
		switch {
		case k == "parent", k == "template", k == "lock", cluster.UnusedKey.MatchString(k): // not cloned
		case strings.HasPrefix(k, "net"):
			values[k] = macPattern.ReplaceAllString(v, j.s.cluster.Random.MAC())
		default:
			values[k] = v
		}
	}

	values["smbios1"] = strings.Replace(old["smbios1"], from.UUID(), j.s.cluster.Random.UUID(), 1)
	if id := values["vmgenid"]; id != "" && id != "0" {
		values["vmgenid"] = j.s.cluster.Random.UUID()
	}
	values["name"] = j.name
	if j.name == "" {
		values["name"] = "Copy-of-VM-" + from.Title()
	}
	if j.description != nil {
		values["description"] = *j.description
	}

	var plan []cluster.Stage
	for i, d := range cluster.Drives(old) {
		plan = append(plan, cluster.Stage{
			Name: cluster.StageVolume + strconv.Itoa(i), Takes: j.s.cluster.Pace.Volume, Cleanup: j.undo,
			Do: func(t *cluster.Task) string {
				return j.copyVolume(t, from, d, values)
			},
		})
	}

	t.Prepend(append(plan, cluster.Stage{Name: cluster.StageFinish, Cleanup: j.undo, Do: func(*cluster.Task) string {
		j.s.ReplaceConfig(j.g, cluster.GuestConfig{Values: maps.Clone(values)})
		if j.target != nil {
			j.s.MoveConfig(j.g, j.target)
		}
		if j.pool != "" {
			j.s.cluster.Users.SetPool(j.to, j.pool)
		}
		return ""
	}})...)
	return ""
}

func (j *cloneJob) copyVolume(t *cluster.Task, from *Guest, d cluster.Drive, values map[string]string) string {
	st, v := j.s.storages.Volume(t.Node, d.VolID)
	if v == nil {
		return "clone failed: " + j.s.storages.MissingVolume(t.Node, d.VolID)
	}
	var volid string
	if j.isFull(from) {
		t.Print("create full clone of drive " + d.Key + " (" + d.VolID + ")")
		if j.storage != "" {
			st = j.s.storages.Stores[j.storage]
		}
		volid = j.s.storages.Allocate(st, t.Node, cluster.QEMU, j.to, v.Format, v.Size)
	} else {
		t.Print("create linked clone of drive " + d.Key + " (" + d.VolID + ")")
		volid = j.linked(t, st, v)
	}
	j.made = append(j.made, volid)
	values[d.Key] = strings.Replace(values[d.Key], d.VolID, volid, 1)
	return ""
}

// linked makes a linked clone. If it depends on its base, its id names the base. (pve-storage: clone_image)
func (j *cloneJob) linked(t *cluster.Task, st *storage.Storage, base *storage.Volume) string {
	v := storage.VolumeInfo{VMID: j.to, Size: base.Size, Content: base.Content, Format: base.Format, Parent: base.VolID}
	parts := strings.Split(storage.NameOf(base.VolID), "/")
	on := parts[len(parts)-1] + "/"
	switch {
	case st.Type == "lvmthin", st.Type == "btrfs" && base.Format == "raw":
		on, v.Parent = "", ""
	case st.FileBased():
		on, v.Format = strings.Join(parts[len(parts)-2:], "/")+"/", "qcow2"
	}

	file := ""
	for i := 0; file == "" || j.taken(st, t.Node, file); i++ {
		file = fmt.Sprintf("vm-%d-disk-%d", j.to, i)
		if st.FileBased() {
			file += "." + v.Format
		}
	}
	v.VolID = st.ID + ":" + on + file
	if st.FileBased() {
		v.VolID = fmt.Sprintf("%s:%s%d/%s", st.ID, on, j.to, file)
	}

	if st.FileBased() && v.Parent != "" {
		on = strings.TrimSuffix(on, "/")
		t.Print(fmt.Sprintf("clone %s: images, %s, %d to %s (base=../%s)", storage.NameOf(base.VolID), file, j.to, file, on))
		t.Print(fmt.Sprintf("Formatting '%s/images/%d/%s', fmt=qcow2 cluster_size=131072 extended_l2=on preallocation=metadata "+
			"compression_type=zlib size=%d backing_file=../%s backing_fmt=%s lazy_refcounts=off refcount_bits=16",
			st.Path, j.to, file, base.Size, on, base.Format))
	}

	j.s.storages.PutVolume(st, t.Node, v)
	return v.VolID
}

// taken reports whether the copy has a volume of that name on any base.
func (j *cloneJob) taken(st *storage.Storage, n *cluster.Node, file string) bool {
	for name := range st.BackendOn(n).Owned[j.to] {
		if name[strings.LastIndexByte(name, '/')+1:] == file {
			return true
		}
	}
	return false
}

// undo removes what a failed clone has made, the config last.
func (j *cloneJob) undo(t *cluster.Task) {
	for _, volid := range j.made {
		if _, v := j.s.storages.Volume(t.Node, volid); v != nil {
			v.Drop()
		}
	}
	if j.s.Guests[j.to] == j.g {
		j.s.Remove(j.g)
	}
}
