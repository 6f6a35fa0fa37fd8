package audit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/standing"
)

// A Story tells what happened to an op, in plain words, with the findings of its audit. It holds no whole nonce.
type Story struct {
	Ledger     string    `json:"ledger"`
	NonceShort string    `json:"nonce_short"`
	OpID       string    `json:"op_id,omitempty"`
	State      op.State  `json:"state"` // before any damage
	Since      time.Time `json:"since"`
	Headline   string    `json:"headline"`
	Steps      []Step    `json:"steps"`
	// Refusals are those of writs whose nonce begins like this one's, because only that part is on record. Those
	// that came too fast to be recorded singly are missing.
	Refusals []Refusal `json:"refusals"`
	// Findings are about this op, its policies and take-overs. If the op has not ended, they also name unreadable
	// parts of the ledger, which may hold more of it.
	Findings []Finding      `json:"findings"`
	NotRerun map[string]int `json:"not_rerun"`
}

// A Step describes an event.
type Step struct {
	Revision uint64    `json:"revision"`
	Position uint64    `json:"position"`
	At       time.Time `json:"at"` // by the event, or by the store if the event can't be read
	Event    string    `json:"event"`
	Text     string    `json:"text"`
	Details  []string  `json:"details"`
}

// MinPrefix is the number of a nonce's digits that Why needs at least.
const MinPrefix = 8

// ErrNotOnRecord means that the ledger has nothing about a nonce.
var ErrNotOnRecord = errors.New("nothing is on record under this nonce: it never ran here, or another ledger has it")

// maxStoryEvents bounds the events of a story.
const maxStoryEvents = 4096

// Why tells the story of the op whose nonce is given, or begins as given: its request for approval, the wait of its
// guest, its attempts and the refusals of its writ. It returns ErrNotOnRecord if there is nothing, and another error
// if several ops match. Damage is part of the story.
func Why(ctx context.Context, src Reader, given string) (*Story, error) {
	given = strings.TrimSuffix(given, "…")
	if len(given) < MinPrefix || len(given) > op.MaxNonceDigits || strings.Trim(given, "0123456789abcdef") != "" {
		return nil, fmt.Errorf("nonce: %q is not the beginning of one: %d lower-case hex digits or more are needed",
			SafeLine(given), MinPrefix)
	}
	events, gaps, about, err := collect(ctx, src, given)
	if err != nil {
		return nil, err
	}
	own, adoptions, attempts, damaged := sortOut(&events)
	asked, waits := requestSteps(events)
	gateSawIt := len(about.refusals) > 0 || len(about.contested) > 0
	if len(own) == 0 && len(asked) == 0 && !gateSawIt {
		switch {
		case len(gaps) > 0:
			return nil, fmt.Errorf("nothing is found under this nonce, but not all of the record can be read: %s", gaps[0].Found)
		case about.unnamed > 0:
			return nil, fmt.Errorf("%w; or its writ is one of %s that came too fast, of which no nonce is on record", ErrNotOnRecord,
				plural(uint64(about.unnamed), "refusal", "refusals"))
		}
		return nil, ErrNotOnRecord
	}
	r, err := Verify(ctx, &ledgerSubset{ledger: src.LedgerID(), events: events}, Options{Workers: 1})
	if err != nil {
		return nil, err
	}
	s := neverRan(string(src.LedgerID()), given)
	if len(own) > 0 {
		s = newStoryWriter(string(src.LedgerID()), events).write(own)
	} else if waits != "" {
		s.Headline = waits + "; " + s.Headline
	}
	waited, stands := guestSteps(events, given)
	if stands != "" {
		s.Headline += "; " + stands
	}
	s.Steps = append(append(s.Steps, asked...), waited...)
	s.NotRerun = r.NotRerun
	s.Findings, s.Refusals = []Finding{}, []Refusal{}
	for _, f := range r.Findings {
		if f.Kind != OutOfOrder {
			s.Findings = append(s.Findings, f)
		}
	}
	for i := range adoptions {
		s.Steps = append(s.Steps, adoptionStep(&adoptions[i], attempts))
	}
	about.addTo(s, attempts, damaged)
	if len(s.Steps) > len(own) {
		s.inOrder()
	}
	if !s.State.Final() {
		s.Findings = append(s.Findings, gaps...)
	}
	return s, nil
}

// neverRan returns the story of a nonce without an op.
func neverRan(ledger, given string) *Story {
	return &Story{
		Ledger: ledger, NonceShort: given[:MinPrefix] + "…", State: op.Absent, Steps: []Step{},
		Headline: "no op of this nonce is on record: nothing was claimed, and nothing sent to the host",
	}
}

// sortOut returns the op's own events and the ids of its attempts. It also returns the adoptions by this op or of its
// tasks, and removes all others from events. If damaged, there may be more attempts.
func sortOut(events *[]eventstore.Recorded) (own, adoptions []eventstore.Recorded, attempts map[string]bool, damaged bool) {
	attempts = make(map[string]bool)
	tasks := make(map[eventstore.StreamID]bool)
	for _, e := range *events {
		if !strings.HasPrefix(string(e.Stream), op.StreamPrefix) {
			continue
		}
		own = append(own, e)
		ev, err := op.Decode(e.Type, e.Data)
		if err != nil {
			damaged = true
			continue
		}
		if id := op.HeaderOf(ev).OpID; id != "" {
			attempts[id] = true
		}
		if run, ok := ev.(*op.TaskRunning); ok && run.UPID != "" {
			tasks[eventstore.StreamID(op.UPIDStream(run.UPID))] = true
		}
	}
	*events = slices.DeleteFunc(*events, func(e eventstore.Recorded) bool {
		if !strings.HasPrefix(string(e.Stream), upidPrefix) {
			return false
		}
		var taken op.UPIDAdopted
		if !tasks[e.Stream] && (op.Unmarshal(e.Data, &taken) != nil || !attempts[taken.OpID]) {
			return true
		}
		adoptions = append(adoptions, e)
		return false
	})
	return own, adoptions, attempts, damaged || len(own) == 0
}

// maxGaps bounds the unreadable parts that a story names.
const maxGaps = 8

// gap returns a finding for an error about an unreadable part of the ledger; false for other errors.
func gap(err error) (f Finding, ok bool) {
	var unreadable *UnreadableError
	var incomplete *IncompleteError
	var corrupt *eventstore.CorruptError
	switch {
	case errors.As(err, &corrupt):
		return Finding{
			Kind: Unreadable, Stream: streamShown(corrupt.Stream), Expected: "an event that can be read, as it may be of this op",
			Found: SafeLine(HideNonces(corrupt.Error())),
		}, true
	case errors.As(err, &unreadable):
		return Finding{
			Kind: Unreadable, Position: uint64(unreadable.Position), Expected: "an event that can be read, as it may be of this op",
			Found: SafeLine(unreadable.Error()),
		}, true
	case errors.As(err, &incomplete):
		return Finding{Kind: Incomplete, Expected: SafeLine(incomplete.Expected), Found: SafeLine(incomplete.Found)}, true
	}
	return f, false
}

// A ledgerSubset holds the events of one story.
type ledgerSubset struct {
	ledger eventstore.LedgerID
	events []eventstore.Recorded
}

func (f *ledgerSubset) Name() string                   { return "part" }
func (f *ledgerSubset) LedgerID() eventstore.LedgerID  { return f.ledger }
func (f *ledgerSubset) Progress() (done, total uint64) { return 0, 0 }

func (f *ledgerSubset) Events(context.Context, eventstore.Filter) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		for _, e := range f.events {
			if !yield(e, nil) {
				return
			}
		}
	}
}

// collect returns the events of the op whose nonce begins as given, those that its decisions depend on, and every adoption
// of a task. It also returns findings about unreadable parts, and what the gate recorded about the op.
func collect(ctx context.Context, src Reader, given string) (events []eventstore.Recorded, gaps []Finding, about *gateHistory, err error) {
	about = &gateHistory{given: given}
	if s, ok := src.(*StoreReader); ok {
		if streams, ok := s.Ledger().(streamReader); ok && len(given) >= op.MinNonceDigits {
			events, gaps, err = collectStreams(ctx, streams, op.Nonce(given), about)
			return events, gaps, about, err
		}
	}
	prefixes := append(slices.Clone(decisionStreams), op.StreamPrefix+given, request.StreamPrefix+given)
	prefixes = append(prefixes, agentPrefix, upidPrefix, gatePrefix, standing.Register)
	prefixes = append(prefixes, op.VolumesPrefix, op.BinPrefix, bin.StreamPrefix)
	filter := eventstore.Filter{StreamPrefixes: prefixes}
	var found []string
	ownEvents := 0
	for e, err := range src.Events(ctx, filter) {
		if f, ok := gap(err); ok {
			if len(gaps) < maxGaps {
				gaps = append(gaps, f)
			}
			continue
		}
		switch {
		case err != nil:
			return nil, nil, nil, fmt.Errorf("read the ledger: %w", err)
		case strings.HasPrefix(string(e.Stream), gatePrefix):
			about.gateEvent(e)
			continue
		case strings.HasPrefix(string(e.Stream), op.VolumesPrefix) && !bytes.Contains(e.Data, []byte(`"nonce":"`+given)):
			continue
		case nonceOf(e.Stream) == "":
		case !slices.Contains(found, nonceOf(e.Stream)):
			if found = append(found, nonceOf(e.Stream)); len(found) > 1 {
				return nil, nil, nil, fmt.Errorf("nonce: more than one op on record begins with %s; give more of it", given)
			}
			ownEvents++
		default:
			ownEvents++
		}
		if ownEvents <= maxStoryEvents {
			events = append(events, e)
		}
	}
	return dropOtherGuests(events), gaps, about, nil
}

// decisionStreams lists streams that decisions depend on, besides those of agents.
var decisionStreams = []string{gate.PolicyStream, op.LedgerStream}

// A streamReader can read a stream without reading the whole ledger.
type streamReader interface {
	Ledger
	ReadStream(ctx context.Context, stream eventstore.StreamID, from eventstore.Revision) iter.Seq2[eventstore.Recorded, error]
}

func collectStreams(
	ctx context.Context, l streamReader, n op.Nonce, about *gateHistory,
) (events []eventstore.Recorded, gaps []Finding, err error) {
	read := func(stream string) error {
		next := uint64(0)
		for e, err := range l.ReadStream(ctx, eventstore.StreamID(stream), 0) {
			var corrupt *eventstore.CorruptError
			switch {
			case errors.Is(err, eventstore.ErrStreamNotFound):
				return nil
			case errors.As(err, &corrupt):
				gaps = append(gaps, Finding{
					Kind: Unreadable, Stream: streamShown(eventstore.StreamID(stream)), Revision: next,
					Expected: "an event that can be read",
					Found:    SafeLine(HideNonces(corrupt.Error())),
				})
				return nil
			}
			next++
			if err != nil {
				return fmt.Errorf("read the ledger: %w", err)
			}
			events = append(events, e)
		}
		return nil
	}
	for _, stream := range append([]string{n.Stream(), request.Stream(n)}, decisionStreams...) {
		if err := read(stream); err != nil {
			return nil, nil, err
		}
	}
	for _, e := range slices.Clone(events) {
		if ev, err := op.Decode(e.Type, e.Data); err == nil && e.Type == op.TypeLaunching {
			if err := read(op.VolumesStream(op.HeaderOf(ev).OpID)); err != nil {
				return nil, nil, err
			}
		}
	}
	if n := setAsideNamed(events); n != "" {
		if err := read(op.BinStream(n)); err != nil {
			return nil, nil, err
		}
	}
	for _, stream := range guestStreamsOf(events) {
		if err := read(stream); err != nil {
			return nil, nil, err
		}
	}
	if order := standingOrderOf(events); order != "" {
		for _, stream := range []string{standing.Register, standing.Stream(order)} {
			if err := read(stream); err != nil {
				return nil, nil, err
			}
		}
	}
	for _, prefix := range []string{agentPrefix, upidPrefix, gatePrefix} {
		for e, err := range l.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{StreamPrefixes: []string{prefix}}) {
			f, damaged := gap(err)
			switch {
			case damaged:
				gaps = append(gaps, f)
			case err != nil:
				return nil, nil, fmt.Errorf("read the ledger: %w", err)
			case prefix == gatePrefix:
				about.gateEvent(e)
			default:
				events = append(events, e)
			}
		}
	}
	slices.SortFunc(events, func(a, b eventstore.Recorded) int {
		if a.Position < b.Position {
			return -1
		}
		return 1
	})
	return events, gaps, nil
}

// standingOrderOf returns the op's standing order; empty if people signed the op.
func standingOrderOf(events []eventstore.Recorded) op.Nonce {
	for _, e := range events {
		if e.Type != op.TypeStarted {
			continue
		}
		if ev, err := op.Decode(e.Type, e.Data); err == nil {
			if s, ok := ev.(*op.Started); ok && s.Standing != nil {
				return s.Standing.Order
			}
		}
	}
	return ""
}
