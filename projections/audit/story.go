package audit

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// A Story tells what happened to an op, in plain words, with the findings of its audit. It never contains a full nonce.
type Story struct {
	Ledger     string    `json:"ledger"`
	NonceShort string    `json:"nonce_short"`
	OpID       string    `json:"op_id,omitempty"`
	State      op.State  `json:"state"` // according to the events before the first damaged one
	Since      time.Time `json:"since"`
	Headline   string    `json:"headline"`
	Steps      []Step    `json:"steps"`
	// Refusals are matched by the prefix of the nonce, because only the prefix is on record. Refusals that were
	// rate-limited, and therefore only counted, are missing.
	Refusals []Refusal `json:"refusals"`
	// Findings are about this op, its policies and take-overs. If the op has not ended, they also name unreadable
	// parts of the ledger, which may contain more of its events.
	Findings []Finding      `json:"findings"`
	NotRerun map[string]int `json:"not_rerun"`
	// MayHaveRun means that the order may have run after the backup from which the ledger was restored. An excerpt has no seals, so its
	// story also says that of an order that had expired by then.
	MayHaveRun bool `json:"may_have_run,omitzero"`

	waitingGuest string
	unreadable   bool // the headline says so
}

// WaitingGuest returns the VMID of the guest whose wait the headline describes, if any.
func (s *Story) WaitingGuest() string { return s.waitingGuest }

// AddFate completes such a headline if the guest is gone. A guest that was kept can be destroyed later.
func (s *Story) AddFate(guests []*GuestStory) {
	for _, g := range guests {
		if s.waitingGuest != "" && g.IsGone() && slices.Contains(g.Orders, strings.TrimSuffix(s.NonceShort, "…")) {
			s.Headline += ". In the end, " + strings.TrimSuffix(g.Headline, ".")
		}
	}
}

// A Step describes an event.
type Step struct {
	Revision uint64    `json:"revision"`
	Position uint64    `json:"position"`
	At       time.Time `json:"at"` // from the event, or from the store if the event can't be read
	Event    string    `json:"event"`
	Text     string    `json:"text"`
	Details  []string  `json:"details"`
}

// MinPrefix is the minimum length of the nonce prefix that Why accepts.
const MinPrefix = 8

// ErrNotOnRecord means that the ledger has nothing about a nonce.
var ErrNotOnRecord = errors.New("nothing is on record under this nonce: it never ran here, or another ledger has it")

// maxStoryEvents is the maximum number of events in a story.
const maxStoryEvents = 4096

// Why tells the story of the op with the given nonce or nonce prefix: its request for approval, the wait of its
// guest, its attempts and the refusals of its writ. It returns ErrNotOnRecord if there is nothing, and another error
// if several ops match. Damage is part of the story.
func Why(ctx context.Context, src Reader, given string) (*Story, error) {
	given = strings.TrimSuffix(given, "…")
	if len(given) < MinPrefix || len(given) > op.MaxNonceDigits || strings.Trim(given, "0123456789abcdef") != "" {
		return nil, fmt.Errorf("nonce: %q is not a nonce or a prefix of one: give at least %d lower-case hex digits",
			SafeLine(given), MinPrefix)
	}

	events, gaps, history, err := collect(ctx, src, given)
	if err != nil {
		return nil, err
	}

	own, adoptions, attempts, damaged := splitEvents(&events)
	writer := newStoryWriter(string(src.LedgerID()), events)
	requested, requestHeadline := writer.requestSteps(events)
	gateSawIt := len(history.refusals) > 0 || len(history.contested) > 0
	order := writer.foldOrder(events)
	order.Op.Nonce = cmp.Or(order.Op.Nonce, op.Nonce(given))
	if len(own) == 0 && len(requested) == 0 && !gateSawIt && !history.rollbacks.MayHaveRun(order.Timeline()) {
		return nil, notOnRecord(gaps, history)
	}

	subset, _ := src.(*ledgerSubset)
	isExcerpt := subset != nil && subset.isExcerpt
	r, err := Verify(ctx, &ledgerSubset{ledger: src.LedgerID(), events: events, isExcerpt: isExcerpt}, Options{Workers: 1})
	if err != nil {
		return nil, err
	}

	s := neverRan(string(src.LedgerID()), given)
	if len(own) > 0 {
		s = writer.write(own)
	} else if requestHeadline != "" {
		s.Headline = requestHeadline + lapsedApprovals(events) + "; " + s.Headline
	}

	s.addObstacles(&order.Op, events)
	s.addRollbacks(&order, history.rollbacks.Rollbacks)

	waited, guestHeadline := guestSteps(events, given)
	if guestHeadline != "" {
		if strings.Contains(guestHeadline, guestStates[bin.StateKept]) { // say it once
			s.Headline = strings.TrimSuffix(s.Headline, " (kept)")
		}
		s.Headline += "; " + guestHeadline
		streams := guestStreamsOf(events)
		s.waitingGuest = strings.TrimPrefix(streams[len(streams)-1], bin.StreamPrefix)
	}

	s.Steps = append(s.Steps, slices.Concat(requested, waited, lateNoSteps(events))...)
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
	history.addTo(s, attempts, damaged)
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

// splitEvents returns the op's own events and the ids of its attempts. It also returns the adoptions that involve this op
// or its tasks, and removes all other adoptions from events. If damaged is true, the op may have had more attempts.
func splitEvents(events *[]eventstore.Recorded) (own, adoptions []eventstore.Recorded, attempts map[string]bool, damaged bool) {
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
		var adopted op.UPIDAdopted
		if !tasks[e.Stream] && (op.Unmarshal(e.Data, &adopted) != nil || !attempts[adopted.OpID]) {
			return true
		}
		adoptions = append(adoptions, e)
		return false
	})
	return own, adoptions, attempts, damaged || len(own) == 0
}
