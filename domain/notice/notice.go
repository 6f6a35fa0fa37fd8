// Package notice notifies people and programs of requests to sign, finished ops and problems.
//
// Each recipient gets its notices at least once, in the order of the ledger, except that a batch waits a few seconds for
// its other members. A stream per recipient records its progress, so that the next leader continues there. An unreachable
// recipient delays neither the others nor any op.
package notice

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// A Kind says what a notice is about. Webhooks contain it.
type Kind string

// The kinds.
const (
	RequestWaiting  Kind = "request.waiting"  // people can sign
	RequestExpired  Kind = "request.expired"  // its op never ran
	OpSucceeded     Kind = "op.succeeded"     // a signed op has succeeded
	OpFailed        Kind = "op.failed"        // a signed op has failed, perhaps after a part of its effect
	GuestRecycled   Kind = "guest.recycled"   // a guest is in the recycle bin, has a later day, is about to be destroyed, or can't be
	GuestKept       Kind = "guest.kept"       // for programs, and for recipients that name this kind
	RequestDeclined Kind = "request.declined" // for programs, and for recipients that name this kind
	OpUnresolved    Kind = "op.unresolved"    // people have to find out how an op ended
	Alarm           Kind = "alarm"            // something needs attention, such as a destroy without an op
	AlarmCleared    Kind = "alarm.cleared"    // the cause of an alarm is gone; only for recipients of that alarm
	PolicyChanged   Kind = "policy.changed"   // every recipient gets it
	HostChanged     Kind = "host.changed"     // the host runs another major or minor version
	Seal            Kind = "seal"             // the daily one, for recipients that name this kind
	Test            Kind = "test"             // sent by hand, or to a recipient that has lost a notice
)

// Kinds returns the kinds that a recipient can choose.
func Kinds() []Kind {
	return []Kind{
		RequestWaiting, RequestExpired, OpSucceeded, OpFailed, GuestRecycled,
		OpUnresolved, Alarm, PolicyChanged, HostChanged, Seal, GuestKept, RequestDeclined,
	}
}

// A Notice is one message. It contains no credential, and opening its link changes nothing.
type Notice struct {
	ID    string // the same in each try. Targets get only ASCII letters, digits, - and _
	Kind  Kind
	At    time.Time // when it happened
	Title string    // one line
	Text  string
	Link  string // where to look; empty if there is no page
	// Details are for programs.
	Details map[string]string
	// Nonce names the order that it is about, if any. Status is that order's status when the notice is sent; nil if it can't be read.
	Nonce  op.Nonce
	Status *request.Status

	view   string   // the web page's view to link to; empty: the first one
	people []string // who can act on it; nil: it concerns everybody
	member batchMember
	burst  burstMember
	// coveredBy is the kind of notice that says the same to people; empty if there is none.
	coveredBy Kind
	// alsoFor is a second kind: people who have chosen that kind also get this notice. A person who chose to hear of requests or
	// alarms must not miss a removal because it needed no request, or a problem because it is about the recycle bin.
	alsoFor Kind
	// repeats is the id of a notice that says the same. People who got that one don't get this one.
	repeats string
	// failedBefore means that the op's previous attempt failed in the same way, so only programs get the notice.
	failedBefore bool
	// answers is the id of a notice that left the outcome open. People who got that one always get this one.
	answers string
	// isOld means that the notice's title begins with the time of its event.
	isOld bool
	// ofWait means that the notice describes the present state of a waiting guest, so it is wrong once the guest has left.
	ofWait bool
	// isPast means that people can no longer approve the notice's request.
	isPast bool
	// cause is the text of a failed op without the advice to order it again.
	cause string
}

// Urgent reports whether a person has to act.
func (n Notice) Urgent() bool {
	return (n.Kind == RequestWaiting && !n.isPast) || n.Kind == OpUnresolved || n.Kind == Alarm
}

// A Target delivers notices. Its method may be called concurrently.
type Target interface {
	// Send returns nil once the target has accepted the notice. After an error the target may
	// still have accepted it, except after a *RefusedError, which is permanent.
	Send(ctx context.Context, n Notice) error
}

// A RefusedError says that the target will never accept a notice.
type RefusedError struct{ Why string }

func (e *RefusedError) Error() string { return "refused: " + e.Why }

// A LaterError says when to try again.
type LaterError struct {
	Why  string
	Wait time.Duration
}

func (e *LaterError) Error() string { return e.Why }

// A Recipient gets notices by its target.
type Recipient struct {
	Name   string
	Target Target
	// Follows names the recipient whose notices it also got before it had its own record; empty:
	// none. A new recipient gets what happens from now on.
	Follows string
	// Kinds are the kinds of notices it gets, besides PolicyChanged; empty: all but Seal.
	Kinds []Kind
	// People are its readers; empty: everybody. It gets a notice that asks people to act only
	// if one of its readers can.
	People []string
	// Program means that the recipient gets each notice of a batch, without delay.
	Program bool
	// Simulated marks each notice, so that its reader doesn't fear for a real guest.
	Simulated bool
}

func (r Recipient) gets(k Kind) bool {
	return slices.Contains(r.Kinds, k) || (len(r.Kinds) == 0 && k != Seal)
}

func (r Recipient) wants(n Notice) bool {
	if n.Kind == PolicyChanged || n.Kind == AlarmCleared || n.Kind == Test {
		return true
	}
	repeats := n.coveredBy != "" && !r.Program && r.gets(n.coveredBy)
	chosen := r.gets(n.Kind) || (!r.Program && slices.Contains(r.Kinds, n.alsoFor))
	if !chosen || repeats || (n.failedBefore && !r.Program) {
		return false
	}
	if len(r.People) == 0 || n.people == nil {
		return true
	}
	return slices.ContainsFunc(r.People, func(p string) bool { return slices.Contains(n.people, p) })
}

// Send tries once to deliver a notice, with a link to the web page at an address unless that is empty.
func (r Recipient) Send(ctx context.Context, n Notice, page string) error {
	if page != "" {
		n.Link = page + "/#/" + n.view
	}
	n.Title, n.Text = PlainTimes(n.Title), PlainTimes(n.Text)
	if r.Simulated {
		n.Title = "Simulated: " + n.Title
	}
	n.ID, n.Details = plainID(n.ID), maps.Clone(n.Details)
	for name, value := range n.Details {
		n.Details[name] = strings.TrimSuffix(value, ellipsis)
	}
	return r.Target.Send(ctx, n)
}

// ellipsis ends a nonce that was shortened for people.
const ellipsis = "…"

// plainID returns an id that is valid in a header. Receivers decode other bytes in different ways, and then reject a webhook's
// signature. Standard Webhooks also forbids full stops.
func plainID(id string) string {
	return strings.Map(func(r rune) rune {
		isLower := 'a' <= r && r <= 'z'
		isUpper := 'A' <= r && r <= 'Z'
		isLetter := isLower || isUpper
		isDigit := '0' <= r && r <= '9'
		if isLetter || isDigit || r == '-' {
			return r
		}
		return '_'
	}, strings.ReplaceAll(id, ellipsis, ""))
}
