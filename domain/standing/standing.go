// Package standing lets programs order ops on their own, within limits that people have signed.
//
// A standing order names one client, the classes and targets of ops that it may order, how many in
// which time, and until when.
//
//   - Each has its own stream, standing-<nonce>: StandingMade holds the signed document, each
//     StandingUsed counts one op, and StandingVoided ends it. The stream "standing" lists all orders,
//     and holds the freeze that stops them all.
//   - An op has its own nonce, stream and document. The document names the standing order, and has no
//     signature. StandingUsed holds it whole, and is appended at the exact revision before the op is
//     claimed. So crashes and other instances can't exceed a limit. After a crash the same document
//     is submitted again, and counts once. An op that was counted and never ran stays counted.
//   - The gate decides by the newest policy and the record (gate.StandingRecord): before the op is
//     counted, at the claim, right before the launch, and after the announcement is durable. So
//     nothing is sent that was announced after a void or a freeze.
//   - An op must begin within gate.LaunchWithin after it was counted, and a limit's period is longer
//     by that time. So limits also hold for what reaches the host.
//   - OpStarted names order and use, so the audit can repeat the decision. Versions without standing
//     orders refuse such an op.
//   - Under an order with undo, a destroy is counted in the same way, but waits in the recycle bin as a
//     request: see undo.go. A newer such order can replace an older one: see renewal.go.
package standing

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
)

// A ClientOp is an op that a client wants to order on its own.
type ClientOp struct {
	Client string
	Nonce  op.Nonce // the op's. The same nonce means the same op
	Intent op.Intent
	// Address is where the call came from; empty if unknown.
	Address string
	// Reason is the client's own claim of why it wants the op. Optional.
	Reason string
	// Seen is the guest that the client means, as it was read for this call. Order reads the target
	// again, and rejects another guest.
	Seen op.Observed
	// Own is the event by which the client made this guest; nil if it didn't.
	Own *OwnGuest
	// DestroyedHere is the latest time at which the client's previous use of the VMID can have ended;
	// nil if it had none.
	DestroyedHere *time.Time
	// Since is when people were asked to approve this op, if they haven't approved it. Only standing orders that were added later
	// apply. It is zero if people weren't asked.
	Since time.Time
	// Declined means that people have said no to the same op, or to the stop before a destroy. No standing order applies, however new it is.
	Declined bool
	// Keeps bar the op. Only standing orders that lift all of them apply.
	Keeps []Kept
	// Click means that a person has clicked Remove. People see which guest they click on, so an order with undo
	// covers that even if the VMID was just reused.
	Click bool
	// OnlyUndo means that only an order with undo may cover the op.
	OnlyUndo bool
	// OnlyRotation means that only an order for rotating snapshots may cover the op.
	OnlyRotation bool
	// OnlyResets means that only an order that resets pools may cover the op: see [signedop.StandingOrder.ResetsPools].
	OnlyResets bool
	// CalledAt is when the client called, if writ is continuing that call later; zero otherwise.
	CalledAt time.Time
}

// A Kept is a keep, and the guest that it covers.
type Kept struct {
	bin.Keep

	Guest op.Observed // as it is now; zero for the keep of a volume, which no standing order lifts
}

// An OwnGuest is the place of the event by which a client made a guest.
type OwnGuest struct {
	Stream   string
	Revision uint64
}

// ErrNotCovered says that no standing order allows the op, so people have to approve it. The error
// that wraps it says why.
var ErrNotCovered = errors.New("no standing order covers it")

// ErrNone is an ErrNotCovered: the client has no standing order at all.
var ErrNone = fmt.Errorf("%w: there is none", ErrNotCovered)

// ErrKept is an ErrNotCovered: none of the client's standing orders lifts the guest's keep.
var ErrKept = fmt.Errorf("%w: the guest was kept", ErrNotCovered)

// A NotReadyError says that the client may order the op, but the target's state prevents it, such as
// a running guest. Nothing was counted or done.
type NotReadyError struct {
	Why       []string
	Obstacles op.Obstacles // the same, with their fields
}

func (e *NotReadyError) Error() string { return strings.Join(e.Why, "; ") }

// An UnavailableError is temporary: another instance leads, or the ledger or the host can't be
// reached. Another try with the same nonce still counts the op once.
type UnavailableError = refusal.UnavailableError

// ErrNotFound says that the ledger has no such standing order.
var ErrNotFound = errors.New("no such standing order is on record")

// A RefusedError says why a standing order, or the end of a freeze, was rejected.
type RefusedError = refusal.RefusedError

// An Orderer submits ops that a standing order covers; a *Desk does. Its errors are ErrNotCovered,
// wrapped, a *NotReadyError, an *UndoError or an *UnavailableError.
type Orderer interface {
	Order(ctx context.Context, a ClientOp) (job.Answer, error)
	// OrderToRenew returns the order with undo whose renewal can lift the keep that bars an op; empty if none is known.
	OrderToRenew(ctx context.Context, a ClientOp) op.Nonce
}
