package keeper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// Each step reads the host, and changes what differs. So it can be repeated after any failure, and an op with an unknown outcome
// needs no people.

// maxPinFailures is how many backups may fail in one place before a step gives up there. One backup that is being verified must not
// hold up the others, but a storage that is read-only must not cost an op for each of them.
const maxPinFailures = 3

// A pinPass carries out one step for the backups of a VMID.
type pinPass struct {
	*Keeper

	vmid  int
	guest bin.Guest
	pins  bin.Pins
	look  bin.PinLook
}

func (p *pinPass) carryOut(ctx context.Context, action bin.PinAction) error {
	if action == bin.PinAll {
		return p.pinAll(ctx)
	}

	var failure error
	for _, place := range p.pins.Places {
		failure = cmp.Or(failure, p.unpinIn(ctx, place, action == bin.UnpinAgain))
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
	list, err := p.listBackups(ctx, place, p.vmid)
	if err != nil {
		return "", err
	}
	plan := p.guest.PlanPins(list)

	if p.pins.AreSetFor(p.guest) {
		// Every pin has succeeded. So if a backup has the line, people have removed its protection on purpose.
		lined, err := p.withPinLine(ctx, plan.Exposed)
		if err != nil {
			return "", err
		}
		plan.Exposed = slices.DeleteFunc(plan.Exposed, func(b op.Target) bool { return slices.ContainsFunc(lined, b.Equal) })
	}

	fitting := min(len(plan.Exposed), max(0, plan.Room))
	if fitting > 0 {
		err = p.pin(ctx, place, plan.Exposed[:fitting])
	}

	exposed := len(plan.Exposed) - fitting
	if plan.Room < 0 && p.look.NeedsRoom {
		var lifted int
		lifted, err = p.makeRoom(ctx, plan)
		exposed += lifted
	}

	if exposed > 0 {
		risk = fmt.Sprintf("a backup job may prune %s on storage %s, which has no room for more protected ones: "+
			"raise its max-protected-backups, or take the guest out of the job",
			text.Count(exposed, "earlier backup", "earlier backups"), place.Storage)
	}
	return risk, err
}

// pin records the place, and then pins some backups there. After a crash in between, the lift merely finds nothing.
func (p *pinPass) pin(ctx context.Context, place host.BackupPlace, backups []op.Target) error {
	stay := p.guest.Order.SetAside
	isRecorded := p.pins.State == bin.PinsPending && p.pins.SetAside == stay && slices.Contains(p.pins.Places, place)
	if !isRecorded {
		began := &bin.PinningBegan{VMID: p.vmid, SetAside: stay, Place: place, At: p.cfg.Clock.Now().UTC()}
		if err := p.recordPins(ctx, began); err != nil {
			return err
		}
	}
	return p.runOnBackups(ctx, op.BackupPin, backups)
}

// makeRoom lifts the oldest pins until protect_backup has its place again, which people have used. It returns how many it lifts.
func (p *pinPass) makeRoom(ctx context.Context, plan bin.PinPlan) (int, error) {
	pinned, err := p.withPinLine(ctx, plan.Protected)
	if err != nil || len(pinned) < -plan.Room { // then the storage is full without them
		return 0, err
	}
	return -plan.Room, p.runOnBackups(ctx, op.BackupUnpin, pinned[len(pinned)+plan.Room:])
}

// unpinIn lifts the pins in one place. Unless onlyProtected is set, it also removes the lines that have lost their protection.
func (p *pinPass) unpinIn(ctx context.Context, place host.BackupPlace, onlyProtected bool) error {
	list, err := p.listBackups(ctx, place, p.vmid)
	if err != nil {
		return err
	}

	var backups []op.Target
	for _, b := range list.Backups {
		if b.Protected || !onlyProtected {
			backups = append(backups, b.Target)
		}
	}

	pinned, unread := p.withPinLine(ctx, backups)
	return cmp.Or(p.runOnBackups(ctx, op.BackupUnpin, pinned), unread)
}

// runOnBackups runs an op on each of some backups, and returns the first failure. It stops if the guest enters or leaves the recycle bin.
func (p *pinPass) runOnBackups(ctx context.Context, class op.Class, backups []op.Target) error {
	var failures []error
	for _, backup := range backups {
		switch now, err := p.Load(ctx, p.guest.Stream); {
		case err != nil:
			return err
		case now.Removed() != p.guest.Removed():
			return bin.ErrOutdated
		}

		if err := p.runOnBackup(ctx, op.Intent{Class: class, Target: backup}); err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", backup.Volume, err))
		}
		if len(failures) == maxPinFailures {
			break
		}
	}
	return cmp.Or(failures...)
}

func (p *pinPass) runOnBackup(ctx context.Context, in op.Intent) error {
	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()

	// A pin can outlive the guest's request, so this only names the guest.
	removal := &signedop.Document{Class: op.GuestDestroy, Target: op.Target{Guest: &op.Guest{VMID: p.vmid}}}
	answer := p.cfg.Engine.RunSignedJob(ctx, job.Submission{Intent: in, SubmittedBy: bin.ByBin, Recycling: removal})
	if answer.Outcome == job.InFlight {
		answer = p.cfg.Engine.Wait(ctx, answer.Nonce)
	}
	if answer.Outcome != job.Succeeded {
		return errors.New(cmp.Or(answer.Detail, "its operation has not ended yet"))
	}
	return nil
}

func (k *Keeper) listBackups(ctx context.Context, place host.BackupPlace, vmid int) (host.BackupList, error) {
	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	list, err := k.cfg.Pins.ListBackups(ctx, place, vmid)
	if err != nil {
		return list, fmt.Errorf("the backups on storage %s can't be listed: %w", place.Storage, err)
	}
	return list, nil
}

// withPinLine returns those of some backups that have a pin's line. After an error, others may have one too.
func (k *Keeper) withPinLine(ctx context.Context, backups []op.Target) (lined []op.Target, _ error) {
	var failures []error
	for _, backup := range backups {
		brief, cancel := context.WithTimeout(ctx, hostTimeout)
		hasLine, err := k.cfg.Pins.HasPinLine(brief, backup)
		cancel()

		if err != nil {
			failures = append(failures, err)
		} else if hasLine {
			lined = append(lined, backup)
		}
		if len(failures) == maxPinFailures {
			break
		}
	}
	return lined, cmp.Or(failures...)
}

func (k *Keeper) recordPins(ctx context.Context, e journal.Event) error {
	_, err := k.pins.record.Update(ctx, func(bin.PinRecord) (journal.Event, error) { return e, nil })
	return err
}
