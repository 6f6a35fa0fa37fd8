package class

var storageClasses = []*Description{&volumeDelete, &backupDelete, &poolWipe, &diskWipe}

// volumeDelete deletes a volume. The host would also delete the disk of a running, protected guest.
var volumeDelete = Description{
	Name:     "volume-delete",
	Requests: map[Kind]Request{Volume: contentDelete},
	Expects:  VolumeThere,
	Needs:    []Condition{HoldsNoBackup, VolumeNotUsed, BackupUnprotected, OwnerUnprotected},
	Takes:    TakesVolume,
	Rights:   []Right{{Privilege: "Datastore.Allocate", On: OnStorage}},
	Looks:    []Look{seeDisks},
	Order:    "Delete", Outcome: "deleted", Button: "Remove",
	Headline: "DELETE {target}",
	Losses:   []string{"volume {volume} with all that is on it; the host does not ask whether something uses it"},
}

var backupDelete = Description{
	Name:     "backup-delete",
	Requests: map[Kind]Request{Volume: contentDelete},
	Expects:  VolumeThere,
	Needs:    []Condition{HoldsBackup, VolumeNotUsed, BackupUnprotected},
	Takes:    TakesVolume,
	// If the backup's guest is known, Datastore.Allocate isn't required.
	Rights: []Right{
		{Privilege: "Datastore.AllocateSpace", On: OnStorage, When: OwnedBackup},
		{Privilege: "VM.Backup", On: OnBackedUp, When: OwnedBackup},
		{Privilege: "Datastore.Allocate", On: OnStorage, When: StrayBackup, Why: "delete backups whose names tell no guest"},
	},
	Looks: []Look{
		{Object: "/vms", Privilege: "VM.Backup", Must: true, Why: seeBackups},
		{Object: "/storage", Privilege: "Datastore.AllocateSpace", Must: true, Why: seeBackups, Instead: "Datastore.Allocate"},
	},
	Order: "Delete", Outcome: "deleted", Button: "Remove",
	Headline: "DELETE BACKUP {volume} (node {node})",
	Losses:   []string{"backup {volume}, with its notes and log"},
}

var contentDelete = Request{Method: "DELETE", Path: "/nodes/{node}/storage/{storage}/content/{volume}", Task: "imgdel"}

// poolWipe is storage-wipe for a pool: it destroys the pool with everything on it.
var poolWipe = Description{
	Name: "storage-wipe",
	Requests: map[Kind]Request{
		ZFSPool:     poolDelete("zfs", "zfsremove", nil),
		VolumeGroup: poolDelete("lvm", "lvmremove", nil),
		ThinPool:    poolDelete("lvmthin", "lvmthinremove", map[string]string{"volume-group": "{volume_group}"}),
		Directory:   poolDelete("directory", "dirremove", nil),
	},
	Params: []Param{
		{Name: "cleanup_disks", Loss: "what else is on the disks that it lies on: they are wiped (cleanup_disks)"},
		{Name: "cleanup_config", Loss: "the storages defined on it (cleanup_config)"},
	},
	Expects: PoolThere,
	Needs:   []Condition{PoolNotUsed, NoStorageOnPool},
	Takes:   TakesPool,
	Rights: []Right{
		{Privilege: "Sys.Modify", On: OnRoot},
		{Privilege: "Datastore.Allocate", On: OnStorages, When: RemovingStorages, Why: "remove the storages on a pool with it"},
	},
	Looks: []Look{{Object: "/storage", Privilege: "Datastore.Allocate", Why: "see all that lies on a pool", ForPlans: true}},
	Order: "Wipe", Outcome: "wiped", Button: "Remove",
	Headline: "WIPE {target}",
	Losses:   []string{"everything on {pool}{unmounted}"},
}

func poolDelete(kind, task string, must map[string]string) Request {
	return Request{
		Method: "DELETE", Path: "/nodes/{node}/disks/" + kind + "/{pool}", Must: must,
		May:  map[string]string{"cleanup-config": "{cleanup_config}", "cleanup-disks": "{cleanup_disks}"},
		Task: task,
	}
}

// diskWipe is storage-wipe for a whole disk. The host erases the signatures of the disk and its partitions,
// and overwrites the first 200 MiB. Only root@pam may do so, with a ticket (pve-storage API2/Disks.pm:
// wipedisk has no permissions), so no token has the right.
var diskWipe = Description{
	Name: "storage-wipe",
	Requests: map[Kind]Request{
		Disk: {Method: "PUT", Path: "/nodes/{node}/disks/wipedisk", Must: map[string]string{"disk": "{disk}"}, Task: "wipedisk"},
	},
	Expects: DiskThere,
	Needs:   []Condition{DiskNotUsed},
	Takes:   TakesContent,
	Order:   "Wipe", Outcome: "wiped", Button: "Remove",
	Headline: "WIPE {target}",
	Losses:   []string{"everything on {disk}"},
}
