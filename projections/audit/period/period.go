// Package period writes the report that auditors deliver: a page and a CSV about the destructive operations of a period,
// or of one guest.
//
// It collects everything during the verifying replay, from the first event on, and never from views. So the counts and the
// verdict describe the same events.
package period

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/domain/standing"
	words "github.com/writ-pve/writ/internal/text"
	"github.com/writ-pve/writ/projections/audit"
)

// A Scope selects what a report is about. The zero value selects everything.
type Scope struct {
	From, Until time.Time // Until is excluded
	VMID        int
}

// ParseScopeAt parses days or times as writ shows them, which may be empty. Its errors begin with the name of the field.
func ParseScopeAt(from, until string, vmid int, now time.Time) (s Scope, err error) {
	if s.From, err = parseTime("from", from, now); err != nil {
		return s, err
	}
	if s.Until, err = parseTime("until", until, now); err != nil {
		return s, err
	}
	if !s.before(s.From) {
		return s, fmt.Errorf("until: %s is not after %s. The period ends before this time, so name the day after its last day", until, from)
	}
	s.VMID = vmid
	if vmid != 0 && (vmid < op.MinVMID || vmid > op.MaxVMID) {
		return s, fmt.Errorf("vmid: %d is not within %d to %d", vmid, op.MinVMID, op.MaxVMID)
	}
	return s, nil
}

func parseTime(field, text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	switch t, err := gate.ParseTimeOrAge(text, now); {
	case err == nil && (!now.IsZero() || t.Year() > 1):
		return t, nil
	case err != nil && !errors.Is(err, words.ErrNoTime):
		return time.Time{}, fmt.Errorf("%s: %w", field, err)
	}
	return time.Time{}, fmt.Errorf("%s: %q is neither a date such as 2026-10-01 nor a time such as 2026-10-01T00:00:00+02:00", field, text)
}

// before reports whether a time is before the period's end.
func (s Scope) before(t time.Time) bool { return s.Until.IsZero() || t.Before(s.Until) }

func (s Scope) has(t time.Time) bool { return !t.Before(s.From) && s.before(t) }

// A Report is the result of a replay. Its texts are safe to display, and hold neither whole nonces nor writs.
type Report struct {
	Scope
	Audit *audit.Report

	Operations []*Operation     // by the time at which they began
	Orders     []*StandingOrder // those with operations
	Exceptions []Exception      // by kind
	Harmless   int              // operations that need no approval, and aren't listed
	Declined   []Note           // requests
	Waiting    []Note           // guests and volumes, at the period's end
	Freezes    []Note
	Refusals   Refusals
	Standing   []Note // orders, with their terms
	// Changes lists the policy changes. Policy is the policy at the period's end; its Serial is 0 if there was none.
	Changes []Change
	Policy  gate.Loaded
	// First and Last are the times of the record's first and last event.
	First, Last time.Time
	// NextBegan is when the first operation after the period began, if there is one.
	NextBegan time.Time
	// Stories are those of the guests that had the report's VMID in the period.
	Stories []*audit.GuestStory
	// Backups are those that the record shows under the report's VMID.
	Backups []Backup

	outside []*Operation // the CSV's rows for what was destroyed, or may have been, without an op on record
	starts  []*start
}

// A replay collects a report.
type replay struct {
	*Report

	rows       map[string]*Operation // by stream
	damaged    map[string]bool
	requests   map[op.Nonce]*asked
	expired    []op.Nonce // since the last seal: see forgetExpired
	orders     map[op.Nonce]*StandingOrder
	removals   map[op.Nonce]gate.StandingUse // under standing orders with undo, until their guests' waits end
	waits      map[string]wait               // by stream
	guests     *audit.GuestRecord            // empty in a report about all guests
	requested  map[int][]audit.GuestFact     // see followGuests
	goneAt     map[string]time.Time          // of each order's guest
	declined   map[string]int                // the index in Declined of each order
	deletions  []Backup                      // under the report's VMID, at any time
	sightings  map[string]sighting           // the same, by the backup's name
	keys       keys
	newest     gate.Loaded
	policy     *gate.Policy // newest, compiled; nil if it is invalid
	earlier    earlierPolicies
	freezes    []freeze
	nos        map[int][]*request.No      // by VMID
	calls      map[op.Nonce]*client.Order // see callOrdered
	objectable map[op.Nonce]*objectable
	successes  []op.Nonce // that are still in objectable, oldest first
	// newSignatures are those that new keys made for requests and ops that haven't ended.
	newSignatures map[op.Nonce][]newKey
	// active is the time of the newest event that an old copy of the ledger wouldn't write. A rollback loses what
	// happened between then and its discovery.
	active      time.Time
	lastRecord  eventstore.Recorded // see followStarts
	periodEnded bool

	number            uint64 // of the present event
	rollbacks         audit.RollbackLog
	declinedTimelines []request.Timeline // one for each note in Declined
}

// Build verifies a ledger, and returns its report. It fails if the ledger can't be read to its end. changes writes the
// record of changes that passed the gateway, and others write the records of other instances.
func Build(
	ctx context.Context, src audit.Reader, changes func(context.Context, io.Writer) error, s Scope, o audit.Options,
	others ...audit.ChangeFile,
) (*Report, error) {
	p := &replay{
		Report: &Report{Scope: s}, rows: make(map[string]*Operation), damaged: make(map[string]bool),
		requests: make(map[op.Nonce]*asked), orders: make(map[op.Nonce]*StandingOrder), keys: make(keys),
		newSignatures: make(map[op.Nonce][]newKey), waits: make(map[string]wait), removals: make(map[op.Nonce]gate.StandingUse),
		guests: audit.NewGuestRecord(number(uint64(s.VMID))), declined: make(map[string]int),
		requested: make(map[int][]audit.GuestFact), goneAt: make(map[string]time.Time),
		nos: make(map[int][]*request.No), calls: make(map[op.Nonce]*client.Order), objectable: make(map[op.Nonce]*objectable),
	}

	var last eventstore.Recorded
	o.Observe = func(e audit.Observed) {
		last = *e.Event
		if p.First.IsZero() {
			p.First = audit.TimeOf(&last)
		}
		p.observe(e)
	}

	var err error
	if p.Audit, err = audit.Verify(ctx, src, o); err == nil {
		err = p.Audit.AddChanges(ctx, changes, others...)
	}
	if err != nil {
		return nil, err
	}

	p.Last = audit.TimeOf(&last)
	p.sumUp()
	p.withdrawDenials()
	p.findExceptions()
	return p.Report, nil
}

// orderStreams are those on which the status of an order depends.
var orderStreams = eventstore.Filter{
	StreamPrefixes: []string{op.StreamPrefix, request.StreamPrefix, bin.StreamPrefix, standing.Register, gate.PolicyStream},
}

// observe collects an event. It skips unreadable ones, which the audit reports.
func (p *replay) observe(e audit.Observed) {
	rec := e.Event
	p.number = e.Number
	p.rollbacks.Observe(rec)
	p.followGuests(e)
	p.followStarts(rec)
	if !p.periodEnded && !p.Until.IsZero() && orderStreams.Passes(rec.Stream) && !p.before(audit.TimeOf(rec)) {
		p.listWaiting()
	}

	switch stream := string(rec.Stream); {
	case strings.HasPrefix(stream, bin.StreamPrefix):
		p.guestEvent(rec)
	case strings.HasPrefix(stream, op.StreamPrefix):
		p.opEvent(e)
	case strings.HasPrefix(stream, request.StreamPrefix):
		p.requestEvent(rec)
	case strings.HasPrefix(stream, standing.Register):
		p.standingEvent(rec)
	case strings.HasPrefix(stream, op.GateStream("")):
		p.gateEvent(rec)
	case strings.HasPrefix(stream, op.LateNoPrefix):
		decoded(rec.Data, p.declinedLate)
	case rec.Type == client.TypeOrdered:
		decoded(rec.Data, p.callOrdered)
	case stream == gate.PolicyStream:
		decoded(rec.Data, p.policyLoaded)
	case stream == op.LedgerStream:
		decoded(rec.Data, p.rollbackAccepted)
	case stream == notice.AlarmStream:
		decoded(rec.Data, p.alarmRaised)
	case stream == outside.Stream && rec.Type == outside.TypeDestroyed:
		decoded(rec.Data, func(d outside.Destroyed) { p.destroyedOutside(d, e.Number) })
	case stream == outside.Stream:
		decoded(rec.Data, p.tasksRead)
	case stream == seal.Stream:
		p.forgetExpired()
		p.active = audit.TimeOf(rec)
	}
}

func decoded[E any](data []byte, use func(E)) {
	var e E
	if op.Unmarshal(data, &e) == nil {
		use(e)
	}
}

// text makes free text from the ledger safe to display.
func text(s string) string { return audit.SafeText(audit.HideNonces(s), maxText) }

// maxText is more than any reason has.
const maxText = 4096

func texts(all []string) []string {
	safe := make([]string, len(all))
	for i, s := range all {
		safe[i] = audit.SafeText(s, maxText)
	}
	return safe
}
