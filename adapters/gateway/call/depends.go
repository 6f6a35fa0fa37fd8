package call

import (
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/retention"
)

// The host's page sends every field of a dialog, so some calls can only be judged by what they change.

// A Host shows what a call would change.
type Host interface {
	// Settings returns what a GET of an API path shows the caller, by name. Values that aren't strings are in JSON.
	Settings(path string) (map[string]string, error)
	// AuditedSettings is Settings as if the caller had Sys.Audit on /. The host demands that right to read some settings of the
	// cluster, but not to change them. Verdicts must not quote the values.
	AuditedSettings(path string) (map[string]string, error)
	// ReplicatedConfig returns the configuration at a path if its guest has a replication job, and otherwise nil. The caller may be
	// unable to read it, so verdicts must not quote the values.
	ReplicatedConfig(path string, vmid int) (map[string]string, error)
	// HAConfig returns HA's "resources", "groups" or "rules" by id.
	HAConfig(section string) (map[string]retention.Settings, error)
	// Recycled returns the VMIDs of the guests in the recycle bin.
	Recycled() ([]int, error)
	// Retention returns everything that decides which backups the host prunes.
	Retention() (retention.Cluster, error)
	// RetentionOfPool is Retention if a backup job selects a pool, and empty otherwise.
	RetentionOfPool(pool string) (retention.Cluster, error)
	// HasNoBackups reports whether a storage provably has no backup under any of the VMIDs.
	HasNoBackups(storage string, vmids []int) bool
	// Shelf returns a guest's backups on a storage, as the caller sees them, with their retention on a node.
	Shelf(node, storage string, vmid int) (retention.Shelf, error)
	// BackupTimes returns when the backups on a storage were made, by VMID. It returns false unless it has seen all of them.
	BackupTimes(storage string, vmids []int) (map[int][]time.Time, bool)
	// RunningContainers lists the running containers of a node, or with "" of all nodes. If vmids isn't empty, only those count.
	RunningContainers(node string, vmids []int) ([]op.Target, error)
	// MayReboot reports whether the caller may reboot a guest without approval.
	MayReboot(guest op.Target) (bool, error)
	// MayStop reports whether the caller may stop a guest without approval.
	MayStop(guest op.Target) (bool, error)
	// MayShutDown is like MayStop, but checks a shutdown that ends in a stop after its timeout, as HA's does. It is false for a
	// free VMID.
	MayShutDown(vmid int) (bool, error)
	// BulkGuests returns the listed guests, or without a list all guests, sorted.
	BulkGuests(listed []int) ([]op.Observed, error)
	// MakesGuest reports whether a running task is creating a guest under a free number, for a call that the gateway forwarded.
	// It is false for a live restore: canceling that stops the guest, which loses what it has written.
	MakesGuest(upid string) bool
}

// depends returns a verdict that needs a look at the host. It is a refusal until Depends has replaced it.
func (m matched) depends(judge func(Host) (Verdict, error)) Verdict {
	v := refuse("it depends on what the call changes")
	v.Depends = func(h Host) (Verdict, error) {
		final, err := judge(h)
		final.hasRead = true
		return m.checked(final), err
	}
	return v
}

// final returns the verdict after the look at the host, if it needs one.
func (v Verdict) final(h Host) (Verdict, error) {
	if v.Depends == nil {
		return v, nil
	}
	return v.Depends(h)
}
