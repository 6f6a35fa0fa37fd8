package op

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/class"
)

// GuestType is the type of a guest.
type GuestType string

// Proxmox VE's types of guests.
const (
	QEMU GuestType = "qemu"
	LXC  GuestType = "lxc"
)

// Limits of a VMID (Proxmox VE: pve-common JSONSchema.pm, format pve-vmid).
const (
	MinVMID = 100
	MaxVMID = 999_999_999
)

// Guest names a virtual machine or container. It doesn't identify one: Proxmox VE reuses a VMID within seconds after
// its guest is gone.
type Guest struct {
	Type GuestType `json:"type"`
	VMID int       `json:"vmid"`
}

// PoolKind is the kind of a pool on a node's disks.
type PoolKind string

// The kinds of pools that Proxmox VE can remove (pve-storage API2/Disks/*.pm#delete).
const (
	ZFS       PoolKind = "zfs"
	LVM       PoolKind = "lvm"
	LVMThin   PoolKind = "lvmthin"
	Directory PoolKind = "directory"
)

// Pool names a pool on a node's disks: a ZFS pool, an LVM volume group or thin pool, or a mounted directory.
type Pool struct {
	Kind PoolKind `json:"kind"`
	Name string   `json:"name"`
	// VolumeGroup is a thin pool's volume group; empty for other kinds.
	VolumeGroup string `json:"volume_group,omitempty"`
}

func (p Pool) String() string {
	if p.VolumeGroup != "" {
		return fmt.Sprintf("%s pool %s/%s", p.Kind, p.VolumeGroup, p.Name)
	}
	return fmt.Sprintf("%s pool %s", p.Kind, p.Name)
}

// Target is what an operation acts on: a node, and exactly one of the other members. For a guest the node is only a
// hint, because guests migrate and the operation follows them.
type Target struct {
	Node  string `json:"node"`
	Guest *Guest `json:"guest,omitempty"`
	// Volume is the id of a volume or backup: storage:name.
	Volume string `json:"volume,omitempty"`
	Pool   *Pool  `json:"pool,omitempty"`
	// Disk is the device path of a whole disk, which may change at a reboot.
	Disk string `json:"disk,omitempty"`
}

// Equal compares values, not pointers.
func (t Target) Equal(o Target) bool {
	if t.Node != o.Node || t.Volume != o.Volume || t.Disk != o.Disk {
		return false
	}
	return equalPointed(t.Guest, o.Guest) && equalPointed(t.Pool, o.Pool)
}

// Clone returns a deep copy.
func (t Target) Clone() Target {
	t.Guest = CloneOf(t.Guest)
	t.Pool = CloneOf(t.Pool)
	return t
}

func equalPointed[T comparable](a, b *T) bool {
	if a == nil || b == nil {
		return a == b
	}
	return *a == *b
}

// CloneOf returns a pointer to a shallow copy of *p, or nil.
func CloneOf[T any](p *T) *T {
	if p == nil {
		return nil
	}
	return new(*p)
}

// Kind returns the kind of the target, 0 if it names nothing but a node. Intent.Check rejects targets that name several
// things.
func (t Target) Kind() class.Kind {
	switch {
	case t.Guest != nil && t.Guest.Type == LXC:
		return class.Container
	case t.Guest != nil:
		return class.VM
	case t.Volume != "":
		return class.Volume
	case t.Disk != "":
		return class.Disk
	case t.Pool != nil:
		return t.Pool.Kind.target()
	}
	return 0
}

func (k PoolKind) target() class.Kind {
	switch k {
	case ZFS:
		return class.ZFSPool
	case LVM:
		return class.VolumeGroup
	case LVMThin:
		return class.ThinPool
	case Directory:
		return class.Directory
	}
	return 0
}

// PoolKindOf returns the kind of pool that a class has as its target, or "" for other targets.
func PoolKindOf(on class.Kind) PoolKind {
	for _, k := range []PoolKind{ZFS, LVM, LVMThin, Directory} {
		if k.target() == on {
			return k
		}
	}
	return ""
}

// Key returns the lock key of the target: operations with the same key run one after another. Keys of guests and volumes
// exclude the node, because a VMID is unique in its cluster and shared storages have their volumes on every node. All
// pools and disks of a node share a key, because they may be built on each other.
func (t Target) Key() string {
	switch {
	case t.Guest != nil:
		return "guest/" + strconv.Itoa(t.Guest.VMID)
	case t.Volume != "":
		return VolumeKey + t.Volume
	}
	return "node/" + t.Node
}

// String describes the target for people.
func (t Target) String() string {
	switch {
	case t.Guest != nil:
		return fmt.Sprintf("%s %d (node %s)", t.Guest.Type, t.Guest.VMID, t.Node)
	case t.Volume != "":
		return fmt.Sprintf("volume %s (node %s)", t.Volume, t.Node)
	case t.Pool != nil:
		return fmt.Sprintf("%s (node %s)", *t.Pool, t.Node)
	case t.Disk != "":
		return fmt.Sprintf("disk %s (node %s)", t.Disk, t.Node)
	}
	return "node " + t.Node
}

// Storage returns the storage of the target's volume, empty without one.
func (t Target) Storage() string {
	storage, _, _ := strings.Cut(t.Volume, ":")
	return storage
}

func (t Target) check() error {
	if err := CheckNodeName(t.Node); err != nil {
		return FieldErrorf("target.node", "%w", err)
	}

	if t.Guest != nil {
		if err := t.Guest.check(); err != nil {
			return err
		}
	}
	if t.Volume != "" {
		if err := CheckVolumeID(t.Volume); err != nil {
			return FieldErrorf("target.volume", "%w", err)
		}
	}
	if t.Pool != nil {
		if err := t.Pool.check(); err != nil {
			return err
		}
	}
	if t.Disk != "" {
		if err := checkDisk(t.Disk); err != nil {
			return FieldErrorf("target.disk", "%w", err)
		}
	}
	return nil
}

func (g Guest) check() error {
	switch g.Type {
	case QEMU, LXC:
	default:
		return FieldErrorf("target.guest.type", "%q is neither qemu nor lxc", clip(string(g.Type)))
	}

	if g.VMID < MinVMID || g.VMID > MaxVMID {
		return FieldErrorf("target.guest.vmid", "%d is not within %d to %d", g.VMID, MinVMID, MaxVMID)
	}
	return nil
}

func (p Pool) check() error {
	switch p.Kind {
	case ZFS, LVM, LVMThin, Directory:
	default:
		return FieldErrorf("target.pool.kind", "%q is not one of zfs, lvm, lvmthin and directory", clip(string(p.Kind)))
	}
	if err := CheckStorageName(p.Name); err != nil {
		return FieldErrorf("target.pool.name", "%w", err)
	}

	if (p.Kind == LVMThin) != (p.VolumeGroup != "") {
		return FieldErrorf("target.pool.volume_group", "required for thin pools, and not allowed for other kinds")
	}
	if p.VolumeGroup == "" {
		return nil
	}
	if err := CheckStorageName(p.VolumeGroup); err != nil {
		return FieldErrorf("target.pool.volume_group", "%w", err)
	}
	return nil
}

// VolumeKey begins the Key of a volume.
const VolumeKey = "volume/"

// Owner returns the VMID of the guest that the target is, or that a volume is named after; 0 if there is none. Third-party
// storage plugins may name volumes differently.
func (t Target) Owner() int {
	if t.Guest != nil {
		return t.Guest.VMID
	}
	return ParseVolumeID(t.Volume).NamedAfter
}
