package cluster

import (
	"slices"
	"time"
)

// This file records what really happened to guests, volumes, backups, pools and disks, independent of tasks and
// replies.

// EffectKind is the kind of an effect.
type EffectKind string

// The kinds of effects.
const (
	VolumeFreed    EffectKind = "volume-freed"
	ConfigEmptied  EffectKind = "config-emptied"  // only "lock: destroyed" is left
	GuestDestroyed EffectKind = "guest-destroyed" // the config is gone and the VMID is free
	GuestStopped   EffectKind = "guest-stopped"
	GuestReset     EffectKind = "guest-reset"
	GuestStarted   EffectKind = "guest-started"
	GuestPaused    EffectKind = "guest-paused"
	GuestResumed   EffectKind = "guest-resumed" // it was paused

	VolumeSnapshotted     EffectKind = "volume-snapshotted"
	VolumeSnapshotDeleted EffectKind = "volume-snapshot-deleted"
	VolumeRolledBack      EffectKind = "volume-rolled-back"
	SnapshotCreated       EffectKind = "snapshot-created"  // complete
	SnapshotDeleted       EffectKind = "snapshot-deleted"  // gone from the config
	GuestRolledBack       EffectKind = "guest-rolled-back" // the config is the snapshot's

	VolumeDeleted     EffectKind = "volume-deleted" // through the storage, even if a guest uses it
	BackupDeleted     EffectKind = "backup-deleted"
	BackupCreated     EffectKind = "backup-created"
	VolumeOverwritten EffectKind = "volume-overwritten" // by a container template
	GuestOverwritten  EffectKind = "guest-overwritten"  // a restore replaced the config, and the previous guest is lost
	GuestRestored     EffectKind = "guest-restored"     // the guest from the backup exists
	StorageRemoved    EffectKind = "storage-removed"    // from the configuration; its data stays
	PoolDestroyed     EffectKind = "pool-destroyed"
	DiskWiped         EffectKind = "disk-wiped"

	// writ's marks in the notes of guests in its recycle bin.
	GuestSetAside EffectKind = "guest-set-aside"
	GuestKept     EffectKind = "guest-kept"
)

// works maps each effect to the types of tasks that are meant to cause it.
var works = map[EffectKind][]string{
	GuestDestroyed:  {"qmdestroy", "vzdestroy"},
	GuestStopped:    {"qmstop", "vzstop", "qmshutdown", "vzshutdown", "qmreboot", "vzreboot", "qmsuspend"},
	GuestReset:      {"qmreset"},
	GuestStarted:    {"qmstart", "vzstart"},
	GuestPaused:     {"qmpause"},
	GuestResumed:    {"qmresume"},
	SnapshotCreated: {"qmsnapshot", "vzsnapshot"},
	SnapshotDeleted: {"qmdelsnapshot", "vzdelsnapshot"},
	GuestRolledBack: {"qmrollback", "vzrollback"},
	VolumeDeleted:   {"imgdel"},
	BackupDeleted:   {"imgdel"},
	BackupCreated:   {"vzdump"},
	GuestRestored:   {"qmrestore", "vzrestore"},
	PoolDestroyed:   {"zfsremove", "lvmremove", "lvmthinremove", "dirremove"},
	DiskWiped:       {"wipedisk"},
}

// WorkOf returns the effects that are the purpose of a task type.
func WorkOf(taskType string) []EffectKind {
	var kinds []EffectKind
	for k, types := range works {
		if slices.Contains(types, taskType) {
			kinds = append(kinds, k)
		}
	}
	return kinds
}

// Harmless reports whether the effect neither removes anything nor stops a guest.
func (k EffectKind) Harmless() bool {
	switch k { //nolint:exhaustive // all others are harmful
	case GuestStarted, GuestResumed, VolumeSnapshotted, SnapshotCreated, BackupCreated, GuestRestored, GuestSetAside, GuestKept:
		return true
	}
	return false
}

// Effect is one thing that really happened to a guest, a volume, a pool or a disk.
type Effect struct {
	Seq  int        `json:"seq"`
	At   time.Time  `json:"at"` // true time, without the node's skew
	Kind EffectKind `json:"kind"`
	Node string     `json:"node"`
	VMID int        `json:"vmid"`
	// Instance and UUID identify the guest, because VMIDs are reused.
	Instance int    `json:"instance"`
	UUID     string `json:"uuid,omitempty"`
	Name     string `json:"name,omitempty"`
	Volume   string `json:"volume,omitempty"`
	// Snapshot is the name of the snapshot that was created, deleted or rolled back to.
	Snapshot string `json:"snapshot,omitempty"`
	// Device is the disk ("/dev/sdb"), pool ("zfs:tank", "lvmthin:vg1/data") or storage. Name is the serial number of a
	// disk.
	Device string `json:"device,omitempty"`
	// UPID and Auth identify the task. A synchronous call only has Auth, and a control method neither.
	UPID string `json:"upid,omitempty"`
	Auth string `json:"auth,omitempty"`
	// Tag is copied from the request.
	Tag string `json:"tag,omitempty"`
}

// EffectLog lists all effects, oldest first. Callers must hold the clock's mutex.
type EffectLog struct {
	clock *Scheduler
	list  []Effect
}

// NewEffectLog returns an empty log.
func NewEffectLog(c *Scheduler) *EffectLog { return &EffectLog{clock: c} }

// Add sets the effect's number and time and appends it.
func (l *EffectLog) Add(e Effect) {
	e.Seq, e.At = len(l.list)+1, l.clock.Now()
	l.list = append(l.list, e)
}

// After returns the effects after a sequence number.
func (l *EffectLog) After(seq int) []Effect {
	return append([]Effect(nil), l.list[min(seq, len(l.list)):]...)
}
