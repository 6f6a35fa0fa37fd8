package request

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
)

// The record of its op alone decides how a request ends: the op has begun, its nonce is void, or the document
// has expired with neither. So every instance records the same end, even after a crash.

// endFor returns the event that ends a request according to its op's record, or nil if the request stays open.
func (rd *Reader) endFor(h History, epoch uint64, o *op.Op) Event {
	if o.State == op.Absent {
		return nil
	}

	head := rd.header(h, h.Made.Nonce, epoch)
	if h.retries(o) && rd.cfg.Clock.Now().Before(h.Order.ExpiresAt) {
		return nil
	}

	voided := o.State == op.StateVoided
	voidedInTime := voided && o.Since.Before(h.Order.ExpiresAt)
	keptInBin := voided && h.inBin() && bin.IsCaller(o.Voided.VoidedBy)
	switch {
	case o.Started != nil && o.Started.Standing != nil && !h.isStanding():
		return &Withdrawn{Header: head, Reason: "a standing order covers it now, so it needs no approval"}
	case o.Started != nil && o.Started.PayloadSHA256 != h.Made.DocumentSHA256:
		return &Withdrawn{Header: head, Reason: "another writ was submitted with its number, so it can't run any more; ask again"}
	case voidedInTime || keptInBin:
		by := o.Voided.VoidedBy
		if !bin.IsCaller(by) {
			by = ""
		}
		reason := o.Voided.Reason
		if o.Released != nil && !o.Released.Lifted && !h.inBin() {
			reason = journal.FitText(reason + ". " + o.Released.Reason)
		}
		return &Withdrawn{Header: head, By: by, Reason: reason}
	case voided && o.Started == nil:
		return &Expired{Header: head}
	}
	return &Submitted{Header: head, OpID: o.OpID}
}

// interrupted reports whether a temporary problem kept an op from starting, such as a busy host. An approved op
// is then tried again while its document is valid.
func interrupted(o *op.Op) bool {
	return o.State == op.StateFailedClean && o.Failed.Kind == op.KindInterrupted
}

// retries reports whether the service tries a request's failed op again, while its document is valid.
func (h History) retries(o *op.Op) bool {
	if h.inBin() && o.Fenced != nil {
		return bin.WasFencedOff(o)
	}
	return interrupted(o)
}

// mayBeInterrupted reports whether an op can still turn out not to have started.
func mayBeInterrupted(o *op.Op) bool {
	return o.State == op.StateStarted || o.State == op.StateLaunching
}

// withEnd returns the history with an end that is not recorded yet; nil is none.
func (h History) withEnd(e Event) History {
	if e == nil {
		return h
	}
	if ended, err := h.Apply(e); err == nil {
		return ended
	}
	return h
}

// Pauses before an interrupted op is tried again. They double with each attempt.
const (
	firstRetryPause = 5 * time.Second
	lastRetryPause  = 5 * time.Minute
)

// lastObstaclePause limits the pause between looks at a target that prevents its op.
const lastObstaclePause = 3 * time.Hour

// retryAt returns when an interrupted op is tried again.
func retryAt(o *op.Op) time.Time {
	pause := firstRetryPause
	for n := 1; n < o.Attempt && pause < lastRetryPause; n++ {
		pause *= 2
	}
	return o.Failed.At.Add(min(pause, lastRetryPause))
}

// ByGate voids an approved request that the gate has refused. That is no decline.
const ByGate = "(gate)"

// The other names under which the service itself voids a nonce. No caller has such a name.
const (
	byExpiry = "(expiry)"
	byRun    = "(run)"
	// byRestore doesn't count as a keep: a guest that waits is stranded.
	byRestore = bin.ByRestore
)

// endIfDue ends a request if the record of its op demands that, and returns both. While the op can still be
// interrupted, or its guest is in the recycle bin, the returned request has an end that isn't recorded yet.
func (d *Desk) endIfDue(ctx context.Context, epoch uint64, n op.Nonce) (History, *op.Op, error) {
	var o op.Op
	var end Event
	var listed bool // its guest is still in the recycle bin
	h, err := d.update(ctx, n, func(h History) (_ Event, err error) {
		end = nil
		if h.State != StateOpen {
			return nil, nil
		}

		if o, end, err = d.voidIfRuledOut(ctx, epoch, h); err != nil {
			return nil, err
		}
		if _, ok := end.(*Submitted); ok && mayBeInterrupted(&o) {
			return nil, nil
		}

		isKeep := h.hasWait() && bin.VoidedByKeep(&o)
		if end != nil && (h.inBin() || isKeep) {
			// The request must enter its guest's stream before it can end: an older version's request may have left marks, and a
			// void may be a keep.
			g, err := d.assignOrder(ctx, epoch, h)
			listed = h.inBin() && g.Request == n && g.State.Active()
			if listed || err != nil {
				return nil, err
			}
		}
		return end, nil
	})

	if err == nil && end != nil && h.State == StateOpen {
		if !listed {
			d.markDirty(n)
		}
		h = h.withEnd(end)
	}
	return h, &o, err
}

// voidIfRuledOut returns the op of an open request, and the end that the op's record demands, if any. It voids the nonce first
// if another op has ended the run of the guest for which the request was made, if the guest's shutdown has failed, or if the
// guest was kept or has another order.
func (d *Desk) voidIfRuledOut(ctx context.Context, epoch uint64, h History) (op.Op, Event, error) {
	n := h.Made.Nonce
	for {
		o, err := d.opOf(ctx, h)
		if err != nil {
			return o, nil, err
		}
		if end := d.endFor(h, epoch, &o); end != nil {
			return o, end, nil
		}
		no, err := d.whyRuledOut(ctx, h)
		if no == nil || err != nil {
			return o, nil, err
		}
		// Afterwards the op is on record: void, or begun meanwhile.
		if err := d.void(ctx, n, op.No{By: no.by, Reason: no.why, Own: true}); err != nil {
			return o, nil, err
		}
	}
}

// whyRuledOut returns why a request can never run; nil if it can. It voids a shutdown that was never recorded.
func (d *Desk) whyRuledOut(ctx context.Context, h History) (*obsolete, error) {
	if d.predatesRestore(h) {
		return &obsolete{byRestore, d.whyRestoreVoids(ctx, h.Made.Nonce)}, nil
	}
	why, unrecorded := d.whyShutdownFailed(ctx, h)
	// The shutdown's record may still be delayed. A void nonce keeps it from stopping the guest for nothing.
	if why.Exists() && (!unrecorded || d.void(ctx, h.Order.After, op.No{By: bin.ByStop, Reason: why.String()}) == nil) {
		return &obsolete{bin.ByStop, why.String()}, nil
	}
	if no, err := d.whyObsolete(ctx, h); no != nil || err != nil {
		return no, err
	}
	if by := d.opThatEndedRun(ctx, h); by != "" {
		return &obsolete{byRun, by + " has ended the run of the guest that this was requested for; " +
			"to stop the guest once it runs again, make a new request"}, nil
	}
	return nil, nil //nolint:nilnil // it can
}

// predatesRestore reports whether a request was made before an old copy of the ledger was accepted. The gate refuses its audience.
func (d *Desk) predatesRestore(h History) bool {
	if strings.HasSuffix(h.Order.Audience, "/"+d.cfg.Identity.Site.Ledger) {
		return false
	}
	_, halted := d.acceptingEpoch() // then this instance may be the one with the old audience
	return halted == nil
}

// submit hands the writ to the engine if enough people have signed it, and ends the request as the op's record then
// demands. If the engine can't take it now, the request stays open, and Reconcile submits the same writ again: it runs
// once at most, because of its nonce.
func (d *Desk) submit(ctx context.Context, epoch uint64, h History) (History, error) {
	n := h.Made.Nonce
	// The gate would refuse an op before its day. So the request waits, and nothing is in flight.
	if h.State != StateOpen || len(h.Approvals) == 0 || d.cfg.Clock.Now().Before(h.Order.NotBefore) {
		return h, nil
	}

	p, err := d.policy(ctx)
	if err != nil {
		return h, err
	}
	count, err := h.count(d.cfg.Clock.Now(), p)
	if err != nil {
		return h, err
	}
	if !count.Enough || h.Order.Class.About().SubmittedByCaller { // only RunCall submits such a class
		d.markTooFewApprovals(h, p.Serial())
		return h, nil
	}

	// Only an interrupted op is tried again. After any other failure people have to ask for a new one, even if it
	// had no effect.
	h, o, err := d.endIfDue(ctx, epoch, n)
	if err != nil || h.State != StateOpen {
		return h, err
	}
	if interrupted(o) && d.cfg.Clock.Now().Before(retryAt(o)) {
		return h, nil
	}

	if awaits, err := d.awaitsShutdown(ctx, h); awaits || err != nil {
		d.deferSubmit(n, d.cfg.Clock.Now().Add(shutdownPollInterval))
		d.setProblem(n, op.Because(waitsForShutdown))
		return h, err
	}
	if held, err := d.holdForGuest(ctx, h, o); held {
		return h, err
	}

	if h.waits() {
		// The people who approved it aren't watching any more. So the request stays open until the target allows the
		// op, instead of ending with a failure. Each look can read every guest, so the pauses grow.
		if _, found := d.findObstacles(ctx, h.Made.Document, h.Made.Plan); len(found) > 0 {
			now := d.cfg.Clock.Now()
			d.deferSubmit(n, now.Add(min(lastObstaclePause, max(time.Minute, now.Sub(h.Order.NotBefore)))))
			d.hold(ctx, h, o, op.Becausef("its day has come, but it can't run: %s", found))
			return h, nil
		}
	}

	a, err := d.runOp(ctx, h)
	switch {
	case err != nil:
		return h, err
	case a.Outcome == job.QueueFull, a.Outcome == job.Unavailable, a.Outcome == job.Corrupt:
		d.hold(ctx, h, o, op.Becausef("enough people have signed, but the op could not be submitted yet: %s", a.Detail))
		return h, nil
	}

	d.setProblem(n, op.Obstacle{}) // from now on, the op's record shows any problem
	if h.Order.Expect.Run != nil {
		d.recheckAll() // other requests may be for the same run
	}
	h, _, err = d.endIfDue(ctx, epoch, n)
	return h, err
}

// runOp hands the writ of an approved request to the engine. If the gate refuses it for good, its nonce is voided.
func (d *Desk) runOp(ctx context.Context, h History) (job.Answer, error) {
	// A keep finds the open requests in the term's cache. Until that is loaded, a yes would work and a no wouldn't.
	if err := d.awaitOpenRequests(ctx); err != nil {
		return job.Answer{Outcome: job.Unavailable, Nonce: h.Made.Nonce, Detail: err.Error()}, nil //nolint:nilerr // it is retried
	}

	raw, err := h.Envelope()
	if err != nil {
		return job.Answer{}, err
	}
	by, approved := h.Made.AskedBy, "it was removed under a standing order"
	if !h.isStanding() {
		by, approved = h.Approvals[len(h.Approvals)-1].SubmittedBy, enoughHadSigned
	}
	a := d.cfg.Engine.RunSignedJob(ctx, job.Submission{
		Intent: h.Order.Intent(), Envelope: raw, SubmittedBy: by, Standing: h.isStanding(), BatchBegan: batchBegan(ctx, h),
		WaitsOutLocks: d.waitsOutLocks(ctx, h.Order),
	})
	if h.isFinal(a) {
		err = d.voidRefused(ctx, h.Made.Nonce, approved, a)
	}
	return a, err
}

const enoughHadSigned = "enough people had signed"

// voidRefused voids the nonce of an approved request that the gate has refused for good.
func (d *Desk) voidRefused(ctx context.Context, n op.Nonce, approved string, a job.Answer) error {
	why := fmt.Sprintf("%s, but the gate refuses it (%s): %s", approved, a.Reason, a.Detail)
	return d.void(ctx, n, op.No{By: ByGate, Reason: why})
}

// Again submits the writ of a request once more, after its op has failed without an effect. A valid writ may be
// delivered again. The gate decides again, and the nonce prevents a second run.
func (d *Desk) Again(ctx context.Context, by Caller, n op.Nonce) error {
	epoch, err := d.acceptingEpochFor(leastDemanding) // the engine checks the room for its class
	if err != nil {
		return err
	}

	h, _, err := d.endIfDue(ctx, epoch, n) // the op may have failed only a moment ago
	switch {
	case err != nil:
		return err
	case !by.mayRead(h):
		return ErrNotFound
	case h.State != StateSubmitted:
		return refused(reasonNotOpen, "", "its op has not run yet")
	case !d.cfg.Clock.Now().Before(h.Order.ExpiresAt):
		return d.correctNotOpen(ctx, n, refused(reasonNotOpen, "", "the request has expired: make a new one"))
	}

	raw, err := h.Envelope()
	if err != nil {
		return err
	}

	a := d.cfg.Engine.RunSignedJob(ctx, job.Submission{Intent: h.Order.Intent(), Envelope: raw, SubmittedBy: by.Name})
	switch a.Outcome { //nolint:exhaustive // the others are in the op's record
	case job.QueueFull, job.Unavailable, job.Corrupt:
		return unavailable("%s", a.Detail)
	case job.RefusedByGate:
		return refused(string(a.Reason), "", "%s", a.Detail)
	}
	return nil
}

// isTemporary reports whether more signatures, or time, can change a refusal.
func isTemporary(r gate.Reason) bool {
	switch r { //nolint:exhaustive // the others are final
	case gate.QuorumNotMet, gate.KeyRevoked, gate.KeyExpired, gate.UnknownKey, gate.BadSignature,
		gate.NotYetValid, gate.Expired, gate.TooEarly:
		return true
	}
	return false
}

// How voiding a nonce is repeated.
const (
	voidPause   = 50 * time.Millisecond // doubles
	voidTimeout = 5 * time.Second
)

// void makes sure that an op never runs, unless it is on record already.
func (d *Desk) void(ctx context.Context, n op.Nonce, no op.No) error {
	began := d.cfg.Clock.Now()
	for pause := voidPause; ; pause *= 2 {
		a := d.cfg.Engine.Void(ctx, n, no)
		switch {
		case a.Outcome == job.Corrupt:
			return refusal.Damaged(a.Detail)
		case a.Outcome != job.Unavailable:
			return nil // void, or on record
		case d.cfg.Clock.Now().Sub(began) > voidTimeout || d.cfg.Clock.Wait(ctx, pause) != nil:
			return &UnavailableError{Why: a.Detail, Lasting: a.Lasting}
		}
	}
}

// voidUnlessSpent is void for a no that is recorded elsewhere, such as in a keep. A spent op needs no second record of it.
func (d *Desk) voidUnlessSpent(ctx context.Context, n op.Nonce, no op.No) error {
	if d.isSpent(ctx, n) {
		return d.confirmOpen(ctx)
	}
	return d.void(ctx, n, no)
}

// isSpent reports whether the record proves that an op can't run again.
func (d *Desk) isSpent(ctx context.Context, n op.Nonce) bool {
	o, err := d.loadOp(ctx, n)
	return err == nil && o.Spent()
}
