package job

import (
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

func (j *Job) readOp() Command {
	j.claimed = false
	return j.to(phaseDedupe, ReadOp{Nonce: j.unverified.Nonce()})
}

// onOpRead is the dedupe: the nonce's record decides whether anything may run.
func (j *Job) onOpRead(now time.Time, in OpRead) Command {
	var corrupt *op.CorruptStreamError
	switch {
	case errors.As(in.Err, &corrupt):
		return j.finish(Answer{
			Outcome: Corrupt, Nonce: j.unverified.Nonce(),
			Detail: corrupt.Error() + ". The op is not run; compare the ledger with a backup or another replica",
		})
	case in.Err != nil:
		return j.finish(Answer{
			Outcome: Unavailable, Nonce: j.unverified.Nonce(),
			Detail: fmt.Sprintf("the ledger could not be read: %s; deliver the same writ again", journal.Redacted(j.unverified.Nonce(), in.Err)),
		})
	}
	j.op = in.Op
	o := &j.op
	if o.Pinned {
		if o.Payload != j.unverified.Digest() {
			return j.refuse(now, gate.Refuse(gate.NonceReused,
				"nonce: another document was already submitted under it; every writ needs a nonce of its own"))
		}
		// The payload is the one that was verified when the op was claimed, byte for byte. So its document
		// can be trusted here.
		if err := sameIntent(j.sub.Intent, j.unverified.UnverifiedDocument().Intent()); err != nil {
			// The caller asks for something else than the writ orders. It must not hear that this is done.
			return j.refuse(now, gate.Refuse(gate.IntentMismatch, err.Error()))
		}
	}
	switch {
	case o.Applied():
		a := AnswerFor(o)
		a.Outcome = AlreadyApplied
		a.Detail = "it had already taken effect; nothing was done now" + leftBehind(a.LeftBehind)
		return j.finish(a)
	case o.Spent():
		return j.refuse(now, gate.Refuse(gate.NonceSpent, spentDetail(o)))
	case o.State.InFlight():
		return j.finish(AnswerFor(o))
	case o.FenceStands():
		return j.unavailable("the attempt before had no effect, and its fence stands: %v", errors.New(FencedUntil(o.OpID, o.Failed.At.Add(j.timing.LiftFence))))
	}
	return j.to(phaseGatePolicy, ReadPolicy{})
}

func sameIntent(asked, signed op.Intent) error {
	switch {
	case asked.Class != signed.Class:
		return fmt.Errorf("class: the intent says %q, the signed document %q", asked.Class, signed.Class)
	case !asked.Target.Equal(signed.Target):
		return fmt.Errorf("target: the intent says %s, the signed document %s", asked.Target, signed.Target)
	case !asked.Params.Equal(signed.Params):
		return errors.New("params: the intent differs from the signed document")
	}
	return nil
}

func spentDetail(o *op.Op) string {
	if o.State == op.StateVoided {
		return "nonce: the writ was taken back: " + o.Voided.Reason
	}
	return fmt.Sprintf("nonce: attempt %d failed with effect %s (%s); sign a new writ that expects the target as it is now",
		o.Attempt, o.Failed.Effect, o.Failed.Message)
}

// refuse records a refusal in the gate's stream. It doesn't touch the op's stream, which unauthenticated
// callers could otherwise fill.
func (j *Job) refuse(now time.Time, d gate.Decision) Command {
	j.answer = Answer{Outcome: RefusedByGate, Reason: d.Reason, Detail: d.Detail, State: j.op.State, OpID: j.op.OpID, Attempt: j.op.Attempt}
	r := op.Refused{
		Agent: j.who.Site.Agent, Instance: j.who.Instance, At: now.UTC(),
		Reason: string(d.Reason), Detail: journal.FitText(d.Detail),
		EnvelopeSHA256: op.DigestOf(j.sub.Envelope),
		Intent:         refused(j.sub.Intent), SubmittedBy: journal.FitName(j.sub.SubmittedBy),
	}
	if j.policy != nil {
		r.PolicySerial = j.policy.Serial()
	}
	if j.unverified != nil {
		j.answer.Nonce = j.unverified.Nonce()
		r.NonceShort = j.unverified.Nonce().Short()
	}
	return j.to(phaseRefusal, RecordRefusal{Refused: r})
}

func (j *Job) onPolicy(now time.Time, in PolicyRead) Command {
	if j.phase == phaseLookPolicy {
		return j.onLookPolicy(now, in)
	}
	if in.Err != nil {
		return j.unavailable("no policy can be applied: %v", in.Err)
	}
	j.policy = in.Policy
	if j.standing() {
		return j.to(phaseGateStanding, j.readStanding())
	}
	if j.unverified != nil {
		if doc := j.unverified.UnverifiedDocument(); doc.SetAside != "" {
			return j.to(phaseGateStay, ReadStay{Document: doc, Owner: doc.Target.Owner()})
		}
	}
	return j.authenticate(now, nil)
}

func (j *Job) onStay(now time.Time, in StayRead) Command {
	if j.phase == phaseLookStay {
		return j.onLookStay(now, in)
	}
	if in.Err != nil {
		return j.unavailable("the record of the recycle bin doesn't allow it now: %v", in.Err)
	}
	j.setAside = in.Record
	return j.authenticate(now, nil)
}

// authenticate is the gate's first step. An op under a standing order comes with that order's record.
func (j *Job) authenticate(now time.Time, standing *gate.StandingRecord) Command {
	if j.isHostCall() && j.sub.Caller == nil {
		return j.refuse(now, gate.Refuse(gate.NotPermitted, "intent.class: host-call can't be submitted: its caller must repeat the call at the gateway"))
	}
	auth, d := gate.Authenticate(now, j.policy, j.who.Site, gate.Submission{
		Intent: j.sub.Intent, Envelope: j.sub.Envelope, Parsed: j.unverified, Caller: j.sub.SubmittedBy, Standing: standing, SetAside: j.setAside, Recycling: j.sub.Recycling,
	})
	if auth == nil {
		return j.refuse(now, d)
	}
	j.authentic = auth
	if after := auth.Document().After; after != "" {
		return j.to(phaseGateBefore, ReadOp{Nonce: after})
	}
	return j.to(phaseGateFacts, ReadFacts{Target: j.sub.Intent.Target})
}

func (j *Job) onFacts(now time.Time, in FactsRead) Command {
	if j.phase == phaseLookFacts {
		return j.onLookFacts(now, in)
	}
	if in.Err != nil {
		// Nothing was decided, so nothing is recorded.
		return j.unavailable("the host could not be asked about the target: %v", in.Err)
	}
	if find := j.findBackup(now, &in.Facts); find != nil {
		return find
	}
	j.decision = gate.Permit(now, j.policy, j.who.Site, j.authentic, in.Facts)
	if !j.decision.Allowed() {
		return j.refuse(now, j.decision)
	}
	j.facts = in.Facts
	if j.unverified == nil {
		// An op without a writ gets an unpredictable nonce, and with it a stream of its own.
		return j.to(phaseFresh, ReadOp{Nonce: op.NonceOf(j.draw())})
	}
	return j.to(phaseReserve, Reserve{})
}

// onFresh checks that the stream of an op without a writ is empty.
func (j *Job) onFresh(in OpRead) Command {
	switch {
	case in.Err != nil:
		return j.unavailable("the ledger could not be read: %v", in.Err)
	case in.Op.State != op.Absent:
		return j.unavailable("no claim is taken: %v", errors.New("the stream drawn for this op is in use"))
	}
	j.op = in.Op
	return j.to(phaseReserve, Reserve{})
}

// payload returns the digest that the op's stream pins: that of the signed document, or else of the intent.
func (j *Job) payload() (op.Digest, error) {
	if j.unverified != nil {
		return j.unverified.Digest(), nil
	}
	data, err := op.Marshal(j.sub.Intent)
	return op.DigestOf(data), err
}

func (j *Job) unavailable(format string, err error) Command {
	a := Answer{Outcome: Unavailable, State: j.op.State, Detail: fmt.Sprintf(format, err) + "; nothing was done, " + j.sub.WhatNext()}
	if j.unverified != nil {
		a.Nonce = j.unverified.Nonce()
	}
	return j.finish(a)
}

// onReserved claims the op: it appends OpStarted at exactly the revision that the dedupe saw. If the append
// loses, another writer has the op and nothing of ours is on record. If its outcome is unknown, it is
// repeated until it is known.
func (j *Job) onReserved(now time.Time, in Reserved) Command {
	if in.Closed != "" {
		return j.unavailable("no claim is taken: %v", errors.New(in.Closed))
	}
	if !in.OK {
		return j.finish(Answer{
			Outcome: QueueFull, Nonce: j.op.Nonce, State: j.op.State,
			Detail: "the queue is full (limits.queue), and writ ops ls lists what is in it; nothing was done, " + j.sub.WhatNext() + " later",
		})
	}
	j.who.Epoch = in.Epoch
	payload, err := j.payload()
	if err != nil {
		return j.unavailable("the intent can't be put on record: %v", err)
	}
	claim := j.draw()
	h := j.header(now)
	h.Attempt = j.op.Attempt + 1
	h.OpID = op.OpID(h.Nonce, h.Attempt, claim)
	var standing *op.UnderStanding
	if d := j.decision; d.StandingOrder != "" {
		standing = &op.UnderStanding{Order: d.StandingOrder, Use: d.Use}
	}
	return j.put(phaseClaim, &op.Started{
		Header: h, Claim: claim, Intent: j.sub.Intent, Envelope: j.sub.Envelope,
		PayloadSHA256: payload, Keyless: j.unverified == nil,
		Signers: j.decision.Signers, Role: j.decision.Role, PolicySerial: j.decision.PolicySerial,
		Facts: j.facts.ForRecord(), SubmittedBy: j.sub.SubmittedBy, Standing: standing,
	})
}

// refused limits the size of an unchecked intent, so that it neither fills the record nor makes recording
// its refusal fail.
func refused(i op.Intent) op.Intent {
	i.Class, i.Target.Node = op.Class(journal.FitName(string(i.Class))), journal.FitName(i.Target.Node)
	if i.Target.Guest != nil {
		g := *i.Target.Guest
		g.Type = op.GuestType(journal.FitName(string(g.Type)))
		i.Target.Guest = &g
	}
	return i
}
