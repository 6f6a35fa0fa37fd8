package class

import "slices"

// A Right is a privilege on an object of the host's access control. An attempt's token has only the rights of
// its request.
type Right struct {
	Privilege string
	On        Object
	// When limits the right to a case.
	When Case
	// Why is what fails without it; empty if nearly everything does.
	Why string
}

// Privileges returns the privileges that the requests of all classes require.
func Privileges() []string {
	var all []string
	for _, d := range descriptions {
		for _, r := range d.Rights {
			all = append(all, r.Privilege)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// An Object is what a right applies to.
type Object uint8

// The objects.
const (
	OnGuest          Object = iota + 1 // the target
	OnBackedUp                         // the guest that the backup is of
	OnStorage                          // that of the target
	OnGivenStorage                     // the one that the order names
	OnArchiveStorage                   // that of the archive
	OnRoot                             // "/"
	OnStorages                         // "/storage" itself
	OnBridges                          // all that the service user can pass on
	OnMappings                         // those of the devices in the archive
)

// A Case is when a right is required.
type Case uint8

// The cases.
const (
	Always           Case = iota
	OwnedBackup           // the backup's name contains its guest's VMID, as usual
	StrayBackup           // the backup's name doesn't
	OthersArchive         // the archive is another guest's
	StrayArchive          // the archive's name doesn't contain a VMID
	IfGrantable           // some ops need it, so the token gets it if the service user can grant it
	RemovingStorages      // the op removes the storages on a pool (cleanup_config)
	Starting              // the op starts the guest afterwards (start)
	NewName               // a restore overrides a virtual machine's name
	NewHostname           // a restore overrides a container's hostname
	NewMemory             // a restore overrides the memory
	NewProcessors         // a restore overrides cores or sockets
	RetentionFull         // the guest has as many backups as the storage's retention keeps
)

// A Look is a privilege without which the host hides something that the service reads.
type Look struct {
	Object, Privilege string
	// Must means that ops can't run without the privilege. If Must is false, only some ops are refused or need people.
	Must bool
	Why  string
	// Instead is a privilege that is sufficient, too. Optional.
	Instead string
	// ForPlans means that only plans need the privilege.
	ForPlans bool
}

const seeBackups = "see backups"

var seeDisks = Look{Object: "/vms", Privilege: "VM.Config.Disk", Must: true, Why: "see whether the disks of a guest are there"}

const stopOrStart = "roll a running guest back, or start a guest after a restore or rollback"

var (
	startAfterwards = Right{Privilege: "VM.PowerMgmt", On: OnGuest, When: Starting, Why: stopOrStart}
	// Newer hosts demand changePower for each rollback that stops or starts its guest (qemu-server API2/Qemu.pm#rollback).
	changePower = Right{Privilege: "VM.PowerMgmt", On: OnGuest, When: IfGrantable, Why: stopOrStart}
)
