package executor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// restoreTaskTexts come before a task touches the guest, except for lateRestoreTexts. The host locks the guest (create)
// before the task starts, and the task removes that lock when it ends (qemu-server API2/Qemu.pm#create_vm,
// pve-container API2/LXC.pm#create_vm).
var restoreTaskTexts = api.WholeTexts(
	`unable to restore VM [0-9]+ - - protection mode enabled`,
	`unable to restore VM [0-9]+ - vm is running`,
	`volume '[^'\n]+' does not exist`,
	`Permission check failed \(/(?:sdn|mapping)/[^\n]*\)`,
	`unable to restore CT [0-9]+ - volume '[^'\n]+' does not exist`,
	`unable to restore CT [0-9]+ - ERROR: archive contains no configuration file`,
	`unable to restore CT [0-9]+ - can't overwrite running container`,
	`unable to restore CT [0-9]+ - protection mode enabled`,
	otherGuestsBackup,
	`can't lock file '/var/lock/qemu-server/lock-[0-9]+\.conf' - got timeout`,
	containerLockTimeout,
)

// containerLockTimeout can hide an error that came after the old volumes went: the task then fails to unlock the container, and
// only reports that (pve-container API2/LXC.pm#create_vm).
const containerLockTimeout = `can't lock file '/run/lock/lxc/pve-config-[0-9]+\.lock' - got timeout`

var containerLockTimeouts = api.WholeTexts(containerLockTimeout)

// lateRestoreTexts can also come after the old guest is gone. The host activates volumes again later, and checks the rights
// for a machine's networks and devices once more at the very end (qemu-server QemuServer.pm#restore_vma_archive).
var lateRestoreTexts = api.WholeTexts(
	`(?:unable to restore CT [0-9]+ - )?volume '[^'\n]+' does not exist`,
	`unable to restore CT [0-9]+ - ERROR: archive contains no configuration file`,
	`Permission check failed [^\n]*`,
	otherGuestsBackup,
)

// otherGuestsBackup is how 9.3 refuses a backup with another uid. It should come before any change (pve-guest-common
// GuestIdentity.pm#prepare_restore), but only the guest's state proves that. So it counts as late.
const otherGuestsBackup = `(?:unable to restore (?:VM|CT) [0-9]+ - )?backup belongs to another guest: [^\n]*`

// probeRestore finds out what a restore did. The host first locks the guest (create). For a machine, it then replaces the
// configuration by a stub and removes the disks one by one. For a container, it creates the new volumes before it removes the
// old ones. If the restore fails after that, the container is gone. In the end, the configuration comes from the backup, with
// new volumes and, for a machine, a new generation id.
func probeRestore(ctx context.Context, p *Probe) (host.Finding, error) {
	f, decided, err := p.endedEarly(ctx, restoreTaskTexts)
	if err != nil {
		return host.Finding{}, err
	}

	s, err := p.readGuest(ctx)
	if err != nil {
		return host.Finding{}, err
	}
	s.noteReplacement("create")

	if decided && f.Evidence.Effect == op.EffectNone && s.Gone == "" && api.MatchAny(containerLockTimeouts, p.ExitStatus) {
		decided = hasAllVolumes(ctx, p, s.Now.Node)
	}

	mayBeLate := api.MatchAny(lateRestoreTexts, p.ExitStatus)
	p.failedBeforeEffect = decided && !mayBeLate
	if mayBeLate && (s.Gone != "" || !sameDisks(p.Before, s.Now)) {
		decided = decided && f.Evidence.Effect != op.EffectNone
	}

	switch {
	case decided && s.Gone == "" && s.Now.Lock == "create":
		return newFinding(op.EffectPartial, nil, append(f.Evidence.Reasons, lockedButIntactText(p, s.Now))...), nil
	case decided:
		return f, nil
	case s.Gone != "" && p.taskSucceeded():
		return s.vanished(), nil
	case s.Gone != "":
		return goneInRestore(ctx, s)
	case p.taskSucceeded():
		return withOldVolumes(ctx, s, withUnusedDisks(s, withDropped(p, afterSuccessfulRestore(s)))), nil
	case emptied(p.Before, s.Now) && s.taskRan():
		return stubOfRestore(ctx, s), nil
	case emptied(p.Before, s.Now):
		return s.unclear(op.EffectUnknown,
			"what is left of the guest is a stub, without disks, and writ can't tell what caused that"), nil
	}
	return halfRestored(ctx, s)
}

// hasAllVolumes reports whether a node is proven to list each volume that the guest had at the announcement.
func hasAllVolumes(ctx context.Context, p *Probe, node string) bool {
	had := slices.DeleteFunc(slices.Clone(p.Before.Volumes), p.Before.IsMissing)
	return len(p.Host.CheckVolumes(ctx, node, p.Guest.VMID, had).Present) == len(had)
}

// How people can repeat a failed restore. A restore over a guest on the host raises an alarm, but writ only restores over a guest
// that exists.
const (
	restoreThroughWrit = "restore again through writ"
	restoreToFreeVMID  = "restore to a free VMID in Proxmox VE"
)

// lostGuestText tells people that the guest can't be saved.
func lostGuestText(p *Probe, repeat string) string {
	return "the guest that was there is lost, and " + notRestoredText(p, repeat)
}

func notRestoredText(p *Probe, repeat string) string {
	return fmt.Sprintf("%s is not restored; the backup is untouched: "+
		"read the cause in the task's log, and %s, from an older backup if this one is damaged", p.Attempt.archive(), repeat)
}

func unlockAdvice(g op.Guest, node string) string {
	return fmt.Sprintf("unlock it on node %s (%s)", node, unlockCommand(g))
}

// lockedButIntactText tells people how to unlock a guest that has lost nothing.
func lockedButIntactText(p *Probe, now op.Observed) string {
	return fmt.Sprintf("the guest is locked (create), which its restore writes first, and all its volumes are there: "+
		"nothing is lost; %s",
		unlockAdvice(p.Guest, now.Node))
}

// afterSuccessfulRestore decides about a guest whose task reports success.
func afterSuccessfulRestore(s *guestResult) host.Finding {
	now, before := s.Now, s.Probe.Before
	switch {
	case now.Lock == "create":
		return s.unclear(op.EffectUnknown, "the guest is locked (create)", "yet "+s.taskOutcome)
	case now.HasDigest(before.Digest) && before.VMGenID != "":
		return s.unclear(op.EffectUnknown,
			fmt.Sprintf("the guest is as it was, to the byte (digest %s), with the generation id that a restore renews",
				now.Digest), "yet "+s.taskOutcome)
	case now.HasDigest(before.Digest) && s.Probe.Guest.Type == op.LXC:
		return s.unclear(op.EffectUnknown,
			fmt.Sprintf("the container is as it was, to the byte (digest %s), "+
				"with the volumes that a restore would have replaced", now.Digest), "yet "+s.taskOutcome)
	case now.HasDigest(before.Digest):
		// New disks have the names of those that were removed before.
		return newFinding(op.EffectDone, nil, s.taskOutcome,
			fmt.Sprintf("the machine's configuration is as it was, to the byte (digest %s): "+
				"that is expected if a machine without a generation id is restored from its own backup",
				now.Digest))
	}
	return newFinding(op.EffectDone, nil, s.taskOutcome,
		fmt.Sprintf("the guest's configuration is another one: digest %s, it was %s", now.Digest, before.Digest))
}

// withDropped adds the settings that the host has left out. It reads the task's log, because the backup may be gone by now.
func withDropped(p *Probe, f host.Finding) host.Finding {
	if keys := inventory.Dropped(p.Log); len(keys) > 0 {
		f.Evidence.Reasons = append(f.Evidence.Reasons, fmt.Sprintf(
			"%s%s: copy the lines from the task's log to /etc/pve/lxc/%d.conf on node %s",
			op.DidNotRestore, strings.Join(keys, ", "), p.Guest.VMID, p.Before.Node))
	}
	return f
}

// withUnusedDisks names the old disks that the guest now lists as unused. The host does that with a disk that the backup lacks, and
// with one that it couldn't remove, although people have signed it as lost.
func withUnusedDisks(s *guestResult, f host.Finding) host.Finding {
	var unused []string
	for key, volid := range s.config.Drives {
		if strings.HasPrefix(key, "unused") && slices.Contains(s.Probe.Before.Volumes, volid) {
			unused = append(unused, fmt.Sprintf("%s (%s)", key, volid))
		}
	}
	slices.Sort(unused)

	if len(unused) > 0 && f.Evidence.Effect == op.EffectDone {
		f.Evidence.Reasons = append(f.Evidence.Reasons, op.KeptAsUnused+strings.Join(unused, ", "))
	}
	return f
}

// withOldVolumes adds the old guest's remaining volumes to a finding. If the host can't remove a machine's disk, it only logs
// that, and the task ends with OK (qemu-server QemuServer.pm#restore_cleanup_oldconf). Volumes in the new configuration, even as
// unused disks, don't count.
func withOldVolumes(ctx context.Context, s *guestResult, f host.Finding) host.Finding {
	if f.Evidence.Effect != op.EffectDone {
		return f
	}
	old := slices.DeleteFunc(slices.Clone(s.Probe.Before.Volumes),
		func(volid string) bool { return slices.Contains(s.Now.Volumes, volid) })
	vols := s.Probe.Host.FindLeftovers(ctx, s.Now.Node, s.Probe.Guest.VMID, old)
	elsewhere, why := notRemoved(ctx, s.Probe, old, true)
	f.Evidence.Reasons = slices.Concat(f.Evidence.Reasons, why)
	if left := slices.Concat(vols.Present, vols.Unusable, elsewhere); len(left) > 0 {
		slices.Sort(left)
		f.Residue = left
		f.Evidence.Reasons = slices.Concat(f.Evidence.Reasons, vols.Reasons, []string{
			"volumes of the guest that was there are left behind, and no configuration refers to them: " + strings.Join(left, ", "),
		})
	}
	return f
}

// goneInRestore decides about a missing guest whose restore isn't known to have succeeded.
func goneInRestore(ctx context.Context, s *guestResult) (host.Finding, error) {
	p := s.Probe
	v, err := p.Host.VMIDStatus(ctx, p.Before.Node, p.Guest.VMID)
	if err != nil {
		return host.Finding{}, err
	}
	// Only a container's failed restore removes the guest.
	taskCanRemove := p.Guest.Type == op.LXC && s.taskRan()
	provenGone := v.Free && v.Quorate
	if !taskCanRemove || !provenGone {
		return s.unclear(op.EffectUnknown, s.Gone, s.taskOutcome), nil
	}
	switch migration, err := p.findMigration(ctx); {
	case err != nil:
		return host.Finding{}, err
	case migration != "":
		return s.unclear(op.EffectUnknown, s.Gone, s.taskOutcome, "task "+migration+
			" has migrated the guest since: check its log, as the guest may now be in another cluster"), nil
	}

	residue, reasons := remainingVolumes(ctx, p, p.Before.Node, nil, true)
	loss := lostGuestText(p, restoreToFreeVMID)
	if slices.ContainsFunc(residue, func(volid string) bool { return slices.Contains(p.Before.Volumes, volid) }) {
		loss = "the container's configuration is lost, and " + notRestoredText(p, restoreToFreeVMID)
	}
	return partlyRestored(s, residue, append([]string{s.Gone, s.taskOutcome, loss}, reasons...)...), nil
}

// sameDisks reports whether a guest still has its volumes and, if it is a machine, its generation id.
func sameDisks(before, now op.Observed) bool {
	return !emptied(before, now) &&
		op.CompareGuests(before.Identity(), now.Identity()).SameGeneration() &&
		slices.Equal(before.Volumes, now.Volumes)
}

// emptied reports whether the configuration has lost the guest's identity and disks. A restore replaces it by such a stub.
func emptied(before, now op.Observed) bool {
	return isEmptyConfig(now) && !isEmptyConfig(before)
}

func isEmptyConfig(o op.Observed) bool {
	hasIDs := o.SMBIOSUUID != "" || o.VMGenID != "" || len(o.MACs) > 0
	return o.Name == "" && !hasIDs && len(o.Volumes) == 0
}

func stubOfRestore(ctx context.Context, s *guestResult) host.Finding {
	p := s.Probe
	reasons := []string{
		fmt.Sprintf("what is left of %s %d on node %s is a stub, without disks", p.Guest.Type, p.Guest.VMID, s.Now.Node),
		s.taskOutcome, lostGuestText(p, restoreThroughWrit),
	}
	if s.Now.Lock != "" {
		reasons = append(reasons,
			fmt.Sprintf("it is locked (%s): before that, %s", api.Clip(s.Now.Lock), unlockAdvice(p.Guest, s.Now.Node)))
	}
	reasons = append(reasons, fmt.Sprintf("writ can only replace or remove the stub once it has an identity: run %s on node %s%s",
		inventory.NewIdentity(p.Guest), s.Now.Node, inventory.NewIdentityCaveat(p.Guest)))
	residue, more := remainingVolumes(ctx, p, s.Now.Node, nil, true)
	return partlyRestored(s, residue, append(reasons, more...)...)
}

// halfRestored decides about a guest with a complete configuration whose restore isn't known to have succeeded.
func halfRestored(ctx context.Context, s *guestResult) (host.Finding, error) {
	p := s.Probe
	before, now := p.Before, s.Now
	var referred []string // old volumes in the present configuration
	for _, volid := range before.Volumes {
		if slices.Contains(now.Volumes, volid) {
			referred = append(referred, volid)
		}
	}

	renewed := op.CompareGuests(before.Identity(), now.Identity()).Renewed()
	vols := p.Host.CheckVolumes(ctx, now.Node, p.Guest.VMID, referred)
	lostOnes, left := lostVolumes(ctx, p, now.Node, vols.Missing)
	if !renewed && left != "" {
		return s.unclear(op.EffectUnknown, left, s.taskOutcome), nil
	}
	vols.Missing = lostOnes
	if !renewed && len(lostOnes) > 0 {
		p.noteLostDisks(lostOnes)
	}

	switch {
	case !renewed && len(vols.Missing) > 0 && !s.taskRan():
		return s.unclear(op.EffectUnknown,
			"its configuration refers to volumes that are gone, "+
				"and writ can't tell what caused that: "+strings.Join(vols.Missing, ", ")), nil
	case !renewed && len(vols.Missing) > 0:
		residue, more := remainingVolumes(ctx, p, now.Node, before.Volumes, false)
		reasons := []string{
			"its configuration refers to volumes that are gone: " + strings.Join(vols.Missing, ", "), s.taskOutcome,
			lostGuestText(p, restoreThroughWrit),
		}
		if now.Lock != "" {
			reasons = append(reasons,
				fmt.Sprintf("it is locked (%s): before that, %s", api.Clip(now.Lock), unlockAdvice(p.Guest, now.Node)))
		}
		return partlyRestored(s, residue, append(reasons, more...)...), nil
	case renewed || !slices.Equal(now.Volumes, before.Volumes):
		return s.unclear(op.EffectUnknown,
			"the guest has other volumes, or another generation id, than when the request was announced, "+
				"but no task says that the restore was finished: "+
				"check that it is the guest from the backup, and that it is complete", s.taskOutcome), nil
	case vols.Failed != nil:
		return host.Finding{}, vols.Failed
	case now.Lock == "create" && len(vols.Unclear) == 0 && s.taskRan():
		residue, more := remainingVolumes(ctx, p, now.Node, before.Volumes, false)
		f := partlyRestored(s, residue, append([]string{lockedButIntactText(p, now), s.taskOutcome}, more...)...)
		return harmless(f, "the guest is left locked, but has all its disks"), nil
	case len(vols.Unclear) > 0 || now.Lock != "" || !now.HasDigest(before.Digest):
		reason := fmt.Sprintf("the guest has changed since: digest %s, it was %s; lock %q",
			now.Digest, before.Digest, api.Clip(now.Lock))
		return s.unclear(op.EffectUnknown, append([]string{reason, s.taskOutcome}, vols.Reasons...)...), nil
	}
	return s.unchanged(fmt.Sprintf("the guest is as it was, to the byte (digest %s), "+
		"and every volume that it had is there", now.Digest)), nil
}

// partlyRestored returns a partial effect with the volumes that were left behind.
func partlyRestored(s *guestResult, residue []string, reasons ...string) host.Finding {
	f := s.unclear(op.EffectPartial, reasons...)
	f.Residue = residue
	return f
}

// remainingVolumes returns the guest's volumes that no configuration refers to. The argument kept lists those still referred to.
// The memory of snapshots only counts if the snapshots are lost.
func remainingVolumes(ctx context.Context, p *Probe, node string, kept []string, snapshotsLost bool) (residue, reasons []string) {
	storages := []string{p.Attempt.query().Get("storage")}
	if storages[0] == "" {
		archive, err := p.Host.ReadArchiveAs(ctx, node, p.Attempt.archive(), inventory.ForRestore)
		if err != nil {
			reasons = append(reasons, fmt.Sprintf("the restore's target storages could not be read: %v", err))
		}
		storages = archive.Storages()
	}

	for _, volid := range p.Before.Volumes {
		storage, _, _ := strings.Cut(volid, ":")
		storages = append(storages, storage)
	}
	slices.Sort(storages)

	for _, storage := range slices.Compact(storages) {
		rows, err := p.Host.VolumesOf(ctx, node, storage, p.Guest.VMID)
		if err != nil {
			reasons = append(reasons, fmt.Sprintf("what is left on storage %s could not be listed: %v", storage, err))
			continue
		}
		for _, row := range rows {
			isDisk := row.Content == "images" || row.Content == "rootdir"
			isOfGuest := row.VMID != nil && int(*row.VMID) == p.Guest.VMID
			isMemory := strings.Contains(row.VolID, fmt.Sprintf("vm-%d-state-", p.Guest.VMID))
			isInUse := slices.Contains(kept, row.VolID) || (isMemory && !snapshotsLost)
			if isDisk && isOfGuest && !isInUse {
				residue = append(residue, row.VolID)
			}
		}
	}
	slices.Sort(residue)

	old := slices.DeleteFunc(slices.Clone(residue), func(volid string) bool { return !slices.Contains(p.Before.Volumes, volid) })
	made := slices.DeleteFunc(slices.Clone(residue), func(volid string) bool { return slices.Contains(p.Before.Volumes, volid) })
	if len(old) > 0 {
		content := "under the same name they may be new and empty"
		if p.Guest.Type == op.LXC { // its new volumes are made first, so they get other names
			content = "they may still hold the container's data, so check them before you delete them"
		}
		reasons = append(reasons, fmt.Sprintf("these of its volumes are still listed, and no configuration refers to them (%s): %s",
			content, strings.Join(old, ", ")))
	}
	if len(made) > 0 {
		reasons = append(reasons,
			"volumes that were not the guest's are listed, "+
				"and no configuration refers to them: "+strings.Join(made, ", "))
	}
	return residue, reasons
}
