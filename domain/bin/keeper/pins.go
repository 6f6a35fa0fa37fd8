package keeper

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// Pins are set and lifted apart from a guest's own steps, one op at a time. So a slow backup storage delays no removal, keep or
// destroy. This file decides when a guest's backups get their turn, and pins_steps.go has the steps.

// maxPinPause is the longest pause while writ can't pin any backup, for example because it lacks the right.
const maxPinPause = 10 * time.Minute

// A pinQueue is the cached state of the pins. The ledger and the host decide what happens to them.
type pinQueue struct {
	record journal.Updater[bin.PinRecord]
	// silent has the errors of the places that haven't answered in the present round. Only TendPins uses it.
	silent map[host.BackupPlace]error

	mu      sync.Mutex // guards what follows
	epoch   uint64     // of the term in which the record's VMIDs were added
	entries map[int]pinEntry
	blocked retry // of all guests
	search  retry // see searchPins
	relist  relisting
}

// A pinEntry tells the keeper when to look at the backups of a VMID.
type pinEntry struct {
	cue   pinCue
	woken bool
	next  time.Time // zero: only if it is woken
	retry retry

	pinnedAt, unpinnedAt time.Time // see bin.PinLook

	unlisted []host.BackupPlace // whose listing failed in the last try
	failedAt backupFailures     // only TendPins uses it
}

// A pinCue is the part of a guest's state that matters for its pins. If it changes, the guest's entry starts afresh.
type pinCue struct {
	order          op.Nonce // empty unless the guest is in the recycle bin
	stay           op.Nonce
	mayBePinned    bool
	destroyIsReady bool // except for a backup that can be protected
}

// A retry is the backoff after failures.
type retry struct {
	failures int
	at       time.Time
	why      string
}

func (r retry) after(err error, now time.Time, longest time.Duration) retry {
	if err == nil {
		return retry{}
	}
	pause := min(longest, firstPause<<min(r.failures, 16))
	return retry{failures: r.failures + 1, at: now.Add(pause), why: err.Error()}
}

func (q *pinQueue) locked(do func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	do()
}

// cuePins wakes the pins of a guest if its advance has changed something that matters for them.
func (a *advance) cuePins() {
	g := a.guest
	if g.Order.Target.Guest == nil {
		return
	}

	var cue pinCue
	if g.InBin() && g.State != bin.StateLeaving {
		demand := g.Terms.AtLeast(a.terms.BackupDemand)
		lacksBackup := demand.Backup != gate.BackupNone && a.LacksBackup(g)
		cue = pinCue{
			order: g.Request, stay: g.Order.SetAside, mayBePinned: g.Removed() && g.State != bin.StateDestroying,
			destroyIsReady: g.State == bin.StateDue && demand.ProtectBackup && lacksBackup,
		}
	}

	vmid := g.Order.Target.Owner()
	a.pins.locked(func() {
		if a.pins.entries[vmid].cue != cue {
			a.pins.entries[vmid] = pinEntry{cue: cue, woken: true}
		}
	})
}

// TendPins pins the earlier backups of the guests in the recycle bin, and lifts the pins of those that have left. It can take
// minutes, so call it apart from Reconcile, and not concurrently with itself. A guest's entry in the recycle bin names a failure.
func (k *Keeper) TendPins(ctx context.Context, epoch uint64) {
	if !k.cfg.Bin || k.addRecordedPins(ctx, epoch) != nil {
		return
	}

	k.pins.silent = make(map[host.BackupPlace]error)
	k.relistIfDue(ctx)

	mayAct := sync.OnceValue(func() bool { return k.mayChangePins(ctx) })
	for _, vmid := range k.duePins() {
		term := k.cfg.Engine.Leadership()
		if ctx.Err() != nil || term.Epoch != epoch || k.cfg.Desk.Halted() != nil {
			return
		}
		k.tendPinsOf(ctx, vmid, mayAct)
	}
	k.searchPinsIfDue(ctx, mayAct)
}

// addRecordedPins wakes the VMIDs that have pins on record, once in a term. Their guests may be gone.
func (k *Keeper) addRecordedPins(ctx context.Context, epoch uint64) error {
	var isAdded bool
	k.pins.locked(func() { isAdded = k.pins.epoch == epoch })
	if isAdded {
		return nil
	}

	record, err := k.pins.record.Read(ctx)
	if err != nil {
		return err
	}

	k.pins.locked(func() {
		k.pins.epoch = epoch
		for _, vmid := range slices.AppendSeq(record.VMIDs(), maps.Keys(k.pins.entries)) {
			k.pins.entries[vmid] = pinEntry{cue: k.pins.entries[vmid].cue, woken: true}
		}
	})
	return nil
}

// duePins returns the VMIDs whose turn it is.
func (k *Keeper) duePins() (due []int) {
	now := k.cfg.Clock.Now()
	k.pins.locked(func() {
		if now.Before(k.pins.blocked.at) {
			return
		}
		for vmid, entry := range k.pins.entries {
			if entry.woken || (!entry.next.IsZero() && !now.Before(entry.next)) {
				due = append(due, vmid)
			}
		}
	})
	slices.Sort(due)
	return due
}

// mayChangePins reports whether writ can run the ops that pin and unpin. Without this check, each try would record a failed op.
func (k *Keeper) mayChangePins(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, shortHostTimeout)
	defer cancel()

	err := k.cfg.Host.CheckPinRights(ctx)
	k.pins.locked(func() { k.pins.blocked = k.pins.blocked.after(err, k.cfg.Clock.Now(), maxPinPause) })
	return err == nil
}

// errPinsBlocked leaves a VMID due. The queue has the reason.
var errPinsBlocked = errors.New("no backup can be pinned now")

// tendPinsOf takes the steps for one VMID, and schedules the next.
func (k *Keeper) tendPinsOf(ctx context.Context, vmid int, mayAct func() bool) {
	var entry pinEntry
	k.pins.locked(func() { entry = k.pins.entries[vmid] })
	entry.unlisted = nil
	if entry.failedAt == nil {
		entry.failedAt = make(backupFailures)
	}

	err := k.stepPins(ctx, vmid, &entry, mayAct)
	if errors.Is(err, errPinsBlocked) {
		return
	}

	entry.woken = false
	entry.retry = entry.retry.after(err, k.cfg.Clock.Now(), lastPause)
	if err != nil {
		entry.next = entry.retry.at
	}

	k.pins.locked(func() {
		switch {
		case k.pins.entries[vmid].cue != entry.cue: // the guest has changed meanwhile, and is due again
		case entry.next.IsZero() && entry.cue == pinCue{}:
			delete(k.pins.entries, vmid)
		default:
			k.pins.entries[vmid] = entry
		}
	})
}

// stepPins carries out what [bin.Pins.Next] decides, until that is to wait.
func (k *Keeper) stepPins(ctx context.Context, vmid int, entry *pinEntry, mayAct func() bool) error {
	for range maxSteps {
		p, err := k.gatherPins(ctx, vmid, *entry)
		if err != nil {
			return err
		}

		action, at := p.pins.Next(p.guest, p.look, k.cfg.Clock.Now())
		switch {
		case action == bin.PinIdle:
			entry.next = at
			return nil
		case !mayAct():
			return errPinsBlocked
		}

		if err := p.carryOut(ctx, action); err != nil {
			entry.unlisted = p.unlisted
			return err
		}

		if action == bin.PinAll {
			entry.pinnedAt = k.cfg.Clock.Now()
		} else {
			entry.unpinnedAt = k.cfg.Clock.Now()
		}
	}
	return errors.New("its state keeps changing")
}

// gatherPins reads what the ledger says about the pins of a VMID.
func (k *Keeper) gatherPins(ctx context.Context, vmid int, entry pinEntry) (*pinPass, error) {
	record, err := k.pins.record.Read(ctx)
	if err != nil {
		return nil, err
	}

	p := &pinPass{
		Keeper: k, vmid: vmid, pins: record.Of(vmid), failedAt: entry.failedAt,
		look: bin.PinLook{NeedsRoom: entry.cue.destroyIsReady, PinnedAt: entry.pinnedAt, UnpinnedAt: entry.unpinnedAt},
	}

	// A restore's check records the guest, and then that it is checked. So this must be read before the guest.
	if p.pins.State != bin.PinsNone {
		if p.look.Unchecked, err = bin.IsUnchecked(ctx, k.cfg.Store, vmid); err != nil {
			return nil, err
		}
	}
	if p.guest, err = k.Load(ctx, bin.GuestStream(vmid)); err != nil {
		return nil, err
	}

	if p.guest.Removed() {
		request, err := k.cfg.Desk.Request(ctx, p.guest.Request)
		if err != nil {
			return nil, err
		}
		p.look.AtRisk = request.Plan().MayLoseBackups()
	}
	return p, nil
}

// BackupRisk says why a job may prune the earlier backups of a guest in the recycle bin; empty if none can. Plan is that of the
// guest's order. Only the leader knows why a try has failed.
func (rd *Reader) BackupRisk(ctx context.Context, g bin.Guest, plan op.Plan) string {
	if !g.Removed() || g.State == bin.StateDestroying || !plan.MayLoseBackups() {
		return ""
	}

	vmid := g.Order.Target.Owner()
	record, _ := rd.pins.record.Read(ctx) // after an error, this is the last state that was read
	if pins := record.Of(vmid); pins.AreSetFor(g) {
		return pins.Risk
	}

	var why string
	if rd.cfg.Leader.Leadership().Leads {
		rd.pins.locked(func() { why = cmp.Or(rd.pins.blocked.why, rd.pins.entries[vmid].retry.why) })
	}
	if why == "" {
		return "a backup job may prune its earlier backups, because writ hasn't protected them yet"
	}
	return "a backup job may prune its earlier backups, because writ can't protect them all: " + why
}

// pinsEnd tells people who keep a guest that its backups rotate again.
const pinsEnd = "the temporary protection of its earlier backups ends, so the next backup job may prune them: " +
	"protect those that you need in Proxmox VE"

// pinsEndText returns pinsEnd for a kept guest until its pins are lifted for good; otherwise it is empty.
func (rd *Reader) pinsEndText(ctx context.Context, g bin.Guest) string {
	if g.Order.SetAside == "" {
		return ""
	}
	record, _ := rd.pins.record.Read(ctx) // as above
	pins := record.Of(g.Order.Target.Owner())
	if pins.SetAside != g.Order.SetAside || len(pins.Places) == 0 {
		return ""
	}

	if pins.State == bin.PinsPending { // every pin may have failed
		pinned, err := g.PinnedUntil(ctx, rd.cfg.Store, g.At.Add(hostTimeout))
		if err == nil && len(pinned) == 0 {
			return ""
		}
	}
	return pinsEnd
}
