// Package attention is the one list of what needs people's attention. The terminal, the web page, the metrics and the
// notices all show this list. It is computed from the present state, and never stored.
//
// Each function whose name begins with Of is a rule: it turns facts into entries. The service reads the facts, with one
// [Source] for each topic.
package attention

import (
	"cmp"
	"context"
	"slices"
)

// A Kind says what an entry is about. The HTTP API and the metrics contain it.
type Kind string

// The kinds.
const (
	Ledger      Kind = "ledger"      // can't be read or written
	Halted      Kind = "halted"      // launching is suspended
	Node        Kind = "node"        // can't be used, or its certificate isn't trusted
	Host        Kind = "host"        // doesn't answer
	NotReady    Kind = "not-ready"   // another check of readiness fails
	Standby     Kind = "standby"     // another instance leads
	Outcome     Kind = "outcome"     // of an op is unknown
	Damaged     Kind = "damaged"     // an op has failed half-way
	Bypassed    Kind = "bypassed"    // something was destroyed without an op
	LateCall    Kind = "late-call"   // reached the host after its op had ended
	Certificate Kind = "certificate" // of the service or a node expires
	Approvers   Kind = "approvers"   // can't approve
	Policy      Kind = "policy"      // its file isn't in force
	Frozen      Kind = "frozen"      // standing orders and the recycle bin
	Token       Kind = "token"       // expires
	Protected   Kind = "protected"   // a guest, after a lost call
	Stuck       Kind = "stuck"       // a guest in the recycle bin is stranded
	Overdue     Kind = "overdue"     // an order has waited for longer than it should
	Leftover    Kind = "leftover"    // a destroy has left a disk behind
	Unknown     Kind = "unknown"     // a source can't be read
	Quorum      Kind = "quorum"      // the cluster has none
	Access      Kind = "access"      // the service's users, rights or secrets for the host don't work
	Notices     Kind = "notices"     // don't arrive
	Background  Kind = "background"  // work keeps failing
	Storage     Kind = "storage"     // is nearly full, and holds guests that wait
	OrderEnds   Kind = "order-ends"  // a standing order
	Tool        Kind = "tool"        // can't remove guests, has lost calls, or the policy rejects its standing order
	KeyEnds     Kind = "key-ends"    // an approver's last key expires
	Rehearsal   Kind = "rehearsal"   // is due after a new release of the host
	Building    Kind = "building"    // a view is being built
	Advice      Kind = "advice"      // about what a site may be unable to change, or must only wait for

	OtherInstance Kind = "instance" // is gone or broken, or differs from this one
)

// Kinds returns all kinds, the most urgent first.
func Kinds() []Kind {
	return []Kind{
		Ledger, Halted, Node, Host, Quorum, NotReady, Access, Outcome, LateCall, Damaged, Bypassed, Certificate, Approvers, Policy, Notices,
		Background, OtherInstance, Frozen, Tool, Token, KeyEnds, Storage, Protected, Stuck, Overdue, Leftover, Unknown, Building, OrderEnds,
		Rehearsal, Advice, Standby,
	}
}

// problems completes "the problem with …" for the kinds that can cause an alarm.
var problems = map[Kind]string{
	Ledger: "the ledger", Halted: "starting operations", Node: "a node", Host: "reaching Proxmox VE", Quorum: "the cluster's quorum",
	NotReady: "the service's readiness", Access: "writ's access to Proxmox VE", Outcome: "an operation's outcome",
	Certificate: "a certificate", Approvers: "approvers", Policy: "the policy file", Notices: "notices", Background: "background work",
	Token: "a token", Storage: "a full storage", Protected: "a protected guest", Unknown: "a check", OrderEnds: "a standing order",
	Tool: "a tool", Leftover: "a disk that was left behind", Overdue: "an overdue order", KeyEnds: "an approver's key",
	OtherInstance: "another instance",
}

// Problem names what entries of a kind are about, such as "the problem with the ledger".
func (k Kind) Problem() string {
	if k == Frozen {
		return "the freeze"
	}
	if about, known := problems[k]; known {
		return "the problem with " + about
	}
	return "a problem"
}

// A Level says how much an entry matters.
type Level string

// The levels.
const (
	Stopped    Level = "stopped" // no op can run
	Problem    Level = "problem"
	Suggestion Level = "suggestion" // all is still well
)

// Level returns how much entries of a kind matter.
func (k Kind) Level() Level {
	switch {
	case slices.Contains([]Kind{Ledger, Halted, Host, Quorum, NotReady}, k):
		return Stopped
	case k == Building || k == OrderEnds || k == Rehearsal || k == Advice || k == Standby:
		return Suggestion
	}
	return Problem
}

// A Timing says when an entry's notice is sent.
type Timing int

// The timings.
const (
	// WhenFirstSeen is for entries that stay until people act. Each edition gets one notice, even across restarts.
	WhenFirstSeen Timing = iota
	// IfLasting is for entries that come and go. They get one notice each time that they last for [GracePeriod].
	IfLasting
	// Elsewhere is for entries whose cause has a notice of its own kind.
	Elsewhere
	// OnceIfLasting is IfLasting without another notice after a restart.
	OnceIfLasting
)

// An Entry is one thing that needs attention.
type Entry struct {
	Kind    Kind
	Subject string // tells entries of one kind apart, and stays the same while the problem lasts
	Edition string // changes whenever the same problem deserves another notice
	Text    string // what is wrong, without a final full stop; times are in RFC 3339
	Remedy  string // what to do, likewise
	View    string // the web page's view that helps; empty: there is none
	Notify  Timing
	// Requesters may see the entry without the right to read everything.
	Requesters []string
	// NeedsHost leaves the entry out while the host doesn't answer or has no quorum, because that explains it.
	NeedsHost bool

	unread       bool     // the entry stands for a source that has failed
	orders       []string // the nonces of an overdue entry
	damagedGuest int      // the VMID whose damage it reports
	onlyExplains bool     // the entry isn't a problem by itself
}

// A Source finds the entries about one topic.
type Source struct {
	About string // completes "Can't check …"
	Read  func(ctx context.Context) ([]Entry, error)
	// Failure is the entry for an error of Read. If it is zero, the topic is listed as unknown.
	Failure Entry
	// NeedsHost is [Entry.NeedsHost] for a topic that is unknown.
	NeedsHost bool
}

func (s Source) failed(err error) Entry {
	e := s.Failure
	if e.Kind == "" {
		e = Entry{Kind: Unknown, Subject: s.About, Text: "Can't check " + s.About + ": " + err.Error(), Remedy: RunDoctor}
		e.unread, e.NeedsHost = true, s.NeedsHost
	}
	e.Notify = IfLasting
	return e
}

// RunDoctor is the remedy for problems whose cause people must find first.
const RunDoctor = "Run writ doctor on the service's machine"

// Collect reads all sources at the same time, so that a source that hangs can't make the others fail. It returns when ctx
// ends at the latest, with the most urgent entry first.
func Collect(ctx context.Context, sources []Source) []Entry {
	answers := make([]chan []Entry, len(sources))
	for i, s := range sources {
		answers[i] = make(chan []Entry, 1)
		go func() {
			found, err := s.Read(ctx)
			if err != nil {
				found = append(found, s.failed(err))
			}
			answers[i] <- found
		}()
	}

	var all []Entry
	for i, s := range sources {
		found, answered := await(ctx, answers[i])
		if !answered {
			found = []Entry{s.failed(context.Cause(ctx))}
		}
		all = append(all, found...)
	}

	if has(all, Ledger) { // a problem with the ledger explains the unknown states and the background failures
		all = slices.DeleteFunc(all, func(e Entry) bool { return e.Kind == Unknown || e.Kind == Background })
	}
	if has(all, Host) {
		all = slices.DeleteFunc(all, func(e Entry) bool { return e.Kind == Quorum })
	}
	if has(all, Host, Quorum) {
		all = slices.DeleteFunc(all, func(e Entry) bool { return e.NeedsHost })
	}
	if !slices.ContainsFunc(all, func(e Entry) bool { return !e.onlyExplains && e.Kind.Level() != Suggestion }) {
		all = slices.DeleteFunc(all, func(e Entry) bool { return e.onlyExplains })
	}
	all = withoutRepeatedDamage(all)

	kinds := Kinds()
	slices.SortStableFunc(all, func(a, b Entry) int {
		return cmp.Compare(slices.Index(kinds, a.Kind), slices.Index(kinds, b.Kind))
	})
	return all
}

func has(entries []Entry, kinds ...Kind) bool {
	return slices.ContainsFunc(entries, func(e Entry) bool { return slices.Contains(kinds, e.Kind) })
}

// await prefers an answer that is there already to the end of ctx.
func await(ctx context.Context, answer <-chan []Entry) (found []Entry, answered bool) {
	select {
	case found = <-answer:
		return found, true
	case <-ctx.Done():
	}
	if len(answer) == 0 {
		return nil, false
	}
	return <-answer, true
}
