// Package inventory reads the nodes, guests, storages, volumes, pools, disks and tasks of a cluster. It changes
// nothing.
//
// The host silently leaves out of its lists what the caller may not see. So nothing counts as absent here
// unless the caller would have seen it. Otherwise a [PrivilegeError] names the missing privilege.
//
// The files volumeuse_*.go find the guests that use a volume, by their configurations and snapshots. Several storages
// may be on the same disks, so a volume can have several names. The host removes a volume without checking who uses
// it.
//
// # When a volume is in use
//
// A volume is in use if a guest refers to it, running or not: as a disk, CD or mount point, or by path. Copies for replication
// are in use, too, and so are volumes whose owner a task has locked. On a storage that isn't shared, only guests of the same node
// count, unless two nodes list the volume with the same size and time. Raw lxc.* options are only read before a wipe, and
// snapshots only of the guest whose number is in the volume's name.
//
// A name can mean another volume on another node, because HA moves a configuration without its disks. So each volume is looked
// for on all running nodes, and must have its configured size within about 4 MiB.
//
// Two storages are one if they share server and export, pool, volume group and thin pool, or folder, or if one folder contains
// the other. ZFS storages on nested datasets share no volumes. If the definitions don't show it, their sizes and the names, sizes
// and times of their volumes decide.
//
// A guest refers to a pool by any path with a ZFS pool's name as a component, any volume of a volume group, /dev/zdN, /dev/dm-N,
// a dm-uuid-LVM link, or the folders of its storages. A link such as by-path doesn't show its disk, so it stops the wipe of every
// single disk.
//
// # The survey
//
// Reading all guests takes many seconds in a large cluster, so its result is used for 30 s, and surveys share their reads
// (mentions.go). A request accepts reads of the last minute. An op in a batch accepts those of the last 15 s that began after the
// batch, so no launch relies on a read from before an approval. Any other op reads again. The last look at the target never
// reuses a read.
package inventory
