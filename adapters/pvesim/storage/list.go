package storage

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// MaySeeStorage reports whether lists include a storage for the caller.
func (s *Storages) MaySeeStorage(c *cluster.Call, id string) bool {
	return c.Rights().Any("/storage/"+id, "Datastore.Audit", "Datastore.AllocateSpace") == ""
}

func listStorages(c *call) {
	out := []map[string]any{}
	for _, id := range slices.Sorted(maps.Keys(c.s.Stores)) {
		st := c.s.Stores[id]
		otherType := c.Has("type") && c.Params["type"] != st.Type
		if otherType || !c.s.MaySeeStorage(c.Call, id) {
			continue
		}
		out = append(out, c.s.definition(st))
	}
	c.OK(out)
}

// ContentList returns the content types in random order, like the real daemons.
func (st *Storage) ContentList() string {
	list := slices.Clone(st.Content)
	st.s.cluster.Random.AnyOrder(list)
	return strings.Join(list, ",")
}

// figures returns a storage's state and sizes on a node.
func (st *Storage) figures(n *cluster.Node) map[string]any {
	active := !st.Disabled && st.Unreachable(n) == ""
	m := map[string]any{
		"type": st.Type, "content": st.ContentList(), "shared": cluster.Flag(st.Shared),
		"enabled": cluster.Flag(!st.Disabled), "active": cluster.Flag(active), "total": 0, "used": 0, "avail": 0,
	}
	if active {
		total := st.Capacity()
		m["total"] = total
		m["used"] = st.Used()
		m["avail"] = total - st.Used()
		m["used_fraction"] = float64(st.Used()) / float64(total)
	}
	return m
}

func nodeStorages(c *call) {
	out := []map[string]any{}
	for _, id := range slices.Sorted(maps.Keys(c.s.Stores)) {
		st := c.s.Stores[id]
		if st.Excludes(c.Node) || !c.s.MaySeeStorage(c.Call, id) {
			continue
		}
		otherStorage := c.Has("storage") && c.Params["storage"] != id
		disabled := c.On("enabled") && st.Disabled
		otherContent := c.Has("content") && !slices.ContainsFunc(cluster.SplitList(c.Params["content"]), st.Allows)
		if otherStorage || disabled || otherContent {
			continue
		}
		m := st.figures(c.Node)
		m["storage"] = id
		out = append(out, m)
	}
	c.OK(out)
}

func storageStatus(c *call) {
	st := c.s.Stores[c.Params["storage"]]
	if st == nil {
		c.FailParam("storage", "No such storage.")
		return
	}
	m := st.figures(c.Node)
	delete(m, "used_fraction")
	c.OK(m)
}

func storageContent(c *call) {
	id := c.Params["storage"]
	st := c.s.Stores[id]
	out := []map[string]any{}
	switch text := c.s.Usable(id, c.Node); {
	case text == "":
	case st != nil && st.Type == "lvm" && text == c.s.missingDevice(c.Node, &st.Definition):
		c.OK(out) // thick LVM activates without its volume group (pve-storage: LVMPlugin, activate_storage)
		return
	default:
		c.Fail(text)
		return
	}

	for _, v := range st.VolumesOn(c.Node, c.VMID()) {
		row := c.s.contentRow(st, v)
		if c.s.cluster.Version.Since93() {
			content, _ := row["content"].(string)
			if !st.Allows(content) {
				continue // older hosts hide it too, which their simulation leaves out (pve-storage: PVE::Storage#volume_list)
			}
			row["vtype"] = volumeType(content, v.name)
		}
		otherContent := c.Has("content") && row["content"] != c.Params["content"]
		if otherContent || !c.seesVolume(st, v) {
			continue
		}
		out = append(out, row)
	}
	c.OK(out)
}

// openingImages returns how long a content list takes: on file-based storages, the host runs qemu-img for each image.
func (s *Storages) openingImages(c *cluster.Call) time.Duration {
	st := s.Stores[c.Params["storage"]]
	if s.cluster.Load.Image == 0 || st == nil || !st.FileBased() {
		return 0
	}
	listsImages := !c.Has("content") || c.Params["content"] == "images" || c.Params["content"] == "rootdir"
	if !listsImages {
		return 0
	}
	images := 0
	for _, v := range st.VolumesOn(c.Node, c.VMID()) {
		if v.Content == "images" || v.Content == "rootdir" {
			images++
		}
	}
	return time.Duration(images) * s.cluster.Load.Image
}

// VolumesOn returns the sorted volumes of a storage on a node, of one guest if vmid is not 0.
func (st *Storage) VolumesOn(n *cluster.Node, vmid int) []*Volume {
	p := st.BackendOn(n)
	from := p.Volumes
	if vmid != 0 {
		from = p.Owned[vmid]
	}
	vols := slices.Collect(maps.Values(from))
	slices.SortFunc(vols, func(a, b *Volume) int {
		return cmp.Or(strings.Compare(strings.ToLower(a.name), strings.ToLower(b.name)), strings.Compare(a.name, b.name))
	})
	return vols
}

// seesVolume reports whether a list includes a volume for the caller.
func (c *call) seesVolume(st *Storage, v *Volume) bool {
	name, bad := st.Parse(v.name)
	if st.plugin() {
		name.Owner = v.VMID
	}
	return bad == "" && c.s.RefuseVolume(c.Call, st.VolID(v), name, 0) == ""
}

// contentRow returns the list entry of a volume. The content type of a disk depends on the kind of the guest that has the VMID now.
// Since 9.3, a folder always counts as a container's.
func (s *Storages) contentRow(st *Storage, v *Volume) map[string]any {
	m := map[string]any{"volid": st.VolID(v), "format": v.Format, "size": v.Size, "content": v.Content}
	if !s.isActive(st, v) {
		delete(m, "size")
		m["approximate-size"] = logicalSize(v.Size)
	}
	if v.VMID != 0 {
		m["vmid"] = v.VMID
	}
	if at := st.listedCTime(v); at != nil {
		m["ctime"] = at
	}

	if v.Content == "images" || v.Content == "rootdir" {
		m["content"] = "images"
		ref, there := s.cluster.FindGuest(v.VMID)
		if (there && ref.Kind == cluster.LXC) || (v.Format == "subvol" && s.cluster.Version.Since93()) {
			m["content"] = "rootdir"
		}
		if st.FileBased() {
			m["used"], m["parent"] = allocated(v), nil
		}
		if v.Parent != "" {
			_, name, _ := strings.Cut(v.Parent, ":")
			m["parent"] = "../" + name
		}
		if st.Type == "zfspool" || st.Type == "rbd" {
			m["name"], m["parent"] = v.name[strings.LastIndexByte(v.name, '/')+1:], nil
			if v.Parent != "" {
				m["parent"] = NameOf(v.Parent) + "@__base__"
			}
		}
	}

	if v.Content == "backup" {
		m["subtype"] = subtype(v.VolID)
		if v.Notes != "" {
			m["notes"], _, _ = strings.Cut(v.Notes, "\n")
		}
		if v.Protected {
			m["protected"] = 1
		}
		if st.Type == "pbs" && v.Verification != "" { // other storages verify nothing
			m["verification"] = map[string]any{"state": v.Verification, "upid": verifiedBy}
		}
	}
	return m
}

// verifiedBy is a task of the backup server.
const verifiedBy = "UPID:pbs:000004D2:0001E240:00000007:6B03E461:verificationjob:store:root@pam:"

// isActive reports whether the host can open a volume. Logical volumes with qcow2 images are only active while their guest runs,
// or after the host has tried to remove them.
// (pve-storage: LVMPlugin, list_images and free_image)
func (s *Storages) isActive(st *Storage, v *Volume) bool {
	owner, _ := s.cluster.FindGuest(v.VMID)
	qcow2OnLVM := st.Type == "lvm" && v.Format == "qcow2"
	return !qcow2OnLVM || owner.Running || v.activated
}

// subtype returns the kind of guest in a backup.
func subtype(volid string) string {
	if strings.Contains(volid, "vzdump-lxc-") || strings.Contains(volid, ":backup/ct/") {
		return "lxc"
	}
	if strings.Contains(volid, "vzdump-qemu-") || strings.Contains(volid, ":backup/vm/") {
		return "qemu"
	}
	return "unknown"
}

// VolumeNamed parses a volume id and returns its name, or an error text.
func (s *Storages) VolumeNamed(volid string) (VolumeName, string) {
	m := volumeID.FindStringSubmatch(volid)
	if m == nil {
		return VolumeName{}, "Only root can pass arbitrary filesystem paths."
	}
	st := s.Stores[m[1]]
	if st == nil {
		return VolumeName{}, "storage '" + m[1] + "' does not exist"
	}
	return st.Parse(m[2])
}

// narrowTypes are the content types of 9.3, by the older type that includes them.
var narrowTypes = map[string][]string{"images": {"vm-vol", "vm-state"}, "rootdir": {"ct-vol"}}

// Allows reports whether a storage is for a content type. Since 9.3, images and rootdir include the narrower types, and a storage with
// one of those counts as a storage for the older type. (pve-storage: PVE::Storage::Common#content_allows)
func (st *Storage) Allows(content string) bool {
	return slices.ContainsFunc(st.Content, func(has string) bool {
		related := slices.Contains(narrowTypes[content], has) || slices.Contains(narrowTypes[has], content)
		return has == content || (related && st.s.cluster.Version.Since93())
	})
}

// volumeType returns the vtype that 9.3 lists beside a volume's content.
func volumeType(content, name string) string {
	switch {
	case content == "rootdir":
		return "ct-vol"
	case content == "images" && strings.Contains(name, "-state-"):
		return "vm-state"
	case content == "images":
		return "vm-vol"
	}
	return content
}
