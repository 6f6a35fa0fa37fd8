package period

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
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

	Began, Ended time.Time // Began is that of the first attempt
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

	Outcome  Outcome
	Evidence string
	// Volumes are those that a destroy or restore was sent to remove, and LeftBehind those that the host kept.
	Volumes, LeftBehind []string
	Backups             *Backups // nil unless it destroys or replaces a guest

	Sealed     bool // a seal of the auditor covers its last event
	Exceptions []Kind

	settlements []settlement // of all attempts
	last        uint64       // number of its last event
}

// An Approval says who allowed something.
type Approval struct {
	Requester string
	Approvers []string
	Keys      []string // their fingerprints
	Role      string
	Policy    uint64
	// Second reports whether a person other than the requester approved.
	Second bool

	newKeys []newKey
}

// Backups are those that the record shows for a guest.
type Backups struct {
	Listed []string // by the plan, newest first
	// Whole reports whether the plan is on record, and has no gaps.
	Whole bool
	// Checked is the backup that the policy demanded, as seen right before the launch.
	Checked string
}

// A StandingOrder sums up the operations that a program ordered by itself.
type StandingOrder struct {
	Approval

	Nonce, Client, Reason string
	Signed                time.Time
	Operations            []*Operation
}

// asked is what a request adds to its operation.
type asked struct {
	document  op.Digest
	via       string
	backups   Backups
	approvals map[op.Signer]*newKey // nil if the key wasn't new
}

func (p *replay) requestEvent(rec *eventstore.Recorded) {
	n, _ := request.NonceOfStream(string(rec.Stream))
	switch rec.Type {
	case request.TypeMade:
		decoded(rec.Data, func(e request.Made) {
			a := &asked{document: e.DocumentSHA256, backups: backupsOf(e.Plan), approvals: make(map[op.Signer]*newKey)}
			if e.ByAgent {
				a.via = "AI agent " + audit.SafeLine(e.AskedBy)
			} else if e.AskedBy != e.RequestedBy {
				a.via = audit.SafeLine(e.AskedBy)
			}
			p.requests[n] = a
		})
	case request.TypeApproved:
		decoded(rec.Data, func(e request.Approved) {
			if a, signer := p.requests[n], (op.Signer{Person: e.Person, Key: e.Key}); a != nil {
				a.approvals[signer] = p.keys.isNew(signer, e.At)
			}
		})
	case request.TypeWithdrawn, request.TypeExpired:
		delete(p.requests, n)
	}
}

func backupsOf(plan op.Plan) Backups {
	b := Backups{Whole: plan.Class != "" && len(plan.Unknown) == 0}
	for _, item := range slices.SortedStableFunc(slices.Values(plan.Remains), func(x, y op.PlanItem) int { return cmp.Compare(y.Time, x.Time) }) {
		if item.Kind == op.PlanBackup {
			b.Listed = append(b.Listed, audit.SafeLine(item.Name))
		}
	}
	return b
}

// approval describes signatures. They count as made at a time, unless a request shows when they were: a guest in the
// recycle bin is destroyed many days after its approval.
func (p *replay) approval(requester string, signers []op.Signer, role string, policy uint64, at time.Time, in *asked) Approval {
	a := Approval{Requester: audit.SafeLine(requester), Role: audit.SafeLine(role), Policy: policy}
	for _, s := range signers {
		a.Approvers, a.Keys = append(a.Approvers, audit.SafeLine(s.Person)), append(a.Keys, audit.SafeLine(s.Key))
		a.Second = a.Second || !strings.EqualFold(s.Person, requester)
		k := p.keys.isNew(s, at)
		if in != nil && in.approvals[s] != nil {
			k = in.approvals[s]
		}
		if k != nil {
			a.newKeys = append(a.newKeys, *k)
		}
	}
	if requester == gate.Tokenless && len(signers) < 2 { // the approver may have made the request
		a.Second = false
	}
	return a
}

func (p *replay) standingMade(e standing.Made) {
	if u, err := signedop.ParseStandingOrder(e.Envelope); err == nil {
		doc := u.Unverified()
		p.orders[e.Order] = &StandingOrder{
			Approval: p.approval(doc.RequestedBy, e.Signers, doc.Role, e.PolicySerial, e.At, nil),
			Nonce:    short(e.Order), Client: audit.SafeLine(doc.Client), Reason: text(doc.Reason), Signed: e.At,
		}
	}
}

func short(n op.Nonce) string { return audit.SafeLine(strings.TrimSuffix(n.Short(), "…")) }

func (p *replay) opEvent(e audit.Observed) {
	o := e.Op
	if o == nil {
		p.damagedEvent(e)
		return
	}
	p.active = o.Since
	stream := string(e.Event.Stream)
	row := p.rows[stream]
	if e.Event.Type == op.TypeStarted {
		if o.Attempt == 1 {
			row = p.begin(stream, o.Started.Intent, o.Started.At)
		}
		if row != nil {
			p.claimed(row, o.Started, e.Writ)
		}
	}
	if o.State.Final() {
		delete(p.requests, o.Nonce)
	}
	if row == nil {
		return
	}
	row.last = e.Number
	switch e.Event.Type {
	case op.TypeLaunching:
		row.launched(o.Started.Intent, o.Launching)
	case op.TypeSucceeded:
		done := o.Succeeded
		row.Ended, row.Outcome, row.Evidence = done.At, Done, text(strings.Join(done.Evidence.Reasons, "; "))
		if len(done.Residue) > 0 {
			row.LeftBehind = texts(done.Residue)
		}
		p.settled(row, done.Resolution)
	case op.TypeFailed:
		p.failed(row, o.Failed)
	}
}

// begin adds the row of an op, if it is in the scope.
func (p *replay) begin(stream string, in op.Intent, at time.Time) *Operation {
	vmid := vmidOf(in.Target)
	switch {
	case !p.has(at) || p.VMID != 0 && vmid != p.VMID:
		return nil
	case launch.Benign(in):
		p.Harmless++
		return nil
	}
	about := in.About()
	row := &Operation{
		Began: at, Nonce: short(op.Nonce(strings.TrimPrefix(stream, op.StreamPrefix))), Class: audit.SafeLine(string(in.Class)),
		Action: audit.SafeLine(cmp.Or(about.Order, string(in.Class), "Unknown operation")), Result: about.Outcome,
		Target: audit.SafeLine(in.Target.String()), VMID: vmid,
	}
	switch {
	case in.Class == op.HostCall:
		row.Action, row.Target = audit.SafeLine(cmp.Or(in.Params.CallTitle(), row.Action)), ""
	case in.Class == op.SnapshotDelete:
		row.Action = "Delete snapshot " + audit.SafeLine(in.Params.Snapshot) + " of"
	case in.Params.Snapshot != "":
		row.Action = "Roll back to snapshot " + audit.SafeLine(in.Params.Snapshot) + ":"
	case in.Params.Archive != "":
		row.Action = "Replace with backup " + audit.SafeLine(in.Params.Archive) + ":"
	case in.Target.Node == "":
		row.Target = ""
	}
	p.Operations, p.rows[stream] = append(p.Operations, row), row
	return row
}

// claimed describes a new attempt.
func (p *replay) claimed(row *Operation, e *op.Started, writ *signedop.Unverified) {
	doc := signedop.Document{RequestedBy: e.SubmittedBy}
	if writ != nil {
		doc = writ.UnverifiedDocument()
	}
	in := p.requests[e.Nonce]
	if in != nil && in.document != e.PayloadSHA256 {
		in = nil
	}
	row.Approval = p.approval(doc.RequestedBy, e.Signers, e.Role, e.PolicySerial, e.At, in)
	if e.Standing != nil {
		// The program is never among the approvers. What matters is who asked for the standing order, and when.
		row.Second, row.newKeys = false, nil
		if row.Order = p.orders[e.Standing.Order]; row.Order != nil {
			row.Second = row.Order.Second
		}
	}
	x := doc.Expect
	row.ID, row.Reason = audit.SafeLine(e.OpID), text(doc.Reason)
	row.Name, row.Identity = audit.SafeLine(cmp.Or(x.Name, e.Facts.Name)), identity(x.Identity(op.Guest{}))
	row.Ended, row.Outcome, row.Evidence = time.Time{}, Unsettled, ""
	if launch.TakesGuest(e.Intent) {
		row.Backups = new(Backups)
	}
	if in != nil {
		row.Via = in.via
		if row.Backups != nil {
			*row.Backups = in.backups
		}
	}
}

// identity tells a guest from others that had its number.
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

func (p *replay) failed(row *Operation, e *op.Failed) {
	row.Ended, row.Outcome, row.Evidence = e.At, Unknown, text(e.Message)
	switch e.Effect { //nolint:exhaustive // the rest is unknown
	case op.EffectNone:
		row.Outcome, row.Volumes, row.LeftBehind = NoEffect, nil, nil
	case op.EffectPartial:
		row.Outcome = Partial
	}
	if e.Evidence != nil && len(e.Evidence.Reasons) > 0 {
		row.Evidence += "; " + text(strings.Join(e.Evidence.Reasons, "; "))
	}
	p.settled(row, e.Resolution)
}

func (p *replay) settled(row *Operation, r *op.Resolved) {
	if r == nil {
		return
	}
	by := p.approval("", r.Signers, r.Role, r.PolicySerial, row.Ended, nil)
	row.Evidence = fmt.Sprintf("%s said: “%s”", strings.Join(by.Approvers, ", "), text(r.Reason))
	row.settlements = append(row.settlements, settlement{by, row.Ended, row.Evidence})
}

// damagedEvent keeps an op in the report although its stream can't be followed. Otherwise damage could hide it.
func (p *replay) damagedEvent(e audit.Observed) {
	stream := string(e.Event.Stream)
	row := p.rows[stream]
	if row == nil && !p.damaged[stream] {
		var in op.Intent
		if event, err := op.Decode(e.Event.Type, e.Event.Data); err == nil {
			in.Class, in.Target = op.HeaderOf(event).Class, op.HeaderOf(event).Target
		}
		row = p.begin(stream, in, audit.TimeOf(e.Event))
	}
	if p.damaged[stream] = true; row != nil {
		row.Outcome, row.Evidence, row.last = Damaged, "the audit has a finding about its events", e.Number
	}
}

// sumUp runs after the last event.
func (p *replay) sumUp() {
	seals := p.Audit.Seals
	for _, row := range p.Operations {
		row.Sealed = seals != nil && seals.Failed == 0 && row.last <= seals.Events
		if o := row.Order; o != nil {
			if o.Operations = append(o.Operations, row); len(o.Operations) == 1 {
				p.Orders = append(p.Orders, o)
			}
		}
	}
}
