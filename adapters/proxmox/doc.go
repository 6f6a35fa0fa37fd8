// Package proxmox carries out ops on a Proxmox VE cluster and reads from it, through its HTTP API.
//
// [New] makes a [Host] from a [Config]. It implements host.Host, and [Host.Executors] returns an executor for each
// class of ops. The files plan*.go find out what an op would remove, what it would leave, and what stops it. The rest
// is done by other packages:
//   - api sends HTTP requests, and only announced ones may change anything, once.
//   - hosttrust decides which certificates the nodes may show.
//   - inventory reads nodes, guests, storages, disks and tasks, and finds what uses a volume.
//   - access computes rights, and makes and revokes the API token of each attempt.
//   - executor launches ops, finds out what an attempt did, and fences requests that may still arrive.
//
// To add a class, describe it in domain/class and add a driver in executor.
//
// Proxmox VE 8.1 and newer are supported. On 6.4 a destroy without the parameter destroy-unreferenced-disks removes more
// than requested.
package proxmox
