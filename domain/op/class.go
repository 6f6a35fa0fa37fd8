package op

import (
	"slices"

	"github.com/writ-pve/writ/domain/class"
)

// A Class is the kind of an operation. Package class describes each one.
type Class string

// The classes, for code that is specific to one of them, such as its driver.
const (
	GuestDestroy     Class = "guest-destroy"
	RestoreOverwrite Class = "restore-overwrite"
	SnapshotRollback Class = "snapshot-rollback"
	SnapshotDelete   Class = "snapshot-delete"
	VolumeDelete     Class = "volume-delete"
	BackupDelete     Class = "backup-delete"
	StorageWipe      Class = "storage-wipe"
	GuestStop        Class = "guest-stop"
	GuestShutdown    Class = "guest-shutdown"
	GuestReboot      Class = "guest-reboot"
	GuestReset       Class = "guest-reset"
	GuestStart       Class = "guest-start"
	GuestResume      Class = "guest-resume"
	SnapshotCreate   Class = "snapshot-create"
	BackupCreate     Class = "backup-create"
	BackupOffline    Class = "backup-offline"
	HostCall         Class = "host-call"
	GuestSetAside    Class = "guest-set-aside"
	GuestKeep        Class = "guest-keep"
	BackupProtect    Class = "backup-protect"
	BackupPin        Class = "backup-pin"
	BackupUnpin      Class = "backup-unpin"
)

// Classes returns all classes, in the order of the documentation.
func Classes() []Class {
	names := class.Names()
	all := make([]Class, len(names))
	for i, name := range names {
		all[i] = Class(name)
	}
	return all
}

// Orderable returns the classes that callers can order. Only the request desk orders the others.
func Orderable() []Class {
	return slices.DeleteFunc(Classes(), func(c Class) bool { return c.OrderedBy() != "" })
}

// About returns the description of the class, for questions that don't depend on the target.
func (c Class) About() *class.Description { return c.On(Target{}) }

// Known reports whether the class exists.
func (c Class) Known() bool { return c.About().Name != "" }

// Benign reports whether operations of the class destroy nothing. They may run without a signature if a policy
// rule allows it.
func (c Class) Benign() bool { return c.About().Benign }

// OrderedBy returns the command that leads to such an operation, if callers can't submit it themselves.
func (c Class) OrderedBy() string { return c.About().OrderedBy }

// Recycles reports whether only the request desk orders such operations, for a guest in the recycle bin.
func (c Class) Recycles() bool { return c.OrderedBy() != "" && c.Benign() }

// ChangesPin reports whether the class sets or lifts the temporary protection of a backup.
func (c Class) ChangesPin() bool { return c == BackupPin || c == BackupUnpin }

// ActsOnGuest reports whether the class acts on a guest. The targets of other classes name no guest, because a
// VMID would not identify what they destroy.
func (c Class) ActsOnGuest() bool {
	d := c.About()
	return d.ActsOn(class.VM) || d.ActsOn(class.Container)
}

// On returns the description of the class for a target, which callers must not change. An unknown class acts
// on nothing.
func (c Class) On(t Target) *class.Description { return class.Find(string(c), t.Kind()) }
