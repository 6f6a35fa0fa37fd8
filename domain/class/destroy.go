package class

// guestDestroy removes a virtual machine or container with all its own volumes.
var guestDestroy = Description{
	Name: "guest-destroy",
	Requests: map[Kind]Request{
		VM: {
			Method: "DELETE", Path: "/nodes/{node}/qemu/{vmid}",
			May:  map[string]string{"purge": "{purge}", "destroy-unreferenced-disks": "{destroy_unreferenced_disks}"},
			Task: "qmdestroy", Protection: Respected,
		},
		Container: {
			Method: "DELETE", Path: "/nodes/{node}/lxc/{vmid}",
			May:  map[string]string{"purge": "{purge}", "force": "{force}", "destroy-unreferenced-disks": "{destroy_unreferenced_disks}"},
			Task: "vzdestroy", Protection: Respected,
		},
	},
	Params: []Param{
		{Name: "purge", Loss: "its places in backup jobs, replication and HA (purge)"},
		{Name: "force", On: []Kind{Container}, Loss: "its work in progress: a running container is stopped first (force)"},
		{
			Name: "destroy_unreferenced_disks", Loss: "disks that its configuration does not name, " +
				"as far as they are listed here (destroy_unreferenced_disks)",
		},
	},
	Needs: []Condition{
		Unprotected, UnlockedOrAsleep, Stopped, IdleInHA, NoClones, DisksNotShared, StrayDisksBesideOwn, DisksRemovable,
		NotReplicated, DisksInPlace,
	},
	Takes:         TakesGuest,
	Stops:         "as by pulling the plug (force)",
	ChangesConfig: true,
	Rights:        []Right{{Privilege: "VM.Allocate", On: OnGuest}},
	Looks: []Look{
		seeDisks,
		{Object: "/vms", Privilege: "VM.Backup", Why: seeBackups},
		{Object: "/storage", Privilege: "Datastore.AllocateSpace", Why: seeBackups, Instead: "Datastore.Allocate"},
	},
	Order: "Destroy", Outcome: "destroyed", Button: "Remove", Verb: "destroy",
	Headline: "DESTROY {target}",
	Losses:   []string{"its configuration and snapshots", "{volumes}"},
}
