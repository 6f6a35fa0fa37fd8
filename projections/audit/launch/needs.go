package launch

import (
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// A need checks a condition right before the launch. Without it, the host would refuse the op, fail half-way, or destroy
// what it shouldn't.
type need func(op.Intent, op.Observed) []Difference

func unmetNeeds(in op.Intent, seen op.Observed) []Difference {
	var all []Difference
	for _, n := range ruleOf(in.Class, in.Target).needs {
		all = append(all, n(in, seen)...)
	}
	return all
}

func want(holds bool, expected, found string) []Difference {
	if holds {
		return nil
	}
	return []Difference{{expected, found}}
}

func unprotected(_ op.Intent, seen op.Observed) []Difference {
	return want(!seen.Protection, "no protection", "the guest is protected")
}

func asOrdered(in op.Intent, seen op.Observed) []Difference {
	return want(seen.Digest == in.Params.Digest, "the configuration "+in.Params.Digest, "configuration "+seen.Digest)
}

func unlocked(_ op.Intent, seen op.Observed) []Difference {
	return want(seen.Lock == "", "a guest without a lock", "lock "+seen.Lock)
}

// lockedByNoTask allows the lock of a hibernated machine, which doesn't stop the host.
func lockedByNoTask(in op.Intent, seen op.Observed) []Difference {
	if seen.Type == op.QEMU && seen.Lock == "suspended" {
		return nil
	}
	return unlocked(in, seen)
}

func outsideHA(_ op.Intent, seen op.Observed) []Difference {
	return want(!seen.HAManaged, "a guest that HA does not manage", "HA manages it")
}

func idleInHA(in op.Intent, seen op.Observed) []Difference {
	idle := seen.Status == "stopped" && slices.Contains([]string{"stopped", "disabled", "ignored"}, seen.HAState)
	switch {
	case !seen.HAManaged:
		return nil
	case !idle:
		return want(false, "a guest that HA does not manage, or keeps stopped", "HA manages it, and may start it")
	}
	return want(in.Class != op.GuestDestroy || isSet(in.Params.Purge), "a guest that HA does not manage, or purge", "HA manages it")
}

func running(_ op.Intent, seen op.Observed) []Difference {
	return want(seen.Status == "running", "a running guest", "it is "+seen.Status)
}

func stopped(_ op.Intent, seen op.Observed) []Difference {
	return want(seen.Status == "stopped", "a stopped guest", "it is "+seen.Status)
}

func stoppedOrForced(in op.Intent, seen op.Observed) []Difference {
	if isSet(in.Params.Force) {
		return nil
	}
	return stopped(in, seen)
}

func asleep(_ op.Intent, seen op.Observed) []Difference {
	return want(seen.Status == "paused" || seen.Lock == "suspended", "a paused or hibernated machine", "it is "+seen.Status)
}

func machine(_ op.Intent, seen op.Observed) []Difference {
	return want(seen.Type == op.QEMU, "a machine", "a guest of type "+string(seen.Type))
}

func noTemplate(_ op.Intent, seen op.Observed) []Difference {
	return want(!seen.Template, "a guest that is not a template", "it is a template")
}

func noClones(_ op.Intent, seen op.Observed) []Difference {
	return want(len(seen.Clones) == 0, "no linked clones", strings.Join(seen.Clones, ", "))
}

func disksNotShared(_ op.Intent, seen op.Observed) []Difference {
	return want(len(seen.Users) == 0, "disks that no other guest uses", "used by "+strings.Join(seen.Users, ", "))
}

func disksRemovable(_ op.Intent, seen op.Observed) []Difference {
	removable := len(seen.Stays) == 0 || seen.Type != op.LXC
	return want(removable, "a container whose volumes can all be removed", strings.Join(seen.Stays.Strings(), ", "))
}

// strayDisksBesideOwn rejects disks that no configuration names on storages where the guest has no others, because the
// policy didn't have to grant those storages.
func strayDisksBesideOwn(_ op.Intent, seen op.Observed) []Difference {
	var apart []string
	for _, volume := range seen.Stray {
		storage, _, _ := strings.Cut(volume, ":")
		beside := slices.ContainsFunc(seen.Volumes, func(v string) bool {
			return strings.HasPrefix(v, storage+":") && !slices.Contains(seen.Stray, v)
		})
		if !beside {
			apart = append(apart, volume)
		}
	}
	return want(apart == nil, "stray disks only where the guest has others", strings.Join(apart, ", "))
}

func notReplicated(in op.Intent, seen op.Observed) []Difference {
	return want(len(seen.Replication) == 0 || isSet(in.Params.Purge), "no replication job, or purge", strings.Join(seen.Replication, ", "))
}

// unmetSubject reports a missing archive, snapshot or volume. The needs below ignore it.

func archiveMatches(in op.Intent, seen op.Observed) []Difference {
	if seen.Archive == nil {
		return nil
	}
	return want(seen.Archive.ID == in.Params.Archive, "archive "+in.Params.Archive, "archive "+seen.Archive.ID)
}

func wholeSnapshot(in op.Intent, seen op.Observed) []Difference {
	if seen.Snapshot == nil {
		return nil
	}
	return append(want(seen.Snapshot.Name == in.Params.Snapshot, "snapshot "+in.Params.Snapshot, "snapshot "+seen.Snapshot.Name),
		want(seen.Snapshot.State == "" || isSet(in.Params.Force), "a complete snapshot", "it is in state "+seen.Snapshot.State)...)
}

func noSuchSnapshot(in op.Intent, seen op.Observed) []Difference {
	return want(seen.Snapshot == nil, "no snapshot "+in.Params.Snapshot, "there is one")
}

// volumeNotNeeded checks that a volume is unused, because the host doesn't.
func volumeNotNeeded(in op.Intent, seen op.Observed) []Difference {
	v := seen.Volume
	if v == nil {
		return nil
	}
	fitsClass := (v.Content == "backup") == (in.Class == op.BackupDelete)
	return slices.Concat(
		want(fitsClass, "a volume that class "+string(in.Class)+" is for", "it holds "+v.Content),
		want(len(v.Users) == 0, "an unused volume", "used by "+strings.Join(v.Users, ", ")),
		want(!v.Protected, "no protection", "the backup is protected"),
	)
}

func poolNotNeeded(in op.Intent, seen op.Observed) []Difference {
	p := seen.Pool
	if p == nil {
		return nil
	}
	return append(want(len(p.Users) == 0, "an unused pool", "used by "+strings.Join(p.Users, ", ")),
		want(len(p.Storages) == 0 || isSet(in.Params.CleanupConfig), "no storage defined on the pool", strings.Join(p.Storages, ", "))...)
}

func diskNotUsed(_ op.Intent, seen op.Observed) []Difference {
	return want(seen.Disk == nil || seen.Disk.Used == "", "a disk that nothing uses", usedFor(seen.Disk))
}

func usedFor(d *op.DiskSeen) string {
	if d == nil {
		return ""
	}
	return "used for " + d.Used
}

func isSet(b *bool) bool { return b != nil && *b }
