package request

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// StatusOf returns the status of an order. It is pure, and testdata/statuses.txt has examples.
//
// Only the streams end an order, so the phase and the outcome need neither the policy nor the time. Without a policy, the status
// predicts nothing.
func StatusOf(in Streams, p *gate.Policy, now time.Time) Status {
	s := in.subject()
	in.addWait(&s)
	in.addNo(&s)
	s.Failure = lastFailure(&in.Op)

	switch o := &in.Op; {
	case o.State.InFlight():
		in.addRun(&s)
	case o.State == op.StateSucceeded:
		s.end(OutcomeSucceeded, o.Succeeded.At, strings.TrimPrefix(o.Succeeded.DroppedNote(), "; "))
		s.LeftBehind = o.Succeeded.Residue
		s.SettledBy = settlers(o.Succeeded.Resolution)
		if s.Guest == bin.StateDestroying && in.Wait.Request == s.Nonce { // the guest's stream is about to say so
			s.Guest, s.Damage = bin.StateGone, nil
		}
	case in.hasFailed():
		in.addFailure(&s)
		s.dropRepeatWarning(in.RepeatableUntil(), now)
	case in.endByWait(&s), in.endByRecord(&s):
	case in.Request.State == "":
		in.addPreparation(&s)
	default:
		s.Phase, s.ExpiresAt = PhaseWaiting, in.deadline()
		if p != nil {
			in.predict(&s, p, now)
		}
	}

	if in.Halt.Why != "" && !s.IsOver() && s.Phase != PhaseRunning && !s.Blocked {
		s.WillRun, s.Why = false, in.Halt.Why
		s.waitFor(NeedResume, latest(in.Halt.Since, s.OrderedAt), time.Time{})
	}

	in.addRollbacks(&s)
	in.addLateCalls(&s)
	return s
}

// markIncomplete takes back what a status can't know without all streams. An op that can't be read looks like none, so its order
// would seem to be waiting, or its guest to have vanished.
func (s *Status) markIncomplete(in *Streams) {
	s.Incomplete, s.WillRun = true, false

	wasReleased := in.Request.State == StateSubmitted || (s.Guest == bin.StateDestroying && s.ReplacedBy == "")
	if in.Op.State == op.Absent && wasReleased {
		s.Phase, s.Outcome, s.EndedAt, s.EndedBy, s.Why = PhaseRunning, "", time.Time{}, "", ""
		s.WaitsFor, s.MissingApprovals, s.Remedy = "", "", ""
	}
}

// settlers returns the people who signed a resolution, which may be nil.
func settlers(r *op.Resolved) (people []string) {
	if r == nil {
		return nil
	}
	for _, signer := range r.Signers {
		if !slices.Contains(people, signer.Person) {
			people = append(people, signer.Person)
		}
	}
	return people
}

// addRun describes an op in flight.
func (in *Streams) addRun(s *Status) {
	need := NeedTask
	s.Phase, s.Why = PhaseRunning, in.Remark
	s.NeedsPeople = in.Advice.NeedsPeople()

	// Tools and requesters read this, so it only says whether people are needed.
	switch {
	case in.Undecided && in.Advice.EndsAlone():
		need, s.Why = NeedSettlement, "writ is checking what happened, and needs no help so far"
	case in.Undecided && s.NeedsPeople:
		need, s.Why = NeedSettlement, "it needs people"
	case in.Undecided:
		need, s.Why = NeedSettlement, ""
	case in.Op.State == op.StateStarted:
		need, s.Why = NeedLaunch, cmp.Or(s.Why, "writ is checking its target, or other operations come first")
	}
	s.waitFor(need, in.Op.Since, time.Time{})
}

// addFailure describes a failed op that the service doesn't try again, and warns if a caller can.
func (in *Streams) addFailure(s *Status) {
	o := &in.Op
	s.end(OutcomeFailed, o.Failed.At, o.Failed.Message)
	s.Effect = o.Failed.Effect
	s.SettledBy = settlers(o.Failed.Resolution)
	if in.Request.inBin() && bin.MayHideKeep(o) {
		s.Why = bin.HiddenKeep
	}

	s.ToRetry = in.retryAdvice(s)
	if !s.canBeRepeated() || s.LateNo != nil {
		return
	}
	if s.Class.About().SubmittedByCaller { // such a call needs a new approval
		return
	}
	stop := fmt.Sprintf("To stop that, run writ decline %.8s", string(s.Nonce))
	if s.StandingOrder != "" {
		s.Remedy = "If its caller repeats it, it can run again under the standing order. " + stop
	} else if doc, signed := in.document(); signed {
		s.Remedy = in.repeatWarning(doc.ExpiresAt) + stop
	}
}

// RepeatableUntil returns the expiry of an op that has failed without effect. It is zero for other ops, and under a standing order, where
// each repeat has a new document.
func (in *Streams) RepeatableUntil() time.Time {
	if o := &in.Op; o.State != op.StateFailedClean || o.Started == nil || o.Started.Standing != nil {
		return time.Time{}
	}

	doc, _ := in.document()
	return doc.ExpiresAt
}

// dropRepeatWarning removes the warning and the advice of addFailure once the order has expired.
func (s *Status) dropRepeatWarning(repeatableUntil, now time.Time) {
	if hasPassed(repeatableUntil, now) {
		s.Remedy, s.ToRetry = "", ""
	}
}

func hasPassed(deadline, now time.Time) bool { return !deadline.IsZero() && !now.Before(deadline) }

// addNo adds the late noes, and the protection that a void has left on the guest. In the recycle bin, that goes with the marks.
func (in *Streams) addNo(s *Status) {
	for _, no := range in.LateNoes {
		s.LateNoes = append(s.LateNoes, lateNoTo(&in.Op, no))
	}
	if len(s.LateNoes) > 0 {
		s.LateNo = new(s.LateNoes[0])
	}

	o := &in.Op
	leftProtected := o.Released != nil && !o.Released.Lifted
	if o.State == op.StateVoided && leftProtected && !in.Request.inBin() {
		s.Remedy = text.Capitalize(o.Released.Reason)
	}
}

// addPreparation describes a call that has reached neither people nor a standing order.
func (in *Streams) addPreparation(s *Status) {
	since := s.OrderedAt
	if last := in.Delays.Current(in.Call); last != nil {
		since, s.Why = last.Since, last.Why
	}

	s.Phase = PhasePreparing
	if s.Why == client.AwaitsAdmission { // that takes as long as the prune, and needs no help
		s.waitFor(NeedQueue, since, time.Time{})
		s.Remedy = ""
		return
	}

	s.waitFor(NeedTarget, since, time.Time{})
	if s.Class != op.BackupDelete { // its waits for admission don't count, and their length isn't on record
		s.ExpiresAt = since.Add(client.CallTimeout)
	}
}

func (s *Status) end(how Outcome, at time.Time, why string) {
	s.Phase, s.Outcome, s.EndedAt, s.Why = PhaseEnded, how, at, why
}

// subject returns what was ordered, and on whose authority. The op's record takes precedence: another writ can use a request's nonce.
func (in *Streams) subject() Status {
	s := Status{Nonce: in.Op.Nonce}
	if c := in.Call; c != nil && in.Request.State == "" && in.Op.Started == nil {
		s.Class, s.Target, s.RequestedBy, s.OrderedAt = c.Intent.Class, c.Intent.Target, c.Client, c.At
		s.Reason = signedop.WithCallerReason("", c.Reason)
		if c.Guest != nil {
			s.Name = c.Guest.Name
		}
	}

	if h := in.Request; h.State != "" {
		s.Class, s.Target, s.Name = h.Order.Class, h.Order.Target, h.Order.Expect.Name
		s.RequestedBy, s.OrderedAt, s.Reason = h.Made.RequestedBy, h.Made.At, h.Order.Reason
		s.Role, s.StandingOrder, s.ApprovedBy = h.Order.Role, h.Order.StandingOrder, slices.Clone(in.Standing.SignedBy)
		for i, a := range h.Approvals {
			if in.signaturesAtEnd == nil || in.signaturesAtEnd[i].Fault == "" {
				s.addApprover(a.Person)
			}
		}
	}

	e := in.Op.Started
	if e == nil {
		return s
	}

	s.Class, s.Target = e.Class, e.Target
	s.OrderedAt, s.Role, s.ApprovedBy = cmp.Or(s.OrderedAt, e.At), e.Role, nil
	for _, signer := range e.Signers {
		s.addApprover(signer.Person)
	}
	if e.Standing != nil {
		s.StandingOrder = e.Standing.Order
	}

	if in.Request.State == "" {
		s.RequestedBy = bin.CallerOrNone(e.SubmittedBy)
		if in.Writ == nil {
			in.Writ, _ = signedop.Parse(e.Envelope) // benign ops have none
		}
		if in.Writ != nil {
			doc := in.Writ.UnverifiedDocument()
			s.RequestedBy, s.Name, s.Reason = doc.RequestedBy, doc.Expect.Name, doc.Reason
		}
		if in.Writ != nil && e.Standing == nil {
			s.SubmittedBy = bin.CallerOrNone(e.SubmittedBy)
		}
	} else if e.PayloadSHA256 != in.Request.Made.DocumentSHA256 {
		s.Name = ""
	}

	// As in the guest's story, an order is about the guest that people signed for. The claim may have found the next one with its VMID.
	if f := in.Op.Failed; f == nil || f.Evidence == nil || !op.DecodeObstacles(f.Evidence.Reasons).Has(op.FieldExpect) {
		s.Name = cmp.Or(s.Name, e.Facts.Name)
	}
	return s
}

func (s *Status) addApprover(person string) {
	if !slices.Contains(s.ApprovedBy, person) {
		s.ApprovedBy = append(s.ApprovedBy, person)
	}
}

// addWait adds what has become of the order's guest.
func (in *Streams) addWait(s *Status) {
	g := in.Wait
	// The marks are recorded in the stay's stream first, and in the guest's stream a moment later. Only the second record hides the
	// guest from its tool, so the guest doesn't count as recycled before that.
	entering := in.Guest.Order.SetAside == in.Request.Order.SetAside && in.Guest.State == bin.StateEntering && !in.Guest.Removed()
	if in.Stay.SetAside != nil && !entering {
		s.RecycledAt = in.Stay.SetAside.At
	}
	s.Guest = g.State
	if g.Left != nil {
		s.Guest = bin.StateKept // even if it has vanished since
	}
	if s.GuestKept() {
		s.KeptBy = bin.CallerOrNone(in.keep().By)
	}
	if i := slices.Index(g.Replaced, s.Nonce); i >= 0 {
		s.ReplacedBy = append(slices.Clip(g.Replaced), g.Request)[i+1]
	}
	if s.Guest != bin.StateGone {
		s.Damage = in.damage()
	}
}

// keep returns the keep that has ended the order's wait. It prefers the op's void, because a repeated keep overwrites the first
// one in the guest's state.
func (in *Streams) keep() bin.Keep {
	for _, o := range append([]op.Op{in.Op}, in.Others...) {
		if o.Nonce == in.Wait.Request && bin.VoidedByKeep(&o) {
			return bin.Keep{By: o.Voided.VoidedBy, At: o.Voided.At, Reason: o.Voided.Reason}
		}
	}
	return in.Wait.Keeps[len(in.Wait.Keeps)-1]
}

// damage sums up the half-done destroys of the order's wait; nil if there were none.
func (in *Streams) damage() *Damage {
	d := Damage{Unproven: true}
	var findings []string
	for _, o := range append([]op.Op{in.Op}, in.Others...) {
		if o.State == op.StateFailed && o.Launching != nil && o.Started.Class == op.GuestDestroy {
			d.Disks = append(d.Disks, o.Launching.Observed.Volumes...)
			d.Unproven = d.Unproven && o.Failed.Effect == op.EffectUnknown && o.Failed.Evidence == nil
			if o.Failed.Resolution != nil && o.Failed.Evidence != nil { // other messages quote their evidence
				findings = append(findings, o.Failed.Evidence.Reasons...)
			}
			findings = append(findings, o.Failed.Message)
		}
	}
	if len(findings) == 0 {
		return nil
	}
	slices.Sort(d.Disks)
	d.Disks, d.Finding = slices.Compact(d.Disks), strings.Join(findings, "; ")
	if made := in.Request.Made; made != nil {
		for _, item := range made.Plan.TakesAway {
			if item.Kind == op.PlanSnapshot {
				d.Snapshots = append(d.Snapshots, item.Name)
			}
		}
	}
	return &d
}

// hasFailed reports whether the op has failed, and the service doesn't try it again.
func (in *Streams) hasFailed() bool {
	o, h := &in.Op, in.Request
	if o.State != op.StateFailedClean {
		return o.State == op.StateFailed
	}
	return h.State != StateOpen || !h.retries(o) || o.Payload != h.Made.DocumentSHA256 || len(in.LateNoes) > 0
}

// endByWait ends or strands an order as its guest's stream demands, and reports whether it did.
func (in *Streams) endByWait(s *Status) bool {
	g, void := in.Wait, cmp.Or(in.Op.Voided, new(op.Voided))
	at := cmp.Or(void.At, g.At)
	byPerson := in.Op.Voided != nil && bin.IsCaller(void.VoidedBy)
	// A keep begins with the void of the guest's order. The service also voids the order of a guest that has vanished.
	beingKept := bin.VoidedByKeep(&in.Op) && (g.State.Active() || byPerson)

	switch {
	case s.ReplacedBy != "" || void.VoidedBy == bin.ByNewer:
		s.end(OutcomeReplaced, at, "a newer request replaces it")
	case g.Request == "":
		return false
	case void.VoidedBy == bin.ByStop: // its wait ends with an automatic keep, but no one has chosen that
		s.end(OutcomeCanceled, at, void.Reason)
	case s.GuestKept() || beingKept || g.Cause == bin.KeptByPerson: // a stranded guest's order was void before its keep
		k, how := in.keep(), OutcomeKept
		if s.Guest == bin.StateGone { // a keep goes on record before writ looks at the host
			how = OutcomeVanished
		}
		s.end(how, k.At, k.Reason)
		s.EndedBy = bin.CallerOrNone(k.By)
	case g.State == bin.StateGone:
		s.end(OutcomeVanished, g.At, g.Name()+" was destroyed outside writ, or by another operation")
	case g.State == bin.StateStranded:
		s.Phase, s.Why = PhaseStranded, g.Reason
	case in.Op.Voided != nil || in.Request.End != nil: // the guest's stream is about to say so
		s.Phase, s.Why = PhaseStranded, cmp.Or(void.Reason, "its request has expired")
	default:
		return false
	}
	return true
}

// endByRecord ends an order for which no guest has waited, and reports whether it did.
func (in *Streams) endByRecord(s *Status) bool {
	h, void := in.Request, in.Op.Voided
	switch withdrawn, _ := h.End.(*Withdrawn); {
	case h.State == StateExpired:
		s.end(OutcomeExpired, h.Order.ExpiresAt, "its request has expired")
	case void != nil:
		s.end(in.outcomeOf(void), void.At, void.Reason)
		s.EndedBy = bin.CallerOrNone(void.VoidedBy)
	case withdrawn != nil: // a restore can lose the void
		s.end(OutcomeCanceled, withdrawn.At, withdrawn.Reason)
	case h.State != "" || in.Call == nil:
		return false
	case in.Call.Needless:
		s.end(OutcomeSucceeded, in.Call.At, "nothing had to be done")
	case in.Call.Refused != nil && in.Delays.Current(in.Call) == nil:
		s.end(OutcomeRefused, in.Call.Refused.At, in.Call.Refused.Why)
	default:
		return false
	}
	return true
}

func (in *Streams) outcomeOf(void *op.Voided) Outcome {
	h, marks := in.Request, in.Stay.SetAside
	// Older versions marked and kept guests without a stream of the guest.
	markedGuest := marks != nil && !h.Order.AtOnce && !marks.At.Before(h.Made.At) && marks.At.Before(void.At)
	lapsed := h.State != "" && void.VoidedBy == bin.ByBin && !void.At.Before(in.deadline())
	stopsRepeats := in.Op.Started != nil && bin.IsCaller(void.VoidedBy) // a standing order could take the next call
	tooLate := h.State != "" && !void.At.Before(h.Order.ExpiresAt) && !stopsRepeats
	switch {
	case markedGuest && bin.VoidedByKeep(&in.Op) && in.Guest.Order.SetAside != h.Order.SetAside:
		return OutcomeKept
	case lapsed || tooLate:
		return OutcomeExpired
	case bin.IsCaller(void.VoidedBy):
		return OutcomeDeclined
	case void.VoidedBy == ByGate:
		return OutcomeRefused
	}
	return OutcomeCanceled
}

// awaitsFirstApproval reports whether the request only puts its guest into the recycle bin once a person has approved it.
func (in *Streams) awaitsFirstApproval() bool {
	h := in.Request
	return h.inBin() && !h.Order.AtOnce && h.lacksApproval() && in.Guest.Request != h.Made.Nonce
}

// deadline returns when the request ends unless it has run.
func (in *Streams) deadline() time.Time {
	h := in.Request
	if ends := h.Made.At.Add(firstApprovalTimeout); in.awaitsFirstApproval() && ends.Before(h.Order.ExpiresAt) {
		return ends
	}
	return h.Order.ExpiresAt
}
