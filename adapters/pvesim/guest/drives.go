package guest

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// plainDrive returns a drive as configs have it. The request may have file=VOLUME, volume=VOLUME, or for a container's
// new disk only a size.
func plainDrive(kind cluster.GuestKind, value, store string) string {
	first, rest, more := strings.Cut(value, ",")
	for _, name := range []string{"file=", "volume="} {
		first = strings.TrimPrefix(first, name)
	}
	if _, _, ok := storage.ParseAllocation(kind, ":"+first); ok && kind == cluster.LXC && store != "" {
		first = store + ":" + first
	}
	if more {
		return first + "," + rest
	}
	return first
}

// allocated makes the new disk that a drive requests and returns the drive with its volume. A drive with an existing
// volume is returned unchanged.
func (s *Guests) allocated(n *cluster.Node, g *Guest, key, value string) string {
	store, size, ok := storage.ParseAllocation(g.Kind, value)
	st := s.storages.Stores[store]
	if !ok || st == nil {
		return value
	}
	format := cluster.Option(value, "format")
	if fixed := firmwareSize(key, value); fixed != 0 {
		size = st.Rounded(fixed, format)
	}
	volid := s.storages.Allocate(st, n, g.Kind, g.VMID, format, size)
	options := []string{"size=" + cluster.FormatSize(size)}
	_, given, _ := strings.Cut(value, ",")
	for _, option := range strings.FieldsFunc(given, func(r rune) bool { return r == ',' }) {
		if name, _, _ := strings.Cut(option, "="); name != "format" && name != "size" {
			options = append(options, option)
		}
	}
	slices.Sort(options)
	return volid + "," + strings.Join(options, ",")
}

// logNewDisks names the disks that a change of the config has made.
func logNewDisks(t *cluster.Task, g *Guest, set map[string]string) {
	for _, d := range cluster.Drives(set) {
		if _, _, isNew := storage.ParseAllocation(g.Kind, set[d.Key]); isNew {
			t.Print(d.Key + ": successfully created disk '" + cmp.Or(g.Conf.Pending[d.Key].Value, g.Conf.Values[d.Key]) + "'")
		}
	}
}

// firmwareSize returns the size of the data in an EFI or TPM disk, or 0 for any other drive.
func firmwareSize(key, drive string) int64 {
	switch {
	case key == "tpmstate0":
		return 4 << 20
	case key != "efidisk0":
		return 0
	case cluster.Option(drive, "efitype") == "4m":
		return 528 << 10
	}
	return 128 << 10
}

// withSize returns a drive with another size.
func withSize(drive string, size int64) string {
	option := "size=" + cluster.FormatSize(size)
	if old := cluster.Option(drive, "size"); old != "" {
		return strings.Replace(drive, "size="+old, option, 1)
	}
	return drive + "," + option
}

// putDrive sets a drive of an existing guest. The replaced disk becomes an unused one.
func (s *Guests) putDrive(g *Guest, key, value string) string {
	store, _, isNew := storage.ParseAllocation(g.Kind, value)
	if isNew {
		if text := s.storages.Usable(store, g.Node); text != "" {
			return text
		}
	}
	before, _, _ := strings.Cut(g.Conf.Values[key], ",")
	g.Conf.Values[key] = s.allocated(g.Node, g, key, value)
	if s.storages.OwnerOf(g.Node, before) == g.VMID {
		g.Conf.AddUnused(before)
	}
	return ""
}

var resizePattern = regexp.MustCompile(`^(\+?)(\d+(?:\.\d+)?)([KMGT]?)$`)

// resizeMethod is PUT resize, a task that changes the size in the config and so the digest.
// (qemu-server: PVE::API2::Qemu#resize_vm, pve-container: PVE::API2::LXC#resize_vm)
func (s *Guests) resizeMethod(kind cluster.GuestKind) cluster.Method {
	params := map[string]cluster.Param{
		"disk": cluster.Required(cluster.StringParam), "digest": {Kind: "string", MaxLen: 40},
		"size": cluster.Required(cluster.Param{Kind: "string", Check: cluster.PatternParam(resizePattern, `(?^:\+?\d+(\.\d+)?[KMGT]?)`)}),
	}
	if kind == cluster.QEMU {
		params["skiplock"] = cluster.BooleanParam
	}
	return cluster.Put("/nodes/{node}/"+string(kind)+"/{vmid}/resize", cluster.Method{
		Protected: true, Perm: cluster.OnGuest("VM.Config.Disk"), Params: params, Handle: s.with(func(c *call) {
			if c.refusesOptions("skiplock") {
				return
			}
			c.s.tasks.Fork(c.Call, "resize", strconv.Itoa(c.VMID()), c.s.tasks.StartStage(), lockStage(kind, c.VMID()),
				cluster.Instant(cluster.StageAct, c.s.cluster.Pace.Volume, func(t *cluster.Task) string {
					return c.resize(t, kind)
				}))
		}),
	})
}

func (c *call) resize(t *cluster.Task, kind cluster.GuestKind) string {
	g := c.s.GuestOn(t.Node, kind, c.VMID())
	if g == nil {
		return noConfig(kind, t.Node.Name, c.VMID())
	}
	if d := c.Params["digest"]; d != "" && d != g.Conf.Digest() {
		return digestMismatch(kind)
	}
	if text := g.Locked(); text != "" && !c.On("skiplock") {
		return text
	}

	disk := c.Params["disk"]
	drive := g.Conf.Values[disk]
	if drive == "" {
		return "disk '" + disk + "' does not exist"
	}
	volid, _, _ := strings.Cut(drive, ",")
	if text := c.Rights().All("/storage/"+storage.StorageOf(volid), "Datastore.AllocateSpace"); text != "" {
		return text
	}
	st, v := c.s.storages.Volume(t.Node, volid)
	if v == nil {
		return c.s.storages.MissingVolume(t.Node, volid)
	}

	size := resized(c.Params["size"], v.Size)
	switch {
	case size < v.Size && kind == cluster.LXC:
		return "unable to shrink disk size"
	case size < v.Size:
		return "shrinking disks is not supported"
	case size == v.Size:
		return ""
	}

	if st.FileBased() {
		t.Print("Image resized.")
	}
	// The volume grows before the config changes.
	v.Size = st.Rounded(size, v.Format)
	if text := unwritable(t.Node, kind, g.VMID, t.PID); text != "" {
		return text
	}
	g.Conf.Values[disk] = withSize(drive, size)
	c.s.NoteWrite(g)
	return ""
}

// resized reads a new size, or an increase of the present one.
func resized(text string, now int64) int64 {
	m := resizePattern.FindStringSubmatch(text)
	n, err := strconv.ParseFloat(m[2], 64)
	if err != nil {
		return now
	}
	size := int64(n * float64(int64(1)<<map[string]uint{"": 0, "K": 10, "M": 20, "G": 30, "T": 40}[m[3]]))
	if m[1] == "+" {
		size += now
	}
	return size
}

// moveDiskMethod copies a disk to another storage. The old disk is deleted on request and otherwise stays as unused.
// With target-vmid, another guest gets the disk instead.
// (qemu-server: PVE::API2::Qemu#move_vm_disk, pve-container: PVE::API2::LXC#move_volume)
func (s *Guests) moveDiskMethod(kind cluster.GuestKind) cluster.Method {
	path, disk := "/move_disk", "disk"
	taskType := "qmmove"
	if kind == cluster.LXC {
		path, disk = "/move_volume", "volume"
		taskType = "move_volume"
	}

	params := map[string]cluster.Param{
		disk: cluster.Required(cluster.StringParam), "storage": cluster.StringParam, "delete": cluster.BooleanParam,
		"digest": {Kind: "string", MaxLen: 40}, "bwlimit": cluster.NaturalParam,
		"target-vmid": cluster.InPath["vmid"], "target-" + disk: cluster.StringParam, "target-digest": {Kind: "string", MaxLen: 40},
	}
	if kind == cluster.QEMU {
		params["format"] = cluster.EnumParam("raw", "qcow2", "vmdk")
	}

	return cluster.Post("/nodes/{node}/"+string(kind)+"/{vmid}"+path, cluster.Method{
		Protected: true, Perm: cluster.OnGuest("VM.Config.Disk"), Params: params, Handle: s.with(func(c *call) {
			g := c.theGuest(kind)
			if g == nil {
				return
			}

			key, target := c.Params[disk], c.Params["storage"]
			volid, _, _ := strings.Cut(g.Conf.Values[key], ",")
			_, v := s.storages.Volume(c.Node, volid)
			switch text := s.storages.Usable(target, c.Node); {
			case c.Params["digest"] != "" && c.Params["digest"] != g.Conf.Digest():
				c.Fail("detected modified configuration - file changed by other user? Try again.")
				return
			case c.Has("target-vmid") && v != nil:
				c.reassignDisk(g, taskType, key, cmp.Or(c.Params["target-"+disk], key))
				return
			case target == "" && !c.Has("target-vmid"):
				c.FailParam("storage", "must be specified unless a target VM is given")
				return
			case v == nil:
				c.Fail("disk '" + key + "' does not exist")
				return
			case text != "":
				c.Fail(text)
				return
			}
			if text := c.Rights().All("/storage/"+target, "Datastore.AllocateSpace"); text != "" {
				c.Forbid(text)
				return
			}

			s.tasks.Fork(c.Call, taskType, strconv.Itoa(g.VMID), s.tasks.StartStage(), lockStage(kind, g.VMID),
				cluster.Instant(cluster.StageAct, s.cluster.Pace.Volume, func(t *cluster.Task) string {
					return c.moveDisk(t, kind, key, target)
				}))
		}),
	})
}

func (c *call) moveDisk(t *cluster.Task, kind cluster.GuestKind, key, target string) string {
	s, g := c.s, c.s.GuestOn(t.Node, kind, c.VMID())
	if g == nil {
		return noConfig(kind, t.Node.Name, c.VMID())
	}
	if text := g.Locked(); text != "" {
		return text
	}

	volid, options, _ := strings.Cut(g.Conf.Values[key], ",")
	_, v := s.storages.Volume(t.Node, volid)
	if v == nil {
		return s.storages.MissingVolume(t.Node, volid)
	}

	moved := s.storages.Allocate(s.storages.Stores[target], t.Node, kind, g.VMID, c.Params["format"], v.Size)
	_, made := s.storages.Volume(t.Node, moved)
	g.Conf.Values[key] = withSize(strings.TrimSuffix(moved+","+options, ","), made.Size)
	switch {
	case !c.On("delete"):
		g.Conf.AddUnused(volid)
	case g.Conf.Refers(volid):
		return "you can't move a disk with snapshots and delete the source"
	default:
		v.Drop()
		s.RecordEffect(t, cluster.VolumeFreed, g, volid)
	}

	s.NoteWrite(g)
	return ""
}

// reassignDisk moves a disk to another guest of the node, and renames it after that guest's VMID.
func (c *call) reassignDisk(from *Guest, taskType, key, targetKey string) {
	s, id := c.s, c.Params["target-vmid"]
	to := s.GuestOn(c.Node, from.Kind, c.Int("target-vmid", 0))
	volid, options, _ := strings.Cut(from.Conf.Values[key], ",")
	switch text := c.Rights().All("/vms/"+id, "VM.Config.Disk"); {
	case text != "":
		c.Forbid(text)
	case to == nil:
		c.Fail("could not find VM " + id)
	case to == from:
		c.FailParam("target-vmid", "must be different than source VMID to reassign disk")
	case to.Conf.Values[targetKey] != "":
		c.Fail("Target disk key '" + targetKey + "' is already in use for VM '" + id + "'")
	default:
		name := strconv.Itoa(from.VMID) + "-" + key + ">" + id + "-" + targetKey
		s.tasks.Fork(c.Call, taskType, name, s.tasks.StartStage(), lockStage(from.Kind, from.VMID),
			cluster.Instant(cluster.StageAct, s.cluster.Pace.Volume, func(t *cluster.Task) string {
				st, v := s.storages.Volume(t.Node, volid)
				if v == nil {
					return s.storages.MissingVolume(t.Node, volid)
				}

				renamed := s.storages.Allocate(st, t.Node, to.Kind, to.VMID, v.Format, v.Size)
				to.Conf.Values[targetKey] = strings.TrimSuffix(renamed+","+options, ",")
				v.Drop()
				delete(from.Conf.Values, key)
				s.NoteWrite(from)
				s.NoteWrite(to)
				return ""
			}))
	}
}
