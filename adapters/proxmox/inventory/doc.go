// Package inventory reads the nodes, guests, storages, volumes, pools, disks and tasks of a cluster. It changes
// nothing.
//
// The host silently leaves out of its lists what the caller may not see. So nothing counts as absent here
// unless the caller would have seen it. Otherwise a [PrivilegeError] names the missing privilege.
package inventory
