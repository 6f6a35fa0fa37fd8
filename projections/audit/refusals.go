package audit

import (
	"slices"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// gateEvent checks an event of an instance's stream of refusals.
func (w *opsAuditor) gateEvent(e *eventstore.Recorded) {
	if !w.follow(e) {
		return
	}

	var err error
	switch e.Type {
	case op.TypeRefused:
		var r op.Refused
		if err = op.Unmarshal(e.Data, &r); err == nil {
			w.checkInstance(e, r.Instance)
			w.checkRefusal(e, &r)
		}
	case op.TypeRefusalsCounted:
		var r op.RefusalsCounted
		if err = op.Unmarshal(e.Data, &r); err == nil {
			w.checkInstance(e, r.Instance)
			for _, n := range r.ByReason {
				w.counts.Refused += uint64(max(n, 0))
				w.notRerun["refusals that came too fast are on record as counts only"] += max(n, 0)
			}
		}
	case op.TypeContested:
		var r op.Contested
		if err = op.Unmarshal(e.Data, &r); err == nil {
			expected, found := contestedWords(&r)
			w.findWithID(Contested, e, r.OpID, expected, found)
		}
	default:
		w.find(UnknownEvent, e, "", "an event about refusals", e.Type)
	}
	if err != nil {
		w.find(BadEvent, e, "", "data in the form of "+e.Type, err.Error())
	}
}

// checkInstance reports refusals in another instance's stream.
func (w *opsAuditor) checkInstance(e *eventstore.Recorded, instance string) {
	if op.GateStream(instance) != string(e.Stream) {
		w.find(Contradiction, e, "", "an event of the instance whose stream it is", "one of instance "+instance)
	}
}

// checkRefusal repeats a refusal if the intent alone decides. Only a digest of the envelope is on record.
func (w *opsAuditor) checkRefusal(ev *eventstore.Recorded, r *op.Refused) {
	w.counts.Refused++
	reason := gate.Reason(r.Reason)
	allows := reason == gate.Signed || reason == gate.Benign || reason == gate.Standing
	if !reason.Known() || allows {
		w.find(Contradiction, ev, "", "a reason for refusal", r.Reason)
		return
	}

	hadEnvelope := r.EnvelopeSHA256 != op.DigestOf(nil)
	intentDecides := slices.Contains([]gate.Reason{gate.UnknownClass, gate.Unsigned, gate.NotPermitted, gate.Malformed}, reason)
	if hadEnvelope || !intentDecides || r.Intent.Class == "" {
		w.notRerun[notRerunEnvelope]++
		return
	}

	if reason == gate.NotPermitted && r.Intent.About().UsesCallersCredential { // the engine refuses that before the gate decides
		w.counts.Refusals++
		return
	}

	var policy *gate.Policy
	if p := w.snapshot.serial(r.PolicySerial); p != nil {
		policy = p.policy
	}
	auth, d := gate.Authenticate(r.At, policy, w.snapshot.site(r.Agent), refusedSubmission(r))
	switch {
	case auth != nil:
		w.notRerun[notRerunFacts]++
	case d.Reason == reason:
		w.counts.Refusals++
	default:
		w.find(DecisionDiffers, ev, "", "as on record: "+r.Reason, "decided again: "+string(d.Reason))
	}
}

// refusedSubmission returns what the gate was given for a refusal without an envelope.
//
// The record doesn't show whether the recycle bin had ordered the op. But the gate only checks the form of such an op after it has
// established that, and whichever request the op belongs to.
func refusedSubmission(r *op.Refused) gate.Submission {
	sub := gate.Submission{Intent: r.Intent, Caller: r.SubmittedBy}
	switch class := r.Intent.Class; {
	case gate.Reason(r.Reason) != gate.Malformed:
	case class.ChangesPin():
		sub.Pinning = r.SubmittedBy == bin.ByBin
	case class.Recycles():
		sub.Recycling = new(signedop.Document)
	}
	return sub
}
