package class

var binClasses = []*Description{&guestSetAside, &guestKeep, &backupProtect, &backupPin, &backupUnpin}

// guestSetAside puts a stopped guest into the recycle bin: it is protected, doesn't start with its node, and a line in its
// notes says why, if they have room. The digest binds the write to the present configuration.
var guestSetAside = Description{
	Name:      "guest-set-aside",
	Benign:    true,
	OrderedBy: "writ request",
	Requests: configure(Request{
		Must: map[string]string{"digest": "{digest}", "protection": "1"},
		May:  map[string]string{"onboot": "0", "description": "{set_aside}"},
	}),
	Params:        []Param{{Name: "set_aside", Required: true}, {Name: "digest", Required: true}, {Name: "day", Required: true}},
	Needs:         []Condition{AsOrdered, Unprotected, Unlocked, Stopped, IdleInHA, NothingPending},
	ChangesConfig: true,
	Rights:        []Right{{Privilege: "VM.Config.Options", On: OnGuest}},
	Order:         "Into the recycle bin", Outcome: "put into the recycle bin",
}

// guestKeep takes a guest out of the recycle bin, and restores its notes and autostart.
var guestKeep = Description{
	Name:      "guest-keep",
	Benign:    true,
	OrderedBy: "writ keep",
	Requests: configure(Request{
		Must: map[string]string{"digest": "{digest}"},
		May:  map[string]string{"delete": "protection", "onboot": "1", "description": "{set_aside}"},
	}),
	Params: []Param{
		{Name: "set_aside", Required: true},
		{Name: "digest", Required: true},
		{Name: "leave_protected"},
		{Name: "autostart"},
	},
	Needs:         []Condition{AsOrdered, Unlocked, NothingPending},
	ChangesConfig: true,
	Rights:        []Right{{Privilege: "VM.Config.Options", On: OnGuest}},
	Order:         "Keep", Outcome: "kept",
}

// backupProtect protects the backup without which a guest in the recycle bin may not be destroyed, and says so in its notes.
// Retention groups backups by VMID, so those of the VMID's next guest would push it out.
var backupProtect = Description{
	Name:      "backup-protect",
	Benign:    true,
	OrderedBy: "protect_backup in the policy",
	Requests:  editBackup("1"),
	Params:    []Param{{Name: "set_aside", Required: true}},
	Needs:     []Condition{HoldsBackup},
	Rights: []Right{
		{Privilege: "Datastore.AllocateSpace", On: OnStorage},
		{Privilege: "VM.Backup", On: OnBackedUp},
	},
	Looks: backupDelete.Looks,
	Order: "Protect", Outcome: "protected",
}

// backupPin protects an earlier backup of a guest in the recycle bin against its jobs. A line in the notes marks the protection as
// temporary.
var backupPin = Description{
	Name:       "backup-pin",
	Benign:     true,
	OrderedBy:  "undo in the policy",
	Reconciled: true,
	Requests:   editBackup("1"),
	Needs:      []Condition{HoldsBackup},
	Rights:     pinRights,
	Order:      "Protect for now", Outcome: "protected for now",
}

// backupUnpin lifts that protection, and removes its line.
var backupUnpin = Description{
	Name:       "backup-unpin",
	Benign:     true,
	OrderedBy:  "writ keep",
	Reconciled: true,
	Requests:   editBackup("0"),
	Needs:      []Condition{HoldsBackup},
	Rights:     pinRights,
	Order:      "End the temporary protection of", Outcome: "left to its retention again",
}

// pinRights are optional. With lesser rights, the host only protects five backups, and a destroy takes those on the guest away.
var pinRights = []Right{{Privilege: "Datastore.Allocate", On: OnStorage, Why: "protect the backups of guests in the recycle bin"}}

func editBackup(protected string) map[Kind]Request {
	return map[Kind]Request{Volume: {
		Method: "PUT", Path: contentDelete.Path, Must: map[string]string{"protected": protected, "notes": "{set_aside}"},
	}}
}

// configure returns the requests of a call that changes a guest's configuration. The host answers once that is done, without
// a task.
func configure(r Request) map[Kind]Request {
	vm, container := r, r
	vm.Method, vm.Path = "PUT", "/nodes/{node}/qemu/{vmid}/config"
	container.Method, container.Path = "PUT", "/nodes/{node}/lxc/{vmid}/config"
	return map[Kind]Request{VM: vm, Container: container}
}
