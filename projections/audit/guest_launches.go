package audit

import (
	"cmp"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit/launch"
)

// This file checks launches against the streams of their guests. guests.go checks those streams themselves.

// An unreleasedLaunch is a launch that its guest's state didn't allow.
type unreleasedLaunch struct {
	event           eventstore.Recorded // without data and metadata
	opID            string
	by              leaderTerm
	expected, found string
}

const notRerunOwner = "a volume was deleted under a standing order, and whether its owner is the guest that was kept is not on record"

// opOnGuest checks a launch against the streams of its guest, and notes when an op has ended a guest.
func (w *opsAuditor) opOnGuest(rec *eventstore.Recorded, s *opState) {
	if rec.Type == op.TypeSucceeded && s.held {
		w.notes[notedHeld]++
	}

	switch started := s.op.Started; { // nil if the writ was withdrawn before any claim
	case rec.Type == op.TypeSucceeded && launch.TakesGuest(started.Intent):
		if guest := w.waits.streams[bin.StreamOf(started.Target)]; guest != nil {
			guest.ended = rec.Position
		}
	case rec.Type != op.TypeLaunching:
	case started.Target.Guest == nil && started.Target.Volume == "":
	case started.Class == op.GuestSetAside:
		guest := w.waits.streams[bin.StreamOf(started.Target)]
		if guest == nil || guest.damaged {
			return
		}
		if guest.state.State == bin.StateLeaving || guest.state.State == bin.StateKept {
			w.launchedAgainst(rec, s, "a guest that is ordered into the recycle bin", guest.state)
		}
	case s.writ != nil:
		doc := s.writ.UnverifiedDocument()
		w.checkReleased(rec, s, doc)
		if launch.TakesData(started.Intent) {
			w.checkKeeps(rec, s, doc)
			s.held = w.isHeld(s, doc)
		}
	}
}

// checkReleased notes the launch of a guest's order that the guest's stream has not released.
func (w *opsAuditor) checkReleased(rec *eventstore.Recorded, s *opState, doc signedop.Document) {
	r := w.asked[doc.Nonce]
	isGuestsOrder := r != nil && r.ordered && !r.other
	if doc.SetAside == "" && !isGuestsOrder {
		return
	}

	guest := w.waits.streams[bin.StreamOf(doc.Target)]
	if guest == nil {
		guest = &waitingGuest{state: bin.New("")}
	}
	if !guest.damaged && (guest.state.State != bin.StateDestroying || guest.state.Request != doc.Nonce) {
		w.launchedAgainst(rec, s, "an order that its guest's stream has released", guest.state)
	}
}

func (w *opsAuditor) launchedAgainst(rec *eventstore.Recorded, s *opState, expected string, guest bin.Guest) {
	e := s.op.Launching
	found := "the guest's state is " + string(guest.State)
	if guest.Request != "" {
		found += ", and its order is " + guest.Request.Short()
	}

	unreleased := unreleasedLaunch{withoutData(rec), e.OpID, leaderTerm{e.Agent, e.Epoch}, expected, found}
	w.waits.unreleased = append(w.waits.unreleased, unreleased)
}

// checkUnreleased reports the launches against a guest's state, unless an older version may have made them. It runs after all
// events were read.
func (a *auditor) checkUnreleased() {
	for _, l := range a.waits.unreleased {
		if a.waits.writers[l.by] {
			a.main.find(NotReleased, &l.event, l.opID, l.expected, l.found)
		}
	}
}

// isHeld reports whether an op takes data from a guest that waits for another order, by a standing order or an earlier order. That
// isn't a finding: released versions allowed it, and the ledger doesn't say which version has launched an op.
func (w *opsAuditor) isHeld(s *opState, doc signedop.Document) bool {
	guest := w.waits.streams[bin.GuestStream(doc.Target.Owner())]
	if guest == nil || !guest.state.IsHeld() || guest.state.Request == doc.Nonce {
		return false
	}

	isGone := guest.ended > guest.ordered || guest.state.Order.Identity.Other(bin.IdentityOf(s.op.Launching.Observed))
	return !isGone && w.olderThan(s, doc, guest.orderedAt, guest.ordered).Exists()
}

// checkKeeps reports a launch that takes data from a kept guest, by an order that the keep has barred. An older version
// ignores keeps, but the data is lost all the same.
func (w *opsAuditor) checkKeeps(rec *eventstore.Recorded, s *opState, doc signedop.Document) {
	keep, why := w.barredByTarget(s, doc)
	if !why.Exists() && doc.Target.Guest == nil {
		keep, why = w.barredByOwner(s, doc)
	}

	if why.Exists() {
		expected := fmt.Sprintf("an order that people gave after %s kept it at %s", keep.By, stamp(keep.At))
		w.find(KeepIgnored, rec, s.op.OpID, expected, why.String())
	}
}

// barredByTarget returns the first keep of an op's own target that bars its order, and why. There is no obstacle if none does.
func (w *opsAuditor) barredByTarget(s *opState, doc signedop.Document) (bin.Keep, op.Obstacle) {
	target := w.waits.streams[bin.StreamOf(doc.Target)]
	if target == nil {
		return bin.Keep{}, op.Obstacle{}
	}

	for _, keep := range target.state.Keeps {
		position := target.keptAt[keep.Revision]
		if w.standing.orders[doc.StandingOrder].lifts(doc, keep.At, position) {
			continue
		}

		why := w.olderThan(s, doc, keep.At, position)
		if why.Exists() && keep.Covers(bin.IdentityOf(s.op.Launching.Observed)) {
			return keep, why
		}
	}
	return bin.Keep{}, op.Obstacle{}
}

// barredByOwner is barredByTarget for the newest keep of a volume's owner.
func (w *opsAuditor) barredByOwner(s *opState, doc signedop.Document) (bin.Keep, op.Obstacle) {
	vmid := doc.Target.Owner()
	if volume := s.op.Launching.Observed.Volume; volume != nil {
		vmid = cmp.Or(volume.VMID, vmid)
	}
	owner := w.waits.streams[bin.GuestStream(vmid)]
	if owner == nil || len(owner.state.Keeps) == 0 {
		return bin.Keep{}, op.Obstacle{}
	}

	keep := owner.state.Keeps[len(owner.state.Keeps)-1]
	position := owner.keptAt[keep.Revision]

	// The owner's identity isn't on record. It may be another guest if the kept one has ended, or if the order can be of any age.
	if keep.Gone || owner.ended > position {
		return keep, op.Obstacle{}
	}
	if doc.StandingOrder != "" {
		w.notRerun[notRerunOwner]++
		return keep, op.Obstacle{}
	}
	return keep, w.olderThan(s, doc, keep.At, position)
}

// olderThan returns why an op's order counts as older than a keep or a wait; empty if it doesn't.
func (w *opsAuditor) olderThan(s *opState, doc signedop.Document, keptAt time.Time, kept eventstore.Position) op.Obstacle {
	switch r := w.asked[doc.Nonce]; {
	case doc.StandingOrder != "":
		return op.Because("one that a program gave under standing order " + doc.StandingOrder.Short())
	case r != nil && r.made < kept:
		return op.Because("one that was requested before")
	case s.first < kept:
		return op.Because("one that was first submitted before")
	case r == nil && !doc.OrderedAt().After(keptAt):
		return op.Because("one that was signed at " + stamp(doc.OrderedAt()))
	}
	return op.Obstacle{}
}
