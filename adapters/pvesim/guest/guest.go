package guest

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// Guest is one machine. A new guest with the same VMID has another instance number.
type Guest struct {
	s              *Guests
	Instance       int
	Kind           cluster.GuestKind
	VMID           int
	Node           *cluster.Node
	Conf           cluster.GuestConfig
	Running        bool
	Paused         bool // the processors of a running guest are stopped
	pid            int
	since          int64     // of running
	deaf           bool      // ignores shutdown requests
	formerIdentity [2]string // UUID and name before the config was emptied
	pendingUID     string    // of the backup whose restore hasn't finished
}

// Description describes a guest to make or an existing one.
type Description struct {
	// Instance identifies the machine. The Sim assigns it and never reuses it.
	Instance int               `json:"instance"`
	Kind     cluster.GuestKind `json:"kind"`
	VMID     int               `json:"vmid"`
	Node     string            `json:"node"`
	// Name is the name of a VM or the hostname of a container.
	Name string `json:"name,omitempty"`
	// Disks are new disks ("storage:GiB[,format=…]") or existing volume ids, for scsi0, scsi1, ... or rootfs, mp0, ...
	// An existing guest has volume ids.
	Disks []string `json:"disks,omitempty"`
	// MACs of net0, net1, ... An empty one is generated.
	MACs []string `json:"macs,omitempty"`
	// UUID and GenID (smbios1 and vmgenid of VMs) are generated if empty.
	UUID  string `json:"uuid,omitempty"`
	GenID string `json:"vmgenid,omitempty"`
	// UID and RTime are meta's uid and rtime. The Sim assigns them, as 9.3.
	UID   string `json:"uid,omitempty"`
	RTime int64  `json:"rtime,omitempty"`
	// Created is meta's ctime; zero means now.
	Created     int64    `json:"created,omitempty"`
	Tags        []string `json:"tags,omitempty"`
	Description string   `json:"description,omitempty"`
	Pool        string   `json:"pool,omitempty"`
	Lock        string   `json:"lock,omitempty"`
	Protection  bool     `json:"protection,omitempty"`
	Template    bool     `json:"template,omitempty"`
	Running     bool     `json:"running,omitempty"`
	// Paused guests are running but their processors are stopped.
	Paused bool `json:"paused,omitempty"`
	// Deaf guests ignore shutdown requests.
	Deaf bool `json:"deaf,omitempty"`
	// HA puts the guest under HA with this requested state.
	HA     string `json:"ha,omitempty"`
	Digest string `json:"digest,omitempty"`
	// Snapshots are snapshot names. A new guest's are each the parent of the next. An existing guest's include
	// incomplete ones.
	Snapshots []string `json:"snapshots,omitempty"`
	// Config overrides keys of the config. An empty text removes the key, as very old machines have no smbios1.
	Config map[string]string `json:"config,omitempty"`
}

// AddGuest makes a guest at once.
func (s *Guests) AddGuest(d Description) (*Guest, error) {
	n := s.cluster.Order[0]
	if d.Node != "" {
		n = s.cluster.Nodes[d.Node]
	}
	d.Kind = cmp.Or(d.Kind, cluster.QEMU)
	if d.VMID == 0 {
		d.VMID = s.NextID()
	}

	switch {
	case n == nil:
		return nil, fmt.Errorf("add guest %d: no node %q", d.VMID, d.Node)
	case d.Kind != cluster.QEMU && d.Kind != cluster.LXC:
		return nil, fmt.Errorf("add guest %d: kind %q is neither qemu nor lxc", d.VMID, d.Kind)
	case d.VMID < cluster.MinVMID || d.VMID > cluster.MaxVMID:
		return nil, fmt.Errorf("add guest %d: VMIDs go from %d to %d", d.VMID, cluster.MinVMID, cluster.MaxVMID)
	case s.Guests[d.VMID] != nil:
		return nil, fmt.Errorf("add guest %d: VMID is in use on node %s", d.VMID, s.Guests[d.VMID].Node.Name)
	}

	values, err := s.initialConfig(n, &d)
	if err != nil {
		return nil, err
	}
	g := s.Insert(n, d.Kind, d.VMID, values)
	for _, drive := range cluster.Drives(values) {
		if d.Template && !storage.IsBase(drive.VolID) {
			if text := s.rebase(n, g, drive); text != "" {
				return nil, fmt.Errorf("add guest %d: %s", d.VMID, text)
			}
		}
	}

	g.deaf = d.Deaf
	if d.Running || d.Paused {
		g.Start()
		g.Paused = d.Paused
	}
	if d.Pool != "" {
		s.cluster.Users.SetPool(d.VMID, d.Pool)
	}
	if d.HA != "" {
		s.HA[d.VMID] = d.HA
	}
	for _, name := range d.Snapshots {
		s.AddSnapshot(g, name, "")
	}
	return g, nil
}

func (s *Guests) initialConfig(n *cluster.Node, d *Description) (map[string]string, error) {
	v := map[string]string{}
	set := func(key, text string) {
		if text != "" {
			v[key] = text
		}
	}

	if d.Kind == cluster.QEMU {
		s.qemuDefaults(n, d, v)
		set("name", d.Name)
	} else {
		s.lxcDefaults(n, d, v)
		set("hostname", d.Name)
	}

	for i, spec := range d.Disks {
		key := "scsi" + strconv.Itoa(i)
		if d.Kind == cluster.LXC {
			key = "mp" + strconv.Itoa(i-1)
			if i == 0 {
				key = "rootfs"
			}
		}
		drive, err := s.drive(n, d, spec)
		if err != nil {
			return nil, err
		}
		v[key] = drive
	}

	for i, mac := range d.MACs {
		if mac == "" {
			mac = s.cluster.Random.MAC()
		}
		v["net"+strconv.Itoa(i)] = netConfig(d.Kind, i, mac)
	}

	set("description", d.Description)
	set("tags", strings.Join(d.Tags, ";"))
	set("lock", d.Lock)
	if d.Protection {
		v["protection"] = "1"
	}
	if d.Template {
		v["template"] = "1"
	}

	maps.Copy(v, d.Config)
	maps.DeleteFunc(v, func(_, text string) bool { return text == "" })
	return v, nil
}

func (s *Guests) qemuDefaults(n *cluster.Node, d *Description, v map[string]string) {
	if d.UUID == "" {
		d.UUID = s.cluster.Random.UUID()
	}
	if d.GenID == "" {
		d.GenID = s.cluster.Random.UUID()
	}
	if d.Created == 0 {
		d.Created = n.Now().Unix()
	}
	v["smbios1"], v["vmgenid"] = "uuid="+d.UUID, d.GenID
	v["meta"] = "creation-qemu=10.1.2,ctime=" + strconv.FormatInt(d.Created, 10)
	v["memory"] = "512"
}

func (s *Guests) lxcDefaults(n *cluster.Node, d *Description, v map[string]string) {
	v["arch"] = "amd64"
	v["ostype"] = "debian"
	v["memory"] = "512"
	v["swap"] = "512"
	if s.cluster.Version.Since93() {
		v["meta"] = "ctime=" + strconv.FormatInt(cmp.Or(d.Created, n.Now().Unix()), 10)
	}
}

func netConfig(kind cluster.GuestKind, i int, mac string) string {
	if kind == cluster.LXC {
		return fmt.Sprintf("name=eth%d,bridge=vmbr0,hwaddr=%s,type=veth", i, mac)
	}
	return "virtio=" + mac + ",bridge=vmbr0"
}

// drive returns the config text for a new disk or an existing volume.
func (s *Guests) drive(n *cluster.Node, d *Description, spec string) (string, error) {
	if store, size, ok := storage.ParseAllocation(d.Kind, spec); ok {
		if text := s.storages.Usable(store, n); text != "" {
			return "", fmt.Errorf("add guest %d: disk %q: %s", d.VMID, spec, text)
		}
		allocated := s.storages.Allocate(s.storages.Stores[store], n, d.Kind, d.VMID, cluster.Option(spec, "format"), size)
		return allocated + ",size=" + cluster.FormatSize(size), nil
	}
	_, v := s.storages.Volume(n, spec)
	if v == nil {
		return "", fmt.Errorf("add guest %d: disk %q is neither storage:GiB nor a volume on node %s", d.VMID, spec, n.Name)
	}
	return spec + ",size=" + cluster.FormatSize(v.Size), nil
}

// Insert adds a config file.
func (s *Guests) Insert(n *cluster.Node, kind cluster.GuestKind, vmid int, values map[string]string) *Guest {
	s.lastInstance++
	g := &Guest{s: s, Instance: s.lastInstance, Kind: kind, VMID: vmid, Node: n, Conf: cluster.GuestConfig{Values: values}}
	s.Guests[vmid] = g
	s.cluster.RecordUsedVMID(vmid)
	n.RefreshAfterWrite()
	s.NoteWrite(g)
	return g
}

// Remove deletes a config file, which frees the VMID.
func (s *Guests) Remove(g *Guest) {
	delete(s.Guests, g.VMID)
	g.Node.RefreshAfterWrite()
	s.freeHint = min(s.freeHint, g.VMID)
	s.forgetStatus(g.VMID)
}

// NextID returns the lowest free VMID.
func (s *Guests) NextID() int {
	for s.Guests[s.freeHint] != nil {
		s.freeHint++
	}
	return s.freeHint
}

// Start makes the guest run.
func (g *Guest) Start() {
	g.Running, g.Paused = true, false
	g.since = g.s.cluster.Clock.Now().Unix()
	g.Node.LastPID++
	g.pid = g.Node.LastPID
	g.s.NoteStatus(g)
}

// Stop ends the guest's process.
func (g *Guest) Stop() {
	g.Running = false
	g.Paused = false
	g.pid = 0
	g.s.NoteStatus(g)
}

// Title returns the name for lists.
func (g *Guest) Title() string {
	if g.Kind == cluster.LXC {
		return cmp.Or(g.Conf.Values["hostname"], "CT"+strconv.Itoa(g.VMID))
	}
	return cmp.Or(g.Conf.Values["name"], "VM "+strconv.Itoa(g.VMID))
}

// UUID returns the machine's UUID, or "".
func (g *Guest) UUID() string { return uuidIn(g.Conf.Values) }

// uuidIn returns the UUID in a guest's config, or "".
func uuidIn(values map[string]string) string {
	for part := range strings.SplitSeq(values["smbios1"], ",") {
		if u, ok := strings.CutPrefix(part, "uuid="); ok {
			return u
		}
	}
	return ""
}

// BecomeAnother makes the guest another machine with the same VMID.
func (s *Guests) BecomeAnother(g *Guest) {
	s.lastInstance++
	g.Instance, g.formerIdentity = s.lastInstance, [2]string{}
}

// DisksIn returns the guest's volumes in a config.
func (s *Guests) DisksIn(n *cluster.Node, vmid int, values map[string]string) []string {
	g := Guest{s: s, Node: n, VMID: vmid, Conf: cluster.GuestConfig{Values: values}}
	return g.Disks()
}

// Locked returns the refusal to work on a guest whose config has a lock, or "".
func (g *Guest) Locked() string {
	if lock := g.Conf.Values["lock"]; lock != "" {
		return g.Kind.Word() + " is locked (" + lock + ")"
	}
	return ""
}

// KeepIdentity stores UUID and name for effects before the config is emptied.
func (g *Guest) KeepIdentity() { g.formerIdentity = [2]string{g.UUID(), g.Title()} }

func (g *Guest) identity() (uuid, name string) {
	if g.formerIdentity[1] != "" {
		return g.formerIdentity[0], g.formerIdentity[1]
	}
	return g.UUID(), g.Title()
}

// Describe returns the guest for tests.
func (g *Guest) Describe() Description {
	v := g.Conf.Values
	d := Description{
		Instance: g.Instance, Kind: g.Kind, VMID: g.VMID, Node: g.Node.Name, Name: v["name"] + v["hostname"], Disks: g.Disks(),
		UUID: g.UUID(), GenID: v["vmgenid"], Description: v["description"], Pool: g.s.cluster.Users.PoolOf[g.VMID], Lock: v["lock"],
		Protection: v["protection"] == "1", Template: v["template"] == "1", Running: g.Running, Paused: g.Paused, Deaf: g.deaf,
		HA: g.s.HA[g.VMID], Digest: g.Conf.Digest(), Config: maps.Clone(v),
	}
	if v["tags"] != "" {
		d.Tags = cluster.SplitList(v["tags"])
	}
	d.Created, _ = strconv.ParseInt(cluster.Option(v["meta"], "ctime"), 10, 64)
	d.UID, d.RTime = g.Registration()
	for i := range g.Conf.Snapshots {
		d.Snapshots = append(d.Snapshots, g.Conf.Snapshots[i].Name)
	}
	for i := 0; v["net"+strconv.Itoa(i)] != ""; i++ {
		if m := macPattern.FindString(v["net"+strconv.Itoa(i)]); m != "" {
			d.MACs = append(d.MACs, m)
		}
	}
	return d
}

// GuestOn returns the guest whose config file is on n, or nil.
func (s *Guests) GuestOn(n *cluster.Node, kind cluster.GuestKind, vmid int) *Guest {
	if g := s.Guests[vmid]; g != nil && g.Kind == kind && g.Node == n {
		return g
	}
	return nil
}

// Disks returns the volumes in the config that have the guest's VMID, in the order in which a destroy frees them.
func (g *Guest) Disks() []string {
	var out []string
	add := func(values map[string]string) {
		keys := slices.SortedFunc(maps.Keys(values), cluster.ByDriveOrder)
		for _, k := range keys {
			if !cluster.DriveKey.MatchString(k) && !cluster.UnusedKey.MatchString(k) && k != "vmstate" {
				continue
			}
			volid, _, _ := strings.Cut(values[k], ",")
			if g.s.storages.OwnerOf(g.Node, volid) == g.VMID && !slices.Contains(out, volid) {
				out = append(out, volid)
			}
		}
	}
	add(g.Conf.Values)
	for i := range g.Conf.Snapshots {
		if v := g.Conf.Snapshots[i].VMState; v != "" {
			add(map[string]string{"vmstate": v})
		}
	}
	return out
}

// allocateState makes the volume for a VM's memory on the storage of its first disk. Its size is twice the memory and
// 500 MiB.
func (s *Guests) allocateState(n *cluster.Node, g *Guest, name string) string {
	store := "local"
	if ds := cluster.Drives(g.Conf.Values); len(ds) > 0 {
		store = storage.StorageOf(ds[0].VolID)
	}
	st := s.storages.Stores[store]
	if st == nil {
		return ""
	}
	vol := "vm-" + strconv.Itoa(g.VMID) + "-state-" + name
	if st.FileBased() {
		vol = strconv.Itoa(g.VMID) + "/" + vol + ".raw"
	}
	volid := store + ":" + vol
	s.storages.PutVolume(st, n, storage.VolumeInfo{VolID: volid, VMID: g.VMID, Size: g.memory()*2 + 500<<20, Content: "images"})
	return volid
}

// show returns the config for the API.
func (g *Guest) show() map[string]any {
	out := cluster.JSONValues(g.Kind, g.Conf.Values)
	out["digest"] = g.Conf.Digest()
	return out
}

// macPattern matches a MAC address.
var macPattern = regexp.MustCompile(`(?i)\b[0-9a-f]{2}(:[0-9a-f]{2}){5}\b`)

const noQuorum = "cluster not ready - no quorum?"

// noVM returns qemu-server's error for a missing config.
func noVM(n *cluster.Node, vmid int) string {
	return "unable to find configuration file for VM " + strconv.Itoa(vmid) + " on node '" + n.Name + "'"
}

func (s *Guests) findGuest(vmid int) (cluster.GuestRef, bool) {
	if g := s.Guests[vmid]; g != nil {
		return cluster.GuestRef{Node: g.Node.Name, Kind: g.Kind, Running: g.Running}, true
	}
	return cluster.GuestRef{}, false
}

func (s *Guests) listGuests() map[int]cluster.GuestRef {
	refs := map[int]cluster.GuestRef{}
	for vmid, g := range s.Guests {
		refs[vmid] = cluster.GuestRef{Node: g.Node.Name, Kind: g.Kind, Running: g.Running}
	}
	return refs
}
