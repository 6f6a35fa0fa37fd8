package keeper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
	"github.com/writ-pve/writ/internal/wait"
)

// An urgency is the reason why the keeper advances a guest.
type urgency uint8

const (
	onTime      urgency = iota // by Reconcile, which spreads routine reads, and pauses after failures
	personActed                // a person has acted, so advance the guest now
	refresh                    // a person is about to give the guest another order: read it, but don't release its present order
)

// maxSteps limits the number of consecutive steps. The longest path, from a new order to its launch, has about ten.
const maxSteps = 30

// An advance carries out the steps of one guest, until it has to wait. [bin.Next] decides each step.
type advance struct {
	*Keeper
	reading

	epoch   uint64
	urgency urgency
	request Request
	looks   hostLooks

	successors         []op.Successor // see bin.Look
	missing            []string       // see bin.Look
	searchedSuccessors bool
	wasQueued          bool
}

// Advance moves a guest on as far as possible after a person has acted on it, and returns its state.
func (k *Keeper) Advance(ctx context.Context, epoch uint64, stream string) (bin.Guest, error) {
	return k.advance(ctx, epoch, stream, personActed)
}

// Refresh looks at a guest, and records what has become of it. It doesn't release the guest's order.
func (k *Keeper) Refresh(ctx context.Context, epoch uint64, stream string) error {
	_, err := k.advance(ctx, epoch, stream, refresh)
	return err
}

// advance moves a guest on as far as possible, and returns its state.
func (k *Keeper) advance(ctx context.Context, epoch uint64, stream string, u urgency) (g bin.Guest, err error) {
	k.editGuestEntry(stream, func(entry *guestEntry) {
		entry.readWanted = entry.readWanted || u == refresh
		if u == personActed {
			entry.endPause()
		}
	})
	done, err := k.lockGuest(ctx, stream)
	if err != nil {
		return bin.New(stream), err
	}
	defer done()
	a := &advance{Keeper: k, reading: reading{reader: k.Reader, guest: bin.New(stream)}, epoch: epoch, urgency: u}
	a.looks.offered = host.HandedOn(ctx)
	if err = a.run(host.HandOn(ctx, nil)); err != nil {
		a.hold(ctx, bin.Step{Why: err.Error()})
	}
	k.updateQueue(ctx, a.guest)
	a.cuePins()
	a.witness(ctx)
	return a.guest, err
}

// lockGuest waits until no other caller works on a guest. Reconcile and callers often take up the same guest at once. The second op
// on it would fail, as the first changes its digest.
func (k *Keeper) lockGuest(ctx context.Context, stream string) (done func(), _ error) {
	var lock chan struct{}
	k.editGuestEntry(stream, func(entry *guestEntry) { lock = entry.lock })
	if !wait.ForSlot(ctx, lock) {
		return nil, refusal.Unavailable("writ is still busy with the guest: try again")
	}
	return func() { <-lock }, nil
}

func (a *advance) run(ctx context.Context) error {
	stream := a.guest.Stream
	a.editGuestEntry(stream, func(entry *guestEntry) {
		entry.woken = false // before the ledger is read, so that no wake is lost
		a.wasQueued, entry.queuedFor = entry.queuedFor != nil, nil
	})

	for range maxSteps {
		if err := a.gather(ctx); err != nil {
			return err
		}
		if err := a.strandOwners(ctx, a.look.Guest); err != nil {
			return err
		}

		step := bin.Next(a.guest, a.look, a.terms, a.cfg.Clock.Now())
		switch {
		case a.dropBorrowedLook(step):
			continue
		case step.Do == bin.Idle:
			a.editGuestEntry(stream, func(entry *guestEntry) {
				entry.schedule(a.guest, step)
				entry.fencedUntil = a.look.FencedUntil
			})
			return nil
		case a.postpone(step), a.enqueue(ctx, step):
			return nil
		case step.Do == bin.Hold:
			step.At = cmp.Or(step.At, a.guest.Order.ExpiresAt.Add(-lastChance))
			a.hold(ctx, step)
			return nil
		}

		if err := a.carryOut(a.inQueueBatch(ctx), step); err != nil && !errors.Is(err, bin.ErrOutdated) {
			return err
		}
		if _, ok := step.Event.(*bin.Interrupted); ok {
			a.backOff(bin.Step{})
			return nil
		}
	}
	return errors.New("its state keeps changing")
}

// hold pauses a guest that can't move on, and records why.
func (a *advance) hold(ctx context.Context, s bin.Step) {
	a.backOff(s)
	if g := a.guest; g.State.Active() && s.Why != "" && ctx.Err() == nil && a.cfg.Desk.Halted() == nil {
		found := journal.ObstacleFound{Nonce: g.Request, Why: a.obstacleOf(s).String(), NeedsBackup: s.ForBackup}
		_ = journal.RecordObstacle(ctx, a.cfg.Store, a.cfg.Clock, found, g.At) // the leader's status names it, and the next try repeats this
	}
}

// obstacleOf returns why a step holds the guest. Only a backup's lock has a field, because readers are patient with it.
func (a *advance) obstacleOf(s bin.Step) op.Obstacle {
	if seen := cmp.Or(a.look.Survey, a.look.Guest); s.Do == bin.Hold && seen != nil && seen.Lock == "backup" {
		return op.Obstacle{Field: op.FieldBackupWait, Text: s.Why}
	}
	return op.Because(s.Why)
}

// postpone reschedules the guest if a step has to wait, and reports whether it did.
func (a *advance) postpone(step bin.Step) bool {
	stream, now := a.guest.Stream, a.cfg.Clock.Now()
	_, releases := step.Event.(*bin.Released)
	preparesRelease := step.Do == bin.Survey || step.Do == bin.FindBackup || step.Do == bin.Protect
	needsOnlyLedger := step.Do == bin.Record && !needsClock(step.Event)

	var until time.Time
	switch entry := a.cachedGuest(stream); {
	case a.urgency == refresh && (releases || preparesRelease):
		until = now.Add(hostTimeout) // the new order replaces this one by then
	case a.urgency != onTime || needsOnlyLedger:
		return false
	case now.Before(entry.retryAt):
		until = entry.retryAt
	case step.Routine && !entry.why.Exists(): // otherwise people would read an old cause until its turn
		if until = a.reserveRoutineRead(now); until.IsZero() {
			return false
		}
	default:
		return false
	}

	if step.At.After(now) && step.At.Before(until) {
		until = step.At
	}
	a.editGuestEntry(stream, func(entry *guestEntry) {
		entry.next = until
		entry.updateWatch(a.guest) // its turn for a routine read may be hours away
	})
	return true
}

// carryOut takes a step, and adds its result to the look.
func (a *advance) carryOut(ctx context.Context, step bin.Step) error {
	switch step.Do { //nolint:exhaustive // the others do nothing
	case bin.Reprotect:
		a.reprotect(ctx)
		return nil
	case bin.Read:
		if a.guest.Detaching != nil {
			return a.readDetaching(ctx)
		}
		return a.read(ctx)
	case bin.Survey:
		return a.survey(ctx)
	case bin.FindBackup:
		a.findBackup(ctx)
		return nil
	case bin.Protect:
		a.protectBackup(ctx)
		return nil
	case bin.Mark:
		return a.mark(ctx)
	case bin.Unmark:
		a.unmark(ctx, step.Params)
		return nil
	}

	if needsClock(step.Event) {
		// A clock that was set forward would bring the day forward. And the next check for starts begins at the recorded time.
		if err := a.cfg.Engine.CheckClock(a.withLook(ctx)); err != nil {
			return refusal.Unavailable("can't confirm the time: %v", err)
		}
	}

	err := a.record(ctx, step.Event)
	if err == nil && step.Event.Type() == bin.TypeReleased {
		return a.launch(ctx)
	}
	return err
}

// needsClock reports whether an event depends on the time.
func needsClock(e bin.Event) bool {
	switch e := e.(type) {
	case *bin.Began, *bin.Unchanged, *bin.DayCame, *bin.DayMoved, *bin.Released:
		return true
	case *bin.Stranded:
		return e.Cause == bin.StrandedExpired
	case *bin.Kept:
		return e.Cause == bin.KeptUnapproved
	}
	return false
}

// record appends an event that was decided on the guest's present state.
func (a *advance) record(ctx context.Context, e bin.Event) (err error) {
	g := a.guest
	write := func() (bin.Guest, error) {
		*e.Head() = a.guestHeader(g.Request, a.epoch)
		return a.appendGuest(ctx, g, e)
	}

	switch e := e.(type) {
	case *bin.Kept:
		g, err = a.recordKeep(ctx, a.epoch, g, e, op.No{By: e.By, Reason: e.Reason})
		a.look = bin.Look{} // a guest-set-aside may have ended meanwhile
	case *bin.Began:
		if err = a.recordFirstList(a.withLook(ctx), e); err == nil {
			g, err = write()
		}
	case *bin.MarksRemoved:
		e.Missing, e.Uncovered = a.missingFiles(ctx), a.uncoveredJobs(ctx)
		if g.Order.SetAside == "" {
			seen, isGone := a.lookAtKept(ctx)
			if isGone {
				return a.record(ctx, &bin.Vanished{})
			}
			if err := a.strandOwners(ctx, &bin.Seen{Observed: seen}); err != nil {
				return err
			}
			e.Identity = bin.IdentityOf(seen)
		}
		g, err = write()
	case *bin.Interrupted, *bin.Failed:
		// The engine reads this stream under the same lock. So an attempt whose claim was still on its way has either changed
		// the op by now, or finds that it is no longer released.
		err = a.whileKeeping(ctx, g.Order.Target, func() error {
			o, err := a.loadOp(ctx, g.Request)
			if err != nil || o.Tail != a.look.Op.Tail {
				return bin.ErrOutdated
			}
			g, err = write()
			return err
		})
	default:
		g, err = write()
	}
	if err != nil {
		return err
	}

	if g.State != a.guest.State {
		a.cfg.Desk.Recheck(g.Request) // it may end now
	}
	if e.Type() == bin.TypeMarksRemoved {
		a.look = bin.Look{}
	}
	if e.Type() == bin.TypeDetachEnded {
		a.look = bin.Look{}
		a.wakeNow() // a whole look finds starts and other changes
	}
	a.guest = g
	return nil
}

// launch hands a released order to the engine. The op's record then shows what became of it.
func (a *advance) launch(ctx context.Context) error {
	a.look = bin.Look{}
	answer, err := a.request.Submit(host.HandOn(ctx, a.looks.present))
	switch answer.Outcome { //nolint:exhaustive // the others are in the op's record
	case job.QueueFull, job.Unavailable, job.Corrupt, job.RefusedByGate:
		a.look.Failure = journal.FitText(fmt.Sprintf("its operation could not be submitted yet: %s", answer.Detail))
	}
	return err
}

// witness leaves an entry in the host's register after an order was taken back. A ledger that is restored from before then
// knows that it is an old copy. Without the host, the order is taken back all the same, and this is retried.
func (a *advance) witness(ctx context.Context) {
	g, now := a.guest, a.cfg.Clock.Now()
	entry := a.cachedGuest(g.Stream)
	if g.Revoked == entry.witnessed || g.State == bin.StateNone {
		return
	}
	if !now.Before(entry.witnessAt) {
		ctx, cancel := context.WithTimeout(ctx, shortHostTimeout)
		defer cancel()
		if a.cfg.Service.Witness(ctx, g.Stream, g.Revoked) == nil {
			a.editGuestEntry(g.Stream, func(entry *guestEntry) { entry.witnessed, entry.witnessAt = g.Revoked, time.Time{} })
			return
		}
		entry.witnessAt = now.Add(witnessPause)
	}
	a.editGuestEntry(g.Stream, func(cached *guestEntry) { cached.witnessAt = entry.witnessAt })
}

const witnessPause = 5 * time.Minute
