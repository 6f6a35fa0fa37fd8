package audit

import (
	"cmp"
	"slices"
	"strings"
	"unique"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// A Kind is what a finding is about. The set is stable for programs.
type Kind string

// The kinds, which kinds explains.
const (
	Unreadable        Kind = "unreadable"
	OutOfOrder        Kind = "out-of-order"
	Incomplete        Kind = "incomplete"
	BadStream         Kind = "bad-stream"
	WrongRevision     Kind = "wrong-revision"
	Altered           Kind = "altered"
	WrongID           Kind = "wrong-id"
	BrokenChain       Kind = "broken-chain"
	BadMetadata       Kind = "bad-metadata"
	UnknownEvent      Kind = "unknown-event"
	BadEvent          Kind = "bad-event"
	IllegalTransition Kind = "illegal-transition"
	EventAfterEnd     Kind = "event-after-end"
	Contradiction     Kind = "contradiction"
	BadPolicy         Kind = "bad-policy"
	UnknownPolicy     Kind = "unknown-policy"
	PolicyMissing     Kind = "policy-missing"
	PolicySuperseded  Kind = "policy-superseded"
	DecisionDiffers   Kind = "decision-differs"
	LaunchNotAllowed  Kind = "launch-not-allowed"
	ExpectationUnmet  Kind = "expectation-unmet"
	RequestDiffers    Kind = "request-differs"
	ResolutionDiffers Kind = "resolution-differs"
	TaskDiffers       Kind = "task-differs"
	TaskOfTwoOps      Kind = "task-of-two-ops"
	WrongEpoch        Kind = "wrong-epoch"
	Contested         Kind = "contested"
	ApprovalDiffers   Kind = "approval-differs"
	RequestEndDiffers Kind = "request-end-differs"
	StandingExceeded  Kind = "standing-exceeded"
	KeepIgnored       Kind = "keep-ignored"
	NoIgnored         Kind = "no-ignored"
	NotReleased       Kind = "not-released"
	ChangesAltered    Kind = "changes-altered"
	SealDiffers       Kind = "seal-differs"
	SealBeyondEnd     Kind = "seal-beyond-end"
)

// kinds explains every kind, in the order of the documentation.
var kinds = []struct {
	kind    Kind
	meaning string
}{
	{Unreadable, "an event can't be read"},
	{OutOfOrder, "an event's position is not after that of the previous one"},
	{Incomplete, "the export doesn't hold the whole ledger"},
	{BadStream, "no op can have a stream of this name"},
	{WrongRevision, "an event of a stream is missing, repeated or in the wrong place"},
	{Altered, "an event was changed: neither its id nor its chain hash matches its bytes"},
	{WrongID, "an event's id doesn't match its bytes and place"},
	{BrokenChain, "a chain hash doesn't match the ledger, the place, the bytes and the previous event"},
	{BadMetadata, "an event's metadata doesn't match the event"},
	{UnknownEvent, "an event's type doesn't belong in its stream"},
	{BadEvent, "an event's data doesn't match its type"},
	{IllegalTransition, "an event can't follow in the op's state"},
	{EventAfterEnd, "a stream continues after its end"},
	{Contradiction, "an event contradicts its stream"},
	{BadPolicy, "a recorded policy can't have been in force"},
	{UnknownPolicy, "a policy was in force that is none of those given with --known-policy"},
	{PolicyMissing, "a decision names a policy that wasn't on record yet, or is dated before it"},
	{PolicySuperseded, "a decision was made by a policy that had been replaced"},
	{DecisionDiffers, "the gate now decides differently, with the same policy and facts"},
	{LaunchNotAllowed, "the policy didn't allow the launch"},
	{ExpectationUnmet, "an op was launched although its target wasn't as the signers expected, or not fit for the class"},
	{RequestDiffers, "the announced request doesn't match the order"},
	{ResolutionDiffers, "an op wasn't settled as a valid signed resolution says"},
	{TaskDiffers, "the announced request can't have started the recorded task, or the task began too late to prove anything"},
	{TaskOfTwoOps, "two ops have the same task"},
	{WrongEpoch, "an event was written by an instance that didn't lead"},
	{Contested, "the host started a task for an op that had ended"},
	{ApprovalDiffers, "a recorded approval didn't count by the policy of its time"},
	{RequestEndDiffers, "a request for approval didn't end as its op's record says"},
	{StandingExceeded, "a program ordered something that its standing order doesn't allow"},
	{KeepIgnored, "an op was launched that takes data from a kept guest, by an order that the keep had barred"},
	{NoIgnored, "an attempt was announced although a caller had said no to the op before its claim"},
	{NotReleased, "an op was launched on a guest that waits or was kept, although the guest's state didn't allow it"},
	{ChangesAltered, "a line in the record of changes was edited, or the one before it was removed"},
	{SealDiffers, "something that a seal covers was removed, added or changed"},
	{SealBeyondEnd, "a seal covers more events than the record has"},
}

// Kinds returns every kind, in the order of the documentation.
func Kinds() []Kind {
	all := make([]Kind, len(kinds))
	for i, k := range kinds {
		all[i] = k.kind
	}
	return all
}

// Meaning explains a kind.
func (k Kind) Meaning() string {
	for _, x := range kinds {
		if x.kind == k {
			return x.meaning
		}
	}
	return "unknown kind"
}

// A Finding is something that doesn't hold.
type Finding struct {
	// ID is empty unless an auditor can declare the finding known.
	ID       string `json:"id,omitempty"`
	Kind     Kind   `json:"kind"`
	Stream   string `json:"stream,omitempty"` // with a shortened nonce
	Revision uint64 `json:"revision"`
	Position uint64 `json:"position"`
	OpID     string `json:"op_id,omitempty"`
	Expected string `json:"expected"`
	Found    string `json:"found"`
	// Note is the auditor's, for a known finding.
	Note string `json:"note,omitempty"`
}

func compareFindings(a, b Finding) int {
	return cmp.Or(cmp.Compare(a.Position, b.Position), cmp.Compare(a.Stream, b.Stream), cmp.Compare(a.Revision, b.Revision),
		cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Found, b.Found))
}

// streamShown returns a stream's name for display, with a shortened nonce and without control characters.
func streamShown(s eventstore.StreamID) string {
	if n, ok := strings.CutPrefix(string(s), op.StreamPrefix); ok {
		return SafeLine(op.StreamPrefix + op.Nonce(n).Short())
	}
	if strings.HasPrefix(string(s), upidPrefix) {
		return SafeLine(string(s)) // a digest
	}
	return SafeLine(HideNonces(string(s)))
}

// A tally holds what was counted and found.
type tally struct {
	auditor  *auditor
	counts   Counts
	findings []Finding // the first ones, up to the auditor's limit
	before   int       // number of findings when the last event was read
	kinds    map[Kind]int
	known    []Finding // which the other fields leave out
	notRerun map[string]int
	notes    map[string]int
	today    todayTally
}

func (a *auditor) newTally() *tally {
	return &tally{
		auditor: a, kinds: make(map[Kind]int), notRerun: make(map[string]int), notes: make(map[string]int),
		today: todayTally{reasons: make(map[string]int)},
	}
}

// find records a finding.
func (t *tally) find(kind Kind, e *eventstore.Recorded, opID, expected, found string) {
	t.add(newFinding(kind, e, opID, expected, found))
}

func newFinding(kind Kind, e *eventstore.Recorded, opID, expected, found string) Finding {
	return Finding{
		Kind: kind, Stream: streamShown(e.Stream), Revision: uint64(e.Revision), Position: uint64(e.Position), OpID: SafeLine(opID),
		Expected: SafeLine(expected), Found: SafeLine(found),
	}
}

// add counts a finding, and lists it if there is room. The checks after the last event may find something of earlier events, so they
// have room of their own.
func (t *tally) add(f Finding) {
	t.kinds[f.Kind]++
	if len(t.findings) < t.auditor.limit+t.before {
		t.findings = append(t.findings, f)
	}
}

func (t *tally) sorted() []Finding {
	slices.SortFunc(t.findings, compareFindings)
	return t.findings[:min(len(t.findings), t.auditor.limit)]
}

// A place is where an event is. It takes less memory than the event.
type place struct {
	stream   unique.Handle[eventstore.StreamID]
	revision eventstore.Revision
	position eventstore.Position
}

func placeOf(e *eventstore.Recorded) place {
	return place{unique.Make(e.Stream), e.Revision, e.Position}
}

func (p place) recorded() *eventstore.Recorded {
	return &eventstore.Recorded{Stream: p.stream.Value(), Revision: p.revision, Position: p.position}
}
