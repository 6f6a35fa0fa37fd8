package keeper

import (
	"cmp"
	"context"
	"slices"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// A restored ledger lacks the pins that were set after its backup, and their guests may be gone by now. So after each restore, the
// keeper searches all storages once, and records the pins that it finds. They are then lifted or kept like any others.

// searchPinsIfDue searches unless that is on record. While a storage can't be read, the search is repeated with backoff.
func (k *Keeper) searchPinsIfDue(ctx context.Context, mayAct func() bool) {
	audience, now := k.cfg.Identity.Site.Ledger, k.cfg.Clock.Now()
	neverRestored := audience == string(k.cfg.Store.LedgerID())
	var isPaused bool
	k.pins.locked(func() { isPaused = now.Before(k.pins.search.at) || now.Before(k.pins.blocked.at) })
	if neverRestored || isPaused {
		return
	}

	record, err := k.pins.record.Read(ctx)
	if err != nil || record.SearchedFor == audience || !mayAct() {
		return
	}

	err = k.searchPins(ctx, record)
	if err == nil {
		err = k.recordPins(ctx, &bin.PinsSearched{Audience: audience, At: k.cfg.Clock.Now().UTC()})
	}
	k.pins.locked(func() { k.pins.search = k.pins.search.after(err, k.cfg.Clock.Now(), lastSurveyPause) })
}

func (k *Keeper) searchPins(ctx context.Context, record bin.PinRecord) error {
	brief, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	places, failure := k.cfg.Host.BackupPlaces(brief)

	for _, place := range places {
		failure = cmp.Or(failure, k.searchPinsIn(ctx, record, place))
	}
	return failure
}

// searchPinsIn records the VMIDs that have pins in a place, unless the record already names that place for them.
func (k *Keeper) searchPinsIn(ctx context.Context, record bin.PinRecord, place host.BackupPlace) error {
	list, err := k.listBackups(ctx, place, 0)
	if err != nil {
		return err
	}

	var backups []op.Target
	for _, b := range list.Backups {
		if b.Protected && !slices.Contains(record.Of(b.Guest.VMID).Places, place) {
			backups = append(backups, b.Target)
		}
	}
	notes, unread := k.readNotes(ctx, backups, make(backupFailures))

	var vmids []int
	for _, backup := range notes.withLine(backups) {
		vmids = append(vmids, backup.Owner())
	}
	slices.Sort(vmids)

	for _, vmid := range slices.Compact(vmids) {
		if err := k.recordPins(ctx, &bin.PinningBegan{VMID: vmid, Place: place, At: k.cfg.Clock.Now().UTC()}); err != nil {
			return err
		}
		k.pins.locked(func() { k.pins.entries[vmid] = pinEntry{cue: k.pins.entries[vmid].cue, woken: true} })
	}
	return unread
}
