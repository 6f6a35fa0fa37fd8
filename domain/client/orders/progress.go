package orders

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// A progress is the status of an order (request.Status) in the gateway's terms.
type progress struct {
	task      Task
	delay     *client.Delayed // why its call is delayed; nil if it isn't
	keptNote  string          // see KeptNote
	appliedAt time.Time       // when its op was launched; zero unless that has succeeded
	endedAt   time.Time       // when the client's use of the VMID ended, at the latest
	final     bool            // none of this can change any more
}

// maxCached bounds each cache. Forgotten entries are read again.
const maxCached = 10_000

func (d *Desk) cachedProgress(o *client.Order) progress {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.settled[o.Nonce]
}

// task returns an order's state. If that can't be read, the task counts as running: otherwise the client would order again.
func (d *Desk) task(ctx context.Context, o *client.Order) Task {
	p, err := d.progressOf(ctx, o)
	if err != nil {
		return Task{Order: o, Phase: Running}
	}
	return p.task
}

// progressOf reads what became of an order. It remembers what can't change any more: clients list their tasks every few seconds, and
// each call under a VMID asks about all earlier ones.
func (d *Desk) progressOf(ctx context.Context, o *client.Order) (progress, error) {
	if p := d.cachedProgress(o); p.final {
		return p, nil
	}
	return d.readProgress(ctx, o)
}

// readProgress is progressOf, but always reads the ledger.
func (d *Desk) readProgress(ctx context.Context, o *client.Order) (progress, error) {
	call := *o
	if d.isPreparing(o.Nonce) { // a refused call is being judged again; check before the read, as it may become a request
		call.Refused = nil
	}

	var in request.Streams
	var err error
	if o.Needless { // it has no other stream
		in.Op = op.New("", o.Nonce)
	} else if in, err = (request.Loader{Store: d.cfg.Store}).Load(ctx, o.Nonce); err != nil {
		return progress{}, err
	}

	in.Call = &call
	s := request.StatusOf(in, nil, time.Time{})
	p := progress{task: taskOf(o, &in, s), keptNote: keptNote(s), endedAt: o.At}
	if p.task.Phase == Ended && len(d.cfg.Rollbacks) > 0 && d.cfg.Rollbacks.MayHaveRun(in.Timeline()) {
		p.task.Exit = request.MayHaveRunDetail
	}
	if p.delay = in.Delays.Current(o); p.delay != nil && p.task.untried {
		p.task.delay = delayError{"delayed", p.delay.Why}
		p.task.delayed, p.task.namesOthers, p.task.Waits = true, true, p.task.delay.Error()
	}
	if p.task.Phase == Waiting && s.StandingOrder == "" {
		if err := d.addWaits(ctx, &p.task); err != nil {
			return p, err
		}
	}

	if in.Op.Launching != nil {
		p.endedAt = in.Op.Since
	}
	if in.Op.Applied() {
		p.appliedAt = in.Op.Launching.At
	}
	// The bin empties itself long after the client saw its removal end, and frees the number for the client's next guest.
	if in.Op.Started != nil && s.StandingOrder != "" {
		p.endedAt = cmp.Or(p.task.recycledAt, p.endedAt)
	}

	// While its request is open, a void order can still enter its guest's stream.
	waitIsOver := in.Request.State != request.StateOpen && (s.Guest == "" || !s.Guest.Active())
	// People can still say no to a spent order, at any instance.
	canBeDeclined := !p.task.declined && s.Guest == "" && in.Op.MayHaveLateNo()
	p.final = s.Outcome == request.OutcomeSucceeded || (in.Op.Spent() && waitIsOver && !canBeDeclined)
	if p.final || !p.task.recycledAt.IsZero() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if len(d.settled) >= maxCached {
			clear(d.settled)
		}
		d.settled[o.Nonce] = p
	}
	return p, nil
}

// addWaits says what people must do for a waiting task.
func (d *Desk) addWaits(ctx context.Context, t *Task) error {
	t.Waits = d.WaitsFor(t.Order.Nonce)
	if !t.Order.Intent.About().SubmittedByCaller {
		return nil
	}
	r, err := d.cfg.Requests.Get(ctx, request.Caller{Name: t.Order.Client, ReadsAll: true}, t.Order.Nonce) // which applies the policy
	if t.awaitsCall = err == nil && !r.OrderStatus().LacksApprovals(); t.awaitsCall {
		t.Waits = "approved: do the same again to carry it out"
	}
	return err
}

// taskOf converts an order's status to a task like those of Proxmox VE.
func taskOf(o *client.Order, in *request.Streams, s request.Status) Task {
	doc, at := in.Request.Order, cmp.Or(s.EndedAt, in.Op.Since, in.Wait.At)
	t := Task{Order: o, asked: in.Request.State != "", untried: !o.Needless && in.Request.State == "" && in.Op.State == op.Absent}
	if t.asked {
		t.askedAt = s.OrderedAt
	}
	keptOnEntry := s.GuestKept() && in.Wait.MarkedAt.IsZero() // it had the marks for a moment, but its tool must not forget it
	if !s.RecycledAt.IsZero() && !doc.AtOnce && !keptOnEntry {
		t.recycledAt = later(s.RecycledAt, o.At) // it may have been there already
	}
	timedOut := s.EndedBy == "" && in.Request.State != "" && !at.Before(doc.ExpiresAt)
	// A repeated removal joins this order, instead of replacing it before people have decided.
	strandedInBin := s.Phase == request.PhaseStranded && !t.recycledAt.IsZero() && in.Op.Voided == nil && !timedOut
	switch {
	case s.Phase == request.PhasePreparing:
		t.Phase = Preparing
	case s.Phase == request.PhaseWaiting, strandedInBin:
		t.Phase = Waiting
	case s.Phase == request.PhaseRunning:
		t.Phase = Running
	case s.Outcome == request.OutcomeSucceeded:
		t.end(OK, at)
		if e := in.Op.Succeeded; e != nil && host.Succeeded(e.ExitStatus) {
			t.Exit = e.ExitStatus
		}
	case s.Outcome == request.OutcomeFailed:
		t.end(s.Why, in.Op.Since)
		t.namesOthers = namesOthers(in.Op.Failed.Kind, in.Op.Failed.Evidence)
		t.untouched, t.attempts = s.Effect == op.EffectNone, in.Op.Attempt
		ranAsRequested := in.Request.State != "" && in.Op.Payload == in.Request.Made.DocumentSHA256
		if t.untouched && ranAsRequested && s.LateNo == nil && !o.Intent.About().SubmittedByCaller { // which needs a new approval
			t.approved, t.expected, t.mismatched = doc.ExpiresAt, new(doc.Expect), isMismatch(in.Op.Failed)
		}
	case t.untried:
		t.end(s.Why, at)
		t.Until = o.Refused.Until
		// A call that has timed out ends with the reason of its delay.
		if n := len(in.Delays); n > 0 && strings.HasPrefix(s.Why, gaveUp) {
			outcome, _, _ := strings.Cut(s.Why, neverLater)
			t.namesOthers, t.delay = true, givenUp(outcome, in.Delays[n-1])
		}
	case timedOut && in.Op.Voided != nil && len(s.ApprovedBy) > 0:
		t.end("its request expired before it could run", at)
	case s.Outcome == request.OutcomeExpired, timedOut:
		t.end("it was not approved in time", at)
	case in.Op.Voided != nil && in.Op.Voided.VoidedBy == request.ByChange:
		t.end(s.Why, at)
		t.outdated = true
	case s.EndedBy == o.Client && !t.asked:
		t.end(s.Why, at)
	case s.EndedBy == o.Client: // the client may order again
		t.end(personOf(s.EndedBy)+" withdrew the request", at)
	default:
		if s.Outcome == request.OutcomeKept {
			s.Why = reasonOfKeep(s.Why)
		}
		t.end(withReason("refused by "+cmp.Or(s.EndedBy, "writ"), s.Why), at)
		t.Until, t.askedAt, t.declined = at.Add(rememberRefusal), cmp.Or(t.askedAt, at), s.Outcome == request.OutcomeDeclined
		if in.IsRequester(s.EndedBy) {
			t.undoneBy = s.EndedBy
		}
	}

	// A late no counts before its void is on record, and even if the op is spent. A guest that has waited is kept instead.
	isOthers := func(no op.LateNo) bool { return no.By != o.Client }
	if s.Guest == "" && slices.ContainsFunc(in.LateNoes, isOthers) {
		t.declined = true
	}
	return t
}
