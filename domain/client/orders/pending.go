package orders

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

// A call that can't be prepared is only tried again while its caller waits for it, and for client.CallTimeout at most. It then ends
// with its reason. The time in which a call waits for admission doesn't count, unless it has waited under an earlier leader.

const (
	// ReconcileEvery is how often [Desk.Reconcile] should be called. It is also the shortest pause between two tries.
	ReconcileEvery = 5 * time.Second
	// longestPause lets a call go on within a minute after its cause is gone.
	longestPause = 30 * time.Second
	// pollTimeout is how long after its last poll a client still counts as waiting.
	pollTimeout = 2 * time.Minute
	// slowAfter is how long an order may wait before its task's log says so.
	slowAfter = 20 * time.Second
)

// A pendingCall tells the leader when to look at an order again. The order's streams decide what happens then.
type pendingCall struct {
	order    *client.Order
	by       Caller    // zero if it is unknown whether the client got its task
	since    time.Time // when the call arrived
	disks    []string  // see client.Delayed
	retryAt  time.Time
	polledAt time.Time // when its client last asked for its task, or repeated the call
	// adoptedAt is when this leader found the call in the ledger. Polls aren't on record, so its client gets time for another.
	adoptedAt time.Time

	queued bool          // it is waiting for admission
	waited time.Duration // for its earlier admissions
}

// age returns the time that counts against the call's limits.
func (pending pendingCall) age(now time.Time) time.Duration {
	return now.Sub(pending.since) - pending.waited
}

// isAwaited reports whether the op would be no surprise to the caller. The host's page never polls.
func (pending pendingCall) isAwaited(now time.Time) bool {
	return pending.by.clicks() || pending.age(now) < pollTimeout || now.Sub(pending.polledAt) < pollTimeout
}

// schedule plans the next look at a call. The pauses grow with its age.
func (d *Desk) schedule(pending pendingCall) {
	now := d.cfg.Clock.Now()
	pending.retryAt = now.Add(min(longestPause, max(ReconcileEvery, pending.age(now)/4)))
	d.mu.Lock()
	defer d.mu.Unlock()
	before := d.pending[pending.order.Nonce]
	pending.polledAt, pending.waited = journal.Later(pending.polledAt, before.polledAt), max(pending.waited, before.waited)
	d.pending[pending.order.Nonce] = pending
}

// waited returns how long a call has waited for admission.
func (d *Desk) waited(n op.Nonce) time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.pending[n].waited
}

// notePoll returns the call for which its client has just asked.
func (d *Desk) notePoll(o *client.Order) pendingCall {
	now := d.cfg.Clock.Now()
	d.mu.Lock()
	defer d.mu.Unlock()
	pending, known := d.pending[o.Nonce]
	if !known {
		pending = pendingCall{order: o, since: o.At}
	}
	pending.polledAt = now
	d.pending[o.Nonce] = pending
	return pending
}

// Reconcile continues the calls that are delayed, and ends those whose time is up. It does nothing while another instance leads.
func (d *Desk) Reconcile(ctx context.Context) error {
	if !d.cfg.Engine.Leadership().Leads {
		return nil
	}
	errs := []error{d.adoptOpenCalls(ctx)}
	for _, pending := range d.pendingCalls() {
		errs = append(errs, d.reconcileCall(ctx, pending))
	}
	return cmp.Or(errs...)
}

func (d *Desk) pendingCalls() []pendingCall {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Values(d.pending))
}

// adoptOpenCalls finds the calls that a crash or a lost reply of the ledger has left behind, once a minute.
func (d *Desk) adoptOpenCalls(ctx context.Context) error {
	now := d.cfg.Clock.Now()
	d.mu.Lock()
	due := now.Sub(d.listedAt).Abs() >= time.Minute
	d.mu.Unlock()
	if !due {
		return nil
	}
	open, err := d.cfg.Service.OpenCalls(ctx, now)
	if err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.listedAt = now
	for _, o := range open {
		if _, known := d.pending[o.Nonce]; !known {
			d.pending[o.Nonce] = pendingCall{order: o, since: o.At, adoptedAt: now}
		}
	}
	return nil
}

func (d *Desk) reconcileCall(ctx context.Context, pending pendingCall) error {
	o, p, err := d.reread(ctx, pending.order)
	if err != nil {
		return err
	}
	age := pending.age(d.cfg.Clock.Now())
	busy := d.isPreparing(o.Nonce)
	needsReason := busy && p.delay == nil && age >= slowAfter && pending.by.Client != ""

	switch {
	case needsReason && pending.queued && queuesOnStorage(o):
		return d.recordDelay(ctx, pending, client.AwaitsAdmission)
	case needsReason:
		return d.recordDelay(ctx, pending, "Proxmox VE is slow to answer, or other calls come first")
	case busy:
	case p.task.Phase == Preparing && p.delay == nil && pending.by.Client == "" && age < pollTimeout:
		// The client may have received an error, so the call only continues if the client polls or repeats it.
	case p.task.Phase == Preparing:
		d.resume(pending) // it outlives this call
	default:
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.pending[o.Nonce].retryAt.Equal(pending.retryAt) { // otherwise the client has just repeated it
			delete(d.pending, o.Nonce)
		}
	}
	return nil
}

// Follow is Task for the client that was given the task. It also keeps a delayed call alive.
func (d *Desk) Follow(ctx context.Context, by Caller, upid string) (Task, error) {
	t, err := d.Task(ctx, by.Client, upid)
	if err == nil && t.Phase == Preparing && d.cfg.Engine.Leadership().Leads {
		pending := d.notePoll(t.Order)
		if pending.by.Client == "" && !t.delayed {
			pending.by = by
		}
		d.resume(pending) // it outlives this call
	}
	return t, err
}

// resume tries a call again once its pause is over, or ends it.
func (d *Desk) resume(pending pendingCall) {
	lead := d.cfg.Engine.Leadership()
	if now := d.cfg.Clock.Now(); !lead.Leads || (now.Before(pending.retryAt) && pending.isAwaited(now)) {
		return
	}

	d.inBackground(pending.order, func(untilStop context.Context) error {
		ctx, cancel := context.WithTimeout(untilStop, recordTime)
		defer cancel()

		o, p, err := d.reread(ctx, pending.order) // it may have ended just before this goroutine began
		if err != nil {
			return err
		}

		pending = pending.withRecord(o, p.delay)
		pending.waited = max(pending.waited, d.waited(o.Nonce)) // a wait may have ended since the caller copied the call
		now := d.cfg.Clock.Now()
		left := client.CallTimeout - pending.age(now)
		isInherited := !pending.adoptedAt.IsZero() && o.Epoch != lead.Epoch
		giveUp := func(outcome string) error {
			if isInherited {
				outcome = client.GaveUpAfterRestart
			}
			if isInherited && left > 0 {
				outcome += " " + notPolled
			}
			return d.refuse(ctx, pending, journal.FitText(givenUp(outcome, p.delay).Error()))
		}

		switch awaited := pending.isAwaited(now); {
		case !p.task.untried, o.Refused != nil && p.delay == nil:
			return nil
		case left <= 0:
			return giveUp(gaveUp + "after " + text.DurationInWords(client.CallTimeout))
		case !awaited && now.Sub(pending.adoptedAt) >= pollTimeout:
			return giveUp(gaveUp + notPolled)
		case !awaited, pending.by.Client == "", lead.Suspended != nil:
			return nil // its status names a halt
		}

		return d.try(untilStop, pending, min(left, prepareTime), d.prepareLater)
	})
}

// withRecord completes a call from the ledger. The delay may be nil.
func (pending pendingCall) withRecord(o *client.Order, delay *client.Delayed) pendingCall {
	pending.order = o
	if delay == nil {
		return pending
	}
	pending.since, pending.disks = delay.Since, delay.Disks
	if pending.by.Client == "" {
		rightsUnknown := func() bool { return true }
		pending.by = Caller{Client: o.Client, AuthID: delay.AuthID, Address: delay.Address, Page: delay.Page, Limited: rightsUnknown}
	}
	return pending
}

// These begin and end the outcome in the reason of a call that has ended while it was delayed. They are on record, so they are part
// of the format.
const (
	gaveUp     = "writ gave up on this call "
	neverLater = ", and it won't run later"
)

// notPolled tells a caller that polls only the order's status that this doesn't count.
const notPolled = "because its caller stopped waiting (only polling its task counts as waiting)"

// A delayError says what has become of a call, and why. Only the cause can name other guests.
type delayError struct{ outcome, cause string }

func (e delayError) Error() string { return e.outcome + ": " + e.cause }

func givenUp(outcome string, last *client.Delayed) delayError {
	cause := "writ was interrupted, or couldn't reach its ledger"
	if last != nil {
		cause = last.Why
	}
	return delayError{outcome + neverLater, cause}
}

// reread returns an order and its progress as they are on record now.
func (d *Desk) reread(ctx context.Context, o *client.Order) (*client.Order, progress, error) {
	if err := d.cfg.Book.Read(ctx, o.Client, func(h *client.History) { o = cmp.Or(h.Order(o.Nonce), o) }); err != nil {
		return o, progress{}, err
	}
	p, err := d.progressOf(ctx, o)
	return o, p, err
}

// recordDelay records why a call has reached neither people nor a standing order.
func (d *Desk) recordDelay(ctx context.Context, pending pendingCall, why string) error {
	if _, p, err := d.reread(ctx, pending.order); err != nil || !p.task.untried {
		return err
	}
	// This names the order as the try found it. If the order has been refused since, the delay doesn't reopen it.
	by := pending.by
	return d.cfg.Book.Delay(ctx, pending.order, client.Delayed{
		Why: why, AuthID: by.AuthID, Address: by.Address, Page: by.Page, Disks: pending.disks, Since: pending.since.UTC(),
	})
}
