package class

// A Kind is a kind of target.
type Kind uint8

// The kinds.
const (
	VM        Kind = iota + 1 // a virtual machine (qemu)
	Container                 // (lxc)
	Volume                    // a volume or backup on a storage
	ZFSPool
	VolumeGroup // of LVM, with all its volumes
	ThinPool    // in a volume group
	Directory   // a file system that is mounted as a directory
	Disk        // a whole disk
)

func (k Kind) String() string {
	switch k {
	case VM:
		return "virtual machine (qemu)"
	case Container:
		return "container (lxc)"
	case Volume:
		return "volume"
	case ZFSPool:
		return "ZFS pool"
	case VolumeGroup:
		return "volume group"
	case ThinPool:
		return "thin pool"
	case Directory:
		return "directory"
	case Disk:
		return "disk"
	}
	return "no target"
}

// IsGuest reports whether it is a virtual machine or container.
func (k Kind) IsGuest() bool { return k == VM || k == Container }

// IsPool reports whether it is a pool on the disks of a node.
func (k Kind) IsPool() bool {
	switch k { //nolint:exhaustive // the other kinds aren't pools
	case ZFSPool, VolumeGroup, ThinPool, Directory:
		return true
	}
	return false
}

// A Subject is what an op acts on besides a guest, or instead of one. Names of subjects are reused, so
// signers also expect what distinguishes them.
type Subject uint8

// The subjects.
const (
	NoSubject     Subject = iota
	SnapshotThere         // the op's snapshot
	ArchiveThere          // the backup that is restored
	VolumeThere           // the volume or backup that is deleted
	PoolThere             // the pool that is taken down
	DiskThere             // the disk that is wiped
)

// A Loss is what an op destroys.
type Loss uint8

// The losses.
const (
	TakesNothing        Loss = iota
	TakesGuest               // with its volumes, snapshots and rights
	TakesGuestByRestore      // the guest; its replacement keeps its rights, jobs and pools
	TakesSince               // all changes to a guest since a snapshot
	TakesSnapshot
	TakesVolume
	TakesPool
	TakesContent // the content of a disk
)

// Whole reports whether nothing remains by which the target could be identified.
func (l Loss) Whole() bool {
	switch l {
	case TakesGuest, TakesGuestByRestore, TakesVolume, TakesPool:
		return true
	case TakesNothing, TakesSince, TakesSnapshot, TakesContent:
	}
	return false
}
