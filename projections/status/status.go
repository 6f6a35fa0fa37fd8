// Package status lists and counts all ops, newest first, with filters by state, class, guest, node,
// people, text and time. It also lists the orders that have no op, and people's decisions: approvals, freezes and changes of the policy.
//
// [View] is the projection that builds the view, [Ops] answers queries from it. The view
// lags behind the ledger, and each answer says how far. Code that acts on an op reads
// the op's own stream.
//
// Each op has one row. Its key is when the op began, which never changes, so a key can
// serve as a cursor. A filter scans the rows, or those of one guest. For the copy of a row that has changed later, see indexChange.
package status

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/leftover"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/projections"
)

// A State is an op's state in lists. The zero value is none.
type State string

// The states. An op in FailedClean failed without an effect and may be attempted again;
// one in Failed had an effect, or may have had. The stream of one in Corrupt can't have
// been written by writ.
const (
	Started     State = "started"
	Launching   State = "launching"
	TaskRunning State = "task-running"
	Succeeded   State = "succeeded"
	FailedClean State = "failed-clean"
	Failed      State = "failed"
	Voided      State = "voided"
	Corrupt     State = "corrupt"
)

// InFlight returns the states of ops that have begun and not ended.
func InFlight() []State { return []State{Started, Launching, TaskRunning} }

// unendedStates are the states of ops that have not ended, or may not have.
var unendedStates = append(InFlight(), Corrupt)

// An Outcome sums up an op's state for people.
type Outcome string

// The outcomes. In Blocked, the target was not the one that people had signed for, and nothing was
// sent. Unsuccessful ops failed for another reason. In Unknown, the effect is unknown, or the stream
// is corrupt. Only an order without an op is Waiting or Refused.
const (
	Running      Outcome = "running"
	Done         Outcome = "done"
	Blocked      Outcome = "blocked"
	Unsuccessful Outcome = "failed"
	Unknown      Outcome = "unknown"
	Withdrawn    Outcome = "withdrawn"
	Waiting      Outcome = "waiting"
	Refused      Outcome = "refused"
)

// An Op is the status of one op.
type Op struct {
	// Stream is the op's; Nonce is empty if the stream's name holds none.
	Stream eventstore.StreamID
	Nonce  op.Nonce

	// State is the op's state in lists. Last is the last state that could be decoded;
	// they differ only if the stream is corrupt.
	State   State
	Last    op.State
	OpID    string // of the newest attempt
	Attempt int    // the number of attempts
	// Began is when the first event happened, Since when the newest did, both
	// as recorded in the events. If the first event can't be decoded, Began is when the
	// store recorded it, and Since is zero.
	Began, Since time.Time
	// Retried is when a later attempt began that has ended with an effect, or may have. Otherwise it is zero.
	Retried time.Time
	// Changed is when the newest attempt began, or the op was voided or settled. It is zero if that was its first event.
	Changed time.Time
	// Position refers to the newest event or, in a corrupt stream, to the first bad one.
	Position eventstore.Position

	Class  op.Class
	Target op.Target
	// Name is the guest's name when the newest attempt began.
	Name string
	// Node is where the request went, UPID the host's task; empty until known.
	Node, UPID string
	// Effect, Kind and Message describe how the newest attempt ended. For a voided op
	// Message is the reason.
	Effect  op.Effect
	Kind    op.FailureKind
	Message string // at most 300 bytes and "…"
	Signers []string
	Role    string
	Keyless bool
	// Standing is the nonce of the standing order that allowed the op and that Signers have
	// signed; empty if people signed the op itself.
	Standing op.Nonce
	// Title says what a host-call does, and Values are its old and new values.
	Title  string
	Values []string
	// Reason and RequestedBy are from the signed document. A benign op has none, and RequestedBy is its caller.
	Reason, RequestedBy string
	// AskedBy is the caller that made the op's request, such as a tool, an agent or a login.
	AskedBy string
	// Origin is that request's; zero if the op had none.
	Origin request.Origin
	// Involved are the submitters, approvers and settlers, of all attempts. For a guest-set-aside, it is the removal's requester.
	Involved []string
	// Identity describes the guest that the op was for; see IdentityOf.
	Identity string
	Outcome  Outcome
	// SetAside is the stay in the recycle bin that ended when the op was withdrawn. VoidedBy withdrew it; empty if the service did.
	SetAside op.Nonce
	VoidedBy string
	// ForOrder is the removal for which the recycle bin has run this op of its own.
	ForOrder op.Nonce
	// Corrupt is why writ can't have written the stream; empty if it can.
	Corrupt string
	// Cursor begins a page with this op.
	Cursor Cursor
}

// View is the projection that builds the view.
type View struct{}

const format = 21

var gateStreams = op.GateStream("")

// Name implements [projections.Projection].
func (View) Name() string { return "status" }

// Format implements [projections.Projection].
func (View) Format() int { return format }

// Filter implements [projections.Projection].
func (View) Filter() eventstore.Filter {
	others := []string{
		request.StreamPrefix, standing.Register, gate.PolicyStream, leftover.ClearedStream, client.StreamPrefix, gateStreams, bin.StreamPrefix,
	}
	return eventstore.Filter{StreamPrefixes: append(projections.OpStreams().StreamPrefixes, others...)}
}

// Apply implements [projections.Projection]. An event that can't be decoded marks its own
// op as corrupt.
func (View) Apply(ctx context.Context, view *projections.Changes, e projections.Event) error {
	if n, ok := request.NonceOfStream(string(e.Stream)); ok {
		keepDocument(view, n, e.Recorded)
		if err := followRequest(ctx, view, n, e.Recorded); err != nil {
			return err
		}
		return recordDecision(ctx, view, e.Recorded)
	}
	if strings.HasPrefix(string(e.Stream), standing.Register) || strings.HasPrefix(string(e.Stream), gate.PolicyStream) {
		return recordDecision(ctx, view, e.Recorded)
	}
	if strings.HasPrefix(string(e.Stream), leftover.ClearedStream) {
		clearLeftover(view, e.Recorded)
		return nil
	}
	if strings.HasPrefix(string(e.Stream), client.StreamPrefix) {
		return followCall(ctx, view, e.Recorded)
	}
	if strings.HasPrefix(string(e.Stream), gateStreams) {
		return recordLateCall(ctx, view, e.Recorded)
	}
	if strings.HasPrefix(string(e.Stream), bin.StreamPrefix) {
		return followLateKeep(ctx, view, e.Recorded)
	}
	return followOp(ctx, view, e)
}

// followOp applies an event of an op's own stream.
func followOp(ctx context.Context, view *projections.Changes, e projections.Event) error {
	nonceKey := byNonce + projections.Key(e.Stream)
	at, known, err := view.Get(ctx, nonceKey)
	if err != nil {
		return err
	}
	r := begin(e.Recorded)
	if known {
		if r, err = readRow(ctx, view, rows+string(at)); err != nil || r.Corrupt != "" {
			return err
		}
	}

	changed := r.Changed
	r.follow(e)
	if !known && r.State == op.StateVoided {
		document, found, err := view.Get(ctx, asked+r.Nonce)
		if err != nil {
			return err
		}
		if found {
			r.readRequest(document)
		}
		if _, found, err = view.Get(ctx, unapproved+r.Nonce); err != nil {
			return err
		} else if found {
			r.SetAside = "" // it never was its guest's order, so its end keeps no guest
		}
	}

	if !known {
		if err := errors.Join(r.replaceOrder(ctx, view), r.linkRemoval(ctx, view)); err != nil {
			return err
		}
		at = []byte(sortKeyOf(r.Began, e.Position))
		view.Set(nonceKey, at)
	}

	view.SetValue(rows+string(at), &r)
	if slices.Contains(unendedStates, r.state()) {
		view.SetValue(unended+string(at), &r)
	} else {
		view.Delete(unended + string(at))
	}

	if r.OpID != "" {
		view.Set(opIDKey(r.OpID), at)
	}
	indexGuest(view, &r, sortKey(at))
	indexChange(view, &r, sortKey(at), changed)
	indexRemoval(view, &r, e.Recorded)
	indexKeep(view, &r, at)
	indexLeftovers(view, &r, e)
	return nil
}

// indexGuest lists a row under the VMID of its guest, or of the guest that its disk or backup is named after. Only an op that has begun
// on the guest itself has a value. [Ops.HadGuest] relies on that: a deleted disk doesn't prove that its number had a guest.
func indexGuest(view *projections.Changes, r *row, at sortKey) {
	if g := r.Target.Guest; g != nil {
		view.Set(guestKey(g.VMID)+string(at), []byte(r.OpID))
	} else if owner := r.Target.Owner(); owner != 0 {
		view.Set(guestKey(owner)+string(at), []byte{})
	}
}

func readRow(ctx context.Context, view *projections.Changes, key string) (row, error) {
	if uncommitted, ok := view.Value(key).(*row); ok {
		return *uncommitted, nil
	}
	var r row
	data, found, err := view.Get(ctx, key)
	switch {
	case err != nil:
	case !found:
		err = errors.New("the view lacks the row of an op that it knows, rebuild the view")
	default:
		err = r.parse(data)
	}
	return r, err
}

// keepDocument keeps the document of a request until it ends.
func keepDocument(view *projections.Changes, n op.Nonce, e eventstore.Recorded) {
	switch e.Type {
	case request.TypeMade:
		// The view of requests and the audit report what can't be read.
		event, _ := request.Decode(e.Type, e.Data)
		if made, ok := event.(*request.Made); ok {
			view.Set(asked+string(n), made.Document)
			noteRemoval(view, n, made)
			if made.ByAgent {
				view.Set(unapproved+string(n), []byte{1})
			}
		}
	case request.TypeApproved:
		view.Delete(unapproved + string(n))
	case request.TypeSubmitted, request.TypeWithdrawn, request.TypeExpired:
		view.Delete(asked + string(n))
		view.Delete(unapproved + string(n))
	}
}
