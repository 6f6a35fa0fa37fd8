package period

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	words "github.com/writ-pve/writ/internal/text"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/audit/launch"
)

// An Outcome is how an operation ended, as the CSV names it.
type Outcome string

// The outcomes.
const (
	Done      Outcome = "done"
	NoEffect  Outcome = "no-effect"
	Partial   Outcome = "partial"
	Unknown   Outcome = "unknown"
	Unsettled Outcome = "not-ended"
	Damaged   Outcome = "record-damaged"
)

// An Operation is a row of the report. It describes the newest attempt.
type Operation struct {
	Approval

	Began, Ended time.Time // Began refers to the first attempt
	ID, Nonce    string
	Class        string
	// Action is the class in words, with the snapshot or backup that it names. Result is its word for success.
	Action, Result string
	Target         string
	VMID           int // also of a guest's volume or backup
	Name, Identity string
	Reason         string
	Via            string // the program or agent that made the request for the requester
	Order          *StandingOrder
	Values         []string // the old and new ones of an approved call

	// Requested is the time of its request. Approved is that of its last approval, or when its standing order was added. The record
	// has neither for a signed file.
	Requested, Approved time.Time

	Attempts  int
	Attempted time.Time // when the newest attempt began

	Outcome  Outcome
	Evidence string
	// Volumes are those that a destroy or restore was sent to remove, and LeftBehind those that the host kept.
	Volumes, LeftBehind []string
	Backups             *Backups // nil unless it destroys or replaces a guest

	Sealed     bool // a seal of the auditor covers its last event
	Exceptions []Kind

	writ          *signedop.Unverified // of the running attempt
	otherBackups  Backups              // that the plan of a backup's deletion has listed
	skipped       string               // describes the wait that its order has skipped
	duringAttempt []*request.No        // the objections
	sidesteps     []Exception          // of the kinds NewRule and Overruled
	settlements   []settlement         // of all attempts
	timeline      request.Timeline
	first, last   uint64 // numbers of its events
	listed        bool   // an attempt falls in the period
	kind          Kind   // of a row of the CSV that isn't an operation
}

func short(n op.Nonce) string { return audit.SafeLine(strings.TrimSuffix(n.Short(), "…")) }

func (p *replay) opEvent(e audit.Observed) {
	o := e.Op
	if o == nil {
		p.damagedEvent(e)
		return
	}

	p.active = o.Since
	p.followNos(o)
	if e.Event.Type == op.TypeSucceeded {
		p.noteDeletion(o)
	}
	if a := p.requests[o.Nonce]; a != nil {
		a.streams.Op = *o
	}

	stream := string(e.Event.Stream)
	row := p.rows[stream]
	if e.Event.Type == op.TypeStarted {
		if o.Attempt == 1 {
			row = p.begin(e, o.Started.Intent, o.Started.At)
		}
		if row != nil {
			row.writ = e.Writ
			p.claimed(row, o.Started, e.Writ)
			row.sidesteps = append(p.newRule(e), p.overruled(row, e)...)
		}
	}
	if row != nil {
		p.follow(row, e)
	}

	if !o.State.Final() {
		return
	}
	if o.State != op.StateVoided { // a void comes before the end of its request, which still needs the document
		p.forget(o.Nonce)
	}
	if row != nil && !row.listed {
		delete(p.rows, stream)
	}
}

// follow updates a row by an event of its op.
func (p *replay) follow(row *Operation, e audit.Observed) {
	o := e.Op
	row.last = e.Number
	row.followTimeline(e)
	if row.Outcome == Unsettled { // the event belongs to an attempt
		p.listIfInPeriod(row, row.Attempted, o.Since)
	}
	switch e.Event.Type {
	case op.TypeLaunching:
		row.launched(o.Started.Intent, o.Launching)
	case op.TypeSucceeded:
		p.ended(row, o, &o.Succeeded.Evidence, o.Succeeded.Resolution)
	case op.TypeFailed:
		p.ended(row, o, o.Failed.Evidence, o.Failed.Resolution)
	}
}

// listIfInPeriod adds a row to the report if the period has some of the time for which an attempt ran.
func (p *replay) listIfInPeriod(row *Operation, from, to time.Time) {
	endedEarlier := from.Before(p.From) && to.Before(p.From)
	if row.listed || endedEarlier || !p.before(from) {
		return
	}
	row.listed = true
	p.Operations = append(p.Operations, row)
}

// concerns reports whether an intent is about the report's guest or its volumes. A call can also give the guest a disk, or
// remove the copies of its disks.
func (s Scope) concerns(in op.Intent) bool {
	if s.VMID == 0 || vmidOf(in.Target) == s.VMID {
		return true
	}
	if in.Class != op.HostCall {
		return false
	}
	c, err := in.Params.ParseCall()
	if err != nil || c.Old.Has(op.OldContainers) { // a bulk migration takes no volume, and names other guests
		return false
	}
	return slices.Contains(c.OtherGuests(), s.VMID)
}

// begin returns the row of an op that the report may list. One that began before the period can have a later attempt.
func (p *replay) begin(e audit.Observed, in op.Intent, at time.Time) *Operation {
	if p.concerns(in) && !launch.Benign(in) {
		p.noteLeftOut(at)
	}
	if !p.before(at) || !p.concerns(in) {
		return nil
	}
	if launch.Benign(in) {
		if p.has(at) {
			p.Harmless++
		}
		return nil
	}
	stream := string(e.Event.Stream)
	row := describe(in)
	row.Began, row.first = at, e.Number
	row.Nonce = short(op.Nonce(strings.TrimPrefix(stream, op.StreamPrefix)))
	p.rows[stream] = row
	return row
}

func (p *replay) noteLeftOut(at time.Time) {
	if !p.before(at) && (p.NextBegan.IsZero() || at.Before(p.NextBegan)) {
		p.NextBegan = at
	}
}

// describe returns a row that says what an intent orders.
func describe(in op.Intent) *Operation {
	about := in.About()
	row := &Operation{
		Class:  audit.SafeLine(string(in.Class)),
		Action: audit.SafeLine(cmp.Or(about.Order, string(in.Class), "Unknown operation")),
		Result: about.Outcome,
		Target: audit.SafeLine(in.Target.String()),
		VMID:   vmidOf(in.Target),
	}

	switch {
	case in.Class == op.HostCall:
		row.Action, row.Target = audit.SafeLine(cmp.Or(in.Params.CallTitle(), row.Action)), ""
		for _, value := range change.ApprovedValues(in.Params) {
			row.Values = append(row.Values, text(value))
		}
	case in.Class == op.SnapshotDelete:
		row.Action = "Delete snapshot " + audit.SafeLine(in.Params.Snapshot) + " of"
	case in.Params.Snapshot != "":
		row.Action = "Roll back to snapshot " + audit.SafeLine(in.Params.Snapshot) + ":"
	case in.Params.Archive != "":
		row.Action = "Replace with backup " + audit.SafeLine(in.Params.Archive) + ":"
	case in.Target.Node == "":
		row.Target = ""
	}
	return row
}

// claimed describes a new attempt.
func (p *replay) claimed(row *Operation, e *op.Started, writ *signedop.Unverified) {
	doc := signedop.Document{RequestedBy: e.SubmittedBy}
	if writ != nil {
		doc = writ.UnverifiedDocument()
	}

	in := p.requests[e.Nonce]
	if in != nil && in.digest != e.PayloadSHA256 {
		in = nil
	}
	by := p.requesterNamed(doc.RequestedBy)
	if in != nil {
		by = in.by
	}

	newKeys := p.newAmong(e.Signers, e.At, p.newSignatures[e.Nonce])
	if len(newKeys) > 0 { // a later attempt must not make them look established
		p.newSignatures[e.Nonce] = newKeys
	}
	row.Approval = approvalOf(by, e.Signers, newKeys, e.Role, e.PolicySerial)
	if e.Standing != nil {
		// The program is never among the approvers. What matters is who asked for the standing order, and when.
		row.Proof = ""
		row.doubt = UnknownRequester
		row.newKeys = nil
		row.Order = p.orders[e.Standing.Order]
		if row.Order != nil {
			row.Proof, row.doubt = row.Order.Proof, row.Order.doubt
			row.Approved = row.Order.Signed
		}
	}

	if row.skipped = p.skippedWait(doc, e, in); row.skipped != "" && row.Order != nil {
		row.skipped += fmt.Sprintf(" %s destroyed it %s %s.", row.Requester, row.Order.Under(), row.Order.Nonce)
	} else if row.skipped != "" {
		row.skipped += fmt.Sprintf(" %s requested that, and %s approved.", row.Requester, list(row.Approvers))
	}

	x := doc.Expect
	row.ID, row.Reason = audit.SafeLine(e.OpID), text(doc.Reason)
	row.Attempts, row.Attempted = e.Attempt, e.At
	row.Name, row.Identity = audit.SafeLine(cmp.Or(x.Name, e.Facts.Name)), identity(x.Identity(op.Guest{}))
	row.Ended = time.Time{}
	row.Outcome = Unsettled
	row.Evidence = ""
	if launch.TakesGuest(e.Intent) {
		row.Backups = new(Backups)
	}

	if in != nil {
		row.Via, row.Requested = in.via, in.made
		if all := in.streams.Request.Approvals; len(all) > 0 {
			row.Approved = all[len(all)-1].At
		}
		if row.Backups != nil {
			*row.Backups = in.backups
		} else if p.VMID != 0 && e.Class == op.BackupDelete {
			row.otherBackups = in.backups
		}
	}
}

// skippedWait describes the wait that a destroy has skipped: the guest's own, or the one that an ordinary request would have got. It is
// empty if there was none, or if the guest's day had come.
func (p *replay) skippedWait(doc signedop.Document, e *op.Started, in *asked) string {
	if e.Class != op.GuestDestroy || e.Target.Guest == nil || (doc.SetAside != "" && !doc.AtOnce) {
		return ""
	}
	var day, since time.Time
	if g := p.waits[bin.StreamOf(e.Target)].guest; g.IsHeld() && !g.Order.Identity.Other(bin.IdentityIn(doc)) {
		day, since = g.Day, g.OrderedAt
	}
	if in != nil && !in.earlierDay.IsZero() {
		day = in.earlierDay
	}
	usual, _ := gate.RoleFor(p.policy, gate.Site{}, e.Intent, e.Facts, "", doc.RequestedBy, false)
	switch {
	case day.After(e.At):
		return fmt.Sprintf("The guest would have waited until %s.", when(day))
	case doc.AtOnce && (in == nil || in.earlierDay.IsZero()):
		return "The guest didn't have to wait."
	case !doc.AtOnce && e.At.Sub(cmp.Or(since, e.At)) < usual.Undo:
		return fmt.Sprintf("The guest didn't get its %s in the recycle bin.", words.DurationInWords(usual.Undo))
	}
	return ""
}

// identity distinguishes a guest from others that had its VMID.
func identity(id op.Identity) string {
	return audit.SafeLine(cmp.Or(id.SMBIOSUUID, id.UID, id.WritID, strings.Join(id.MACs, " ")))
}

func (row *Operation) launched(in op.Intent, e *op.Launching) {
	seen := e.Observed
	row.Name, row.Identity = cmp.Or(audit.SafeLine(seen.Name), row.Name), cmp.Or(identity(seen.Identity()), row.Identity)
	if seen.Disk != nil {
		row.Identity = audit.SafeLine(cmp.Or(seen.Disk.Serial, seen.Disk.WWN))
	}
	row.Volumes, row.LeftBehind = texts(launch.Removed(in, seen)), texts(seen.Stays.Strings())
	if b := e.Facts.Backup; b != nil && row.Backups != nil {
		row.Backups.Checked = audit.SafeLine(b.ID)
	}
}

// ended fills a row from the status of an op whose attempt has ended. A row describes that attempt, even if the request leads to another one.
func (p *replay) ended(row *Operation, o *op.Op, evidence *op.Evidence, r *op.Resolved) {
	s := request.StatusOf(request.Streams{Op: *o, Writ: row.writ}, nil, time.Time{})
	row.Ended, row.Outcome, row.Evidence, row.writ = s.EndedAt, Unknown, text(s.Why), nil
	if o.Launching == nil {
		row.Name = audit.SafeLine(s.Name)
	}

	switch {
	case s.Outcome == request.OutcomeSucceeded:
		row.Outcome = Done
	case s.Effect == op.EffectNone:
		row.Outcome, row.Volumes, row.LeftBehind = NoEffect, nil, nil
	case s.Effect == op.EffectPartial:
		row.Outcome = Partial
	}

	if len(s.LeftBehind) > 0 {
		row.LeftBehind = texts(s.LeftBehind)
	}
	if more := reasonsBesides(row.Evidence, evidence); more != "" {
		row.Evidence = strings.TrimPrefix(row.Evidence+"; "+more, "; ")
	}

	if r == nil {
		return
	}
	by := approvalOf(requester{}, r.Signers, p.newAmong(r.Signers, row.Ended, nil), r.Role, r.PolicySerial)
	row.Evidence = fmt.Sprintf("%s said: “%s”", strings.Join(by.Approvers, ", "), text(r.Reason))
	row.settlements = append(row.settlements, settlement{by, row.Ended, row.Evidence})
}

// reasonsBesides returns the evidence that a failure's message doesn't already contain.
func reasonsBesides(message string, evidence *op.Evidence) string {
	if evidence == nil {
		return ""
	}

	isSaid := func(reason string) bool { return strings.Contains(message, text(reason)) }
	return text(strings.Join(slices.DeleteFunc(slices.Clone(evidence.Reasons), isSaid), "; "))
}

// damagedEvent keeps an op in the report although its stream can't be followed. Otherwise damage could hide it.
func (p *replay) damagedEvent(e audit.Observed) {
	stream := string(e.Event.Stream)
	row, at := p.rows[stream], audit.TimeOf(e.Event)
	if row == nil && !p.damaged[stream] {
		var in op.Intent
		if event, err := op.Decode(e.Event.Type, e.Event.Data); err == nil {
			in.Class, in.Target = op.HeaderOf(event).Class, op.HeaderOf(event).Target
		}
		row = p.begin(e, in, at)
	}
	p.damaged[stream] = true
	if row == nil {
		return
	}
	from := at
	if row.Outcome == Unsettled {
		from = row.Attempted
	}
	p.listIfInPeriod(row, from, at)
	row.Outcome = Damaged
	row.Evidence = "the audit has a finding about its events"
	row.last = e.Number
}

// sumUp runs after the last event.
func (p *replay) sumUp() {
	for _, row := range p.rows {
		if row.Outcome == Unsettled {
			p.listIfInPeriod(row, row.Attempted, p.Last)
		}
	}

	byTime := func(a, b *Operation) int { return cmp.Or(a.Began.Compare(b.Began), cmp.Compare(a.first, b.first)) }
	slices.SortFunc(p.Operations, byTime)
	slices.SortFunc(p.outside, byTime)

	seals := p.Audit.Seals
	for _, row := range slices.Concat(p.Operations, p.outside) {
		row.Sealed = seals != nil && seals.Failed == 0 && row.last <= seals.Events
		if o := row.Order; o != nil {
			o.Operations = append(o.Operations, row)
			if len(o.Operations) == 1 {
				p.Orders = append(p.Orders, o)
			}
		}
	}

	p.listBackups()
	p.listFreezes()
	p.listStandingOrders()
	p.tellStories()
	if !p.periodEnded {
		p.listWaiting()
	}
}
