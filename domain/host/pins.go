package host

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// A PinReader reads what the recycle bin needs to protect its guests' earlier backups.
type PinReader interface {
	// CheckPinRights returns why writ can't pin backups, or nil.
	CheckPinRights(ctx context.Context) error
	// BackupPlaces returns all places that can hold backups.
	BackupPlaces(ctx context.Context) ([]BackupPlace, error)
	// ListBackups lists a VMID's backups in a place, or all of them if the VMID is 0. A place that no longer exists has none. If the
	// storage doesn't answer, the error is a SilentStorageError.
	ListBackups(ctx context.Context, at BackupPlace, vmid int) (BackupList, error)
	// ReadPinNotes reads the notes of a backup.
	ReadPinNotes(ctx context.Context, backup op.Target) (PinNotes, error)
}

// A SilentStorageError means that a storage on a node hasn't answered. That concerns all of its guests, and each further read would hold
// one of the node's workers for as long.
type SilentStorageError struct{ Cause error }

func (e SilentStorageError) Error() string { return e.Cause.Error() }

// Unwrap returns the cause.
func (e SilentStorageError) Unwrap() error { return e.Cause }

// PinNotes is what a backup's notes mean for its pin.
type PinNotes struct {
	// HasLine means that they have the line of this installation's pin.
	HasLine bool
	// Unwritable says why the host will probably refuse to write them back; nil if nothing suggests that.
	Unwritable error
}

// A BackupPlace is a storage on a node. If the storage is shared, any other node will do.
type BackupPlace struct {
	Node    string `json:"node"`
	Storage string `json:"storage"`
}

// A BackupList has the backups in one place, the newest first.
type BackupList struct {
	Backups []ListedBackup
	// MaxProtected is how many backups of a guest can be protected there; negative if there is no limit.
	MaxProtected int
}

// A ListedBackup is a row of a BackupList.
type ListedBackup struct {
	Target    op.Target
	Guest     op.Guest
	Began     time.Time // by the clock of the node that made it
	Protected bool
	// Pinnable means that a job can prune it, and that the host can describe it.
	Pinnable bool
}
