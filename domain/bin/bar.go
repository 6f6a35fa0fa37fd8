package bin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A keep bars every earlier order that takes data from the guest or its volumes, and every op under a standing order. The
// bar depends only on the streams, and survives the guest's later states.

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
		return kept + ", so no standing order covers it: people must approve this"
	}
	return kept + ", and this was ordered before that: if you still want it, order it again"
}

// KeepPending reports whether people have kept a guest, which its stream doesn't say yet. The desk can take a day to notice that
// they have removed its protection, and no order may use the gap. Wanted says that there is another sign: the guest was started,
// or its order voided. For a volume, seen is its owner.
func (g Guest) KeepPending(seen op.Observed, wanted bool) bool {
	marked := !g.MarkedAt.IsZero() || g.hasBinNote(seen)
	wasOff := marked || !g.Check.OffAt.IsZero() // the host may have forgotten the start, or its node may be off
	return g.State.Active() && g.State != StateLeaving && !g.isGone(seen) && (wanted || marked && !seen.Protection || wasOff && g.isRunning(seen))
}

// CanBeBarred reports whether a keep can bar an order.
func CanBeBarred(doc signedop.Document) bool {
	in := doc.Intent()
	return (in.Target.Guest != nil || in.Target.Volume != "") && (doc.StandingOrder != "" || in.Class == op.HostCall || in.About().Takes != class.TakesNothing)
}

// KeepsAfter returns the keeps that bar an order if they are about its guest.
//
// Requests and ops are compared by their positions in the ledger, which no clock can change. Only a signed file has nothing
// but its time, in whole seconds. A file of the same second counts as older.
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
	requested, isRequest, err := positionOf(ctx, from, op.RequestPrefix+string(doc.Nonce), 0)
	if err != nil {
		return nil, err
	}
	submitted, isOp, err := positionOf(ctx, from, doc.Nonce.Stream(), 0)
	if err != nil {
		return nil, err
	}
	var after []Keep
	for _, k := range g.Keeps {
		kept, found, err := positionOf(ctx, from, g.Stream, k.Revision)
		if err != nil {
			return nil, err
		}
		if !found || isRequest && requested < kept || isOp && submitted < kept || !isRequest && !doc.OrderedAt().After(k.At) {
			after = append(after, k)
		}
	}
	return after, nil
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
// streams since then.
func WithEvent(ctx context.Context, from journal.Ledger, typ string, after eventstore.Cursor) ([]Guest, error) {
	var streams []string
	for e, err := range from.ReadAll(ctx, after, eventstore.Filter{StreamPrefixes: []string{StreamPrefix}}) {
		if err != nil {
			return nil, err
		}
		if stream := string(e.Stream); e.Type == typ && IsStream(stream) {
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

func positionOf(ctx context.Context, from journal.Ledger, stream string, revision uint64) (eventstore.Position, bool, error) {
	for e, err := range from.ReadStream(ctx, eventstore.StreamID(stream), eventstore.Revision(revision)) {
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			break
		}
		return e.Position, err == nil, err
	}
	return 0, false, nil
}

// releasedFor is how long after the desk's last check the engine may take up a released op.
const releasedFor = 10 * time.Minute

// HasReleased reports whether the stream lets an op run now.
func (g Guest) HasReleased(n op.Nonce, now time.Time) bool {
	return g.State == StateDestroying && g.Request == n && now.Sub(g.Check.OffAt) <= releasedFor
}

// Wants reports whether the guest's state calls for an op that marks it, removes its marks, or protects its backup.
func (g Guest) Wants(in op.Intent) bool {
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
