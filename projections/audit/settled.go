package audit

import (
	"fmt"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/settlement"
	"github.com/writ-pve/writ/domain/signedop"
)

// checkResolution repeats the decision about a resolution, and compares the signed result with the op's end.
func (w *opsAuditor) checkResolution(ev *eventstore.Recorded, s *opState, r *op.Resolved, effect op.Effect) {
	if r == nil {
		settledAsFailed := s.op.Failed != nil && s.op.Failed.Kind == op.KindResolved
		settledAsDone := s.op.Succeeded != nil && s.op.Succeeded.ExitStatus == op.ExitResolved
		if settledAsFailed || settledAsDone {
			w.find(ResolutionDiffers, ev, s.op.OpID, "the signed resolution by which it was settled", "none is on record")
		}
		return
	}

	h := endHeader(&s.op)
	p := w.policyOf(ev, h.OpID, r.PolicySerial, h.At)
	if p == nil {
		return
	}

	site := w.snapshot.site(h.Agent)
	d := gate.Resolve(h.At, p.policy, site, r.Envelope)
	if !d.Allowed() {
		d = gate.Resolve(h.At.Add(-claimDelay), p.policy, site, r.Envelope)
	}

	expected := describeDecision(gate.Signed, r.Signers, r.Role, r.PolicySerial, r.PayloadSHA256, s.op.Nonce)
	found := fmt.Sprintf("%s: %s", d.Reason, d.Detail)
	if d.Allowed() {
		doc := d.Verified.Resolution()
		found = describeDecision(d.Reason, d.Signers, d.Role, d.PolicySerial, d.Verified.Digest(), doc.Nonce)
		if expected == found {
			expected, found = settledAs(s, ev, doc.Revision, effect, r.Reason), signedAs(doc)
		}
	}
	if expected != found {
		w.find(ResolutionDiffers, ev, h.OpID, "as on record: "+expected, "decided again: "+found)
		return
	}

	w.counts.Resolutions++
	w.counts.Signatures += uint64(len(d.Signers))
}

func endHeader(o *op.Op) op.Header {
	if o.State == op.StateSucceeded {
		return o.Succeeded.Header
	}
	return o.Failed.Header
}

// settledAs describes how an op was settled, in the form of signedAs.
func settledAs(s *opState, ev *eventstore.Recorded, signed uint64, effect op.Effect, reason string) string {
	o := &s.op
	verdict := signedop.VerdictFailed
	seen := uint64(ev.Revision) - 1
	if o.State == op.StateSucceeded {
		verdict = signedop.VerdictSucceeded
		if o.Running.Adopted && o.Running.UPID == "" && seen > 0 {
			seen-- // the same append also recorded a task without a UPID
		}
	}
	if signed >= s.judged {
		seen = min(seen, signed)
	}
	return fmt.Sprintf("attempt %d at revision %d: %s, effect %s: %s", o.Attempt, seen, verdict, effect, reason)
}

func signedAs(doc signedop.Resolution) string {
	return fmt.Sprintf("attempt %d at revision %d: %s, effect %s: %s", doc.Attempt, doc.Revision, doc.Verdict, doc.Effect, doc.Reason)
}

// settlementEvent checks the form of a resolution that waited for more signatures. The signatures themselves are
// checked where they settled an op: here they had no effect.
func (w *opsAuditor) settlementEvent(e *eventstore.Recorded) {
	if !w.follow(e) {
		return
	}
	if e.Type != settlement.TypeSigned {
		w.find(UnknownEvent, e, "", settlement.TypeSigned, e.Type)
		return
	}
	var signed settlement.Signed
	err := op.Unmarshal(e.Data, &signed)
	var about *signedop.UnverifiedResolution
	if err == nil {
		about, err = signedop.ParseResolution(signed.Envelope)
	}
	n, ok := settlement.NonceOf(string(e.Stream))
	switch {
	case err != nil:
		w.find(BadEvent, e, "", "a signed resolution", err.Error())
	case !ok || about.Nonce() != n:
		w.find(BadStream, e, "", settlement.StreamPrefix+" and the nonce of the resolution's op", "another one")
	default:
		w.counts.Settlements++
	}
}
