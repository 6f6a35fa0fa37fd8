package host

import (
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// obstacles are the states in which the host would refuse an op, fail half-way, or not refuse it though it
// should.
func obstacles(in op.Intent, seen op.Observed) op.Obstacles {
	why := needsRoot(seen) // first, because removing the others wouldn't help
	why = append(why, restoreFails(seen)...)
	why = append(why, storagesOff(seen)...)
	for _, c := range in.About().Needs {
		why = append(why, obstacle(c, in, seen)...)
	}
	return why
}

// needsRoot returns an obstacle if the host would refuse a token's restore, or damage the guest's files.
func needsRoot(seen op.Observed) op.Obstacles {
	if seen.Archive == nil || len(seen.Archive.RootOnly) == 0 {
		return nil
	}
	command := "qmrestore"
	if seen.Type == op.LXC {
		command = "pct restore"
	}
	return op.Obstacles{op.Obstaclef(op.FieldRootOnly, "only root@pam can restore %s, and writ uses a token. "+
		"As root@pam, restore to a free VMID through the gateway. Or keep the VMID with %s on node %s, which raises the alarm for a bypass",
		list(seen.Archive.RootOnly), command, seen.Node)}
}

// restoreFails returns an obstacle if the restore is likely to fail, even though the destinations are active.
func restoreFails(seen op.Observed) op.Obstacles {
	if seen.Archive == nil || len(seen.Archive.Failures) == 0 {
		return nil
	}
	return op.Obstacles{op.Obstaclef(op.FieldRestore, "%s", strings.Join(seen.Archive.Failures, ". Also, "))}
}

// storagesOff returns an obstacle if a restore can only fail. The host deletes a machine's disks before it activates the storages
// for the new ones.
func storagesOff(seen op.Observed) op.Obstacles {
	if seen.Archive == nil || len(seen.Archive.StoragesOff) == 0 {
		return nil
	}
	return op.Obstacles{op.Obstaclef(op.FieldStorageOff,
		"%s, so the restore can't create its disks: choose another storage, or bring that one back", list(seen.Archive.StoragesOff))}
}

// UnprovenDestination returns why a restore must not be sent yet. That is temporary, so it isn't among the results of [Unmet].
func UnprovenDestination(seen op.Observed) op.Obstacle {
	switch {
	case seen.Archive == nil:
	case seen.Archive.Unread != "":
		return op.Obstaclef(op.FieldDestination, "the backup's configuration can't be read: %s. %s", seen.Archive.Unread, op.AdviceUnread)
	case seen.Archive.Unproven != "":
		return op.Obstaclef(op.FieldDestination, "%s. %s", seen.Archive.Unproven, op.AdviceUnproven)
	}
	return op.Obstacle{}
}

// QuickObstacles returns the obstacles that a guest's configuration and status show: finding the others takes longer.
func QuickObstacles(in op.Intent, seen op.Observed) op.Obstacles {
	var why op.Obstacles
	for _, c := range in.About().Needs {
		switch c { //nolint:exhaustive // the others are about disks, snapshots and storages
		case class.Unprotected, class.Unlocked, class.UnlockedOrAsleep, class.Stopped, class.Running, class.OutsideHA,
			class.IdleInHA, class.NoTemplateToChange, class.NothingPending:
			why = append(why, obstacle(c, in, seen)...)
		}
	}
	return why
}

// protected says what to do about a guest's protection. Removing that of the recycle bin would keep the guest. Only the
// ledger knows whether a guest is there: a backup that was made in the recycle bin has the same marks.
func protected(in op.Intent, seen op.Observed) string {
	if seen.InBin == "" || in.Target.Guest == nil {
		tool := "qm"
		if seen.Type == op.LXC {
			tool = "pct"
		}
		return fmt.Sprintf("the guest is protected; remove the protection first (%s set %d --delete protection), "+
			"unless writ recovery lists the guest", tool, seen.VMID)
	}
	advice := "keep it first (writ keep %[1]s)"
	if in.Class == op.GuestDestroy {
		advice = "keep it (writ keep %[1]s), or have it destroyed now (writ bin destroy %[1]s)"
	}
	return "the guest is protected, and has the recycle bin's marks; if a restore or rollback brought them back, remove the protection; " +
		"if writ bin lists the guest, " + fmt.Sprintf(advice, fmt.Sprintf("--%s %d", seen.Type, seen.VMID))
}

// obstacle returns how the target fails a condition, and what to do; empty if it meets it.
func obstacle(c class.Condition, in op.Intent, seen op.Observed) op.Obstacles {
	failIf := func(broken bool, field, format string, args ...any) op.Obstacles {
		if !broken {
			return nil
		}
		return op.Obstacles{op.Obstaclef(field, format, args...)}
	}

	switch c {
	case class.Unprotected:
		return failIf(seen.Protection, op.FieldProtection, "%s", protected(in, seen))
	case class.Unlocked:
		return failIf(seen.Lock != "", op.FieldLock, "%s", locked(seen))
	case class.UnlockedOrAsleep:
		return failIf(seen.Lock != "" && !hibernated(seen), op.FieldLock, "%s", locked(seen))
	case class.Stopped:
		return failIf(seen.Status != "stopped" && !isSet(in.Params.Force), op.FieldStatus, op.GuestIs+"%s; stop it first", seen.Status)
	case class.Running:
		return failIf(seen.Status != "running", op.FieldStatus, op.GuestIs+"%s, there is nothing to do", seen.Status)
	case class.NotRunning:
		return failIf(seen.Status != "stopped", op.FieldStatus, op.GuestIs+"%s, there is nothing to do", seen.Status)
	case class.Asleep:
		return failIf(seen.Status != "paused" && !hibernated(seen), op.FieldStatus, op.GuestIs+"%s, there is nothing to do", seen.Status)
	case class.OutsideHA:
		return failIf(seen.HAManaged, fieldHA, "the guest is managed by HA; take it out of HA first, or set its HA state to ignored")
	case class.IdleInHA:
		return busyInHA(in, seen)
	case class.NoTemplateToStart:
		return failIf(seen.Template, "template", "the guest is a template; it can't be started")
	case class.NoTemplateToChange:
		return failIf(seen.Template, "template", "the guest is a template; its snapshots can't be changed")
	case class.NoClones:
		// The host would destroy a container up to the volume with linked clones.
		return failIf(len(seen.Clones) > 0, op.FieldClones, "%s", ClonesObstacle(seen.Clones).Text)
	case class.DisksNotShared:
		return failIf(len(seen.Users) > 0, op.FieldUsers, sharedDisks(in), list(seen.Users))
	case class.StrayDisksBesideOwn:
		apart := slices.DeleteFunc(slices.Clone(seen.Stray), func(volid string) bool { return besideOwn(volid, seen) })
		return failIf(len(apart) > 0, "volumes", "disks with the guest's number "+
			"that its configuration does not name are on storages where it has no others (%s); "+
			"delete them separately first, or order it without destroying unreferenced disks", list(apart))
	case class.DisksRemovable:
		// The host stops at the first of them, with others gone and the container broken.
		advice := "make those storages usable there first"
		if in.Class == op.RestoreOverwrite {
			advice = "restore to a free VMID, or " + advice
		}
		return failIf(len(seen.Stays) > 0 && seen.Type == op.LXC,
			"storage", "the host can't remove all volumes of the container (%s); %s", list(seen.Stays.Strings()), advice)
	case class.NotReplicated:
		return failIf(len(seen.Replication) > 0 && !isSet(in.Params.Purge),
			"replication", "the guest is replicated (%s); remove that first, or order it with purge", list(seen.Replication))
	case class.DisksInPlace:
		elsewhere := disksElsewhere(in, seen)
		return failIf(elsewhere != "", "volumes", "%s", elsewhere)
	case class.DisksComplete:
		gone := missingVolumes(seen)
		return failIf(gone != "" && !isSet(in.Params.Force),
			"volumes", "%s, so the host would fail half-way; restore the guest from a backup through writ", gone)
	case class.SnapshotNameFree:
		return failIf(seen.Snapshot != nil, "params.snapshot", "the guest has a snapshot %s already; choose another name",
			in.Params.Snapshot)
	case class.AsOrdered:
		return failIf(seen.Digest != in.Params.Digest, "params.digest", "the guest's configuration has changed")
	case class.NothingPending:
		return failIf(len(seen.Config.Pending) > 0, op.FieldPending, "%s", op.PendingAdvice(seen.Node, seen.VMID, seen.Config.Pending))
	case class.HoldsBackup:
		return failIf(seen.Volume.Content != "backup", "target.volume", "it holds %s, which class %s is not for",
			seen.Volume.Content, in.Class)
	case class.HoldsNoBackup:
		return failIf(seen.Volume.Content == "backup", "target.volume", "it holds %s, which class %s is not for",
			seen.Volume.Content, in.Class)
	case class.VolumeNotUsed:
		return failIf(len(seen.Volume.Users) > 0, "target.volume",
			"it is in use by %s; take it away there first, but only if it is not needed there%s",
			list(seen.Volume.Users), adviceForFile(seen.Volume.Content))
	case class.BackupUnprotected:
		return failIf(seen.Volume.Protected, op.FieldProtection, "the backup is protected; take the protection away first")
	case class.OwnerUnprotected:
		return failIf(seen.Volume.OwnerProtected, op.FieldProtection,
			"it is an unused disk of guest %d, which is protected; remove the guest's protection first", seen.Volume.VMID)
	case class.PoolNotUsed:
		return failIf(len(seen.Pool.Users) > 0, "target.pool", "it is in use by %s; take that away first", list(seen.Pool.Users))
	case class.NoStorageOnPool:
		return failIf(len(seen.Pool.Storages) > 0 && !isSet(in.Params.CleanupConfig),
			"target.pool", "storages are defined on it (%s); remove them first, or order that together with the wipe (cleanup_config)", list(seen.Pool.Storages))
	case class.DiskNotUsed:
		return failIf(seen.Disk.Used != "", "target.disk", "it is in use (%s); take that away first", seen.Disk.Used)
	}
	return failIf(true, "", "condition %d of class %s is unknown: nothing is launched", c, in.Class)
}

// sharedDisks returns the format of the obstacle that names the other users of a guest's disks.
func sharedDisks(in op.Intent) string {
	switch in.About().Takes { //nolint:exhaustive // the others take the guest's own disks
	case class.TakesSince:
		return "other guests use disks that would be rolled back (%s); take them away there, or give those guests disks of their own, first"
	case class.TakesSnapshot:
		return "other guests use the same snapshot of a disk, or its memory (%s); they would lose it too, " +
			"so delete it in Proxmox VE if none of them needs it"
	}
	return "other guests use disks that are its own (%s); take them away there, or give those guests disks of their own, first"
}

// besideOwn reports whether a stray disk is on a storage that the guest's configuration uses. The gate only
// checked those storages.
func besideOwn(stray string, seen op.Observed) bool {
	storage, _, _ := strings.Cut(stray, ":")
	return slices.ContainsFunc(seen.Volumes, func(volid string) bool {
		return strings.HasPrefix(volid, storage+":") && !slices.Contains(seen.Stray, volid)
	})
}

// hibernated reports whether a machine's memory is on disk. No task holds its lock then.
func hibernated(seen op.Observed) bool { return seen.Type == op.QEMU && seen.Lock == "suspended" }

// locked says what to do about a guest's lock. Most locks belong to a task, which leaves its lock behind if it
// dies. Two are states of the guest.
func locked(seen op.Observed) string {
	switch {
	case hibernated(seen):
		return "the guest is hibernated (suspended); start it first, which wakes it up"
	case seen.Type == op.LXC && seen.Lock == "mounted":
		return fmt.Sprintf("the container's file system is mounted on node %s; run pct unmount %d there first", seen.Node, seen.VMID)
	}
	tool := "qm"
	if seen.Type == op.LXC {
		tool = "pct"
	}
	return fmt.Sprintf("the guest is locked (%s): wait until the task that holds the lock has ended; "+
		"if none is running, one that died has left it: run %s unlock %d on node %s",
		seen.Lock, tool, seen.VMID, seen.Node)
}

func isSet(b *bool) bool { return b != nil && *b }

// disksElsewhere reports disks that may be another guest's, or on another node; empty if there are none. If
// the guest has moved since signing, only its old node can tell whether the disks have moved too.
func disksElsewhere(in op.Intent, seen op.Observed) string {
	d := seen.Disks
	switch {
	case d == nil:
		return ""
	case len(d.Wrong) > 0:
		return listByCause(d.Wrong)
	case in.Target.Node != seen.Node && slices.Contains(d.NotAsked, in.Target.Node):
		return fmt.Sprintf("the guest has moved from node %s to node %s since this was signed, "+
			"and node %s can't be asked whether its disks have moved too; "+
			"turn that node on or make its storage usable, or sign again", in.Target.Node, seen.Node, in.Target.Node)
	}
	return ""
}

// listByCause states each cause once, after all the volumes that it affects.
func listByCause(problems op.VolumeProblems) string {
	var merged op.VolumeProblems
	for _, p := range problems {
		if i := slices.IndexFunc(merged, func(m op.VolumeProblem) bool { return m.Why == p.Why }); i >= 0 {
			merged[i].Volume += ", " + p.Volume
		} else {
			merged = append(merged, p)
		}
	}
	return list(merged.Strings())
}

// disksLost reports missing volumes that may be on a node that can't be asked, unless the signed plan shows
// them as missing. Volumes that no node has don't matter, so that an interrupted destroy can be repeated.
func disksLost(x signedop.Expect, seen op.Observed) op.Obstacles {
	d := seen.Disks
	mayBeElsewhere := d != nil && len(d.Missing) > 0 && len(d.NotAsked) > 0
	if !mayBeElsewhere || x.Plan != "" {
		return nil
	}
	return op.Obstacles{op.Obstaclef("volumes",
		"%s is missing, and node %s, which can't be asked, may have it; turn that node on or make its storage usable, "+
			"or sign with a plan that shows the volume as missing",
		list(d.Missing), list(d.NotAsked))}
}

// missingVolumes says which volumes are missing, and where; empty if there are none.
func missingVolumes(seen op.Observed) string {
	if seen.Disks == nil || len(seen.Disks.Missing) == 0 {
		return ""
	}
	return fmt.Sprintf("%s is missing on node %s", list(seen.Disks.Missing), seen.Node)
}

// adviceForFile names the policy's rule that lets tools replace a file in use. It is empty for disks and backups.
func adviceForFile(content string) string {
	if !slices.Contains([]string{"iso", "vztmpl", "import", "snippets"}, content) {
		return ""
	}
	return ", or let tools replace such files: add a rule for the topic files to without_approval in the policy"
}

// ClonesObstacle returns the obstacle that some linked clones are to the destroy of their template.
func ClonesObstacle(clones []string) op.Obstacle {
	return op.Obstaclef(op.FieldClones,
		"other guests have disks that stand on its own (%s); delete those guests, or move their disks, first", list(clones))
}
