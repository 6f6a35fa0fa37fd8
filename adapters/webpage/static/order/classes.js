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
  {"name":"guest-set-aside","benign":true,"on":["qemu","lxc"],"params":[{"name":"set_aside","required":true},{"name":"digest","required":true},{"name":"day","required":true}],"order":"Into the recycle bin","outcome":"into the recycle bin","headline":"","losses":[]},
  {"name":"guest-keep","benign":true,"on":["qemu","lxc"],"params":[{"name":"set_aside","required":true},{"name":"digest","required":true},{"name":"leave_protected"},{"name":"autostart"}],"order":"Keep","outcome":"kept","headline":"","losses":[]},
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
  set_aside: { is: "text", doc: "guest-set-aside, guest-keep: the guest's stay in the recycle bin." },
  digest: { is: "text", doc: "guest-set-aside, guest-keep: the digest of the configuration to change." },
  day: { is: "text", doc: "guest-set-aside: the day on which the guest may be destroyed." },
  leave_protected: { is: "truth", doc: "guest-keep: leave the guest's protection as it is, because people have changed it." },
  autostart: { is: "truth", doc: "guest-keep: turn autostart on, although the guest's notes don't say that it was on." },
};
