// Package inventory reads the nodes, guests, storages, volumes, pools, disks and tasks of a cluster. It changes
// nothing.
//
// The host silently leaves out of its lists what the caller may not see. So nothing counts as absent here
// unless the caller would have seen it. Otherwise a [PrivilegeError] names the missing privilege.
//
// The files volumeuse_*.go find the guests that use a volume, by their configurations and snapshots. Several storages
// may be on the same disks, so a volume can have several names. The host removes a volume without checking who uses
// it.
package inventory
