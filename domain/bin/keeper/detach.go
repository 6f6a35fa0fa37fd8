package keeper

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
)

// A Detach is a call that only detaches drives from a guest.
type Detach struct {
	Target op.Target
	Drives []string // such as scsi1
	Digest string   // of the configuration that the caller expects; may be empty
	By     string
	// Send forwards the call while the guest is unprotected. Its configuration then has this digest. Send should call answered
	// before it passes the host's answer on, and say whether the host goes on in a task.
	Send func(digest string, answered func(inTask bool))
}

const (
	// detachPoll is the pause between looks at a guest that the host is still writing to.
	detachPoll = 200 * time.Millisecond
	// detachTries limits the failed writes of the protection while a caller is waiting. Reconcile then takes over.
	detachTries = 5
)

// Detach lifts the protection of a guest in the recycle bin for a call that detaches volumes of other VMIDs. It reports whether
// it has sent the call. If not, and there is no error, the host may get the call as it is.
func (k *Keeper) Detach(ctx context.Context, epoch uint64, d Detach) (sent bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, shortHostTimeout)
	defer cancel()
	stream := bin.StreamOf(d.Target)
	// While this call has locked the guest, no other step looks at the unprotected guest.
	done, err := k.lockGuest(ctx, stream)
	if err != nil {
		return false, err
	}
	defer done()

	a := &advance{Keeper: k, reading: reading{reader: k.Reader}, epoch: epoch, urgency: personActed}
	if a.guest, err = k.Load(ctx, stream); err != nil || !a.guest.Removed() {
		return false, err
	}
	if err := k.cfg.Desk.Halted(); err != nil {
		return false, refusal.Unavailable("%s is in the recycle bin, and stays protected: %v", a.guest.Name(), err)
	}

	// The guest's lock blocks ops, and therefore new fences. The engine refuses the lock while a fence stands.
	destroy := op.Intent{Class: op.GuestDestroy, Target: d.Target}
	if busy := k.cfg.Engine.WhileIdle(ctx, destroy, func() { sent, err = a.detach(ctx, d) }); busy != nil {
		return false, refusal.Unavailable("%s is in the recycle bin, and stays protected for now: %v", a.guest.Name(), busy).AdviseRetry()
	}
	return sent, err
}

func (a *advance) detach(ctx context.Context, d Detach) (sent bool, err error) {
	a.finishDetach(ctx) // a crash may have interrupted an earlier detach
	plan, err := a.cfg.Host.PlanDetach(ctx, d.Target, d.Drives)
	if err != nil {
		return false, refusal.Unavailable("can't look at %s: %v", a.guest.Name(), err)
	}

	g, outdated := a.guest, d.Digest != "" && d.Digest != plan.Seen.Digest
	if g.Detaching == nil && (outdated || !g.Traps(plan)) {
		return false, nil
	}
	if err := a.mayLift(ctx); err != nil {
		return false, err
	}

	began := g.BeginDetach(journal.FitName(d.By), plan)
	a.wakeNow() // in case this call can't finish. The append may take effect despite an error
	if err := a.record(ctx, began); errors.Is(err, bin.ErrOutdated) {
		return false, refusal.Unavailable("%v", err).AdviseRetry()
	} else if err != nil {
		return false, err
	}

	// From here on, the protection must come back even if the caller has gone.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*hostTimeout)
	defer cancel()
	finish := sync.OnceFunc(func() { a.finishDetach(ctx) })
	defer finish()

	lifted, err := a.lift(ctx, plan.Seen)
	if err != nil {
		return false, refusal.Unavailable("the protection of %s could not be lifted: %v", g.Name(), err)
	}

	// A copy of the call that arrives after the protection is back is refused by the host.
	d.Send(lifted.Digest, func(inTask bool) {
		if inTask {
			a.awaitWrite(ctx, lifted)
		}
		finish()
	})
	return true, nil
}

// mayLift returns why the guest must keep its protection for now.
func (a *advance) mayLift(ctx context.Context) error {
	g := a.guest
	if _, err := bin.Transition(g.State, bin.TypeDetachBegan); err != nil || g.Detaching != nil {
		return refusal.Unavailable("%s is in the recycle bin, and writ is busy with it: try again", g.Name())
	}
	own, err := a.loadOp(ctx, g.Request)
	if err != nil {
		return refusal.Unavailable("its op can't be read: %v", journal.Redact(g.Request, err))
	}
	// The engine has forgotten the fences of ops that people have settled or voided.
	until, err := a.FencedUntil(ctx, g.Order.Target.Owner(), &own)
	if err == nil && a.cfg.Clock.Now().Before(until) {
		return refusal.Unavailable("%s stays protected until %s, as a lost call to destroy it may still arrive: try again after that",
			g.Name(), until.UTC().Format(time.RFC3339))
	}
	return err
}

// lift removes the protection, and returns the guest without it. The host can report an error after it has written, so a read
// decides.
func (a *advance) lift(ctx context.Context, before op.Observed) (op.Observed, error) {
	err := a.cfg.Host.SetProtection(ctx, before, false)
	a.look.LiftAnswered = err == nil || host.IsDefinite(err)
	if host.IsDefinite(err) {
		// If the protection is gone all the same, people have just removed it, and it must not come back.
		return before, errors.Join(err, a.record(ctx, &bin.DetachEnded{}))
	}
	now, unread := a.cfg.Host.ReadGuest(ctx, targetOf(before))
	if unread != nil || now.Protection || !now.Config.Matches(before.Config.Fingerprint) {
		return now, cmp.Or(err, unread, errors.New("its configuration has just changed"))
	}
	a.look.LiftAnswered = true
	return now, nil
}

// awaitWrite waits briefly until a task has changed a guest's configuration.
func (a *advance) awaitWrite(ctx context.Context, before op.Observed) {
	ctx, cancel := context.WithTimeout(ctx, shortHostTimeout)
	defer cancel()
	for {
		now, err := a.cfg.Host.ReadGuest(ctx, targetOf(before))
		if (err == nil && now.Digest != before.Digest) || a.cfg.Clock.Wait(ctx, detachPoll) != nil {
			return
		}
	}
}

// finishDetach takes the steps that end a detach, as far as possible. It reads nothing from the ledger, so the guest gets its
// protection back even while that is away.
func (a *advance) finishDetach(ctx context.Context) {
	for failures, steps := 0, 0; a.guest.Detaching != nil && failures < detachTries && steps < maxSteps; steps++ {
		step := bin.Next(a.guest, a.look, bin.Terms{}, a.cfg.Clock.Now())
		if step.Do == bin.Idle {
			return
		}
		if step.Do == bin.Hold || a.carryOut(ctx, step) != nil {
			failures++
			a.look.Guest, a.look.Failure = nil, ""
			if a.cfg.Clock.Wait(ctx, detachPoll) != nil {
				return
			}
		}
	}
}

// readDetaching reads only the guest itself: its protection must not wait for storages or other nodes. Such a look proves nothing
// about starts, so it is dropped with DetachEnded.
func (a *advance) readDetaching(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	target := a.guest.Order.Target
	target.Node = cmp.Or(a.guest.Check.Node, target.Node)
	seen, err := a.cfg.Host.ReadGuest(ctx, target)
	if err != nil {
		return refusal.Unavailable("can't look at %s, which may lack its protection: %v", a.guest.Name(), err)
	}
	a.look.Guest = &bin.Seen{Observed: seen}
	return nil
}

// reprotect gives the guest its protection back. The write only succeeds on the configuration that was just judged.
func (a *advance) reprotect(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	if err := a.cfg.Host.SetProtection(ctx, a.look.Guest.Observed, true); err != nil {
		a.look.Failure = journal.FitText(err.Error())
	}
	a.look.Guest = nil
}

// wakeNow makes the next Reconcile look at the guest, even if it was pausing.
func (a *advance) wakeNow() {
	a.editGuestEntry(a.guest.Stream, func(entry *guestEntry) {
		entry.woken, entry.readWanted = true, true
		entry.failures, entry.retryAt = 0, time.Time{}
	})
}
