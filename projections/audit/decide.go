package audit

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit/launch"
)

// An event is recorded a moment after its decision: a claim after the gate's answer, an announcement after the look at
// the target. A decision that doesn't hold at the recorded time is tried again this much earlier.
const (
	claimDelay = 2 * time.Second
	lookDelay  = 30 * time.Second
)

// backdated ends a finding about dates that go backwards. The record can't show which of the two is wrong. It stays a finding, because
// backdating a removal shortens its guest's wait in the recycle bin.
const backdated = ": it was backdated, or the clock was wrong at one of those times"

// Why decisions can't be repeated. Programs read these texts: they are members of the report.
const (
	notRerunPolicy    = "the record of the policy that decided is unreadable, or that policy was replaced many times before"
	notRerunFacts     = "the facts of that moment are not on record, and those of the claim do not decide"
	notRerunEnvelope  = "a refused writ is on record as a digest only"
	notRerunUnclaimed = "the claim itself could not be confirmed"
	notRerunRecycling = "the request that it belongs to is not among these events"
	notRerunStanding  = "the record of its standing order is unreadable"
)

// checkClaim repeats the decision about a claim.
func (w *opsAuditor) checkClaim(ev *eventstore.Recorded, s *opState) {
	e := s.op.Started
	s.writ, s.allowed = w.prepared.writ, nil
	sub := gate.Submission{Intent: e.Intent, Envelope: e.Envelope, Parsed: s.writ, Caller: e.SubmittedBy, SetAside: w.setAside(s.writ)}
	if e.Class.Recycles() {
		if e.Class.ChangesPin() {
			sub.Pinning = w.pinning(e)
		} else {
			sub.Recycling = w.recycling(e)
		}
		if sub.Recycling == nil && !sub.Pinning && w.part {
			w.notRerun[notRerunRecycling]++
			return
		}
	}

	if e.Standing != nil {
		record, known := w.standingRecord(e, 0)
		if !known {
			w.notRerun[notRerunStanding]++
			return
		}
		sub.Standing = &record
	}

	w.decideToday(ev, e, sub)
	p := w.policyOf(ev, e.OpID, e.PolicySerial, e.At)
	if p == nil {
		return
	}

	at := e.At
	d := w.claimDecision(ev, p.policy, e, sub, at, s)
	if !d.Allowed() {
		at = at.Add(-claimDelay)
		d = w.claimDecision(ev, p.policy, e, sub, at, s)
	}

	if !sameDecision(e, d, s.writ) {
		s.allowed = nil
		w.find(DecisionDiffers, ev, e.OpID, "as on record: "+recordedDecision(e), "decided again: "+takenDecision(d, s.writ))
		return
	}
	if e.Keyless && !launch.Benign(e.Intent) { // checked independently, because the gate trusts domain/class
		s.allowed = nil
		expected := fmt.Sprintf("an order that people have signed, as %s takes something away", e.Class)
		w.find(DecisionDiffers, ev, e.OpID, expected, "one without a signature")
		return
	}

	w.observed.claim = &pastClaim{sub, w.snapshot.site(e.Agent), at, e.Facts}
	w.counts.Claims++
	w.counts.Signatures += uint64(len(d.Signers))
}

func (w *opsAuditor) claimDecision(
	ev *eventstore.Recorded, p *gate.Policy, e *op.Started, sub gate.Submission, at time.Time, s *opState,
) gate.Decision {
	site := w.snapshot.site(e.Agent)
	auth, d := gate.Authenticate(at, p, site, sub)
	if auth == nil {
		return d
	}
	s.allowed = auth
	return gate.Permit(at, p, site, auth, e.Facts)
}

// policyOf returns the policy that a decision names; nil if it can't decide again. It reports a policy that wasn't in
// force.
func (w *opsAuditor) policyOf(ev *eventstore.Recorded, opID string, serial uint64, at time.Time) *policyOnRecord {
	p := w.snapshot.serial(serial)
	if p == nil && serial > 0 && serial <= w.snapshot.forgot {
		w.find(PolicySuperseded, ev, opID, fmt.Sprintf("a decision by one of the %d newest policies on record before it", keptPolicies+1),
			fmt.Sprintf("one by policy %d, the newest is %d", serial, w.snapshot.policy.serial))
		w.notRerun[notRerunPolicy]++
		return nil
	}

	if p == nil {
		newest := uint64(0)
		if w.snapshot.policy != nil {
			newest = w.snapshot.policy.serial
		}
		w.find(PolicyMissing, ev, opID, fmt.Sprintf("policy %d on record before", serial), fmt.Sprintf("the newest before is %d", newest))
		return nil
	}

	switch newest := w.snapshot.policy; {
	case p == newest && at.Before(p.at.Add(-lookDelay)):
		expected := fmt.Sprintf("a decision not before its policy %d, of %s", serial, stamp(p.at))
		w.findWithID(PolicyMissing, ev, opID, expected, "one dated "+stamp(at)+backdated)
	case !w.snapshot.inForce(p, at):
		w.find(PolicySuperseded, ev, opID,
			fmt.Sprintf("a decision by policy %d of %s, the newest on record before it", newest.serial, stamp(newest.at)),
			fmt.Sprintf("one by policy %d, replaced at %s, dated %s", serial, stamp(p.replaced), stamp(at)))
	}

	if p.policy == nil {
		w.notRerun[notRerunPolicy]++
		return nil
	}
	return p
}

// inForce reports whether a policy can have taken a decision that is recorded here. It is the newest, or was replaced at
// about that time. A much earlier time is a lie, because the newest policy was on record first.
func (w *snapshot) inForce(p *policyOnRecord, at time.Time) bool {
	if p == w.policy {
		return true
	}
	return !at.After(p.replaced.Add(lookDelay)) && !at.Before(w.policy.at.Add(-lookDelay))
}

// sameDecision reports whether the gate allowed the recorded claim again: the same document and nonce, by the same
// signatures.
func sameDecision(e *op.Started, d gate.Decision, u *signedop.Unverified) bool {
	sameAuthority := d.PolicySerial == e.PolicySerial && d.Role == e.Role && slices.Equal(d.Signers, e.Signers)
	switch {
	case !d.Allowed() || !sameAuthority:
		return false
	case d.Reason == gate.Standing || e.Standing != nil:
		sameUse := e.Standing != nil && d.StandingOrder == e.Standing.Order && d.Use == e.Standing.Use
		if !sameUse || e.Keyless {
			return false
		}
		return u.Digest() == e.PayloadSHA256 && u.Nonce() == e.Nonce
	case d.Verified == nil:
		unsigned := e.Keyless && len(e.Envelope) == 0
		intent, err := op.Marshal(e.Intent)
		return err == nil && unsigned && e.PayloadSHA256 == op.DigestOf(intent)
	}
	return !e.Keyless && d.Verified.Digest() == e.PayloadSHA256 && u.Nonce() == e.Nonce
}

// recordedDecision and takenDecision describe a decision in the same form, for comparison.
func recordedDecision(e *op.Started) string {
	if e.Keyless {
		return describeDecision(gate.Benign, e.Signers, e.Role, e.PolicySerial, e.PayloadSHA256, e.Nonce)
	}
	reason := gate.Signed
	if e.Standing != nil {
		reason = gate.Standing
	}
	return describeDecision(reason, e.Signers, e.Role, e.PolicySerial, e.PayloadSHA256, e.Nonce)
}

func takenDecision(d gate.Decision, u *signedop.Unverified) string {
	switch {
	case !d.Allowed():
		return fmt.Sprintf("%s: %s", d.Reason, d.Detail)
	case d.Reason == gate.Standing:
		return describeDecision(d.Reason, d.Signers, d.Role, d.PolicySerial, u.Digest(), u.Nonce())
	case d.Verified == nil:
		return describeDecision(d.Reason, d.Signers, d.Role, d.PolicySerial, op.Digest{}, "")
	}
	return describeDecision(d.Reason, d.Signers, d.Role, d.PolicySerial, d.Verified.Digest(), u.Nonce())
}

func describeDecision(r gate.Reason, signers []op.Signer, role string, serial uint64, payload op.Digest, n op.Nonce) string {
	var b bytes.Buffer
	fmt.Fprintf(&b, "%s under policy %d", r, serial)
	if r == gate.Benign {
		return b.String()
	}
	fmt.Fprintf(&b, ", role %s, document %s of nonce %s", role, payload, n.Short())
	if len(n) > len(n.Short()) {
		// The whole nonce counts, but must not be shown.
		fmt.Fprintf(&b, " (%s)", op.DigestOf([]byte(n)).String()[:16])
	}
	b.WriteString(", signed by")
	for _, s := range signers {
		fmt.Fprintf(&b, " %s (%s)", s.Person, s.Key)
	}
	return b.String()
}

// checkLaunch repeats the decision about an announcement, by its policy and with its facts.
func (w *opsAuditor) checkLaunch(ev *eventstore.Recorded, s *opState) {
	e := s.op.Launching
	if s.allowed == nil {
		w.notRerun[notRerunUnclaimed]++
		return
	}
	if why := launch.CompareRequest(s.op.Started, e); why.Exists() {
		w.find(RequestDiffers, ev, e.OpID, "a request for what was ordered", why.String())
	}

	seen := e.Observed
	if seen.NodeTime == 0 { // left out where the node's clock agreed with the service's
		seen.NodeTime = e.At.Unix()
	}
	if s.allowed.Document().SetAside != "" {
		if !seen.Protection {
			expected := "a protected guest, as those in the recycle bin are"
			w.find(ExpectationUnmet, ev, e.OpID, expected, "it was not protected, so it was kept")
		}
		seen.Protection = false // writ removes it right before the request
	}
	if e.Class == op.GuestSetAside && s.op.Started.SubmittedBy == bin.ByRestore {
		seen.Protection = false // writ set the protection itself, and the restored ledger lacks that op
	}

	for _, u := range launch.Unmet(s.allowed.Document().Expect, s.op.Started.Intent, seen) {
		w.find(ExpectationUnmet, ev, e.OpID, u.Expected, u.Found)
	}
	w.checkVolumes(ev, s)

	p := w.policyOf(ev, e.OpID, e.PolicySerial, e.At)
	if p == nil {
		return
	}
	if doc := s.allowed.Document(); doc.SetAside != "" && !doc.AtOnce {
		rules := rulesFor(doc, p.policy.Document().Roles[doc.Role].Allow)
		if why := unbacked(rules, w.setAside(s.writ), e.Observed, e.Facts.Backup); why.Exists() {
			w.find(ExpectationUnmet, ev, e.OpID, "a guest that was backed up in the recycle bin, as the policy demands", why.String())
		}
	}

	site := w.snapshot.site(e.Agent)
	facts := withSeen(e.Facts, s.op.Started.Intent, e.Observed)
	d := gate.Permit(e.At, p.policy, site, s.allowed, facts)
	if !d.Allowed() {
		d = gate.Permit(e.At.Add(-lookDelay), p.policy, site, s.allowed, facts)
	}
	if !d.Allowed() {
		w.find(LaunchNotAllowed, ev, e.OpID, fmt.Sprintf("a launch that policy %d allows with the facts on record", e.PolicySerial),
			fmt.Sprintf("%s: %s", d.Reason, d.Detail))
		return
	}
	w.counts.LaunchDecisions++
}

// withSeen adds to the facts of a launch the storages of all volumes that it would take away. The policy must grant
// these too.
func withSeen(f op.Facts, in op.Intent, seen op.Observed) op.Facts {
	volumes := seen.Volumes
	switch in.Class { //nolint:exhaustive // the others take no volume away
	case op.GuestDestroy, op.RestoreOverwrite:
		if len(f.Storages) == 0 { // none, or not all were known: then no rule granted the target by its storages
			return f
		}
	case op.VolumeDelete, op.BackupDelete:
		volumes = []string{in.Target.Volume}
	default:
		return f
	}
	f.Storages = slices.Clone(f.Storages)
	for _, volume := range volumes {
		if storage, _, _ := strings.Cut(volume, ":"); !slices.Contains(f.Storages, storage) {
			f.Storages = append(f.Storages, storage)
		}
	}
	return f
}

// decideLate repeats the gate's decision right before a launch, by the newest policy or one that was replaced during the
// look at the target. It returns the first wanted decision, or else that of the newest policy.
func (w *opsAuditor) decideLate(
	ev *eventstore.Recorded, s *opState, at time.Time, wanted func(gate.Decision) bool,
) (d gate.Decision, known bool) {
	site := w.snapshot.site(s.op.Started.Agent)
	allowed := s.allowed
	if s.op.Started.Standing != nil {
		record, _ := w.standingRecord(s.op.Started, ev.Position)
		allowed = allowed.Again(record)
	}

	for p := w.snapshot.policy; p != nil; p = p.before {
		if !w.snapshot.inForce(p, at) {
			break
		}
		if p.policy == nil {
			continue
		}

		again := gate.Permit(at, p.policy, site, allowed, s.op.Started.Facts)
		if wanted(again) {
			return again, true
		}
		if !known {
			d, known = again, true
		}
	}
	return d, known
}

// checkFailure repeats a refusal right before a launch.
func (w *opsAuditor) checkFailure(ev *eventstore.Recorded, s *opState) {
	e := s.op.Failed
	if e.Kind == op.KindResolved || e.Resolution != nil {
		w.checkResolution(ev, s, e.Resolution, e.Effect)
		return
	}
	if e.Reason == "" {
		return
	}

	w.counts.Refused++
	if s.allowed == nil {
		w.notRerun[notRerunUnclaimed]++
		return
	}
	if gate.Reason(e.Reason) == gate.NotPermitted && w.withdrawn(s.op.Started, ev.Position) {
		w.counts.Refusals++
		return
	}

	d, known := w.decideLate(ev, s, e.At, func(d gate.Decision) bool { return string(d.Reason) == e.Reason })
	switch {
	case !known:
		w.notRerun[notRerunPolicy]++
	case string(d.Reason) == e.Reason:
		w.counts.Refusals++
	case gate.Reason(e.Reason) == gate.OutOfScope || gate.Reason(e.Reason) == gate.Self:
		// The facts of that moment, and the service's own guests, aren't on record. Nothing was sent.
		w.notRerun[notRerunFacts]++
	default:
		w.find(DecisionDiffers, ev, e.OpID, "as on record: "+e.Reason, fmt.Sprintf("decided again: %s", d.Reason))
	}
}

// A pastClaim is everything but the policy that the gate needs to decide about a claim.
type pastClaim struct {
	submission gate.Submission
	site       gate.Site
	at         time.Time
	facts      op.Facts
}

func (c pastClaim) decide(p *gate.Policy) gate.Decision {
	auth, d := gate.Authenticate(c.at, p, c.site, c.submission)
	if auth == nil {
		return d
	}
	return gate.Permit(c.at, p, c.site, auth, c.facts)
}

// RefusedBy reports whether another policy would have refused the event, and why. It is false unless the event is a claim that the audit
// has confirmed.
func (e Observed) RefusedBy(p *gate.Policy) (why string, refused bool) {
	if e.claim == nil {
		return "", false
	}
	d := e.claim.decide(p)
	return d.Detail, !d.Allowed()
}

// decideToday asks today's policy about a claim, at its time and with its facts.
func (w *opsAuditor) decideToday(ev *eventstore.Recorded, e *op.Started, sub gate.Submission) {
	p := w.auditor.today
	if p == nil {
		return
	}
	d := pastClaim{sub, w.snapshot.site(e.Agent), e.At, e.Facts}.decide(p)
	t := &w.tally.today
	if d.Allowed() {
		t.allowed++
		return
	}
	t.reasons[string(d.Reason)]++
	if len(t.refused) < w.limit {
		t.refused = append(t.refused, TodayRefused{
			OpLine: lineOf(&e.Header, ev.Position), Reason: string(d.Reason), Detail: SafeLine(d.Detail),
		})
	}
}

// site returns the place of a decision, without the service's own guests and storages. They aren't on record, and could
// only lead to more refusals.
func (w *snapshot) site(agent string) gate.Site { return gate.Site{Agent: agent, Ledger: w.audience} }
