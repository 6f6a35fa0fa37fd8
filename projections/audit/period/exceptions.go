package period

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/projections/audit"
)

// A Kind is a kind of exception, as the CSV names it.
type Kind string

// The kinds.
const (
	NewKey           Kind = "new-key"
	NewRule          Kind = "new-rule"
	Overruled        Kind = "overruled"
	LateNo           Kind = "late-no"
	RequesterAlone   Kind = "requester-alone"
	UnknownRequester Kind = "unknown-requester"
	WithoutOrder     Kind = "without-order"
	SkippedWait      Kind = "skipped-wait"
	SettledByHand    Kind = "settled-by-hand"
	OutcomeUnknown   Kind = "outcome-unknown"
	DisksLeft        Kind = "disks-left"
	Rollback         Kind = "rollback"
	Alarm            Kind = "alarm"
	Forgotten        Kind = "forgotten"
	Shell            Kind = "shell"
)

type heading struct {
	Kind           Kind
	Title, Meaning string
}

// headings explain the kinds to readers who have never seen writ, in the order of the page: the worst first.
var headings = []heading{
	{
		WithoutOrder, "Destroyed outside writ",
		"This happened directly in Proxmox VE, without approval. It isn't among the operations below.",
	},
	{
		Overruled, "Approved after a person said no",
		"The record doesn't show that this person approved it later. Ask whether their objection was resolved.",
	},
	{
		LateNo, "A person said no too late",
		"The operation was already running, and took effect. Ask whether this person still needed what it removed.",
	},
	{SkippedWait, "Skipped waits", "These guests were destroyed without the usual time in which others could keep them."},
	{Alarm, "Alarms", "The service reported a problem that needed a person."},
	{
		Forgotten, "Periods that the host had forgotten",
		"Proxmox VE no longer listed its tasks of these periods. A deletion without an order may have gone unnoticed.",
	},
	{
		Rollback, "Accepted rollbacks",
		"The record was replaced with an older copy. Operations after that copy are missing from this report, " +
			"except for the destroys that Proxmox VE still listed.",
	},
	{
		NewKey, "Approved with a key that was less than a day old",
		"An administrator can add a key under any person's name, and then approve in that name. " +
			"Ask the person whether the approval is theirs.",
	},
	{
		NewRule, "Allowed by a rule that was less than a day old",
		"An administrator can loosen the policy for one operation, and then put it back. Ask who agreed to the change.",
	},
	{RequesterAlone, "Approved by the requester alone", "The record doesn't show that a second person approved."},
	{
		UnknownRequester, "Approved by one person, for an unknown requester",
		"The requester is a shared account such as root@pam, a program without an owner, or not a person of the policy. " +
			"The approver may have made the request.",
	},
	{SettledByHand, "Settled by hand", "Proxmox VE didn't prove the outcome, so it rests on the word of people."},
	{OutcomeUnknown, "Outcome unknown or partial", "The record doesn't show that the operation was either completed or without effect."},
	{DisksLeft, "Disks left behind", "Proxmox VE didn't remove these disks, so their data may still exist."},
	{
		Shell, "Shells on nodes without approval",
		"The policy let people open these. Root can do anything there, and the record doesn't show what was typed.",
	},
}

// An Exception is something that an auditor should ask about.
type Exception struct {
	Kind        Kind
	At          time.Time
	Title, Text string
	Op, Order   string // the ids of its attempt and its order, if it has any

	topic   string // the page has one card for the exceptions of a kind that share it
	isAlarm bool   // writ audit verify lists it as an alarm
	rank    int    // within its kind, the lowest first
	marked  bool   // a row of the CSV has it in the column exceptions
}

// A settlement is the word of people about one attempt.
type settlement struct {
	by   Approval
	at   time.Time
	said string
}

// mayConcern reports whether an alarm or a rollback is in the period, or can be about events of the period that were lost.
func (p *replay) mayConcern(at time.Time) bool {
	return !at.Before(p.From) && (p.before(at) || p.before(p.active))
}

func (p *replay) rollbackAccepted(e op.RollbackAccepted) {
	if !p.mayConcern(e.At) {
		return
	}
	x := Exception{
		Kind: Rollback, At: e.At, Title: audit.SafeLine(e.By) + " accepted an older copy of the record",
		Text: fmt.Sprintf("Reason: “%s”", text(e.Reason)),
	}
	if !p.active.IsZero() {
		x.Text += fmt.Sprintf(" Anything after %s may be missing.", when(p.active))
	}
	if n := len(e.Attempts); n > 0 {
		x.Text += fmt.Sprintf(" Proxmox VE knew %s that the copy lacks.", count(n, "attempt"))
	}
	p.Exceptions = append(p.Exceptions, x)
	p.listDoubtful(e.At)
}

func (p *replay) alarmRaised(e notice.RaisedAlarm) {
	if !p.mayConcern(e.At) {
		return
	}
	x := Exception{Kind: Alarm, At: e.At, Title: "Instance " + audit.SafeLine(e.Instance) + " raised an alarm", Text: text(e.Message)}
	x.isAlarm = true
	if p.VMID != 0 {
		x.Text = "Its text can name other guests, so only the report for all guests has it."
	}
	x.topic = x.Text
	p.Exceptions = append(p.Exceptions, x)
}

func (p *replay) destroyedOutside(e outside.Destroyed, number uint64) {
	at := e.Time
	if e.UPID == "" { // e.Time is only when the guest was last seen
		at = e.At
	}
	if !p.concerns(op.Intent{Target: e.Target}) {
		return
	}
	p.addToStart(e)
	p.noteOutsideDeletion(e, at)
	if !p.has(at) {
		p.noteLeftOut(at)
		return
	}
	x := Exception{Kind: WithoutOrder, At: at, Title: text(e.String()), Text: "This raised an alarm.", marked: true, isAlarm: !e.Expected}
	if e.IsLostAttempt() {
		x.Kind, x.rank = Rollback, 1
		x.Text = "The task ran under the token of one of writ's attempts, after the backup from which the record was restored."
	} else if e.Expected {
		x.Text, x.rank = "The configuration expects this of the user, or writ setup removed its own guest. There was no alarm.", 1
	}
	p.Exceptions = append(p.Exceptions, x)
	p.outside = append(p.outside, outsideRow(e, x, number))
}

// outsideRow returns the CSV's row for something that was destroyed without an op on record.
func outsideRow(e outside.Destroyed, x Exception, number uint64) *Operation {
	row := &Operation{
		Began: x.At, Ended: x.At, Action: "Destroy", Outcome: Done, Evidence: x.Title,
		Target: audit.SafeLine(e.Target.String()), VMID: vmidOf(e.Target), Name: audit.SafeLine(e.Name),
		Exceptions: []Kind{x.Kind}, kind: x.Kind, first: number, last: number,
	}
	row.Requester = audit.SafeLine(e.User)
	if e.Replaced {
		row.Action = "Replace with a backup:"
	}
	switch {
	case e.UPID == "":
		row.Action, row.Outcome = "Missing:", Unknown
	case e.Failed != "": // the task may have removed all, some or nothing
		row.Outcome = Unknown
	}
	return row
}

func (p *replay) tasksRead(e outside.TasksRead) {
	before := len(p.Exceptions)
	for _, gap := range e.Missed {
		if p.before(gap.From) && !gap.To.Before(p.From) {
			p.Exceptions = append(p.Exceptions, Exception{
				Kind: Forgotten, At: gap.From, Title: fmt.Sprintf("Node %s, until %s", audit.SafeLine(gap.Node), when(gap.To)),
				isAlarm: len(p.Exceptions) == before, // one alarm names all gaps
			})
		}
	}
}

// findExceptions adds the exceptions of operations and standing orders. It runs after the last event, because keys are
// removed and outcomes are settled later.
func (p *replay) findExceptions() {
	p.addShells()
	for _, o := range p.Orders {
		found := o.exceptions(o.Signed)
		for _, x := range found {
			x.Title = fmt.Sprintf("Standing order %s, under which %s ordered %s", o.Nonce, o.Client, count(len(o.Operations), "operation"))
			x.marked = true
			p.Exceptions = append(p.Exceptions, x)
			for _, row := range o.Operations {
				row.mark(x.Kind)
			}
		}
	}

	told := make(map[string]bool)
	for _, row := range p.Operations {
		for _, x := range row.ownExceptions() {
			row.mark(x.Kind)
			if x.Kind == NewRule && row.Order != nil { // a program can use a new rule thousands of times a day
				if told[row.Order.Nonce+x.topic] {
					continue
				}
				told[row.Order.Nonce+x.topic] = true
				x.Text += " The CSV marks any further such operations under standing order " + row.Order.Nonce + "."
			}

			x.Title = row.What()
			x.Op, x.Order = row.ID, row.Nonce
			x.marked = true
			p.Exceptions = append(p.Exceptions, x)
		}
	}

	order := func(k Kind) int { return slices.IndexFunc(headings, func(h heading) bool { return h.Kind == k }) }
	slices.SortStableFunc(p.Exceptions, func(a, b Exception) int {
		return cmp.Or(cmp.Compare(order(a.Kind), order(b.Kind)), cmp.Compare(a.rank, b.rank), a.At.Compare(b.At))
	})
}

// addShells lists the period's shells, even in a report about one guest: a shell reaches every guest.
func (p *replay) addShells() {
	if p.Audit.Changes == nil {
		return
	}
	for _, s := range p.Audit.Changes.Shells {
		if p.has(s.At) {
			title := fmt.Sprintf("%s opened a shell on node %s", s.User, s.Node)
			p.Exceptions = append(p.Exceptions, Exception{Kind: Shell, At: s.At, Title: title, Text: "From " + s.Address + "."})
		}
	}
}

func (row *Operation) mark(k Kind) {
	if !slices.Contains(row.Exceptions, k) {
		row.Exceptions = append(row.Exceptions, k)
	}
}

func (row *Operation) ownExceptions() (all []Exception) {
	if row.Order == nil && row.ID != "" { // without an id, even its claim is damaged
		all = row.exceptions(row.Began)
	}
	all = append(all, row.sidesteps...)
	for _, no := range row.lateNoes() {
		all = append(all, Exception{Kind: LateNo, At: no.At, Text: quoteNo(no)})
	}
	if row.skipped != "" && row.Outcome != NoEffect {
		all = append(all, Exception{Kind: SkippedWait, At: row.Attempted, Text: row.skipped, topic: row.skipped})
	}
	for _, s := range row.settlements {
		all = append(all, Exception{Kind: SettledByHand, At: s.at, Text: s.said})
		for _, k := range s.by.newKeys {
			all = append(all, k.exception("settled the outcome"))
		}
	}
	if row.Outcome != Done && row.Outcome != NoEffect {
		all = append(all, Exception{Kind: OutcomeUnknown, At: row.Began, Text: strings.TrimSuffix(row.State()+": "+row.Evidence, ": ")})
	}
	if len(row.LeftBehind) > 0 && row.Outcome != Unsettled {
		all = append(all, Exception{Kind: DisksLeft, At: row.Began, Text: strings.Join(row.LeftBehind, ", ")})
	}
	return all
}

func (a Approval) exceptions(at time.Time) (all []Exception) {
	for _, k := range a.newKeys {
		all = append(all, k.exception("approved a request by "+a.Requester))
	}
	if a.Second() || a.doubt == NewKey {
		return all
	}
	x := Exception{Kind: a.doubt, At: at}
	switch {
	case len(a.Approvers) == 0:
		x.Text = a.Requester + " requested it, and no approval is on record."
	case a.Requester == gate.Tokenless:
		x.Text = "Only " + a.Approvers[0] + " approved, and the record doesn't show who requested it: the caller had no token."
	case a.doubt == UnknownRequester:
		x.Text = fmt.Sprintf("Only %s approved, and the record doesn't show which person is behind the requester %s.",
			a.Approvers[0], a.Requester)
	default:
		x.Text = fmt.Sprintf("%s requested and approved it, as policy %d allowed.", a.Requester, a.Policy)
	}
	x.topic = x.Text
	return append(all, x)
}

// exception ranks keys that look borrowed before those that look like a newcomer's.
func (k newKey) exception(did string) Exception {
	person := audit.SafeLine(k.Person)
	x := Exception{Kind: NewKey, At: k.signed, Text: fmt.Sprintf("A key was added under the name %s on %s. After %s, it %s.",
		person, when(k.added), span(k.signed.Sub(k.added)), did)}
	if !k.removed.IsZero() {
		x.Text += fmt.Sprintf(" After another %s, the key was removed again.", span(k.removed.Sub(k.signed)))
		x.rank -= 2
	}
	if k.another {
		x.Text += fmt.Sprintf(" %s already had another key.", person)
		x.rank--
	}
	x.Text += " The new key is " + audit.SafeLine(gate.ShortFingerprint(k.Key))
	x.topic = k.Person + k.Key + stamp(k.added)
	return x
}
