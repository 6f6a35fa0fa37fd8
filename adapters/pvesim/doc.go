// Package pvesim simulates a Proxmox VE 9.2 cluster in memory for tests and demos: its HTTP API, and tasks that take
// time, fail or stop halfway as on real nodes. It imports nothing else of this module.
//
// [Sim.Serve] takes a request and answers it through a callback, and [Sim.Do] waits for the answer. Neither needs a
// socket. [Sim.Handler] and [Sim.Start] add pveproxy's HTTP behaviour: error texts in the reason phrase, connections
// closed after errors, and empty bodies with 401, 595 and 596.
//
// A Sim is deterministic. One mutex guards everything, time comes from the given clock, and random values from one seed.
// Tasks run in named stages. A [cluster.Fault] holds, delays, fails or kills a task before a stage, or holds, loses or changes a
// request.
//
// [Sim.Effects] lists what really happened to guests, volumes, backups, pools and disks, whatever tasks and replies say.
// Tests use it to check that something happened at most once.
//
// How to set up some cases:
//   - two storages with the same volumes: give both the same Path, Server and Export, Pool, or VG and ThinPool, or On for
//     other types
//   - volumes with a plugin's names: a Type that Proxmox VE doesn't have, such as "linstor", and Volume.VMID as owner
//   - a disk that a destroy leaves behind: [Sim.EditStorage] with Disabled or Offline, or [FaultVolumeStuck]
//   - a removal that fails after the volume's snapshots are gone: [cluster.VolumeBusy] on LVM-thin, ZFS or RBD
//   - ZFS: [Sim.AddZFS]; a hold: [cluster.SnapshotHeld]; a pool that isn't imported: [Sim.EditStorage] with Offline
//   - an NFS server that doesn't answer: [Sim.EditStorage] with Silent
//   - thin volumes that no storage lists: [Sim.AddDiskPool] with Volumes and Used
//   - a full /etc/pve/user.cfg: [Sim.FillUserConfig]
//   - a listed task that never began: [FaultNoWorker]
//   - a request that arrives after its client has gone: [FaultHold] at [PointArrival] with ClientGone and Delay
//   - machines without smbios1 or vmgenid: [Guest] Config with an empty text for the key
//   - guests of a node that is off: [NodeControl] Up
//
// The packages build on each other in this order: cluster, storage, guest. This one joins them and adds
// methods for tests, which act at once like another administrator, in *control.go and as HTTP below /sim/. All
// methods may be called concurrently.
package pvesim
