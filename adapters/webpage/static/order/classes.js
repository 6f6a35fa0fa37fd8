// What each class of order is. It is made of the program's own description:
// go test ./cmd/writ/browser -run EveryClass -update

export const classes = [
  {"name":"guest-destroy","on":["qemu","lxc"],"params":[{"name":"purge","loss":"its places in backup jobs, replication and HA (purge)"},{"name":"force","on":["lxc"],"loss":"whatever it is doing: a running container is stopped first (force)"},{"name":"destroy_unreferenced_disks","loss":"disks that its configuration does not name, as far as they are listed here (destroy_unreferenced_disks)"}],"order":"Destroy","outcome":"destroyed","headline":"DESTROY {target}","losses":["its configuration and snapshots","{volumes}"],"takes":true},
  {"name":"restore-overwrite","on":["qemu","lxc"],"params":[{"name":"archive","required":true},{"name":"storage","on":["qemu"]},{"name":"storage","required":true,"on":["lxc"]},{"name":"unique"}],"expects":"archive","order":"Replace","outcome":"replaced","headline":"RESTORE A BACKUP OVER {target}","losses":["its configuration and snapshots","{volumes}","all of this even if the restore of {archive} fails half-way"],"takes":true,"restores":true},
  {"name":"snapshot-rollback","on":["qemu","lxc"],"params":[{"name":"snapshot","required":true}],"expects":"snapshot","order":"Roll back","outcome":"rolled back","headline":"ROLL BACK to snapshot {snapshot}: {target}","losses":["everything written to its disks, and every change of its configuration, since snapshot {snapshot}","whatever it is doing: a running guest is stopped first, as by pulling the plug"],"takes":true},
  {"name":"snapshot-delete","on":["qemu","lxc"],"params":[{"name":"snapshot","required":true}],"expects":"snapshot","order":"Delete","outcome":"deleted","part":"snapshot","headline":"DELETE SNAPSHOT {snapshot} of {target}","losses":["the way back to snapshot {snapshot}"],"takes":true},
  {"name":"volume-delete","on":["volume"],"params":[],"expects":"volume","order":"Delete","outcome":"deleted","headline":"DELETE {target}","losses":["volume {volume} with all that is on it; the host does not ask whether something uses it"],"takes":true},
  {"name":"backup-delete","on":["volume"],"params":[],"expects":"volume","order":"Delete","outcome":"deleted","headline":"DELETE BACKUP {volume} (node {node})","losses":["backup {volume}, with its notes and log"],"takes":true},
  {"name":"storage-wipe","on":["zfs","lvm","lvmthin","directory"],"params":[{"name":"cleanup_disks","loss":"what else is on the disks that it lies on: they are wiped (cleanup_disks)"},{"name":"cleanup_config","loss":"the storages defined on it (cleanup_config)"}],"expects":"pool","order":"Wipe","outcome":"wiped","headline":"WIPE {target}","losses":["everything on {pool}"],"takes":true},
  {"name":"storage-wipe","on":["disk"],"params":[],"expects":"disk","order":"Wipe","outcome":"wiped","headline":"WIPE {target}","losses":["everything on {disk}"],"takes":true},
  {"name":"guest-stop","on":["qemu","lxc"],"params":[{"name":"overrule_shutdown","loss":"a shutdown that is under way: it is broken off (overrule_shutdown)"}],"run":true,"order":"Stop","outcome":"stopped","headline":"STOP (as by pulling the plug) {target}","losses":["whatever it is doing, and what it has not written to its disks yet"]},
  {"name":"guest-shutdown","on":["qemu","lxc"],"params":[{"name":"timeout"},{"name":"force_stop","loss":"what it has not written to its disks by then: it is stopped as by pulling the plug (force_stop)"}],"run":true,"order":"Shut down","outcome":"shut down","headline":"SHUT DOWN {target}","losses":["whatever it is doing{grace}"]},
  {"name":"guest-reboot","on":["qemu","lxc"],"params":[{"name":"timeout"}],"run":true,"order":"Reboot","outcome":"rebooted","headline":"REBOOT {target}","losses":["whatever it is doing{grace}"]},
  {"name":"guest-reset","on":["qemu"],"params":[],"run":true,"order":"Reset","outcome":"reset","headline":"RESET (as by pressing the button) {target}","losses":["whatever it is doing, and what it has not written to its disks yet"]},
  {"name":"guest-start","benign":true,"on":["qemu","lxc"],"params":[],"order":"Start","outcome":"started","headline":"","losses":[]},
  {"name":"guest-resume","benign":true,"on":["qemu"],"params":[],"order":"Resume","outcome":"resumed","headline":"","losses":[]},
  {"name":"snapshot-create","benign":true,"on":["qemu","lxc"],"params":[{"name":"snapshot","required":true}],"order":"Make","outcome":"made","part":"snapshot","headline":"","losses":[]},
  {"name":"backup-create","benign":true,"on":["qemu","lxc"],"params":[{"name":"storage","required":true}],"order":"Make","outcome":"made","part":"backup","headline":"","losses":[]},
  {"name":"backup-offline","on":["qemu","lxc"],"params":[{"name":"storage","required":true}],"run":true,"order":"Shut down and back up","outcome":"backed up","headline":"SHUT DOWN FOR A BACKUP {target}","losses":["whatever it is doing; it is started again"]},
  {"name":"host-call","on":[],"params":[{"name":"call","required":true},{"name":"caller","required":true},{"name":"form"},{"name":"old"}],"order":"Carry out","outcome":"carried out","headline":"","losses":[]},
  {"name":"guest-set-aside","benign":true,"on":["qemu","lxc"],"params":[{"name":"set_aside","required":true},{"name":"digest","required":true},{"name":"day","required":true}],"order":"Into the recycle bin","outcome":"into the recycle bin","headline":"","losses":[]},
  {"name":"guest-keep","benign":true,"on":["qemu","lxc"],"params":[{"name":"set_aside","required":true},{"name":"digest","required":true},{"name":"leave_protected"},{"name":"autostart"}],"order":"Keep","outcome":"kept","headline":"","losses":[]},
];

// The calls that people can approve as a host-call.
export const calls = [
  {"headline":"ADD A BACKUP JOB that deletes backups","losses":["older backups of its guests: each run deletes those that the job's retention, or else its storage's, doesn't keep"],"may":null,"method":"POST","must":null,"open":true,"path":"/cluster/backup","title":"Add a backup job"},
  {"headline":"CHANGE BACKUP JOB {id}","losses":["older backups of its guests: each run deletes those that the job's retention, or else its storage's, doesn't keep"],"may":null,"method":"PUT","must":null,"open":true,"path":"/cluster/backup/{id}","title":"Change backup job {id}"},
  {"headline":"ADD STORAGE {storage} with a retention","losses":["older backups on it: after each backup, the host deletes those of that guest that the retention doesn't keep"],"may":null,"method":"POST","must":null,"open":true,"path":"/storage","title":"Add storage {storage}"},
  {"headline":"CHANGE THE RETENTION of storage {storage}","losses":["older backups on it: after each backup, the host deletes those of that guest that the retention doesn't keep"],"may":null,"method":"PUT","must":null,"open":true,"path":"/storage/{storage}","title":"Change the retention of storage {storage}"},
  {"headline":"REMOVE STORAGE {storage} from the cluster","losses":["access to all disks and backups on it: the data stays, but guests with disks there no longer start","its password, permissions and encryption key: encrypted backups can't be read without a copy of that key"],"may":null,"method":"DELETE","must":null,"open":false,"path":"/storage/{storage}","title":"Remove storage {storage}"},
  {"headline":"REMOVE THE PROTECTION of {target}","losses":["the guest and its disks: the host no longer refuses to destroy them"],"may":{"background_delay":"","delete":"protection","protection":"0"},"method":"PUT","must":null,"open":false,"path":"/nodes/{node}/qemu/{vmid}/config","title":"Remove the protection of guest {vmid}"},
  {"headline":"REMOVE THE PROTECTION of {target}","losses":["the guest and its disks: the host no longer refuses to destroy them"],"may":{"background_delay":"","delete":"protection","protection":"0"},"method":"POST","must":null,"open":false,"path":"/nodes/{node}/qemu/{vmid}/config","title":"Remove the protection of guest {vmid}"},
  {"headline":"REMOVE THE PROTECTION of {target}","losses":["the guest and its disks: the host no longer refuses to destroy them"],"may":{"background_delay":"","delete":"protection","protection":"0"},"method":"PUT","must":null,"open":false,"path":"/nodes/{node}/lxc/{vmid}/config","title":"Remove the protection of guest {vmid}"},
  {"headline":"REMOVE THE PROTECTION of backup {volume} (node {node})","losses":["this backup: the host may prune it after the next one, without asking"],"may":null,"method":"PUT","must":{"protected":"0"},"open":false,"path":"/nodes/{node}/storage/{storage}/content/{volume}","title":"Remove the protection of backup {volume}"},
  {"headline":"REASSIGN DISK {disk} of {target} to guest {target-vmid}","losses":["the disk: its present guest loses it, and it is destroyed when guest {target-vmid} is"],"may":{"target-digest":"","target-disk":""},"method":"POST","must":{"disk":"","target-vmid":""},"open":false,"path":"/nodes/{node}/qemu/{vmid}/move_disk","title":"Reassign disk {disk} of guest {vmid} to guest {target-vmid}"},
  {"headline":"REASSIGN DISK {volume} of {target} to guest {target-vmid}","losses":["the disk: its present guest loses it, and it is destroyed when guest {target-vmid} is"],"may":{"target-digest":"","target-volume":""},"method":"POST","must":{"target-vmid":"","volume":""},"open":false,"path":"/nodes/{node}/lxc/{vmid}/move_volume","title":"Reassign disk {volume} of guest {vmid} to guest {target-vmid}"},
  {"headline":"REBOOT NODE {node}","losses":["whatever its guests are doing: they are shut down, and only those that start at boot come back"],"may":null,"method":"POST","must":{"command":"reboot"},"open":false,"path":"/nodes/{node}/status","title":"Reboot node {node}"},
  {"headline":"RESTART {target} to migrate it","losses":["whatever it is doing: it is shut down, and started on the other node"],"may":null,"method":"POST","must":null,"open":true,"path":"/nodes/{node}/lxc/{vmid}/migrate","title":"Migrate container {vmid} with a restart"},
  {"headline":"RESTART CONTAINERS to migrate the guests of node {node}","losses":["whatever the running containers are doing: each is shut down, and started on the other node"],"may":null,"method":"POST","must":null,"open":true,"path":"/nodes/{node}/migrateall","title":"Migrate the guests of node {node}"},
  {"headline":"RESTART CONTAINERS to migrate several guests","losses":["whatever the running containers are doing: each is shut down, and started on the other node"],"may":null,"method":"POST","must":null,"open":true,"path":"/cluster/bulk-action/guest/migrate","title":"Migrate several guests"},
];

// What each parameter is, and what the command line says of it.
export const parameters = {
  purge: { is: "truth", doc: "guest-destroy: also remove the guest from backup jobs, replication jobs and HA." },
  force: { is: "truth", doc: "guest-destroy of a container: stop it first." },
  destroy_unreferenced_disks: { is: "truth", doc: "guest-destroy: also destroy disks that have the guest's number but are not in its configuration." },
  force_stop: { is: "truth", doc: "guest-shutdown: force the guest to stop if it does not shut down in time." },
  overrule_shutdown: { is: "truth", doc: "guest-stop: abort a running shutdown." },
  snapshot: { is: "text", doc: "snapshot-rollback, snapshot-delete, snapshot-create: the snapshot's name." },
  archive: { is: "text", doc: "restore-overwrite: the volume id of the backup." },
  storage: { is: "text", doc: "restore-overwrite: the storage for the volumes (default for a virtual machine: where each one was); backup-create, backup-offline: the storage for the backup." },
  unique: { is: "truth", doc: "restore-overwrite: give the guest a new identity and new MAC addresses." },
  timeout: { is: "whole", doc: "guest-shutdown, guest-reboot: seconds that the guest has to shut down." },
  cleanup_disks: { is: "truth", doc: "storage-wipe of a pool: also wipe its disks." },
  cleanup_config: { is: "truth", doc: "storage-wipe of a pool: also remove the storages defined on it." },
  call: { is: "text", doc: "host-call: the method and path of the call." },
  form: { is: "text", doc: "host-call: the call's parameters, URL-encoded and sorted by name." },
  old: { is: "text", doc: "host-call: the values that the host must still have, encoded like form." },
  caller: { is: "text", doc: "host-call: the user or token of the host that sends the call." },
  set_aside: { is: "text", doc: "guest-set-aside, guest-keep: the guest's stay in the recycle bin." },
  digest: { is: "text", doc: "guest-set-aside, guest-keep: the digest of the configuration to change." },
  day: { is: "text", doc: "guest-set-aside: the day on which the guest may be destroyed." },
  leave_protected: { is: "truth", doc: "guest-keep: leave the guest's protection as it is, because people have changed it." },
  autostart: { is: "truth", doc: "guest-keep: turn autostart on, although the guest's notes don't say that it was on." },
};
