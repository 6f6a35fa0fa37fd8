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
	switch {
	case seen.HAManaged && !staysStopped:
		return op.Obstacles{op.Obstaclef(fieldHA,
			"the guest is managed by HA, which may start it at any moment; stop it first, and wait until its HA state is stopped")}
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

// IgnoredByHA is LeavesHAResource for a resource in the state "ignored", which a guest's status doesn't show.
func IgnoredByHA(in op.Intent, seen op.Observed) op.Obstacles {
	if !seen.HAIgnored {
		return nil
	}
	return withoutPurge(in, "the guest is still an HA resource, in the state ignored")
}

func withoutPurge(in op.Intent, fact string) op.Obstacles {
	if in.Class != op.GuestDestroy || isSet(in.Params.Purge) {
		return nil
	}
	return op.Obstacles{op.Obstaclef(fieldHA, "%s; remove it with purge, or take it out of HA first", fact)}
}
