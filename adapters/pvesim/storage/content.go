package storage

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// volumeInPath returns the volume in the request's path, or answers with an error.
// (pve-storage: PVE::API2::Storage::Content, real_volume_id)
func (c *call) volumeInPath() (st *Storage, volid string, name VolumeName, ok bool) {
	id, text := c.Params["storage"], c.Params["volume"]
	volid = id + ":" + text
	if strings.Contains(text, ":") {
		m := volumeID.FindStringSubmatch(text)
		switch {
		case m == nil:
			c.FailParam("volume", "unable to parse volume ID '"+text+"'\n")
			return nil, "", VolumeName{}, false
		case m[1] != id:
			c.FailParam("volume", "storage ID mismatch ("+m[1]+" != "+id+")\n")
			return nil, "", VolumeName{}, false
		}
		volid = text
	}

	st = c.s.Stores[id]
	if st == nil {
		c.Fail("storage '" + id + "' does not exist")
		return nil, "", VolumeName{}, false
	}

	_, rest, _ := strings.Cut(volid, ":")
	name, bad := st.Parse(rest)
	if bad != "" {
		c.Fail(bad)
		return nil, "", VolumeName{}, false
	}
	if st.plugin() {
		name.Owner = c.s.OwnerOf(c.Node, volid)
	}
	return st, volid, name, true
}

// RefuseVolume returns why the caller may not read a volume, or "", like check_volume_access. Reader is the guest for which the
// volume is read, if any.
func (s *Storages) RefuseVolume(c *cluster.Call, volid string, name VolumeName, reader int) string {
	path, owner := "/storage/"+StorageOf(volid), "/vms/"+strconv.Itoa(name.Owner)
	r := c.Rights()
	switch {
	case r.All(path, "Datastore.Allocate") == "":
		return ""
	case name.Content == "iso" || name.Content == "vztmpl":
		return r.Any(path, "Datastore.AllocateSpace", "Datastore.Audit")
	case name.Owner != 0 && name.Owner == reader:
		return ""
	case name.Content == "backup" && name.Owner != 0:
		return cmp.Or(r.All(path, "Datastore.AllocateSpace"), r.All(owner, "VM.Backup"))
	case name.Content == "images" && name.Owner != 0:
		return cmp.Or(r.All(path, "Datastore.Audit"), r.All(owner, "VM.Config.Disk"))
	default:
		return "missing privileges to access " + volid
	}
}

// showVolume is GET of one volume.
func showVolume(c *call) {
	st, volid, name, ok := c.volumeInPath()
	if !ok {
		return
	}
	if text := c.s.RefuseVolume(c.Call, volid, name, 0); text != "" {
		c.FailTyped(text)
		return
	}

	_, v := c.s.Volume(c.Node, volid)
	switch {
	case v == nil && st.FileBased(), v != nil && !c.s.isActive(st, v):
		c.Fail("volume_size_info on '" + volid + "' failed - no format")
		return
	case v == nil && st.Type == "zfspool":
		_, rest, _ := strings.Cut(volid, ":")
		c.Fail("zfs error: cannot open '" + st.group() + "/" + rest + "': dataset does not exist")
		return
	case v == nil && st.isLVM():
		c.Fail("can't get size of '" + st.FilePath(volid) + "':   " +
			`Failed to find logical volume "` + st.group() + "/" + NameOf(volid) + `"`)
		return
	case v == nil:
		c.Fail("can't get size of '" + st.FilePath(volid) + "'")
		return
	case v.Size == 0 && v.Content == "backup":
		c.Fail("volume '" + volid + "' has size zero")
		return
	}

	m := map[string]any{"path": st.FilePath(volid), "size": v.Size, "used": allocated(v), "format": name.format}
	if v.Content == "backup" {
		m["notes"], m["protected"] = v.Notes, cluster.Flag(v.Protected)
	}
	c.OK(m)
}

// allocated returns the space that a volume uses on disk.
func allocated(v *Volume) int64 {
	if v.Format == "qcow2" {
		return 278528
	}
	return (v.Size + 4095) / 4096 * 4096
}

// editVolume is PUT of one volume: notes and protection of backups.
func editVolume(c *call) {
	st, volid, name, ok := c.volumeInPath()
	if !ok {
		return
	}
	if text := c.s.RefuseVolume(c.Call, volid, name, 0); text != "" {
		c.FailTyped(text)
		return
	}

	_, v := c.s.Volume(c.Node, volid)
	for _, attr := range []string{"notes", "protected"} {
		switch {
		case !c.Has(attr):
			continue
		case !st.FileBased() && st.Type != "pbs":
			c.Fail("attribute '" + attr + "' is not supported for storage type '" + st.Type + "'")
			return
		case name.Content != "backup":
			c.Fail("only backups support attribute '" + attr + "'")
			return
		case v == nil:
			continue // the host writes a separate file and ignores a missing archive
		case attr == "notes" && st.Type == "pbs" && strings.HasPrefix(c.Params[attr], "-"): // the client takes them for an option
			c.Fail("proxmox-backup-client failed: Error: parameter verification failed")
			return
		case attr == "notes":
			c.ReportAdmission()
			st.setNotes(v, c.Params[attr])
		case c.On(attr) && !v.Protected && c.tooManyProtected(st, v) != "":
			c.Fail(c.tooManyProtected(st, v))
			return
		default:
			c.ReportAdmission()
			v.Protected = c.On(attr)
		}
	}
	c.OK(nil)
}

// tooManyProtected returns the host's error if a guest can't have another protected backup; empty if it can.
// (pve-storage: PVE::Storage, update_volume_attribute)
func (c *call) tooManyProtected(st *Storage, v *Volume) string {
	limit, err := strconv.Atoi(st.Options["max-protected-backups"])
	if err != nil {
		limit = 5
		if c.Can("/storage/"+st.ID, "Datastore.Allocate") {
			limit = -1
		}
	}
	protected := 0
	for _, other := range st.VolumesOn(c.Node, v.VMID) {
		if other.Protected && subtype(other.VolID) == subtype(v.VolID) {
			protected++
		}
	}
	if v.VMID == 0 || limit < 0 || protected < limit {
		return ""
	}
	return "The number of protected backups per guest is limited to " + strconv.Itoa(limit) + " on storage '" + st.ID + "'"
}

// deleteVolume is DELETE of one volume. Neither the call nor its task checks whether a guest uses it.
// (pve-storage: PVE::API2::Storage::Content, delete)
func deleteVolume(c *call) {
	st, volid, name, ok := c.volumeInPath()
	if !ok {
		return
	}
	r := c.Rights()
	path := "/storage/" + st.ID
	refusal := r.All(path, "Datastore.Allocate")
	if name.Content == "backup" && name.Owner != 0 {
		refusal = cmp.Or(r.All(path, "Datastore.AllocateSpace"), r.All("/vms/"+strconv.Itoa(name.Owner), "VM.Backup"))
	}
	if refusal != "" {
		c.Forbid(refusal)
		return
	}
	id := st.ID
	if name.Owner != 0 {
		id = strconv.Itoa(name.Owner) + "@" + st.ID
	}
	c.s.tasks.ForkAndWait(c.Call, time.Duration(c.Int("delay", 0))*time.Second, "imgdel", id, c.s.deletionStages(st.ID, volid)...)
}

// FreeAsRoot is pvesm free on a node, which leaves the same task as the API.
func (s *Storages) FreeAsRoot(n *cluster.Node, volid string, owner int) {
	store := StorageOf(volid)
	s.tasks.Spawn(n, "imgdel", strconv.Itoa(owner)+"@"+store, "root@pam", s.deletionStages(store, volid)...)
}

// FreeWithoutCaller is like [Storages.FreeAsRoot], but the caller is killed meanwhile. The task's log doesn't name the volume.
func (s *Storages) FreeWithoutCaller(n *cluster.Node, volid string, owner int) {
	broken := cluster.Instant(cluster.StageFree+"0", 0, func(t *cluster.Task) string {
		t.BreakPipe()
		return ""
	})
	s.tasks.Spawn(n, "imgdel", strconv.Itoa(owner)+"@"+StorageOf(volid), "root@pam", s.tasks.StartStage(), broken)
}

// subvolumeOf returns the path of the btrfs subvolume that holds a disk, or "" if the disk is a plain file.
func (st *Storage) subvolumeOf(volid string) string {
	name, _ := st.Parse(NameOf(volid))
	if st.Type != "btrfs" || name.Content != "images" {
		return ""
	}
	if name.format != "raw" && name.format != "subvol" {
		return ""
	}
	return strings.TrimSuffix(st.FilePath(volid), ".raw")
}

func (s *Storages) deletionStages(store, volid string) []cluster.Stage {
	return []cluster.Stage{
		s.tasks.StartStage(),
		{Name: cluster.StageLock, Wait: func(t *cluster.Task, resume func(string)) {
			if text := s.Usable(store, t.Node); text != "" {
				resume(text)
				return
			}
			key, failed := s.Stores[store].Lock(t.Node)
			t.TakeLock(key, cluster.LockTimeout, failed, resume)
		}},
		cluster.Instant(cluster.StageFree+"0", s.cluster.Pace.Volume, func(t *cluster.Task) string {
			failure := s.FreeVolume(t, volid, func(v *Volume) {
				if typ := s.Stores[store].Type; typ == "lvm" || typ == "lvmthin" {
					t.Print(`  Logical volume "` + NameOf(volid) + `" successfully removed.`)
				}
				kind := cluster.VolumeDeleted
				if v.Content == "backup" {
					kind = cluster.BackupDeleted
				}
				s.tasks.Record(t, cluster.Effect{Kind: kind, VMID: v.VMID, Volume: volid})
			})

			t.Unlock()
			if failure == "" {
				t.Print("Removed volume '" + volid + "'")
			}
			return failure
		}),
		cluster.EndStage(),
	}
}

// FreeVolume deletes a volume like vdisk_free and then calls gone. A missing volume is only an error on thick LVM, RBD, btrfs
// and backup servers.
// (pve-storage: PVE::Storage#vdisk_free and free_image of each plugin)
func (s *Storages) FreeVolume(t *cluster.Task, volid string, gone func(v *Volume)) (failure string) {
	store, name, _ := strings.Cut(volid, ":")
	if text := s.Usable(store, t.Node); text != "" {
		return text
	}

	st, v := s.Volume(t.Node, volid)
	lv := st.group() + "/" + name
	switch {
	case st.BackupServer.NoPrune:
		return "proxmox-backup-client failed: Error: permission check failed - missing Datastore.Modify|Datastore.Prune"
	case v == nil && st.subvolumeOf(volid) != "":
		return "command 'btrfs subvolume delete -- " + st.subvolumeOf(volid) + "' failed: " +
			"ERROR: Could not statfs: No such file or directory"
	case v == nil && st.Type == "rbd":
		return "rbd error: rbd: error opening image " + name + ": (2) No such file or directory"
	case v == nil && st.FileBased():
		t.Print("disk image '" + st.FilePath(volid) + "' does not exist")
		return ""
	case v == nil && st.Type == "lvm":
		return "lvremove '" + lv + "' error:   Failed to find logical volume \"" + lv + "\""
	case v == nil && st.Type == "pbs":
		return "proxmox-backup-client failed: Error: snapshot does not exist"
	case v == nil:
		return ""
	case v.LinkedClones > 0:
		return "base volume '" + name + "' is still in use by linked clones"
	case v.Protected && st.FileBased():
		return "cannot remove protected volume '" + name + "' on '" + st.ID + "'"
	case v.Protected:
		return "proxmox-backup-client failed: Error: cannot remove protected snapshot"
	}

	v.activated = true
	if text := st.Remove(t, v); text != "" {
		return text
	}
	gone(v)

	s.WipeFreed(t, st, name)
	return ""
}

// WipeFreed overwrites a volume that a task has freed, if its storage has saferemove, or since 9.3, discards it. That is a second task
// without an id, under the first one's credential. (pve-storage: PVE::Storage#vdisk_free, LVMPlugin#free_lvm_volumes_locked)
func (s *Storages) WipeFreed(t *cluster.Task, st *Storage, name string) {
	if st == nil || st.Type != "lvm" {
		return
	}

	var action string
	switch {
	case st.SafeRemove:
		action = "zero-out"
	case cluster.Option(st.Options["on-volume-remove"], "discard") == "1" && s.cluster.Version.Since93():
		action = "discard (TRIM)"
	default:
		return
	}

	// The data have another name until then.
	s.tasks.Spawn(t.Node, "imgdel", "", t.User, s.tasks.StartStage(),
		cluster.Instant(cluster.StageZero, s.cluster.Pace.Volume, func(t *cluster.Task) string {
			t.Print(action + " data on image " + name + " (/dev/" + st.group() + "/del-" + name + ")")
			t.Print("successfully removed volume " + name + " (" + st.group() + "/del-" + name + ")")
			return ""
		}))
}

var contentTypes = []string{"images", "rootdir", "vztmpl", "iso", "backup", "snippets", "import", "none"}

func checkContent(text string) string {
	if !slices.Contains(contentTypes, text) {
		return "invalid format - invalid content type '" + text + "'\n"
	}
	return ""
}

var (
	foldersInName = regexp.MustCompile(`^.*[/\\]`)
	unsafeInName  = regexp.MustCompile(`[^\w.-]`)
)

// uploadedName drops the folders from a name, and replaces each unsafe character, however many bytes it has.
// (pve-storage: PVE::Storage#normalize_content_filename)
func uploadedName(sent string) string {
	return unsafeInName.ReplaceAllString(foldersInName.ReplaceAllString(sent, ""), "_")
}

// uploadFile is POST of a file. The call starts after the upload. Its task moves the file to the storage and replaces a file of the same
// name.
// (pve-storage: PVE::API2::Storage::Status#upload)
func uploadFile(c *call) {
	st, file := c.s.Stores[c.Params["storage"]], c.Request.Upload
	if text := c.s.Usable(c.Params["storage"], c.Node); text != "" {
		c.Fail(text)
		return
	}

	content := c.Params["content"]
	switch {
	case file == nil:
		c.FailParam("tmpfilename", "property is missing and it is not optional")
		return
	case !st.FileBased():
		c.Fail("can't upload to storage type '" + st.Type + "'")
		return
	case !slices.Contains(st.Content, content):
		c.Fail("storage '" + st.ID + "' does not support '" + content + "' content")
		return
	}

	volid := st.ID + ":" + content + "/" + uploadedName(c.Params["filename"])
	c.s.tasks.Fork(c.Call, "imgcopy", "", c.s.tasks.StartStage(),
		cluster.Instant(cluster.StageAct, c.s.cluster.Pace.Volume, func(t *cluster.Task) string {
			if _, v := c.s.Volume(t.Node, volid); v != nil {
				v.Drop()
			}
			c.s.PutVolume(st, t.Node, VolumeInfo{VolID: volid, Size: file.Size, Content: content, Format: content})
			t.Print("file is " + file.SHA256)
			return ""
		}))
}
