package keeper

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
)

// Keep keeps a guest for a caller, whichever order it has by then, and removes its marks if that is possible now. With
// RecordOnly, it leaves the marks to Reconcile.
//
// A keep waits for an op that is marking its guest, or checking it before the destroy, although that destroy is canceled at once. If it
// waits for over ten seconds, the caller repeats it, and people may get two notices.
func (k *Keeper) Keep(ctx context.Context, epoch uint64, g bin.Guest, no op.No) (bin.Guest, error) {
	for {
		e := &bin.Kept{By: no.By, Cause: bin.KeptByPerson, Reason: no.Reason}
		unwatched := g.State == bin.StateKept || !g.NeedsCare(k.cfg.Clock.Now())
		switch {
		case g.State == bin.StateGone:
			return g, TooLate(g)
		case g.Order.Target.Guest != nil && unwatched:
			// writ no longer watches the guest that waited, and people mean the guest that has the VMID now.
			seen, err := k.ReadGuestBriefly(ctx, g.Order.Target)
			if err != nil {
				why := fmt.Sprintf("%s no longer waits, and writ can't check whether it still has its VMID: %v", g.Name(), err)
				return g, &refusal.UnavailableError{Why: why, Lasting: true}
			}
			if !seen.Found {
				return g, isGone(g)
			}
			e.Identity = bin.IdentityOf(seen)
		}

		_, err := k.recordKeep(ctx, epoch, g, e, no)
		if err == nil {
			break
		}

		now, unread := k.Load(ctx, g.Stream)
		kept := now.State == bin.StateLeaving || now.State == bin.StateKept
		if unread == nil && kept && now.Revoked >= g.Events {
			break // Reconcile has found the void, and was faster
		}
		if !errors.Is(err, bin.ErrOutdated) {
			return g, err
		}
		if unread != nil {
			return g, unread
		}
		g = now
	}

	// The keep is on record. If a step fails from here on, the request shows why, and Reconcile tries again.
	k.editGuestEntry(g.Stream, func(entry *guestEntry) { entry.readWanted = true })
	if no.RecordOnly {
		k.handOver(g)
		return g, nil
	}
	if now, _ := k.advance(ctx, epoch, g.Stream, personActed); now.State == bin.StateGone {
		return g, isGone(g)
	}
	return g, nil
}

// IsKeeping reports whether a keep of a guest's present order has begun, and may not be on record.
func (k *Keeper) IsKeeping(g bin.Guest) bool {
	return k.cachedGuest(g.Stream).pendingKeepOf == g.Request
}

func isGone(g bin.Guest) error {
	return refusal.Refused(refusal.NotFound, "", "%s can't be kept: it was destroyed outside writ, or by another operation", g.Name())
}

// TooLate returns the refusal to keep a guest that is gone.
func TooLate(g bin.Guest) error {
	return refusal.Refused(refusal.InFlight, "",
		"too late: %s no longer waits, because its operation has run, or it was destroyed", g.Name())
}

// timeoutForAttempt returns how long a keep waits for the end of an attempt. If that fails later, Reconcile still keeps the guest.
func timeoutForAttempt(no op.No) time.Duration {
	if no.RecordOnly {
		return 100 * time.Millisecond // enough to read an end that is on record
	}
	return 5 * time.Second
}

// recordKeep voids a guest's order, and appends the keep.
//
// The void comes first, because an op that has begun must not be called kept. If the service dies in between, the
// next leader finds the void, and appends the keep.
func (k *Keeper) recordKeep(ctx context.Context, epoch uint64, g bin.Guest, e *bin.Kept, no op.No) (bin.Guest, error) {
	// The keep can fail because the ledger is unreachable, or because of an attempt in flight that turns out to have no effect.
	// Even then, no further attempt may follow.
	k.editGuestEntry(g.Stream, func(entry *guestEntry) {
		entry.pendingKeep = op.CloneOf(e)
		entry.pendingKeepOf = g.Request
		entry.woken = true
	})

	request, err := k.cfg.Desk.Request(ctx, g.Request)
	if err == nil {
		err = request.Void(ctx, epoch, no)
	}
	if err != nil {
		return g, err
	}

	k.Wake(g.Stream)
	switch o, err := k.loadOp(ctx, g.Request); {
	case err != nil:
		return g, refusal.Unavailable("its op can't be read: %v", journal.Redact(g.Request, err))
	case o.State == op.StateFailedClean:
		return g, bin.ErrOutdated // its attempt has just ended, so it isn't void yet
	case o.State.InFlight():
		brief, cancel := context.WithTimeout(ctx, timeoutForAttempt(no))
		defer cancel()
		if a := k.cfg.Engine.Wait(brief, g.Request); a.Outcome == job.Failed || a.Outcome == job.Voided {
			return g, bin.ErrOutdated
		}
		return g, refusal.Refused(refusal.InFlight, "",
			"too late: the operation on %s has begun. %s", g.Name(), op.NoFurtherAttempt)
	case o.State == op.StateSucceeded && o.Payload == g.Order.Document:
		return g, refusal.Refused(refusal.InFlight, "", "too late: enough people have signed, and its op has run")
	}

	// Any other op on the guest has either ended by now, or reads this stream after the keep.
	err = k.whileKeeping(ctx, g.Order.Target, func() (err error) {
		e.Header = k.guestHeader(g.Request, epoch)
		e.By = journal.FitName(e.By)
		e.Reason = journal.FitText(e.Reason)
		g, err = k.appendGuest(ctx, g, e)
		return err
	})
	k.wakeHeldBy(g.Order.Target.Owner())
	return g, err
}

// wakeHeldBy ends the pauses of the guests whose disks another guest uses. They must see its keep before people detach such a disk.
func (k *Keeper) wakeHeldBy(vmid int) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, entry := range k.guestCache {
		if slices.Contains(entry.clones, vmid) {
			entry.woken, entry.retryAt = true, time.Time{}
		}
	}
}

// whileKeeping calls do while no op has a target, or one of its volumes.
func (k *Keeper) whileKeeping(ctx context.Context, t op.Target, do func() error) (err error) {
	ctx, cancel := context.WithTimeout(ctx, shortHostTimeout)
	defer cancel()
	switch busy := k.cfg.Engine.WhileKeeping(ctx, t, func() { err = do() }); {
	case busy == nil:
	case k.cfg.Engine.Leadership().IsHalted():
		return &refusal.UnavailableError{Halted: true, Why: "this halted instance destroys nothing, and finishes the keep when it resumes, " +
			"but any other copy of writ may not know of the keep: " + busy.Error()}
	default:
		return refusal.Unavailable("its own request can't run any more, but the guest isn't kept yet: %v; "+
			"see writ ops ls, and try again", busy)
	}
	return err
}

// keepInLateNo returns the keep that a caller has asked for while an attempt was running, once that has failed; nil if there is none.
func (rd *Reader) keepInLateNo(ctx context.Context, o *op.Op) (*bin.Kept, error) {
	hasFailed := o.State == op.StateFailedClean || o.State == op.StateFailed
	if !hasFailed || !o.MayHaveLateNo() {
		return nil, nil //nolint:nilnil // there is none
	}

	noes, err := journal.LoadLateNoes(ctx, rd.cfg.Store, o.Nonce)
	if err != nil || len(noes) == 0 {
		return nil, err
	}
	return &bin.Kept{By: noes[0].By, Cause: bin.KeptByPerson, Reason: noes[0].Reason}, nil
}
