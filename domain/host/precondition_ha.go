package host

import "github.com/writ-pve/writ/domain/op"

const fieldHA = "ha"

// busyInHA returns why HA stands in the way of a rollback, a restore or a removal.
//
// Only the requested state counts. HA's own tasks end before anything has happened, and the state in a guest's status lags
// behind. If people request a start after the last look, the host refuses to remove or restore the running guest.
func busyInHA(in op.Intent, seen op.Observed) op.Obstacles {
	stopped := seen.Status == "stopped"
	staysStopped := stopped && (seen.HAState == "stopped" || seen.HAState == "disabled" || seen.HAState == "ignored")
	rollsMachineBack := in.Class == op.SnapshotRollback && seen.Type == op.QEMU
	switch {
	case seen.HAManaged && rollsMachineBack && seen.Snapshot != nil && seen.Snapshot.Memory:
		// The rollback resumes the machine, so the host skips start=1, and HA's state stays (qemu-server API2/Qemu.pm#rollback).
		return op.Obstacles{op.Obstaclef(fieldHA, "the snapshot has saved memory, and HA would shut the resumed machine down; "+
			"set its HA state to ignored first, and to started after the rollback")}
	case seen.HAManaged && !staysStopped:
		fix := "stop it first, and wait until its HA state is stopped"
		if rollsMachineBack && seen.Snapshot == nil { // it hasn't been read yet
			fix += "; for a snapshot with memory, set that state to ignored instead"
		}
		return op.Obstacles{op.Obstaclef(fieldHA, "the guest is managed by HA, which may start it at any moment; %s", fix)}
	case seen.HAIgnored && !stopped && isSet(in.Params.Force):
		// The host would ask HA to stop it, and destroy it without waiting (pve-container API2/LXC.pm#destroy_vm).
		return op.Obstacles{op.Obstaclef(fieldHA, "force doesn't stop a container that is an HA resource; stop it first")}
	}
	return LeavesHAResource(in, seen)
}

// LeavesHAResource returns the obstacle of a destroy without purge, which the host refuses for an HA resource in any state.
func LeavesHAResource(in op.Intent, seen op.Observed) op.Obstacles {
	if !seen.HAManaged {
		return IgnoredByHA(in, seen)
	}
	return withoutPurge(in, "the guest is managed by HA")
}

// IgnoredByHA is LeavesHAResource for a resource that HA ignores, which a guest's status doesn't show.
func IgnoredByHA(in op.Intent, seen op.Observed) op.Obstacles {
	if !seen.HAIgnored {
		return nil
	}
	return withoutPurge(in, "the guest is still an HA resource, in the state ignored or with HA disarmed")
}

func withoutPurge(in op.Intent, fact string) op.Obstacles {
	if in.Class != op.GuestDestroy || isSet(in.Params.Purge) {
		return nil
	}
	return op.Obstacles{op.Obstaclef(fieldHA, "%s; remove it with purge, or take it out of HA first", fact)}
}
