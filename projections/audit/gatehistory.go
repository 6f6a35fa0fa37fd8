package audit

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// A Refusal counts how often the gate refused a writ, or a resolution of its op, for the same reason.
type Refusal struct {
	Of          string    `json:"of"` // "writ" or "resolution"
	Reason      string    `json:"reason"`
	Times       int       `json:"times"`
	First       time.Time `json:"first"`
	Last        time.Time `json:"last"`
	Detail      string    `json:"detail"` // of the last refusal
	SubmittedBy string    `json:"submitted_by,omitempty"`
}

// A gateHistory is what the gate recorded about the op with the given nonce prefix.
type gateHistory struct {
	rollbacks RollbackLog // each has ended an audience

	given     string
	refusals  map[string]*Refusal // by what was refused, and why
	unnamed   int                 // refusals that were only counted, without a nonce
	contested []contested
}

type contested struct {
	op.Contested

	event eventstore.Recorded
}

// gateEvent keeps events about the op. Verify reports unreadable ones.
func (b *gateHistory) gateEvent(e eventstore.Recorded) {
	ours := func(short string) bool { return strings.TrimSuffix(short, "…") == b.given[:MinPrefix] }
	switch e.Type {
	case op.TypeRefused:
		var r op.Refused
		if op.Unmarshal(e.Data, &r) == nil && ours(r.NonceShort) {
			b.refused(&r)
		}
	case op.TypeRefusalsCounted:
		var r op.RefusalsCounted
		if op.Unmarshal(e.Data, &r) == nil {
			for _, n := range r.ByReason {
				b.unnamed += max(n, 0)
			}
		}
	case op.TypeContested:
		c := contested{event: e}
		if op.Unmarshal(e.Data, &c.Contested) == nil && ours(c.NonceShort) && len(b.contested) < maxStoryEvents {
			b.contested = append(b.contested, c)
		}
	}
}

func (b *gateHistory) refused(r *op.Refused) {
	reason := r.Reason
	if !gate.Reason(reason).Known() {
		reason = "an unknown reason"
	}
	of := "writ"
	if r.Resolution {
		of = "resolution"
	}
	refusal := b.refusals[of+" "+reason]
	if refusal == nil {
		refusal = &Refusal{Of: of, Reason: reason, First: r.At}
		if b.refusals == nil {
			b.refusals = make(map[string]*Refusal)
		}
		b.refusals[of+" "+reason] = refusal
	}
	refusal.Times++
	refusal.Last = r.At
	refusal.Detail = SafeLine(r.Detail)
	refusal.SubmittedBy = SafeLine(r.SubmittedBy)
}

// addTo adds the history to the story of an op with these attempts. A damaged op may have more attempts, so then every event
// with the same beginning of the nonce counts.
func (b *gateHistory) addTo(s *Story, attempts map[string]bool, damaged bool) {
	for _, reason := range slices.Sorted(maps.Keys(b.refusals)) {
		s.Refusals = append(s.Refusals, *b.refusals[reason])
	}
	slices.SortStableFunc(s.Refusals, func(x, y Refusal) int { return x.First.Compare(y.First) })
	for i := range b.contested {
		c := &b.contested[i]
		if !damaged && !attempts[c.OpID] {
			continue
		}
		alarm := fmt.Sprintf("ALARM: the host started a task for attempt %d, although the op was %s on record. "+
			"Look at the host. The task: %s", c.Attempt, c.State, c.UPID)
		s.Steps = append(s.Steps, otherStreamStep(&c.event, c.At, alarm))
		expected, found := contestedWords(&c.Contested)
		f := newFinding(Contested, &c.event, c.OpID, expected, found)
		f.ID = findingID(s.Ledger, Contested, &c.event)
		s.Findings = append(s.Findings, f)
	}
}

// contestedWords returns what a finding expected and found.
func contestedWords(c *op.Contested) (expected, found string) {
	found = fmt.Sprintf("%s, for attempt %d of nonce %s, %s on record", c.UPID, c.Attempt, c.NonceShort, c.State)
	return "no task for an op that has ended", SafeLine(found)
}

// adoptionStep describes the adoption of a task.
func adoptionStep(e *eventstore.Recorded, attempts map[string]bool) Step {
	var taken op.UPIDAdopted
	if err := op.Unmarshal(e.Data, &taken); err != nil {
		return otherStreamStep(e, e.RecordedAt, "it can't be read: "+err.Error())
	}
	if attempts[taken.OpID] {
		return otherStreamStep(e, taken.At, "Recovery adopted a task for this op: "+taken.UPID)
	}
	return otherStreamStep(e, taken.At, fmt.Sprintf("Another op (attempt %s) adopted the task: %s", taken.OpID, taken.UPID))
}

func otherStreamStep(e *eventstore.Recorded, at time.Time, text string) Step {
	return Step{
		Revision: uint64(e.Revision), Position: uint64(e.Position), At: at, Event: SafeLine(e.Type), Text: SafeLine(text),
		Details: []string{"in stream " + streamShown(e.Stream)},
	}
}

// inOrder sorts the steps by position.
func (s *Story) inOrder() {
	slices.SortStableFunc(s.Steps, func(x, y Step) int { return cmp.Compare(x.Position, y.Position) })
}
