package bin

import (
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// People rely on getting a waiting guest back whole. So from WaitOrdered until the guest is kept or gone, no standing order and
// no earlier order may destroy the guest, its disks, snapshots or backups. Only the wait's own order may, or a later one by people.
// The wait's own order can be a removal under a standing order with undo, but only if that has begun the wait.

// IsHeld reports whether the stream says that the guest is waiting. After a keep, the rules in bar.go protect it instead.
func (g Guest) IsHeld() bool { return g.State.Active() && g.State != StateLeaving }

// Holds reports whether the wait applies to the guest that now has the VMID. That may be another guest, because the stream can take
// a day to record that its own is gone.
func (g Guest) Holds(seen op.Observed) bool { return g.IsHeld() && !g.isGone(seen) }

// CanBeHeld reports whether a wait can stop an op: the op destroys data, or is a call whose effect writ doesn't know.
func CanBeHeld(in op.Intent) bool {
	return in.About().Unverified || in.About().Takes != class.TakesNothing
}

// HoldsAgainst reports whether the wait blocks an order. It assumes that the order affects this guest.
func (g Guest) HoldsAgainst(ctx context.Context, from journal.Ledger, doc signedop.Document) (bool, error) {
	switch {
	case !g.IsHeld(), !CanBeHeld(doc.Intent()):
		return false, nil
	case doc.StandingOrder != "":
		beganWait := g.Request == doc.Nonce && len(g.Replaced) == 0
		return !beganWait, nil
	case g.Request == doc.Nonce:
		return false, nil
	}
	ordered, err := originOf(ctx, from, doc)
	if err != nil {
		return false, err
	}
	began, err := g.waitStart(ctx, from)
	return ordered.isBefore(began), err
}

// HeldSince returns when the present wait began. A newer request for the guest doesn't change that.
func (g Guest) HeldSince(ctx context.Context, from journal.Ledger) (time.Time, error) {
	began, err := g.waitStart(ctx, from)
	return began.at, err
}

// waitStart finds the WaitOrdered of the present wait. It searches from the end, because the stream can hold many earlier waits.
func (g Guest) waitStart(ctx context.Context, from journal.Ledger) (moment, error) {
	for back := uint64(8); ; back *= 4 {
		first := g.Events - min(back, g.Events)
		if began, err := g.lastOrdered(ctx, from, first); err != nil || began.recorded || first == 0 {
			return began, err
		}
	}
}

// lastOrdered finds the newest WaitOrdered from a revision on.
func (g Guest) lastOrdered(ctx context.Context, from journal.Ledger, first uint64) (moment, error) {
	var began moment
	for e, err := range from.ReadStream(ctx, eventstore.StreamID(g.Stream), eventstore.Revision(first)) {
		if err != nil {
			return moment{}, err
		}
		if e.Type != TypeOrdered {
			continue
		}
		ordered, err := Decode(e.Type, e.Data)
		if err != nil {
			return moment{}, err
		}
		began = moment{position: e.Position, recorded: true, at: ordered.Head().At}
	}
	return began, nil
}

// WaitText says in one clause that the guest or volume waits.
func (g Guest) WaitText() string {
	if g.InBin() {
		return g.Name() + " is in the recycle bin"
	}
	return fmt.Sprintf("%s waits for the day of request %s", g.Name(), g.Request.Short())
}

// HoldRefusal explains that the wait blocks an order, and what to do.
func (g Guest) HoldRefusal(doc signedop.Document) string {
	if doc.StandingOrder != "" {
		return g.WaitText() + ", so no standing order covers this: people must approve it"
	}
	return g.WaitText() + ", and this was ordered before its wait began: if you still want it, order it again"
}

// VolumeStreams returns the streams of the volumes that an op would destroy together with their guest.
func VolumeStreams(in op.Intent, volumes []string) []string {
	if takes := in.About().Takes; takes != class.TakesGuest && takes != class.TakesGuestByRestore {
		return nil
	}
	var streams []string
	for _, id := range volumes {
		if volume := (op.Target{Volume: id}); volume.Owner() != 0 {
			streams = append(streams, StreamOf(volume))
		}
	}
	return streams
}

// WaitingVolumes returns the volumes that have their own wait, and that an op would destroy together with their guest.
func WaitingVolumes(ctx context.Context, from journal.Ledger, in op.Intent, volumes []string) ([]Guest, error) {
	var waiting []Guest
	for _, stream := range VolumeStreams(in, volumes) {
		volume, err := Load(ctx, from, stream)
		if err != nil {
			return nil, err
		}
		// The stream of a stranded volume can outlive the volume by years, and would hold every later guest with a disk of that name.
		if volume.IsHeld() && volume.State != StateStranded {
			waiting = append(waiting, volume)
		}
	}
	return waiting, nil
}

// OrderedSince returns the guests and volumes whose waits began after an event of an op or a request.
func OrderedSince(ctx context.Context, from journal.Ledger, stream string, revision uint64) ([]Guest, error) {
	position, found, err := positionOf(ctx, from, stream, revision)
	switch {
	case err != nil:
		return nil, err
	case !found:
		return nil, fmt.Errorf("event %d of its stream is not on record", revision)
	}
	return WithEvent(ctx, from, TypeOrdered, eventstore.After(position))
}
