package class

// A Condition must be true of a target right before the launch. Otherwise the host would refuse the op, fail
// halfway, or wrongly accept it.
type Condition uint8

// The conditions on a guest.
const (
	Unprotected      Condition = iota + 1
	Unlocked                   // no task holds it, and it is not hibernated
	UnlockedOrAsleep           // no task holds it; it may be hibernated
	Stopped                    // or the op stops it (force)
	Running
	NotRunning
	Asleep              // paused or hibernated
	OutsideHA           // HA could interfere during the op, or later
	NoTemplateToStart   // a template can't be started
	NoTemplateToChange  // a template's snapshots can't be changed
	NoClones            // no linked clones of its disks
	DisksNotShared      // no other guest uses what the op takes from its disks
	StrayDisksBesideOwn // disks outside its configuration are only on storages that it uses
	DisksRemovable      // for containers: the host stops at the first disk that it can't remove
	NotReplicated       // or the op removes its replication jobs (purge)
	DisksInPlace        // the node has its disks, and no other node has volumes with the same names
	DisksComplete       // no disk is missing
	SnapshotNameFree
	AsOrdered      // its configuration is still the one that the order names by digest
	NothingPending // any write to the configuration of a stopped virtual machine applies its pending changes
	IdleInHA       // HA doesn't manage it, or it is stopped and HA leaves it so
)

// The conditions on volumes, pools and disks.
const (
	HoldsNoBackup Condition = iota + 64
	HoldsBackup
	VolumeNotUsed
	BackupUnprotected
	PoolNotUsed
	NoStorageOnPool // or the op removes the storages (cleanup_config)
	DiskNotUsed
	OwnerUnprotected // no protected guest lists it as an unused disk
)
