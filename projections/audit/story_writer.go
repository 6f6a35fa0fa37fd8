package audit

import (
	"fmt"
	"strings"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// A storyWriter describes the events of one op.
type storyWriter struct {
	ledger    string
	policies  map[uint64]gate.Loaded
	audiences []audienceFrom
	setAside  *op.SetAside // that the op's writ names
	ended     string       // see endWord
}

// An audienceFrom is the audience that writs must name after a position.
type audienceFrom struct {
	position eventstore.Position
	audience string
}

// audience returns the ledger's part of the audience that writs had to name at a position.
func (t *storyWriter) audience(at eventstore.Position) string {
	a := t.ledger
	for _, f := range t.audiences {
		if f.position < at {
			a = f.audience
		}
	}
	return a
}

func newStoryWriter(ledger string, events []eventstore.Recorded) *storyWriter {
	t := &storyWriter{ledger: ledger, policies: make(map[uint64]gate.Loaded)}
	named := setAsideNamed(events)
	for _, e := range events {
		var l gate.Loaded
		if e.Stream == gate.PolicyStream && op.Unmarshal(e.Data, &l) == nil {
			t.policies[l.Serial] = l
		}
		if s := new(op.SetAside); e.Type == op.TypeSetAside && op.Unmarshal(e.Data, s) == nil && s.SetAside == named {
			t.setAside = s
		}
		var r op.RollbackAccepted
		if e.Stream == op.LedgerStream && op.Unmarshal(e.Data, &r) == nil {
			t.audiences = append(t.audiences, audienceFrom{e.Position, r.Audience})
		}
	}
	t.ended = t.endWord(events)
	return t
}

// write describes the op's events. After damage, it relies on what each event says of itself.
func (t *storyWriter) write(events []eventstore.Recorded) *Story {
	n := op.Nonce(strings.TrimPrefix(string(events[0].Stream), op.StreamPrefix))
	s := &Story{Ledger: t.ledger, NonceShort: n.Short()}
	o := op.New(t.ledger, n)
	sound := true
	for i := range events {
		e := &events[i]
		if sound {
			sound = o.Apply(recordOf(e)) == nil
		}

		step := Step{Revision: uint64(e.Revision), Position: uint64(e.Position), At: e.RecordedAt, Event: SafeLine(e.Type)}
		if ev, err := op.Decode(e.Type, e.Data); err == nil {
			step.At = op.HeaderOf(ev).At
			step.Text, step.Details = t.words(ev, e.Position)

			endsAttempt := e.Type == op.TypeSucceeded || e.Type == op.TypeFailed
			if sound && endsAttempt && op.HeaderOf(ev).InLaterTermThan(o.Started.Header) {
				step.Details = append(step.Details, "it was finished after a restart or takeover, by instance "+op.HeaderOf(ev).Instance)
			}
		} else {
			step.Text = "it can't be read: " + err.Error()
		}

		step.Text = SafeLine(step.Text)
		for i, d := range step.Details {
			step.Details[i] = SafeLine(d)
		}
		if step.Details == nil {
			step.Details = []string{}
		}
		s.Steps = append(s.Steps, step)
	}

	s.unreadable = !sound
	s.OpID = o.OpID
	s.State = o.State
	s.Since = o.Since
	s.Headline = SafeLine(t.headline(&o, sound))
	return s
}

func (t *storyWriter) headline(o *op.Op, sound bool) string {
	what := "the op"
	if o.Started != nil {
		what = intentWords(o.Started.Intent)
		if name := o.Started.Facts.Name; name != "" {
			what = name + ": " + what
		}
	}
	if !sound {
		return what + ": its record is unreadable, so nothing proves the later events"
	}

	switch o.State {
	case op.StateSucceeded:
		if o.Succeeded.Resolution != nil {
			return what + " counts as done, because people settled it so; it can never run again"
		}
		if o.Keyless() {
			return what + " was done; it needed no signature, so another call starts another op"
		}
		return what + " was carried out, and it can never run again"
	case op.StateFailed:
		if o.Keyless() {
			return fmt.Sprintf("%s failed with effect %s; another call starts another op", what, o.Failed.Effect)
		}
		return fmt.Sprintf("%s failed with effect %s; it can never run again", what, o.Failed.Effect)
	case op.StateFailedClean:
		if o.FenceStands() {
			return what + " failed without effect; the writ can run again once the fence against a late call is released"
		}
		if o.Keyless() {
			return what + " failed without effect; it can be called again"
		}
		return what + " failed without effect; the same writ can run again while it is valid"
	case op.StateVoided:
		return what + " didn't run, and can never run (" + t.ended + ")"
	case op.StateStarted:
		return what + " is claimed, and nothing was sent to the host"
	case op.StateLaunching:
		return what + " is in flight: its request may have been sent, and its outcome is not on record"
	case op.StateTaskRunning:
		return what + " is in flight: the host accepted it, and its end is not on record"
	case op.Absent:
	}
	return what + " has no readable record"
}

// words describes the event at a position.
func (t *storyWriter) words(ev op.Event, at eventstore.Position) (text string, details []string) {
	switch e := ev.(type) {
	case *op.Started:
		return t.started(e, at)
	case *op.Launching:
		text = fmt.Sprintf("The request was announced: %s %s to node %s, as %s.", e.Request.Method, e.Request.URI(), e.Node, e.Credential)
		if e.Class == op.HostCall {
			text = fmt.Sprintf("The call was announced: %s %s, with the credential of its caller.", e.Request.Method, e.Request.URI())
			details = append(details, "the token "+e.Credential+" has no rights, and marks the attempt on the host")
		}

		details = append(details, "right before, the host showed "+observedWords(e.Observed))
		if about := subjectWords(e.Observed); about != "" {
			details = append(details, "and "+about)
		}
		facts := factsWords(e.Target, e.Facts)
		allowed := fmt.Sprintf("%s allowed the launch, for a target with these facts: %s", t.policyName(e.PolicySerial), facts)
		return text, append(details, allowed)
	case *op.TaskRunning:
		switch {
		case e.UPID == "" && e.Adopted:
			text = "No task is known; people settled the op."
		case e.UPID == "":
			text = "The host accepted the request, and finished at once."
		case e.Adopted:
			text = "Recovery found the task that the request started: " + e.UPID
		default:
			text = "The host accepted the request and started a task: " + e.UPID
		}
		return text, nil
	case *op.Succeeded:
		details = append(details, evidenceWords(&e.Evidence)...)
		if len(e.Residue) > 0 {
			details = append(details, "left behind, because the host couldn't remove it: "+strings.Join(e.Residue, ", "))
		}
		text = fmt.Sprintf("Attempt %d succeeded; the host answered %q.", e.Attempt, e.ExitStatus)
		if e.Resolution != nil || e.ExitStatus == "" {
			text = fmt.Sprintf("Attempt %d succeeded; no answer of the host is on record.", e.Attempt)
		}
		return text, append(details, t.resolvedWords(e.Resolution)...)
	case *op.Failed:
		return t.failedWords(e)
	case *op.Voided:
		return fmt.Sprintf("%s ended the writ (%s): %s", e.VoidedBy, t.ended, e.Reason), nil
	case *op.Fenced:
		return fencedWords(e)
	case *op.FenceReleased:
		if e.Lifted {
			return "The fence was released, and its protection of the guest removed: " + e.Reason, nil
		}
		return "The fence was released, and the guest left protected: " + e.Reason, nil
	}
	return "", nil
}

// started describes the order and the decision about it.
func (t *storyWriter) started(e *op.Started, at eventstore.Position) (text string, details []string) {
	text = fmt.Sprintf("Attempt %d was claimed by instance %s of agent %s: %s.", e.Attempt, e.Instance, e.Agent, intentWords(e.Intent))
	submitted := "submitted by " + orUnknown(e.SubmittedBy)
	if e.Standing != nil {
		submitted += ", " + request.UnderOrderOf(peopleOf(e.Signers))
	}
	details = append(details, submitted)

	if u, err := signedop.Parse(e.Envelope); err == nil {
		d := u.UnverifiedDocument()
		details = append(
			details,
			fmt.Sprintf("the writ says: %q, requested by %s, valid from %s to %s",
				d.Reason, d.RequestedBy, stamp(d.NotBefore), stamp(d.ExpiresAt)),
			"the writ expects: "+expectWords(d.Expect),
		)
	}

	for _, s := range e.Signers {
		signed := fmt.Sprintf("signed by %s as %s, with key %s", s.Person, e.Role, s.Key)
		if e.Standing != nil {
			signed = "its standing order was " + signed
		}
		details = append(details, signed)
	}
	if e.Standing != nil {
		details = append(details,
			fmt.Sprintf("it needed no approval, as op %d under standing order %s", e.Standing.Use, e.Standing.Order.Short()))
	}
	if e.Keyless {
		details = append(details, "it takes nothing away, and a rule of the policy lets its caller run it without a signature")
	}
	details = append(details, "facts about the target: "+factsWords(e.Target, e.Facts))

	l, ok := t.policies[e.PolicySerial]
	if !ok {
		return text, append(details, fmt.Sprintf("decided by policy %d, which is not on record", e.PolicySerial))
	}
	p, err := gate.Compile(l.Policy, e.PolicySerial)
	if err != nil {
		return text, append(details, fmt.Sprintf("decided by %s, whose record can't be read", policyName(l)))
	}
	if e.Standing != nil || e.Class.Recycles() { // these decisions also depended on other records
		return text, append(details, fmt.Sprintf("decided by %s, in force since %s", policyName(l), stamp(l.At)))
	}

	site := gate.Site{Agent: e.Agent, Ledger: t.audience(at)}
	sub := gate.Submission{Intent: e.Intent, Envelope: e.Envelope, Caller: e.SubmittedBy, SetAside: t.setAside}
	auth, d := gate.Authenticate(e.At, p, site, sub)
	if auth != nil {
		d = gate.Permit(e.At, p, site, auth, e.Facts)
	}
	return text, append(details,
		fmt.Sprintf("decided by %s, in force since %s; the audit's own verdict is %s: %s",
			policyName(l), stamp(l.At), d.Reason, d.Detail))
}

// policyName returns the name of the policy with a serial, which may not be on record.
func (t *storyWriter) policyName(serial uint64) string {
	l := t.policies[serial]
	l.Serial = serial
	return policyName(l)
}

// policyName returns a policy's number, and the digits of its file's SHA-256 that the names of saved versions end with.
func policyName(l gate.Loaded) string {
	if l.SourceSHA256 == (op.Digest{}) {
		return fmt.Sprintf("policy %d", l.Serial)
	}
	return fmt.Sprintf("policy %d (file digest %.12s)", l.Serial, l.SourceSHA256.String())
}

func orUnknown(s string) string {
	if s == "" {
		return "an unnamed caller"
	}
	return s
}

func (t *storyWriter) failedWords(e *op.Failed) (text string, details []string) {
	text = fmt.Sprintf("Attempt %d failed (%s): %s", e.Attempt, e.Kind, e.Message)
	switch e.Effect {
	case op.EffectNone:
		details = append(details, "effect none: nothing changed on the host")
	case op.EffectPartial:
		details = append(details, "effect partial: it was half done")
	case op.EffectUnknown:
		details = append(details, "effect unknown: it is not known what changed")
	case op.EffectDone:
		details = append(details, "effect done: the host carried it out nevertheless")
	}
	if e.Reason != "" {
		details = append(details, "the gate refused the launch: "+e.Reason)
	}
	if e.Evidence != nil {
		details = append(details, evidenceWords(e.Evidence)...)
	}
	for _, l := range e.LogTail {
		details = append(details, "the task's log: "+l)
	}
	return text, append(details, t.resolvedWords(e.Resolution)...)
}

func fencedWords(e *op.Fenced) (text string, details []string) {
	text = "No task was found, so recovery raised a fence against a late call."
	if e.VoidAt.IsZero() {
		details = append(details, "the fence is incomplete")
	} else {
		details = append(details, "the guest's node refused the attempt's token from "+stamp(e.VoidAt)+" on, by the node's clock")
	}
	_, planned := e.Protection.Planned()
	switch p := e.Protection; {
	case planned:
		details = append(details, "writ was about to protect the guest, whose configuration was "+p.Before)
	case p != nil:
		details = append(details, fmt.Sprintf("writ protected the guest: its configuration was %s before, and %s after", p.Before, p.After))
	case e.RestsOn != "":
		details = append(details, "the guest was protected by the fence of op "+e.RestsOn)
	default:
		details = append(details, "the guest was already protected, apparently not by writ")
	}
	return text, details
}

func evidenceWords(ev *op.Evidence) []string {
	var all []string
	for _, r := range ev.Reasons {
		all = append(all, fmt.Sprintf("evidence (%s): %s", ev.Effect, r))
	}
	return all
}

func (t *storyWriter) resolvedWords(r *op.Resolved) []string {
	if r == nil {
		return nil
	}
	all := []string{fmt.Sprintf("people settled it, under %s, as %s: %s", t.policyName(r.PolicySerial), r.Role, r.Reason)}
	for _, s := range r.Signers {
		all = append(all, fmt.Sprintf("the resolution was signed by %s, with key %s", s.Person, s.Key))
	}
	return all
}

func peopleOf(signers []op.Signer) (people []string) {
	for _, s := range signers {
		people = append(people, s.Person)
	}
	return people
}

// nonceOf returns the nonce of an op's stream or of its request's; empty for others.
func nonceOf(stream eventstore.StreamID) string {
	for _, prefix := range []string{op.StreamPrefix, request.StreamPrefix} {
		if n, ok := strings.CutPrefix(string(stream), prefix); ok {
			return n
		}
	}
	return ""
}
