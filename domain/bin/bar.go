package bin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A keep bars every earlier order that takes data from the guest or its volumes, and every op under a standing order that
// doesn't lift it. The bar depends only on the streams, and survives the guest's later states.

// A Keep is a GuestKept on record.
type Keep struct {
	Identity Identity  `json:"identity"`
	Revision uint64    `json:"revision"`
	At       time.Time `json:"at"`
	By       string    `json:"by"`
	Reason   string    `json:"reason"`
	Gone     bool      `json:"gone,omitzero"` // the guest was destroyed since, but a backup can bring it back
}

// Covers reports whether a keep may be about a guest. The identity of a missing guest is empty.
func (k Keep) Covers(id Identity) bool { return k.Identity.compare(id).CoveredByKeep(k.Gone) }

// Covering returns the newest of some keeps that may be about a guest, or nil.
func Covering(keeps []Keep, id Identity) *Keep {
	for i, k := range slices.Backward(keeps) {
		if k.Covers(id) {
			return &keeps[i]
		}
	}
	return nil
}

// Refusal says why a barred order doesn't run, and what to do.
func (k Keep) Refusal(doc signedop.Document) string {
	kept := fmt.Sprintf("it was kept at %s (%s)", formatTime(k.At), k.Reason)
	if doc.StandingOrder != "" {
		return kept + ", and the standing order doesn't lift that keep: people must approve this"
	}
	return kept + ", and this was ordered before that: if you still want it, order it again"
}

// KeepPending reports whether people have kept a guest, although its stream doesn't show the keep yet. The desk can take a day to
// notice that they have removed the guest's protection, and no order may use that gap. The caller sets wanted if there is another
// sign of a keep: the guest was started, or its order was voided. For a volume, seen is the volume's owner.
func (g Guest) KeepPending(seen op.Observed, wanted bool) bool {
	if !g.Holds(seen) {
		return false
	}
	marked := !g.MarkedAt.IsZero() || g.hasBinNote(seen)
	liftedByWrit := g.Detaching != nil && !g.isTakenOver(seen)
	unprotected := marked && !seen.Protection && !liftedByWrit
	wasOff := marked || !g.Check.OffAt.IsZero()
	runsAgain := wasOff && g.isRunning(seen) // the host may have forgotten the start, or its node may be off
	return wanted || unprotected || runsAgain
}

// CanBeBarred reports whether a keep can bar an order. It also bars a standing order's ops that only stop the guest.
func CanBeBarred(doc signedop.Document) bool {
	if doc.Target.Guest == nil && doc.Target.Volume == "" {
		return false
	}
	return doc.StandingOrder != "" || CanBeHeld(doc.Intent())
}

// KeepsAfter returns the keeps that bar an order if they are about its guest. For an op under a standing order, these are all
// keeps: see [Keep.LiftedBy].
func (g Guest) KeepsAfter(ctx context.Context, from journal.Ledger, doc signedop.Document) ([]Keep, error) {
	if g.State == StateLeaving {
		// People may have changed the guest's identity, which is only recorded with MarksRemoved.
		anyGuest := g.Keeps[len(g.Keeps)-1]
		anyGuest.Identity = Identity{}
		g.addKeep(anyGuest)
	}

	if len(g.Keeps) == 0 || doc.StandingOrder != "" {
		return g.Keeps, nil
	}

	given, err := originOf(ctx, from, doc)
	if err != nil {
		return nil, err
	}

	var after []Keep
	for _, k := range g.Keeps {
		kept, err := k.momentIn(ctx, from, g.Stream)
		if err != nil {
			return nil, err
		}
		if given.isBefore(kept) {
			after = append(after, k)
		}
	}
	return after, nil
}

// LiftedBy reports whether a standing order covers a guest despite one of its keeps. The order must list the guest under kept, and
// people must have signed and added it after the keep. So it never lifts a later keep.
func (k Keep) LiftedBy(ctx context.Context, from journal.Ledger, order signedop.StandingOrder, guest signedop.GuestIdentity) (bool, error) {
	if !slices.ContainsFunc(order.Kept, guest.Same) {
		return false, nil
	}
	added, recorded, err := positionOf(ctx, from, op.StandingPrefix+string(order.Nonce), 0)
	if err != nil || !recorded {
		return false, err
	}
	kept, err := k.momentIn(ctx, from, GuestStream(guest.VMID))
	given := origin{position: added, recorded: true, signedAt: order.SignedAt}
	return !given.isBefore(kept), err
}

// NotLifted returns the keeps that a standing order doesn't lift.
func NotLifted(
	ctx context.Context, from journal.Ledger, keeps []Keep, order signedop.StandingOrder, guest signedop.GuestIdentity,
) (left []Keep, _ error) {
	for _, k := range keeps {
		lifted, err := k.LiftedBy(ctx, from, order, guest)
		if err != nil {
			return nil, err
		}
		if !lifted {
			left = append(left, k)
		}
	}
	return left, nil
}

// KeptSince returns the guests and volumes that were kept after a request was made.
func KeptSince(ctx context.Context, from journal.Ledger, request op.Nonce) ([]Guest, error) {
	requested, found, err := positionOf(ctx, from, op.RequestPrefix+string(request), 0)
	if err != nil || !found {
		return nil, err
	}
	return WithEvent(ctx, from, TypeKept, eventstore.After(requested))
}

// WithEvent returns the guests and volumes whose streams have an event of a type after a cursor. It reads all events of such
// streams since then. An empty type matches every event.
func WithEvent(ctx context.Context, from journal.Ledger, typ string, after eventstore.Cursor) ([]Guest, error) {
	var streams []string
	for e, err := range from.ReadAll(ctx, after, eventstore.Filter{StreamPrefixes: []string{StreamPrefix}}) {
		if err != nil {
			return nil, err
		}
		if stream := string(e.Stream); (typ == "" || e.Type == typ) && IsStream(stream) {
			streams = append(streams, stream)
		}
	}
	slices.Sort(streams)
	var all []Guest
	for _, stream := range slices.Compact(streams) {
		g, err := Load(ctx, from, stream)
		if err != nil {
			return nil, err
		}
		all = append(all, g)
	}
	return all, nil
}

// releasedFor is how long after the desk's last check the engine may take up a released op.
const releasedFor = 10 * time.Minute

// HasReleased reports whether the stream lets an op run now.
func (g Guest) HasReleased(n op.Nonce, now time.Time) bool {
	released := g.State == StateDestroying && g.Request == n
	checkIsFresh := now.Sub(g.Check.OffAt) <= releasedFor
	return released && checkIsFresh
}

// Wants reports whether the guest's state calls for an op that marks it, removes its marks, or changes the protection of a backup.
func (g Guest) Wants(in op.Intent) bool {
	if in.Class == op.BackupUnpin { // a waiting guest can also lose a pin, to make room for protect_backup
		return true
	}
	if in.Class == op.BackupPin {
		return g.Removed()
	}
	if string(g.Order.SetAside) != in.Params.SetAside {
		return false
	}
	if in.Class == op.GuestKeep {
		return g.State == StateLeaving || g.State == StateKept
	}
	if in.Class == op.BackupProtect {
		return g.State == StateDue
	}
	return g.State == StateEntering || g.State == StateDestroying
}
