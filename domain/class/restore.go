package class

// restoreOverwrite replaces the guest that has the VMID by a backup. The old guest is lost early, even if the
// restore fails.
var restoreOverwrite = Description{
	Name: "restore-overwrite",
	Requests: map[Kind]Request{
		// The worker checks the protection again after it has set "lock: create", which prevents changes
		// (qemu-server API2/Qemu.pm#create_vm).
		VM: {
			Method: "POST", Path: "/nodes/{node}/qemu",
			Must: map[string]string{"vmid": "{vmid}", "force": "1", "archive": "{archive}"},
			May: map[string]string{
				"storage": "{storage}", "unique": "{unique}", "start": "{start}",
				"allow-identity-mismatch": "{allow_identity_mismatch}", "bwlimit": "{bwlimit}",
				"name": "{guest_name}", "memory": "{memory}", "cores": "{cores}", "sockets": "{sockets}",
			},
			Task: "qmrestore", Protection: Respected,
		},
		// The protection is only checked before the worker waits for the lock and reads storages
		// (pve-container API2/LXC.pm#create_vm).
		Container: {
			Method: "POST", Path: "/nodes/{node}/lxc",
			Must: map[string]string{"vmid": "{vmid}", "force": "1", "storage": "{storage}", "ostemplate": "{archive}", "restore": "1"},
			May: map[string]string{
				"unique": "{unique}", "start": "{start}", "allow-identity-mismatch": "{allow_identity_mismatch}", "bwlimit": "{bwlimit}",
				"hostname": "{guest_name}", "memory": "{memory}", "cores": "{cores}", "unprivileged": "{unprivileged}",
			},
			Task: "vzrestore", Protection: ReadEarly,
		},
	},
	Params: []Param{
		{Name: "archive", Required: true},
		// By default, each disk of a machine goes to the storage that it was on. A container's volumes would
		// move to the storage named local (pve-container API2/LXC.pm#create_vm), so signers choose.
		{Name: "storage", On: []Kind{VM}},
		{Name: "storage", On: []Kind{Container}, Required: true},
		{Name: "unique"},
		{Name: "start"},
		{Name: "allow_identity_mismatch"},
		{Name: "bwlimit"},
		{Name: "guest_name"},
		{Name: "memory"},
		{Name: "cores"},
		{Name: "sockets", On: []Kind{VM}},
		{Name: "unprivileged", On: []Kind{Container}},
	},
	Expects:       ArchiveThere,
	Needs:         []Condition{Unprotected, Unlocked, Stopped, IdleInHA, NoClones, DisksNotShared, DisksRemovable, DisksInPlace},
	Takes:         TakesGuestByRestore,
	ChangesConfig: true,
	// Reading a backup requires VM.Allocate on the restored guest if the backup is its own, and otherwise
	// VM.Backup on the backup's guest. If the name doesn't show the guest, it requires Datastore.Allocate
	// (pve-storage Storage.pm#check_volume_access).
	Rights: []Right{
		{Privilege: "VM.Allocate", On: OnGuest},
		{Privilege: "Datastore.AllocateSpace", On: OnGivenStorage}, // or on those in the archive
		{Privilege: "Datastore.AllocateSpace", On: OnArchiveStorage, When: OthersArchive},
		{Privilege: "VM.Backup", On: OnBackedUp, When: OthersArchive, Why: "restore the backup of another guest"},
		{Privilege: "Datastore.Allocate", On: OnArchiveStorage, When: StrayArchive},
		{Privilege: "SDN.Use", On: OnBridges, When: IfGrantable, Why: "restore guests with network interfaces"},
		{Privilege: "Mapping.Use", On: OnMappings, When: IfGrantable, Why: "restore guests with mapped devices"},
		startAfterwards,
		{Privilege: "VM.Config.Options", On: OnGuest, When: NewName, Why: "restore a virtual machine under another name"},
		{Privilege: "VM.Config.Network", On: OnGuest, When: NewHostname, Why: "restore a container under another hostname"},
		{Privilege: "VM.Config.Memory", On: OnGuest, When: NewMemory, Why: "restore a guest with another amount of memory"},
		{Privilege: "VM.Config.CPU", On: OnGuest, When: NewProcessors, Why: "restore a guest with other cores or sockets"},
	},
	Looks: []Look{
		seeDisks,
		{Object: "/vms", Privilege: "VM.Backup", Must: true, Why: seeBackups},
		{Object: "/storage", Privilege: "Datastore.AllocateSpace", Must: true, Why: seeBackups, Instead: "Datastore.Allocate"},
	},
	Order: "Replace", Outcome: "replaced", Button: "Restore", Verb: "overwrite",
	Headline: "RESTORE A BACKUP OVER {target}",
	Losses:   []string{"its configuration and snapshots", "{volumes}", "all of this even if the restore of {archive} fails half-way"},
}
