package inventory

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// A Volume is a volume as a storage lists it.
type Volume struct {
	VolID   string      `json:"volid"`
	Content string      `json:"content"`
	Subtype string      `json:"subtype"` // of a backup: qemu or lxc
	Size    *api.Number `json:"size"`
	// ApproximateSize is listed instead of Size for an inactive qcow2 image in a logical volume: the size of the
	// logical volume (pve-storage LVMPlugin.pm#list_images).
	ApproximateSize *api.Number `json:"approximate-size"`

	CTime     *api.Number `json:"ctime"`
	VMID      *api.Number `json:"vmid"`
	Parent    *string     `json:"parent"`
	Protected api.Flag    `json:"protected"`
	Notes     string      `json:"notes"` // the first line of a backup's
	// Verification is the last one of a backup, on a Proxmox Backup Server.
	Verification struct {
		State string `json:"state"` // ok or failed
	} `json:"verification"`
}

// Bytes returns the volume's size, or the approximate one. It returns false if the storage lists neither.
func (v Volume) Bytes() (int64, bool) {
	n := cmp.Or(v.Size, v.ApproximateSize)
	if n == nil || *n < 0 {
		return 0, false
	}
	return int64(*n), true
}

// backupTypes are the types of guests, by the subtype of their backups. The host takes that from the backup's name, and lists "unknown"
// for a file that was renamed (pve-storage Plugin.pm#get_subdir_files).
var backupTypes = map[string]op.GuestType{"qemu": op.QEMU, "lxc": op.LXC, "openvz": op.LXC}

// SizeVaries reports whether the size of a volume depends on whether it is active: a logical volume then has the size of
// the qcow2 image in it.
func SizeVaries(volid string) bool {
	_, name, _ := strings.Cut(volid, ":")
	return strings.HasSuffix(name, ".qcow2") && !strings.Contains(name, "/")
}

func contentPath(node, storage string) string {
	return "/nodes/" + url.PathEscape(node) + "/storage/" + url.PathEscape(storage) + "/content"
}

// VolumePath returns the path of a volume below the API's root. The id must be checked.
func VolumePath(node, volid string) string {
	storage, _, _ := strings.Cut(volid, ":")
	return contentPath(node, storage) + "/" + volid
}

// ListVolumes lists everything on a storage, as a node sees it. On a storage of files the host
// opens each image, which takes about 100 ms: prefer VolumesOf and VolumesLike. The host
// silently leaves out what the reader may not see.
func (cl *Cluster) ListVolumes(ctx context.Context, node, storage string) ([]Volume, error) {
	return cl.listInLane(ctx, node, storage, "", Required)
}

// VolumesOf lists the volumes and backups of one guest. It is not for backup servers, whose reads must wait for their turn.
func (cl *Cluster) VolumesOf(ctx context.Context, node, storage string, vmid int) ([]Volume, error) {
	return cl.listVolumes(ctx, node, storage, ownerQuery(vmid))
}

func ownerQuery(vmid int) string { return "?vmid=" + api.FormatVMID(vmid) }

// Unfinished reports whether a backup on a backup server is still being written, or was left incomplete. Only its size shows
// that (pve-storage PBSPlugin.pm#list_volumes).
func Unfinished(volid string, size int64) bool {
	return size == 1 && op.OnBackupServer(volid)
}

// BackupsLike lists the finished backups of a guest. Except on a backup server, it includes those of other guests.
func (cl *Cluster) BackupsLike(ctx context.Context, node, storage string, vmid int) ([]Volume, error) {
	s, err := cl.definitionOf(ctx, storage)
	if err != nil && !IsPrivilegeError(err) { // the list's own error says whether the storage is missing or hidden
		return nil, err
	}

	s.Name = storage
	return cl.finishedBackups(ctx, node, s, vmid, Required)
}

// finishedBackups is BackupsLike for a known storage. The VMID 0 stands for all guests.
func (cl *Cluster) finishedBackups(ctx context.Context, node string, s Storage, vmid int, need Need) ([]Volume, error) {
	if !s.IsBackupServer() {
		return cl.listVolumes(ctx, node, s.Name, backupsQuery(0))
	}

	rows, err := cl.listInLane(ctx, node, s.Name, backupsQuery(vmid), need)
	return finished(rows), err
}

func finished(backups []Volume) []Volume {
	return slices.DeleteFunc(backups, func(v Volume) bool { return v.Size != nil && Unfinished(v.VolID, int64(*v.Size)) })
}

// VolumesLike lists a volume, if it exists, among as few others as possible.
func (cl *Cluster) VolumesLike(ctx context.Context, node, storage, name string) ([]Volume, error) {
	return cl.volumesLike(ctx, node, storage, name, Required)
}

func (cl *Cluster) volumesLike(ctx context.Context, node, storage, name string, need Need) ([]Volume, error) {
	if op.OnBackupServer(storage + ":" + name) {
		return cl.listInLane(ctx, node, storage, backupsQuery(op.ParseVolumeName(name).BackupOwner), need)
	}
	// A mistyped name may still be about a backup server. Finding that out isn't worth another read.
	if strings.HasPrefix(name, "backup/") && api.HasRead(ctx, cl.ActiveFront(ctx), "/storage") {
		return cl.listInLane(ctx, node, storage, backupsQuery(0), Required)
	}
	if kind, _, inFolder := strings.Cut(name, "/"); inFolder && ownerless.MatchString(name) {
		return cl.listVolumes(ctx, node, storage, "?content="+kind)
	}
	if owner := op.ParseVolumeName(name).DiskOwner; owner != 0 {
		return cl.VolumesOf(ctx, node, storage, owner)
	}
	return cl.ListVolumes(ctx, node, storage)
}

func (cl *Cluster) listVolumes(ctx context.Context, node, storage, query string) ([]Volume, error) {
	path := contentPath(node, storage) + query
	var rows []Volume
	if err := cl.readStorage(ctx, node, path, &rows); err != nil {
		return nil, err
	}
	return rows, nil
}

// ReadVolume finds a volume on its storage; nil if there is none. It returns an error if the reader may not see
// the volume, or if the storage isn't defined (IsNoStorage), because the volume may still exist. The rows are
// those of VolumesLike.
func (cl *Cluster) ReadVolume(ctx context.Context, node, volid string) (*op.VolumeSeen, []Volume, error) {
	return cl.ReadVolumeAs(ctx, node, volid, Required)
}

// ReadVolumeAs is ReadVolume with a need other than Required.
func (cl *Cluster) ReadVolumeAs(ctx context.Context, node, volid string, need Need) (*op.VolumeSeen, []Volume, error) {
	storage, name, _ := strings.Cut(volid, ":")
	rows, err := cl.volumesLike(ctx, node, storage, name, need)
	if err != nil {
		return nil, nil, err
	}

	for _, row := range rows {
		if row.VolID != volid {
			continue
		}
		size, known := row.Bytes()
		if !known && SizeVaries(volid) {
			return nil, nil, fmt.Errorf(
				"storage %s of node %s doesn't report the size of %s, which is not active: "+
					"upgrade libpve-storage-perl on the node to 9.1.5 or later",
				storage, node, volid)
		}
		if !known {
			return nil, nil, fmt.Errorf("storage %s of node %s doesn't report the size of %s", storage, node, volid)
		}

		v := &op.VolumeSeen{ID: volid, Size: size, Content: row.Content, Protected: bool(row.Protected)}
		v.BackupOf = backupTypes[row.Subtype]
		v.Damaged = row.Verification.State == "failed"
		if row.CTime != nil {
			v.CTime = max(0, int64(*row.CTime))
		}
		if row.VMID != nil {
			v.VMID = int(*row.VMID)
		}
		return v, rows, nil
	}

	if err := cl.WouldList(ctx, node, storage, name); err != nil {
		v, err := cl.claimedVolume(ctx, node, volid, need, err)
		return v, nil, err
	}
	return nil, rows, nil
}

// WouldList returns an error unless a storage lists volumes of that type, and the reader may see one of that name. Only then
// does a missing row mean a missing volume (pve-storage Storage.pm#check_volume_access).
func (cl *Cluster) WouldList(ctx context.Context, node, storage, name string) error {
	lacks, err := cl.missingPrivileges(ctx, storage, name)
	switch {
	case err != nil:
		return err
	case lacks.Exists():
		return lacksPrivilege("storage %s of node %s does not list %s:%s, but it may be hidden: %s",
			storage, node, storage, name, cl.GrantAdvice(lacks.String()))
	}
	return cl.listsType(ctx, storage, name)
}

// missingPrivileges returns the privileges that the reader lacks to see a volume of that name; empty if it has them.
func (cl *Cluster) missingPrivileges(ctx context.Context, storage, name string) (op.Obstacle, error) {
	var owner int
	var sees bool
	var err error
	parsed := op.ParseVolumeName(name)
	kind, _, inFolder := strings.Cut(name, "/")
	switch {
	case inFolder && kind == "backup":
		owner = parsed.BackupOwner
		if sees, err = cl.SeesBackups(ctx, storage, owner); err != nil || sees {
			return op.Obstacle{}, err
		}
		if owner != 0 {
			return op.Because(rightsToSeeBackups(storage, owner)), nil
		}
	case inFolder && (kind == "iso" || kind == "vztmpl"):
		held, err := cl.ListerRights(ctx, "/storage/"+storage)
		seesImages := held["Datastore.Allocate"] || held["Datastore.AllocateSpace"] || held["Datastore.Audit"]
		if err != nil || seesImages {
			return op.Obstacle{}, err
		}
		return op.Becausef("Datastore.Audit on /storage/%s", storage), nil
	case parsed.DiskOwner != 0:
		owner = parsed.DiskOwner
		if sees, err = cl.seesDisks(ctx, storage, owner); err != nil || sees {
			return op.Obstacle{}, err
		}
		return op.Because(rightsToSeeDisks(storage, owner)), nil
	}

	held, err := cl.ListerRights(ctx, "/storage/"+storage)
	if err != nil || held["Datastore.Allocate"] {
		return op.Obstacle{}, err
	}
	return op.Becausef("Datastore.Allocate on /storage/%s", storage), nil
}

// rightsToSeeDisks names the privileges for seeing the disks of a guest.
func rightsToSeeDisks(storage string, vmid int) string {
	return fmt.Sprintf("Datastore.Audit on /storage/%s and VM.Config.Disk on /vms/%d", storage, vmid)
}

// rightsToSeeBackups names the privileges for seeing the backups of a guest.
func rightsToSeeBackups(storage string, vmid int) string {
	return fmt.Sprintf("Datastore.AllocateSpace on /storage/%s and VM.Backup on /vms/%d", storage, vmid)
}

// SeesBackups reports whether the reader may see the backups of a guest on a storage, or backups without an owner
// if the VMID is 0.
func (cl *Cluster) SeesBackups(ctx context.Context, storage string, vmid int) (bool, error) {
	held, err := cl.ListerRights(ctx, "/storage/"+storage)
	if err != nil || held["Datastore.Allocate"] {
		return held["Datastore.Allocate"], err
	}
	if vmid == 0 || !held["Datastore.AllocateSpace"] {
		return false, nil
	}
	onGuest, err := cl.ListerRights(ctx, "/vms/"+api.FormatVMID(vmid))
	return onGuest["VM.Backup"], err
}

// IsNamedByPlugin reports whether a third-party storage plugin has named a volume by its own rules. Then only a
// full list of the storage shows its owner and its linked clones.
func IsNamedByPlugin(volid string) bool {
	_, name, _ := strings.Cut(volid, ":")
	return op.ParseVolumeName(name).DiskOwner == 0 && !ownerless.MatchString(name)
}

// ClonesOf returns the linked clones of a volume, by the parents in a list.
func ClonesOf(volid string, rows []Volume) []string {
	_, name, _ := strings.Cut(volid, ":")
	base := name[strings.LastIndexByte(name, '/')+1:]
	var users []string
	for _, row := range rows {
		if row.Parent == nil || row.VolID == volid {
			continue
		}
		parent := (*row.Parent)[strings.LastIndexByte(*row.Parent, '/')+1:]
		// Some storages name the base's snapshot.
		parent, _, _ = strings.Cut(parent, "@")
		if parent == base {
			users = append(users, row.VolID)
		}
	}
	return users
}
