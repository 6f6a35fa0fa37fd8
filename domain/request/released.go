package request

import (
	"cmp"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// The fields State, EndedAt, EndedBy, RunsAt, Missing and Why of a Request, and the outcome in lists of ops, are older than Status.
// Programs read them, and this file computes them. State only says what the request's own stream records, or is about to:
// "withdrawn" covers a keep, a decline and more. Texts for people go by Status.

// OrderStatus returns the status by which readers decide. Only a request that the desk hasn't made lacks one.
func (r Request) OrderStatus() Status { return *cmp.Or(r.Status, &Status{Incomplete: true}) }

// HasLapsed reports whether a request has ended because its time ran out, even if that has stranded or kept its guest.
func (r Request) HasLapsed() bool {
	return r.State == StateExpired || r.OrderStatus().Outcome == OutcomeExpired
}

// ListedOutcome returns the outcome in lists of ops. Two failures have their own word there: the target differed from what people
// had signed, or the guest was recalled on its way into the recycle bin.
func (s Status) ListedOutcome(differed, recalled bool) string {
	switch {
	case s.Effect == op.EffectUnknown:
		return "unknown"
	case s.Phase == PhaseRunning:
		return "running"
	case s.Outcome == OutcomeSucceeded:
		return "done"
	case s.Outcome != OutcomeFailed, recalled:
		return string(StateWithdrawn)
	case differed:
		return "blocked"
	}
	return "failed"
}

// unrecordedEnd returns the end that an open request's stream lacks, or nil. The end isn't recorded while its op can still be
// interrupted, or its guest is in the recycle bin. Complete says whether all streams were read.
func (rd *Reader) unrecordedEnd(in *Streams, s Status, complete bool, now time.Time) Event {
	h := in.Request
	expired := !now.Before(h.Order.ExpiresAt)
	if h.State != StateOpen || (s.Phase == PhaseWaiting && !expired) {
		return nil
	}
	end := rd.endFor(h, 0, &in.Op)
	if end == nil && complete && h.inBin() && expired {
		return &Expired{Header: rd.header(h, h.Made.Nonce, 0)}
	}
	return end
}

// endedAt returns when a request has ended. An end that isn't recorded must not have each reader's own time.
func endedAt(in *Streams, shown History) time.Time {
	switch {
	case shown.End == nil:
		return time.Time{}
	case in.Request.End != nil:
		return HeaderOf(shown.End).At
	case shown.State == StateExpired:
		return shown.Order.ExpiresAt
	}
	return cmp.Or(in.Op.Since, HeaderOf(shown.End).At)
}

func (r *Request) addApprovals(h History, count gate.Approvals, s Status) {
	r.Needed = count.Needed
	if h.End == nil {
		r.Missing, r.MaySign = count.Missing, count.MaySign
	}
	for i, a := range h.Approvals {
		counts := count.Signatures == nil || count.Signatures[i].Fault == ""
		if h.End != nil {
			counts = h.countedAtEnd(i, s)
		}
		if counts {
			r.Approvals = append(r.Approvals, Approval{Person: a.Person, Key: a.Key, OffWeb: a.OffWeb, At: a.At, By: a.SubmittedBy})
		}
	}
}

// addDayAndReason sets RunsAt, ExpiresAt, EndedBy and Why. The request must have its approvals and its Wait.
func (r *Request) addDayAndReason(in *Streams, s Status, end Event, approved bool, now time.Time) {
	r.RunsAt = latest(s.RunsAt, in.recordedDay(r.Missing == "", now)) // only a waiting order has a day in its status
	if end == nil {
		r.ExpiresAt, r.Why = in.deadline(), r.whyOpen(in, s, now)
	} else {
		r.addEnd(end, approved)
	}
	if r.Wait == nil {
		return
	}
	if s.WaitsFor == NeedObstacle && r.Wait.Remark != s.Why {
		r.Wait.Remark, r.Wait.Why = s.Why, strings.TrimPrefix(in.Guest.Reason+"; "+s.Why, "; ")
	}
	if end == nil || in.Guest.State != bin.StateGone {
		r.Why = cmp.Or(r.Wait.Why, r.Why)
	}
}

// whyOpen returns the Why of an open request.
func (r *Request) whyOpen(in *Streams, s Status, now time.Time) string {
	const retried = "The op could not start yet and is tried again: "
	switch {
	case s.Blocked, s.WaitsFor == NeedObstacle, s.WaitsFor == NeedResume:
		return s.Why
	case s.WaitsFor == NeedApproval && r.Missing == "": // a key expires before its day
		return s.Why
	case s.WaitsFor == NeedApproval && in.awaitsFirstApproval() && !r.GuestInBin:
		return untilApproved
	case s.WaitsFor == NeedApproval, s.Phase != PhaseWaiting:
		return ""
	case s.WaitsFor == NeedCall:
		return awaitsCall(in.Request)
	case s.WaitsFor == NeedUnfreeze:
		return untilUnfrozen
	case s.IsHeld():
		return s.Why
	case s.WaitsFor == NeedRetry && r.StandingOrder != "":
		return retried + in.Op.Failed.Cause()
	case s.WaitsFor == NeedRetry:
		return "enough people have signed. " + retried + in.Op.Failed.Cause()
	case now.Before(s.RunsAt) || (s.WaitsFor != "" && s.Guest == bin.StateWaiting):
		return r.runsOnItsDay()
	case s.WaitsFor == NeedShutdown:
		return waitsForShutdown
	}
	return s.Why
}

// runsOnItsDay returns the Why of an approved request that waits for its day.
func (r Request) runsOnItsDay() string {
	if r.StandingOrder != "" {
		return "it was removed " + r.UnderStandingOrder() + ". It is destroyed on its day, unless it is kept"
	}
	return "enough people have signed. It runs on its day, unless it is declined"
}

func (r *Request) addEnd(end Event, approved bool) {
	switch withdrawn, _ := end.(*Withdrawn); {
	case withdrawn != nil:
		r.EndedBy, r.Why = withdrawn.By, withdrawn.Reason
	case r.State == StateSubmitted && r.StandingOrder != "":
		r.Why = "its op is on record, " + r.UnderStandingOrder()
	case r.State == StateSubmitted:
		r.Why = "enough people have signed: its op is on record"
	case r.StandingOrder != "":
		r.Why = "its document expired before it could run"
	case approved:
		r.Why = "enough people had signed, but its document expired before it could run"
	default:
		r.Why = "its document expired before enough people had signed"
	}
}

// ShownWord is [Status.Word]. Released programs call it.
func (s Status) ShownWord() string { return s.Word() }
