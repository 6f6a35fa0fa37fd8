package class

var creatingClasses = []*Description{&snapshotCreate, &backupCreate, &backupOffline}

// snapshotCreate never saves a machine's memory.
var snapshotCreate = Description{
	Name:   "snapshot-create",
	Benign: true,
	Requests: map[Kind]Request{
		VM: {
			Method: "POST", Path: "/nodes/{node}/qemu/{vmid}/snapshot",
			Must: map[string]string{"snapname": "{snapshot}"}, Task: "qmsnapshot",
		},
		Container: {
			Method: "POST", Path: "/nodes/{node}/lxc/{vmid}/snapshot",
			Must: map[string]string{"snapname": "{snapshot}"}, Task: "vzsnapshot",
		},
	},
	Params:        []Param{{Name: "snapshot", Required: true}},
	Needs:         []Condition{Unlocked, NoTemplateToChange, SnapshotNameFree},
	ChangesConfig: true,
	Rights:        []Right{{Privilege: "VM.Snapshot", On: OnGuest}},
	Order:         "Make", Outcome: "made", Part: "snapshot",
}

// backupCreate backs up a running guest and keeps earlier backups. The default mode could stop the guest, and
// without remove=0 the host may delete backups.
var backupCreate = Description{
	Name:     "backup-create",
	Benign:   true,
	Requests: map[Kind]Request{VM: vzdump, Container: vzdump},
	Params:   []Param{{Name: "storage", Required: true}},
	Needs:    []Condition{Unlocked},
	Rights:   backupRights,
	Looks:    backupLooks,
	Order:    "Make", Outcome: "made", Part: "backup",
}

// backupOffline shuts a running guest down for its backup. The host starts a virtual machine again as soon as the
// backup has begun, and a container at its end, even if the backup fails (pve-manager VZDump.pm#exec_backup_task).
var backupOffline = Description{
	Name:     "backup-offline",
	Requests: map[Kind]Request{VM: vzdumpOffline, Container: vzdumpOffline},
	Params:   []Param{{Name: "storage", Required: true}},
	Needs:    []Condition{Unlocked, OutsideHA, Running},
	Stops:    "is shut down for the backup, and started again",
	Rights:   backupRights,
	Looks:    backupLooks,
	Order:    "Shut down and back up", Outcome: "backed up", Button: "Backup", Verb: "shut down and back up",
	Headline: "SHUT DOWN FOR A BACKUP {target}",
	Losses:   []string{"its work in progress; the guest is started again"},
}

var (
	backupRights = []Right{
		{Privilege: "VM.Backup", On: OnGuest},
		{Privilege: "Datastore.AllocateSpace", On: OnGivenStorage},
		{Privilege: "Datastore.Allocate", On: OnGivenStorage, When: RetentionFull, Why: "make a backup when the retention is full"},
	}
	// keepsAll lifts the limit at which the host refuses a backup with remove=0. It needs a further right.
	keepsAll = map[string]string{"prune-backups": "keep-all=1"}

	backupLooks = []Look{
		{Object: "/vms", Privilege: "VM.Backup", Why: seeBackups},
		{Object: "/storage", Privilege: "Datastore.AllocateSpace", Why: seeBackups, Instead: "Datastore.Allocate"},
	}
)

var vzdump = Request{
	Method: "POST", Path: "/nodes/{node}/vzdump",
	Must: map[string]string{"vmid": "{vmid}", "storage": "{storage}", "mode": "snapshot", "remove": "0"},
	May:  keepsAll, Task: "vzdump",
}

// vzdumpOffline has the compression and notes that Proxmox VE's own page proposes.
var vzdumpOffline = Request{
	Method: "POST", Path: "/nodes/{node}/vzdump",
	Must: map[string]string{
		"vmid": "{vmid}", "storage": "{storage}", "mode": "stop", "remove": "0", "compress": "zstd",
		"notes-template": "{{guestname}}",
	},
	May: keepsAll, Task: "vzdump",
}
