package executor

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// volumeDrivers delete one volume or backup from its storage. The host even deletes a disk of a running, protected guest, and
// a missing volume counts as deleted.
func volumeDrivers() []*Driver {
	return []*Driver{volumeDriver(op.VolumeDelete), volumeDriver(op.BackupDelete)}
}

func volumeDriver(class op.Class) *Driver {
	return &Driver{
		Class:   class,
		Observe: observeVolume,
		Compose: func(in op.Intent, seen op.Observed) op.Request {
			return op.Request{Method: http.MethodDelete, Path: inventory.VolumePath(seen.Node, in.Target.Volume)}
		},
		Prepare: liftPinBeforeDeletion,
		// pve-storage API2/Storage/Content.pm#delete. It only answers with a task's error if the request has a delay.
		Refusals: func(t Attempt) []api.Pattern {
			return api.WholeTexts(badVolumeName, `storage '`+regexp.QuoteMeta(t.Target.Storage())+`' does not exist`)
		},
		NoEffect: slices.Concat(volumeTaskTexts, inventory.RefusedDeletions()),
		Recheck:  sameVolume,
		Probe:    probeVolume,
	}
}

// badVolumeName is the error for a name that its storage can't have (pve-storage, #parse_volname of each plugin).
const badVolumeName = `unable to parse (?:volume ID|volume filename|[A-Za-z]+ volume name) '[^'\n]*'`

// volumeTaskTexts come before a task removes anything (pve-storage Storage.pm#vdisk_free, LVMPlugin.pm#free_image). LVM
// removes the snapshots of a qcow2 image after the image, so a missing volume whose name begins with snap_ proves nothing.
var volumeTaskTexts = api.WholeTexts(
	`cannot remove protected volume '[^'\n]+' on '[^'\n]+'`,
	`base volume '[^'\n]+' is still in use by linked clones?d?`,
	`storage '[^'\n]+' does not exist`,
	`storage '[^'\n]+' is disabled`,
	`storage '[^'\n]+' is not available on node '[^'\n]+'`,
	`can't lock file '/var/lock/pve-manager/pve-storage-[^'\n]+' - got timeout`,
	`cfs-lock 'storage-[^'\n]+' error: (?:got lock request timeout|no quorum!)`,
	`lvremove '[^'/\n]+/(?:vm|base)-[^'\n]+' error:\s+Failed to find logical volume "[^"\n]+"`,
)

// observeVolume reads a volume and its users.
func observeVolume(ctx context.Context, h *inventory.Cluster, a host.Attempt) (op.Observed, error) {
	t := a.Intent.Target
	state, err := h.State(ctx, h.At(t.Node))
	if err != nil {
		return op.Observed{}, fmt.Errorf("read %s: %w", t, err)
	}
	v, rows, err := h.ReadVolume(ctx, t.Node, t.Volume)
	if err != nil && !inventory.IsNoStorage(err, t.Storage()) {
		return op.Observed{}, fmt.Errorf("read %s: %w", t, err)
	}

	seen := op.Observed{Node: t.Node, NodeOnline: state.Online[t.Node], Quorate: state.Quorate}
	if v == nil {
		return seen, nil
	}
	seen.Found, seen.Volume = true, v
	if a.Intent.Class == op.BackupDelete {
		notePin(ctx, h, t, &seen)
	}
	if a.Intent.Class != op.VolumeDelete {
		return seen, nil // guests refer to no backup
	}

	m, err := inventory.ReadStorages(ctx, h)
	if err != nil {
		return op.Observed{}, fmt.Errorf("read %s: %w", t, err)
	}
	if inventory.IsNamedByPlugin(t.Volume) { // VolumesLike has listed the whole storage
		v.Users = inventory.ClonesOf(t.Volume, rows)
	}
	users, _, err := m.Users(ctx, inventory.VolumeQuery{Node: t.Node, VolIDs: []string{t.Volume}, Owners: []int{v.VMID}})
	if err != nil {
		return op.Observed{}, fmt.Errorf("read %s: %w", t, err)
	}

	// The owner's entry for an unused disk doesn't count as a use: removing that entry from the configuration would destroy the disk.
	isOwnersEntry := func(u inventory.VolumeUse) bool { return u.IsDetached() && u.Guest.Guest.VMID == v.VMID }
	if i := slices.IndexFunc(users, isOwnersEntry); i >= 0 {
		owner := users[i].Guest
		v.ListedBy = &op.Target{Node: owner.Node, Guest: &owner.Guest}
		if v.OwnerProtected, err = protectsDisks(ctx, h, *v.ListedBy); err != nil {
			return op.Observed{}, err
		}
	}

	users = slices.DeleteFunc(users, isOwnersEntry)
	v.OtherUsers = len(v.Users) > 0
	v.Users = append(v.Users, inventory.UseTexts(users)...)
	for _, u := range users {
		v.Guests = append(v.Guests, u.User())
		if u.IsSuspected() {
			seen.SuspectedUsers = append(seen.SuspectedUsers, u.String())
		}
	}

	if v.VMID == 0 {
		return seen, nil
	}
	if v.CTime == 0 && !a.OrderedAt.IsZero() {
		if v.Recreated, err = h.Recreated(ctx, t, a.OrderedAt); err != nil {
			return op.Observed{}, fmt.Errorf("find out whether %s was recreated: %w", t, err)
		}
	}

	if len(v.Users) == 0 {
		if v.Users, err = h.Restores(ctx, v.VMID); err != nil {
			return op.Observed{}, fmt.Errorf("look for a restore of guest %d: %w", v.VMID, err)
		}
		v.OtherUsers = len(v.Users) > 0
	}

	// No configuration on the target node names replicas.
	jobs, err := h.ReplicationJobs(ctx, v.VMID)
	if err != nil {
		return op.Observed{}, fmt.Errorf("look for replication jobs of guest %d: %w", v.VMID, err)
	}
	for _, job := range jobs {
		if job.Target == t.Node {
			v.Users = append(v.Users, "replication "+job.String())
			v.OtherUsers = true
		}
	}
	return seen, nil
}

// protectsDisks reports whether a guest's protection covers its unused disks. The host only checks that in the guest's own API, and
// not in the storage's. The recycle bin's protection doesn't count: people may approve deleting a disk of a guest that waits.
func protectsDisks(ctx context.Context, h *inventory.Cluster, owner op.Target) (bool, error) {
	at, err := h.Locate(ctx, owner.Node, *owner.Guest)
	if err != nil {
		return false, fmt.Errorf("read %s: %w", owner, err)
	}
	return at.Config.Seen.Protection && at.Config.Seen.InBin == "", nil
}

// sameVolume reads the volume and its owner's protection once more. The attempt's token has a right on the storage, which
// outlives the volume.
func sameVolume(ctx context.Context, h *inventory.Cluster, t Attempt) error {
	if v := t.Seen.Volume; v.ListedBy != nil && !v.OwnerProtected {
		switch protected, err := protectsDisks(ctx, h, *v.ListedBy); {
		case err != nil:
			return err
		case protected:
			return fmt.Errorf("guest %d, which lists it as an unused disk, has just been protected", v.VMID)
		}
	}

	if reliesOnSurvey(t) {
		return nil
	}

	now, _, err := h.ReadVolume(ctx, t.Node, t.Target.Volume)
	switch {
	case err != nil:
		return err
	case now == nil:
		return fmt.Errorf("there is no %s any more", t.Target)
	case !sameAs(now, t.Seen.Volume):
		return fmt.Errorf("%s is another one than before: %d bytes of %d, they were %d of %d",
			t.Target, now.Size, now.CTime, t.Seen.Volume.Size, t.Seen.Volume.CTime)
	}
	return nil
}

// longTokenWait is the wait for a token after which a task may count as late, unless its target is read again. The engine allows ten
// seconds, by a clock without fractions.
const longTokenWait = 7 * time.Second

// reliesOnSurvey reports whether sameVolume doesn't read the target. A backup server's queue would delay the call, and its list adds
// nothing to the survey's. The id includes the time, so it names no other backup. If the backup has been protected since, the server
// refuses to delete it.
func reliesOnSurvey(t Attempt) bool {
	isFinishedOnServer := op.OnBackupServer(t.Target.Volume) && !inventory.Unfinished(t.Target.Volume, t.Seen.Volume.Size)
	return isFinishedOnServer && t.waitedForToken < longTokenWait
}

// sameAs compares a volume with an earlier look at it. Where the size varies, only the time is compared: the host activates a
// qcow2 image before it removes it (pve-storage LVMPlugin.pm#free_image), so the image has another size after a failure.
func sameAs(now, before *op.VolumeSeen) bool {
	timeSuffices := inventory.SizeVaries(now.ID) && now.CTime != 0
	sameSize := op.SizesMatch(now.ID, now.Size, before.Size) || timeSuffices
	return now.ID == before.ID && sameSize && now.CTime == before.CTime
}

// probeVolume finds out whether a volume is gone. Its id may have been reused.
func probeVolume(ctx context.Context, p *Probe) (host.Finding, error) {
	storage := p.Attempt.Target.Storage()
	said := p.taskOutcome()
	now, rows, err := p.Host.ReadVolume(ctx, p.Attempt.Node, p.Attempt.Target.Volume)

	// On an older host, the container's destroy since the announcement would hide the volume too. So the task must also have succeeded.
	_, unlisted := errors.AsType[*inventory.NotListedError](err)
	if unlisted && p.taskSucceeded() && p.Host.StillListsAsContainers(ctx, *p.Before.Volume) {
		err = nil
	}

	p.note(host.LooksChanged, "it can't be found as it was") // unless a later step knows better
	switch {
	case inventory.IsNoStorage(err, storage) && p.taskSucceeded():
		return newFinding(op.EffectDone, nil, said,
			fmt.Sprintf("storage %s has been taken out of the configuration since", storage)), nil
	case inventory.IsNoStorage(err, storage):
		return newFinding(op.EffectUnknown, nil,
			fmt.Sprintf("storage %s has been taken out of the configuration, "+
				"so writ can't tell whether the volume is on it: "+
				"define it again and look", storage), said), nil
	case err != nil:
		return host.Finding{}, err
	case now == nil && p.ExitStatus != "":
		return volumeGone(ctx, p, rows, said)
	case now == nil:
		p.note(host.LooksDone, "the storage no longer lists it")
		return newFinding(op.EffectUnknown, nil,
			fmt.Sprintf("storage %s does not list it any more, and writ can't tell who removed it", storage)), nil
	case !sameAs(now, p.Before.Volume):
		return otherVolume(p, *now, said), nil
	}

	p.note(host.LooksUntouched, "the storage still lists it")
	if p.taskSucceeded() {
		f := newFinding(op.EffectUnknown, []string{now.ID}, fmt.Sprintf("storage %s still lists it", storage), "yet "+said)
		if now.CTime == 0 {
			f.Evidence.Reasons = append(f.Evidence.Reasons,
				"the storage does not report when a volume was made: it may be another one of the same size")
		}
		return f, nil
	}

	orphan, proof, err := p.orphanProcesses(ctx)
	if err != nil {
		return host.Finding{}, err
	}

	still := fmt.Sprintf("storage %s lists it, with the same size and time", storage)
	if now.CTime == 0 {
		still = fmt.Sprintf("storage %s lists it, with the same size", storage)
	} else if op.OnBackupServer(now.ID) {
		still = fmt.Sprintf("storage %s lists it, with the same time", storage)
	}

	if orphan.Exists() {
		f := newFinding(op.EffectUnknown, nil, still, orphan.String())
		f.MayStillAct = true
		return f, nil
	}

	reasons := []string{still}
	if p.ExitStatus != "" {
		reasons = append(reasons, said)
	}
	if proof != "" {
		reasons = append(reasons, proof)
	}

	switch lacks, err := whyVolumeMayLackSnapshots(ctx, p); {
	case err != nil:
		return host.Finding{}, err
	case lacks.Exists():
		return newFinding(op.EffectPartial, nil, append([]string{lacks.String()}, reasons...)...), nil
	}
	return newFinding(op.EffectNone, nil, reasons...), nil
}

// otherVolume decides about a volume with the same id, but another size or time. Only the task's success shows that it is
// another volume, because changes to a file also change its time.
func otherVolume(p *Probe, now op.VolumeSeen, said string) host.Finding {
	before := p.Before.Volume
	other := fmt.Sprintf("storage %s lists a volume of that id with another size or time: %d bytes of %d, they were %d of %d",
		p.Attempt.Target.Storage(), now.Size, now.CTime, before.Size, before.CTime)
	if p.taskSucceeded() {
		return newFinding(op.EffectDone, nil, said, other+"; it was made since")
	}
	return newFinding(op.EffectUnknown, nil, other+": it was changed or recreated", said)
}

// volumeGone decides about a volume that is missing after a task of the attempt. The volume may also have migrated with its
// guest, or been moved or renamed. A task that finds no volume still reports that it removed it.
func volumeGone(ctx context.Context, p *Probe, rows []inventory.Volume, said string) (host.Finding, error) {
	before := p.Before.Volume
	storage := p.Attempt.Target.Storage()
	gone := fmt.Sprintf("storage %s does not list it any more", storage)
	removed := p.taskSucceeded() || slices.Contains(p.Log, "Removed volume '"+before.ID+"'")
	if !removed && len(rows) == 0 {
		switch away, err := whyStorageMayBeAway(ctx, p); {
		case err != nil:
			return host.Finding{}, err
		case away.Exists():
			return newFinding(op.EffectUnknown, nil, gone, said, away.String()), nil
		}
	}

	if before.VMID == 0 || before.Content == "backup" {
		return newFinding(op.EffectDone, nil, gone, said), nil // no task moves it
	}

	m, err := inventory.ReadStorages(ctx, p.Host.Cluster)
	if err != nil {
		return host.Finding{}, err
	}
	move, err := p.findVolumeMove(ctx, before.VMID, removed, m.Everywhere(storage))
	if err != nil {
		return host.Finding{}, err
	}
	if !move.Why.Exists() {
		return newFinding(op.EffectDone, nil, gone, said), nil
	}

	where := "no storage that could be asked lists a volume of its size and guest"
	if found := m.Elsewhere(ctx, *before, move.Owners); len(found) > 0 {
		where = "it may be what is listed as " + api.ClipTo(strings.Join(found, ", "), api.MaxReason)
	}
	return newFinding(op.EffectUnknown, nil, gone+", which does not prove that it was deleted: "+move.Why.String(), where, said), nil
}

// whyStorageMayBeAway returns why an empty list of a guest's volumes proves nothing. A folder, a backup server's datastore and a
// volume group all list nothing once their disk is gone.
func whyStorageMayBeAway(ctx context.Context, p *Probe) (op.Obstacle, error) {
	node := p.Attempt.Node
	storage, name, _ := strings.Cut(p.Before.Volume.ID, ":")

	if isFile := strings.Contains(name, "/"); !isFile {
		active, err := p.Host.IsStorageActive(ctx, node, storage)
		if err != nil || active {
			return op.Obstacle{}, err
		}
		return op.Becausef("it is not active on node %s, so the volume may still be there; bring it back, and look again", node), nil
	}

	all, err := p.Host.ListVolumes(ctx, node, storage)
	if err != nil || len(all) > 0 {
		return op.Obstacle{}, err
	}

	where := "node " + node
	if op.OnBackupServer(p.Before.Volume.ID) {
		where = "the backup server"
	}
	return op.Becausef("it lists nothing at all: if its file system is not mounted on %s, the volume is still there; "+
		"mount it, and look again", where), nil
}
