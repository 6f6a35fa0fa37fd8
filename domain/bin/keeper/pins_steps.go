package keeper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

// Each step reads the host, and changes what differs. So it can be repeated after any failure, and an op with an unknown outcome
// needs no people.

// A pinPass carries out one step for the backups of a VMID.
type pinPass struct {
	*Keeper

	vmid  int
	guest bin.Guest
	pins  bin.Pins
	look  bin.PinLook

	failedAt backupFailures
	unlisted []host.BackupPlace // whose listing has failed
	hostLook *host.Look         // the ops share it while it is recent
}

func (p *pinPass) carryOut(ctx context.Context, action bin.PinAction) error {
	if action == bin.PinAll {
		return p.pinAll(ctx)
	}

	// A late pin has its protection. But if notes couldn't be read before, they get one more chance.
	onlyProtected := action == bin.UnpinAgain && len(p.failedAt) == 0

	var failure error
	for _, place := range p.pins.Places {
		failure = cmp.Or(failure, p.unpinIn(ctx, place, onlyProtected))
	}
	if failure != nil || action == bin.UnpinAll {
		return failure
	}
	return p.recordPins(ctx, &bin.Unpinned{VMID: p.vmid, At: p.cfg.Clock.Now().UTC()})
}

// pinAll pins the guest's earlier backups wherever a job may prune them. A job only prunes what the guest's node sees.
func (p *pinPass) pinAll(ctx context.Context) error {
	brief, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	cluster, err := p.cfg.Host.RetentionOf(brief, p.vmid)
	if err != nil {
		return fmt.Errorf("the backup jobs can't be read: %w", err)
	}

	var risks []string
	var failure error
	for _, storage := range cluster.PrunedStorages(p.vmid) {
		place := host.BackupPlace{Node: cmp.Or(cluster.Guests[p.vmid].Node, p.nodeOf(p.guest)), Storage: storage}
		risk, err := p.pinIn(ctx, place)
		failure = cmp.Or(failure, err)
		if risk != "" {
			risks = append(risks, risk)
		}
	}
	if failure != nil {
		return failure
	}

	record, err := p.Keeper.pins.record.Read(ctx)
	risk := journal.FitText(strings.Join(risks, "; "))
	if now := record.Of(p.vmid); err != nil || (now.AreSetFor(p.guest) && now.Risk == risk) {
		return err
	}
	return p.recordPins(ctx, &bin.Pinned{VMID: p.vmid, SetAside: p.guest.Order.SetAside, Risk: risk, At: p.cfg.Clock.Now().UTC()})
}

// pinIn pins the earlier backups in one place, the newest first. It says which ones the storage's limit leaves at risk.
func (p *pinPass) pinIn(ctx context.Context, place host.BackupPlace) (risk string, err error) {
	list, err := p.listIn(ctx, place)
	if err != nil {
		return "", err
	}
	plan := p.guest.PlanPins(list)

	notes, unread := p.readNotes(ctx, plan.Exposed, p.failedAt)
	released, err := p.unprotectedByPeople(ctx, notes.withLine(plan.Exposed))
	if err != nil {
		return "", err
	}
	plan.Exposed = slices.DeleteFunc(plan.Exposed, func(b op.Target) bool { return slices.ContainsFunc(released, b.Equal) })

	fitting := min(len(plan.Exposed), max(0, plan.Room))
	err = cmp.Or(p.pin(ctx, place, plan.Exposed[:fitting], notes), unread)

	exposed := len(plan.Exposed) - fitting
	if plan.Room < 0 && p.look.NeedsRoom {
		lifted, failure := p.makeRoom(ctx, plan)
		exposed += lifted
		err = cmp.Or(err, failure)
	}

	if exposed > 0 {
		risk = fmt.Sprintf("a backup job may prune %s on storage %s, which has no room for more protected ones: "+
			"raise its max-protected-backups, or take the guest out of the job",
			text.Count(exposed, "earlier backup", "earlier backups"), place.Storage)
	}
	return risk, err
}

// unprotectedByPeople returns those of some unprotected backups with a pin's line whose protection people have removed on purpose. The
// others have the line from a pin that has failed half-way.
func (p *pinPass) unprotectedByPeople(ctx context.Context, lined []op.Target) ([]op.Target, error) {
	if len(lined) == 0 || p.pins.AreSetFor(p.guest) { // then every pin has succeeded
		return lined, nil
	}

	pinned, err := p.guest.PinnedUntil(ctx, p.cfg.Store, p.cfg.Clock.Now())
	return slices.DeleteFunc(lined, func(b op.Target) bool { return !slices.Contains(pinned, b.Volume) }), err
}

// pin records the place, and then pins those of some backups whose notes were read. After a crash in between, the lift merely finds
// nothing.
func (p *pinPass) pin(ctx context.Context, place host.BackupPlace, backups []op.Target, notes pinNotes) error {
	backups = slices.DeleteFunc(slices.Clone(backups), func(b op.Target) bool {
		_, isRead := notes[b.Volume]
		return !isRead
	})
	if len(backups) == 0 {
		return nil
	}

	stay := p.guest.Order.SetAside
	isRecorded := p.pins.State == bin.PinsPending && p.pins.SetAside == stay && slices.Contains(p.pins.Places, place)
	if !isRecorded {
		began := &bin.PinningBegan{VMID: p.vmid, SetAside: stay, Place: place, At: p.cfg.Clock.Now().UTC()}
		if err := p.recordPins(ctx, began); err != nil {
			return err
		}
	}
	return p.runOnBackups(ctx, op.BackupPin, backups, notes)
}

// makeRoom lifts the oldest pins until protect_backup has its place again, which people have used. It returns how many it lifts.
func (p *pinPass) makeRoom(ctx context.Context, plan bin.PinPlan) (int, error) {
	notes, err := p.readNotes(ctx, plan.Protected, p.failedAt)
	pinned := notes.withLine(plan.Protected)
	if err != nil || len(pinned) < -plan.Room { // then the storage is full without them
		return 0, err
	}
	return -plan.Room, p.runOnBackups(ctx, op.BackupUnpin, pinned[len(pinned)+plan.Room:], notes)
}

// unpinIn lifts the pins in one place. Unless onlyProtected is set, it also removes the lines that have lost their protection.
func (p *pinPass) unpinIn(ctx context.Context, place host.BackupPlace, onlyProtected bool) error {
	list, err := p.listIn(ctx, place)
	if err != nil {
		return err
	}

	var protected, others []op.Target
	for _, b := range list.Backups {
		switch {
		case b.Protected:
			protected = append(protected, b.Target)
		case !onlyProtected:
			others = append(others, b.Target)
		}
	}

	notes, unread := p.readNotes(ctx, protected, p.failedAt)
	more, _ := p.readNotes(ctx, others, p.failedAt) // a line without a protection isn't worth retries, and some storages have no notes
	maps.Copy(notes, more)

	lined := notes.withLine(slices.Concat(protected, others))
	return cmp.Or(p.runOnBackups(ctx, op.BackupUnpin, lined, notes), unread)
}

// runOnBackups runs an op on each of some backups, and returns the first failure. It stops if the guest enters or leaves the recycle bin.
func (p *pinPass) runOnBackups(ctx context.Context, class op.Class, backups []op.Target, notes pinNotes) error {
	var failures []error
	var postponed error
	for _, backup := range p.failedAt.inOrder(backups) {
		switch now, err := p.Load(ctx, p.guest.Stream); {
		case err != nil:
			return err
		case now.Removed() != p.guest.Removed():
			return bin.ErrOutdated
		}

		unwritable := notes[backup.Volume].Unwritable
		if unwritable != nil && p.cfg.Clock.Now().Sub(p.failedAt[backup.Volume]) < unwritableEvery {
			postponed = fmt.Errorf("%s: %w", backup.Volume, unwritable)
			continue
		}

		err := p.runOnBackup(ctx, op.Intent{Class: class, Target: backup})
		if err == nil {
			delete(p.failedAt, backup.Volume)
			continue
		}

		p.failedAt[backup.Volume] = p.cfg.Clock.Now()
		failures = append(failures, fmt.Errorf("%s: %w", backup.Volume, cmp.Or(unwritable, err)))
		if len(failures) == maxPinFailures {
			break
		}
	}
	return cmp.Or(append(failures, postponed)...)
}

func (p *pinPass) runOnBackup(ctx context.Context, in op.Intent) error {
	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()

	p.hostLook = p.hostLook.OrNew(p.cfg.Clock.Now())
	answer := p.cfg.Engine.RunSignedJob(host.HandOn(ctx, p.hostLook), job.Submission{Intent: in, SubmittedBy: bin.ByBin, Pinning: true})
	if answer.Outcome == job.InFlight {
		answer = p.cfg.Engine.Wait(ctx, answer.Nonce)
	}
	if answer.Outcome != job.Succeeded {
		return errors.New(cmp.Or(answer.Detail, "its operation has not ended yet"))
	}
	return nil
}

// listIn lists the VMID's backups in a place, and notes a failure for relistIfDue.
func (p *pinPass) listIn(ctx context.Context, place host.BackupPlace) (host.BackupList, error) {
	list, err := p.listBackups(ctx, place, p.vmid)
	if err != nil {
		p.unlisted = append(p.unlisted, place)
	}
	return list, err
}

// listBackups asks a silent place only once in a round, so that its guests don't hold up those on other storages.
func (k *Keeper) listBackups(ctx context.Context, place host.BackupPlace, vmid int) (host.BackupList, error) {
	if err := k.pins.silent[place]; err != nil {
		return host.BackupList{}, err
	}

	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	list, err := k.cfg.Host.ListBackups(ctx, place, vmid)
	if err == nil {
		return list, nil
	}

	err = fmt.Errorf("the backups on storage %s can't be listed: %w", place.Storage, err)
	if errors.As(err, new(host.SilentStorageError)) {
		k.pins.silent[place] = err
	}
	return list, err
}

func (k *Keeper) recordPins(ctx context.Context, e journal.Event) error {
	_, err := k.pins.record.Update(ctx, func(bin.PinRecord) (journal.Event, error) { return e, nil })
	return err
}
