package enginetest

import (
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/op/optest"
)

// Classes returns all classes in the order of the documentation.
func Classes() []Class {
	refusesDone := map[State]Reaction{Done: Refuses}
	idlesDone := map[State]Reaction{Done: Idles, Half: Acts}
	volume := Class{ByAnyTask: true, marks: true, HalfWay: Done, reacts: idlesDone, look: lookAtVolume}
	running := map[State]string{Done: "running"}
	stop := Class{ByOKStatus: true, status: map[State]string{Half: "running", Done: "stopped"}, reacts: idlesDone, look: lookAtStop}

	all := map[op.Class]Class{
		op.GuestDestroy: {
			Guarded: true, ByState: true, marks: true, reacts: map[State]Reaction{Done: Refuses, Half: Acts},
			look: lookAtDestroyed,
		},
		op.RestoreOverwrite: {Guarded: true, marks: true, look: lookAtRestored},
		op.SnapshotRollback: {marks: true, look: lookAtRolledBack},
		op.SnapshotDelete:   {marks: true, reacts: refusesDone, look: lookAtSnapshotDeleted},
		op.VolumeDelete:     volume,
		op.BackupDelete:     volume,
		op.StorageWipe:      {marks: true, reacts: refusesDone, look: lookAtWiped},
		op.GuestStop:        stop,
		op.GuestShutdown:    stop,
		op.GuestReboot:      {status: map[State]string{Half: "stopped"}, look: lookAtRebooted},
		op.GuestReset:       {ByOKStatus: true, look: lookAtReset},
		// A start that fails leaves the guest down.
		op.GuestStart: {status: running, HalfWay: Untouched, reacts: refusesDone, look: lookAtStarted},
		op.GuestResume: {
			ByOKStatus: true, status: running, HalfWay: Untouched, reacts: map[State]Reaction{Done: Idles},
			look: lookAtStarted,
		},
		op.SnapshotCreate: {marks: true, reacts: refusesDone, look: lookAtSnapshotMade},
		op.BackupCreate:   {look: lookAtBackup},
		op.BackupOffline:  {look: lookAtBackup},
		op.GuestSetAside:  {Guarded: true, ByState: true, marks: true, reacts: refusesDone, look: lookAtNotes},
		op.BackupProtect:  {ByState: true, reacts: map[State]Reaction{Done: Idles}, look: lookAtNotes},
		op.GuestKeep:      {Guarded: true, ByState: true, marks: true, reacts: refusesDone, look: lookAtNotes},
	}

	classes := make([]Class, 0, len(all))
	for _, name := range optest.Classes() {
		c, known := all[name]
		if !known {
			panic("add class " + string(name) + " to the map in domain/engine/enginetest/classes.go")
		}

		c.Class = name
		if c.HalfWay == 0 {
			c.HalfWay = Half
		}
		classes = append(classes, c)
	}
	return classes
}

func lookAtDestroyed(l Look) Sight {
	switch {
	case l.State == Done, l.State == Undone:
		return is(op.EffectDone)
	case l.State == Half:
		return is(op.EffectPartial) // volumes that its configuration names are gone
	case l.ok():
		return l.unclear()
	}
	return l.unchanged()
}

func lookAtRestored(l Look) Sight {
	switch {
	case l.ok() && l.State != Untouched:
		return is(op.EffectDone)
	case l.State == Half:
		return l.begun()
	case l.State != Untouched, l.ok():
		return l.unclear()
	}
	return l.unchanged()
}

func lookAtRolledBack(l Look) Sight {
	switch {
	case l.ok():
		return is(op.EffectDone)
	case l.State == Half:
		return l.begun()
	case l.State == Done:
		return l.reached()
	case l.State == Undone:
		return l.unclear()
	}
	return l.unchanged()
}

func lookAtSnapshotDeleted(l Look) Sight {
	switch {
	case l.ok() && l.State == Untouched:
		return l.unclear()
	case l.ok():
		return is(op.EffectDone)
	case l.State == Half:
		return l.begun()
	case l.State != Untouched:
		return l.reached()
	}
	return l.unchanged()
}

func lookAtSnapshotMade(l Look) Sight {
	switch {
	case l.ok():
		return is(op.EffectDone)
	case l.State == Half:
		return l.begun()
	case l.State == Done:
		return l.reached()
	}
	return l.unchanged()
}

func lookAtVolume(l Look) Sight {
	switch {
	case l.State == Done && l.began(), l.State == Undone && l.ok():
		return is(op.EffectDone)
	case l.State != Untouched, l.ok():
		return l.unclear()
	}
	return l.unchanged()
}

// lookAtWiped is for an order that also cleans up. Only the task's OK proves that it did.
func lookAtWiped(l Look) Sight {
	switch {
	case l.ok() && l.State != Untouched:
		return is(op.EffectDone)
	case l.State == Undone, l.ok(), !l.began() && l.State != Untouched:
		return l.unclear()
	case l.State != Untouched:
		return is(op.EffectPartial)
	case l.began():
		return l.unclear() // some of its volumes may be gone
	}
	return is(op.EffectNone)
}

// lookAtStop judges a stop. The stop is half done if the guest was told to stop and is still running.
func lookAtStop(l Look) Sight {
	running := l.State == Untouched || l.State == Half
	switch {
	case l.killed(), l.ok() && running:
		return l.unclear()
	case l.ok():
		return is(op.EffectDone)
	case !running:
		return l.unclear() // a guest can also stop without a task
	case l.began():
		return is(op.EffectPartial)
	}
	return is(op.EffectNone)
}

// lookAtRebooted judges a reboot. The reboot is half done if the guest is down.
func lookAtRebooted(l Look) Sight {
	switch {
	case l.killed(), l.ok() && l.State == Untouched:
		return l.unclear()
	case l.State == Half:
		return l.begun()
	case l.ok():
		return is(op.EffectDone)
	case l.State != Untouched:
		return l.unclear()
	case l.began():
		return is(op.EffectPartial)
	}
	return is(op.EffectNone)
}

// lookAtReset judges a reset by its task, because the machine looks the same before and after.
func lookAtReset(l Look) Sight {
	switch {
	case l.killed(), !l.began():
		return l.unclear()
	case l.ok():
		return is(op.EffectDone)
	}
	return is(op.EffectPartial)
}

func lookAtStarted(l Look) Sight {
	switch {
	case l.killed():
		return l.unclear()
	case l.ok():
		return is(op.EffectDone)
	case l.State == Done:
		return l.unclear() // others may have started it
	}
	return is(op.EffectNone)
}

// lookAtNotes finds the line that the op leaves in the guest's notes.
func lookAtNotes(l Look) Sight {
	switch {
	case l.ok(), l.State == Done:
		return is(op.EffectDone)
	case l.State != Untouched:
		return l.unclear()
	}
	return l.unchanged()
}

func lookAtBackup(l Look) Sight {
	switch {
	case l.ok():
		return is(op.EffectDone)
	case l.State == Done:
		return l.unclear() // it may be another backup
	case l.State == Half:
		return l.begun()
	}
	return l.unchanged()
}
