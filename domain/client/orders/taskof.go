package orders

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// taskOf converts an order's status to a task like those of Proxmox VE.
func taskOf(o *client.Order, in *request.Streams, s request.Status) Task {
	t := Task{Order: o, asked: in.Request.State != "", recycledAt: recycledAt(o, in, s)}
	t.untried = !o.Needless && !t.asked && in.Op.State == op.Absent
	if t.asked {
		t.askedAt = s.OrderedAt
	}

	// A repeated removal joins a stranded order, instead of replacing it before people have decided.
	isStrandedInBin := s.Phase == request.PhaseStranded && !t.recycledAt.IsZero()
	awaitsDecision := isStrandedInBin && in.Op.Voided == nil && !hasTimedOut(in, s)

	switch {
	case s.Phase == request.PhasePreparing:
		t.Phase = Preparing
	case s.Phase == request.PhaseWaiting, awaitsDecision:
		t.Phase = Waiting
	case s.Phase == request.PhaseRunning:
		t.Phase = Running
	case s.Outcome == request.OutcomeSucceeded:
		t.endSucceeded(in, s)
	case s.Outcome == request.OutcomeFailed:
		t.endFailed(in, s)
	case t.untried:
		t.endRefused(in, s)
	default:
		t.endCanceled(in, s)
	}

	// A late no counts before its void is on record, and even if the op is spent. A guest that has waited is kept instead.
	isOthers := func(no op.LateNo) bool { return no.By != o.Client }
	if s.Guest == "" && slices.ContainsFunc(in.LateNoes, isOthers) {
		t.declined = true
	}
	return t
}

// recycledAt returns when an order put its guest into the recycle bin, as its tool sees it; zero if it hasn't.
func recycledAt(o *client.Order, in *request.Streams, s request.Status) time.Time {
	keptOnEntry := s.GuestKept() && in.Wait.MarkedAt.IsZero() // it had the marks for a moment, but its tool must not forget it
	if s.RecycledAt.IsZero() || in.Request.Order.AtOnce || keptOnEntry {
		return time.Time{}
	}
	return journal.Later(s.RecycledAt, o.At) // it may have been there already
}

// endTime returns when an order ended. A stranded one has no end, so its last change counts.
func endTime(in *request.Streams, s request.Status) time.Time {
	return cmp.Or(s.EndedAt, in.Op.Since, in.Wait.At)
}

// hasTimedOut reports whether a request has ended by itself, after its document expired.
func hasTimedOut(in *request.Streams, s request.Status) bool {
	return s.EndedBy == "" && in.Request.State != "" && !endTime(in, s).Before(in.Request.Order.ExpiresAt)
}

// endSucceeded passes on the warnings of the host's task.
func (t *Task) endSucceeded(in *request.Streams, s request.Status) {
	t.end(OK, endTime(in, s))
	if e := in.Op.Succeeded; e != nil && host.Succeeded(e.ExitStatus) {
		t.Exit = e.ExitStatus
	}
}

// endFailed also notes whether the approval still covers a repeat of the call.
func (t *Task) endFailed(in *request.Streams, s request.Status) {
	t.end(s.Why, in.Op.Since)
	t.namesOthers = namesOthers(in.Op.Failed.Kind, in.Op.Failed.Evidence)
	t.untouched, t.attempts = s.Effect == op.EffectNone, in.Op.Attempt

	ranAsRequested := t.asked && in.Op.Payload == in.Request.Made.DocumentSHA256
	needsNewApproval := s.LateNo != nil || t.Order.Intent.About().SubmittedByCaller
	if t.untouched && ranAsRequested && !needsNewApproval {
		doc := in.Request.Order
		t.approved, t.expected, t.mismatched = doc.ExpiresAt, new(doc.Expect), isMismatch(in.Op.Failed)
	}
}

// endRefused is for a call that became neither a request nor an op.
func (t *Task) endRefused(in *request.Streams, s request.Status) {
	t.end(s.Why, endTime(in, s))
	t.Until = t.Order.Refused.Until

	// A call that has timed out ends with the reason of its delay.
	if n := len(in.Delays); n > 0 && strings.HasPrefix(s.Why, gaveUp) {
		outcome, _, _ := strings.Cut(s.Why, neverLater)
		t.namesOthers, t.delay = true, givenUp(outcome, in.Delays[n-1])
	}
}

// endCanceled is for an order that was ended by time, by a change of its target, by the gate, by its own client, or by someone else.
func (t *Task) endCanceled(in *request.Streams, s request.Status) {
	at, timedOut := endTime(in, s), hasTimedOut(in, s)
	switch {
	case timedOut && in.Op.Voided != nil && len(s.ApprovedBy) > 0:
		t.end("its request expired before it could run", at)
	case timedOut, s.Outcome == request.OutcomeExpired:
		t.end("it was not approved in time", at)
	case in.Op.Voided != nil && slices.Contains([]string{request.ByChange, request.ByGate}, in.Op.Voided.VoidedBy):
		t.end(s.Why, at)
		t.outdated = true
	case s.EndedBy != t.Order.Client:
		t.endDeclined(in, s)
	case t.asked: // the client may order again
		t.end(personOf(s.EndedBy)+" withdrew the request", at)
	default:
		t.end(s.Why, at)
	}
}

// endDeclined is for a cancellation by people or by writ. The client can't ask again for a while.
func (t *Task) endDeclined(in *request.Streams, s request.Status) {
	at, why := endTime(in, s), s.Why
	if s.Outcome == request.OutcomeKept || s.KeepCameTooLate() {
		why = reasonOfKeep(why)
	}

	t.end(withReason("refused by "+cmp.Or(s.EndedBy, "writ"), why), at)
	t.Until = at.Add(rememberRefusal)
	t.askedAt = cmp.Or(t.askedAt, at)
	t.declined = s.Outcome == request.OutcomeDeclined
	if in.IsRequester(s.EndedBy) {
		t.undoneBy = s.EndedBy
	}
}
