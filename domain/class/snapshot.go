package class

var snapshotClasses = []*Description{&snapshotRollback, &snapshotDelete}

var snapshotRollback = Description{
	Name: "snapshot-rollback",
	Requests: map[Kind]Request{
		VM: {
			Method: "POST", Path: "/nodes/{node}/qemu/{vmid}/snapshot/{snapshot}/rollback", Task: "qmrollback",
			May: map[string]string{"start": "{start}", "sync-time-on-resume": "{sync_time_on_resume}"},
		},
		Container: {
			Method: "POST", Path: "/nodes/{node}/lxc/{vmid}/snapshot/{snapshot}/rollback",
			May: map[string]string{"start": "{start}"}, Task: "vzrollback",
		},
	},
	Params:  []Param{{Name: "snapshot", Required: true}, {Name: "start"}, {Name: "sync_time_on_resume", On: []Kind{VM}}},
	Expects: SnapshotThere,
	// It stops a running guest, which HA would start again in the middle.
	Needs:         []Condition{Unlocked, NoTemplateToChange, IdleInHA, DisksNotShared, DisksInPlace, DisksComplete},
	Takes:         TakesSince,
	Stops:         "as by pulling the plug; it is not started again",
	ChangesConfig: true,
	Rights:        []Right{{Privilege: "VM.Snapshot.Rollback", On: OnGuest}, startAfterwards, changePower},
	Looks:         []Look{seeDisks},
	Order:         "Roll back", Outcome: "rolled back", Button: "Rollback", Verb: "roll back",
	Headline: "ROLL BACK to snapshot {snapshot}: {target}",
	Losses: []string{
		"everything written to its disks, and every change of its configuration, since snapshot {snapshot}",
		"its work in progress: a running guest is stopped first, as by pulling the plug",
	},
}

var snapshotDelete = Description{
	Name: "snapshot-delete",
	Requests: map[Kind]Request{
		VM: {
			Method: "DELETE", Path: "/nodes/{node}/qemu/{vmid}/snapshot/{snapshot}",
			May: map[string]string{"force": "{force}"}, Task: "qmdelsnapshot",
		},
		Container: {
			Method: "DELETE", Path: "/nodes/{node}/lxc/{vmid}/snapshot/{snapshot}",
			May: map[string]string{"force": "{force}"}, Task: "vzdelsnapshot",
		},
	},
	Params: []Param{
		{Name: "snapshot", Required: true},
		{Name: "force", Loss: "the snapshot even if replication needs it, or if a disk fails to delete its part (force)"},
	},
	Expects:       SnapshotThere,
	Needs:         []Condition{Unlocked, NoTemplateToChange, DisksNotShared, DisksInPlace, DisksComplete},
	Takes:         TakesSnapshot,
	ChangesConfig: true,
	Rights:        []Right{{Privilege: "VM.Snapshot", On: OnGuest}},
	Looks:         []Look{seeDisks},
	Order:         "Delete", Outcome: "deleted", Part: "snapshot", Button: "Remove", Verb: "delete snapshots of",
	Headline: "DELETE SNAPSHOT {snapshot} of {target}",
	Losses:   []string{"the way back to snapshot {snapshot}"},
}
