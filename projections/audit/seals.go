package audit

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/seal"
)

// Seals is the result of comparing the record with the auditor's seals.
type Seals struct {
	Matched int `json:"matched"`
	Failed  int `json:"failed"` // each is a finding
	// Explained counts the failed seals that can be from events which an accepted rollback has lost.
	Explained    int `json:"explained"`
	OtherLedgers int `json:"other_ledgers"`
	// OtherLedger is the ledger that one of those seals names.
	OtherLedger string `json:"other_ledger,omitempty"`
	// Unreadable counts the seals that could not be read. The record may contradict them.
	Unreadable int `json:"unreadable,omitzero"`
	// Events is how many events the newest matching seal covers, and Until the time of the last one.
	Events uint64    `json:"events"`
	Until  time.Time `json:"until,omitzero"`
	// Unsealed is the number of later events.
	Unsealed uint64 `json:"unsealed"`
}

// sealing is what an audit knows about seals.
type sealing struct {
	// dated is the data of the newest event that has a time. The store's own time isn't sealed.
	dated []byte

	now    seal.Seal
	recent []op.Digest // hashes by number of events, modulo recentHashes
	chain  chain

	// The auditor's seals.
	result  *Seals      // nil without any
	waiting []seal.Seal // for later events, in order
	failed  []failedSeal

	// The seals on record.
	recorded  map[seal.Seal]bool // those of the auditor's that are on record too
	newest    uint64             // events of the newest one that matches
	broken    bool               // one differs, so all later ones do
	rollbacks []uint64           // the value of newest at each accepted rollback
	changes   []sealedChanges
}

type failedSeal struct {
	seal.Seal

	found op.Digest
	event eventstore.Recorded
}

// sealedChanges is a line that the record of changes had.
type sealedChanges struct {
	digest, instance string
	at               time.Time
	event            place
}

// recentHashes is how many events a seal on record may lag behind, and still be checked.
const recentHashes = 1 << 14

func newSealing(ledger string, given []seal.Seal, unreadable int) *sealing {
	s := &sealing{now: seal.Seal{Ledger: ledger}, recent: make([]op.Digest, 1), recorded: make(map[seal.Seal]bool)}
	if len(given) > 0 {
		s.result = &Seals{Unreadable: unreadable}
	}
	for _, g := range given {
		if _, repeated := s.recorded[g]; repeated || g.Events == 0 { // a seal of no events says nothing
			continue
		}
		s.recorded[g] = false
		if g.Ledger == ledger {
			s.waiting = append(s.waiting, g)
			continue
		}
		s.result.OtherLedgers++
		s.result.OtherLedger = g.Ledger
	}
	slices.SortStableFunc(s.waiting, func(x, y seal.Seal) int { return cmp.Compare(x.Events, y.Events) })
	return s
}

// add adds an event to the running hash, and compares the seals that end with it.
func (s *sealing) add(e *eventstore.Recorded) {
	if !s.now.Add(e) {
		return
	}
	if bytes.Contains(e.Data, []byte(`"at":"`)) {
		s.dated = e.Data
	}
	if len(s.recent) < recentHashes {
		s.recent = append(s.recent, op.Digest{})
	}
	s.recent[s.now.Events%recentHashes] = s.now.Hash
	for ; len(s.waiting) > 0 && s.waiting[0].Events == s.now.Events; s.waiting = s.waiting[1:] {
		if s.waiting[0] != s.now {
			s.failed = append(s.failed, failedSeal{s.waiting[0], s.now.Hash, withoutData(e)})
			continue
		}
		s.result.Matched++
		s.result.Events, s.result.Until = s.now.Events, TimeOf(&eventstore.Recorded{Data: s.dated})
	}
}

// TimeOf returns when an event happened. The store's own time comes last: it isn't sealed, and a copy changes it.
func TimeOf(e *eventstore.Recorded) time.Time {
	if at, ok := op.TimeOf(e.Data); ok {
		return at.UTC()
	}
	return e.RecordedAt
}

// sealEvent checks a seal on record. That reveals a removed event unless the seals were rewritten too.
func (a *auditor) sealEvent(e *eventstore.Recorded) {
	s := a.seals
	if !s.chain.check(a.main, e) {
		return
	}
	sealed, ok := decode[seal.Sealed](a.main, e, seal.TypeSealed)
	if !ok {
		return
	}

	if _, given := s.recorded[sealed.Seal]; given {
		s.recorded[sealed.Seal] = true
	}
	if n := len(s.changes); sealed.Changes != "" && (n == 0 || s.changes[n-1].digest != sealed.Changes) {
		s.changes = append(s.changes, sealedChanges{sealed.Changes, sealed.Instance, sealed.At, placeOf(e)})
	}

	switch before := s.now.Events - 1; {
	case s.broken || a.cut:
	case sealed.Events <= before && before-sealed.Events >= recentHashes-1:
		a.main.notRerun["a seal was recorded long after the events that it covers"]++
	case sealed.Events > before || s.recent[sealed.Events%recentHashes] != sealed.Hash:
		s.broken = true
		a.main.find(SealDiffers, e, "",
			fmt.Sprintf("the %d events that were sealed at %s", sealed.Events, sealed.At.UTC().Format(time.RFC3339)),
			"other events: some were removed, added or changed since")
	default:
		s.newest = sealed.Events
		a.main.counts.Seals++
	}
}

// checkSeals reports the auditor's seals that don't match. It runs after all events were read.
//
// A rollback never excuses a seal: the events are lost all the same, and an administrator can invent a rollback.
func (a *auditor) checkSeals() *Seals {
	s := a.seals
	if s.result == nil {
		return nil
	}

	fail := func(kind Kind, e *eventstore.Recorded, given seal.Seal, found string) {
		s.result.Failed++
		if r := a.explains(given); r != nil {
			s.result.Explained++
			r.Seals++
			found += fmt.Sprintf(". The rollback that %s accepted at %s explains this, if you got the seal before then",
				r.By, r.At.UTC().Format(time.RFC3339))
		} else if kind == SealBeyondEnd {
			found += ": the record was shortened, or this copy is older than the seal"
		}
		a.main.find(kind, e, "", given.String(), found)
	}

	for _, f := range s.failed {
		fail(SealDiffers, &f.event, f.Seal, fmt.Sprintf("hash %s after as many events", f.found))
	}
	end := &eventstore.Recorded{Position: eventstore.Position(a.last)}
	for _, given := range s.waiting {
		if !a.stopped { // otherwise the end is unknown
			fail(SealBeyondEnd, end, given, "only "+plural(s.now.Events, "event", "events"))
		}
	}
	if s.result.OtherLedgers > 0 && s.result.OtherLedgers == len(s.recorded) {
		s.result.Failed++
		a.main.find(SealDiffers, end, "", "ledger "+s.result.OtherLedger+", which the seals name", "ledger "+a.ledger)
	}

	s.result.Unsealed = s.now.Events - s.result.Events
	return s.result
}

// explains returns the newest rollback that can have lost a seal's events, or nil. The restored copy didn't lose what it
// had sealed itself, and it can't have a lost seal on record.
func (a *auditor) explains(given seal.Seal) *Rollback {
	for i, sealed := range slices.Backward(a.seals.rollbacks) {
		if given.Events > sealed && !a.seals.recorded[given] {
			return &a.rollbacks[i]
		}
	}
	return nil
}

// Completeness says whether events can be missing.
func (r *Report) Completeness() string {
	text := describeSeals(r.Seals)
	if r.Seals != nil && r.Seals.Unreadable > 0 {
		text += fmt.Sprintf(" Not compared: %s that can't be read, and may contradict the record.",
			plural(uint64(r.Seals.Unreadable), "seal", "seals"))
	}
	return text
}

func describeSeals(s *Seals) string {
	switch {
	case s == nil:
		return "Completeness was not checked: only seals that were kept elsewhere (--seals) rule out a shortened or rewritten record."
	case s.Failed > 0:
		text := fmt.Sprintf("The record was shortened or rewritten: it contradicts %s, and matches %d.",
			plural(uint64(s.Failed), "seal", "seals"), s.Matched)
		if s.Explained > 0 {
			text += fmt.Sprintf(" An accepted rollback can explain %d of the contradictions.", s.Explained)
		}
		return text
	case s.Matched == 0:
		return "Completeness was not checked: no seal covers any of these events."
	}

	until := s.Until.UTC().Format(time.DateTime) + " UTC"
	text := fmt.Sprintf("Complete up to %s, according to %s.", until, plural(uint64(s.Matched), "seal", "seals"))
	if s.Unsealed > 0 {
		text += fmt.Sprintf(" No seal covers the last %s.", plural(s.Unsealed, "event", "events"))
	}

	// Two ledgers can share a mailbox. But a ledger that replaces a deleted one looks the same, and its own seals match.
	if s.OtherLedgers > 0 {
		text += fmt.Sprintf(" Not compared: %s of other ledgers, such as %s. This record may have replaced them: ask for theirs.",
			plural(uint64(s.OtherLedgers), "seal", "seals"), s.OtherLedger)
	}
	return text
}

// SealOf returns the seal of all events of a source. It fails if any is missing or unreadable, and checks nothing else.
func SealOf(ctx context.Context, src Reader, progress func(Progress)) (seal.Seal, error) {
	if m, ok := src.(measurer); ok {
		m.Measure()
	}
	s := seal.Seal{Ledger: SafeLine(string(src.LedgerID()))}
	for e, err := range src.Events(ctx, eventstore.Filter{}) {
		if err != nil {
			return seal.Seal{}, fmt.Errorf("read the ledger: %w", err)
		}
		if s.Add(&e) && s.Events%ProgressEvery == 0 {
			done, total := src.Progress()
			progress(Progress{Events: s.Events, Done: done, Total: total})
		}
	}
	return s, ctx.Err()
}
