package audit

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit/launch"
)

// waitingGuests holds the streams of guests and volumes that have waited for a day.
type waitingGuests struct {
	streams map[string]*waitingGuest
	// writers are the terms that have written to such a stream. Only those are known not to be of an older version, which
	// ignores the streams.
	writers    map[leaderTerm]bool
	unreleased []unreleasedLaunch
}

type leaderTerm struct {
	agent string
	epoch uint64
}

type waitingGuest struct {
	chain   chain
	damaged bool
	state   bin.Guest
	keptAt  map[uint64]eventstore.Position // by revision
	ended   eventstore.Position            // of the newest op that has destroyed or replaced a guest with its VMID

	// The newest wait began here.
	ordered   eventstore.Position
	orderedAt time.Time
}

// An unreleasedLaunch is a launch that its guest's state didn't allow.
type unreleasedLaunch struct {
	event           eventstore.Recorded // without data and metadata
	opID            string
	by              leaderTerm
	expected, found string
}

const notRerunOwner = "a volume was deleted under a standing order, and whether its owner is the guest that was kept is not on record"

// guestEvent checks an event in the stream of a guest or volume.
func (a *auditor) guestEvent(e *eventstore.Recorded) {
	stream := string(e.Stream)
	if !bin.IsStream(stream) {
		a.main.find(BadStream, e, "", bin.StreamPrefix+" and a VMID", stream)
		a.main.counts.Unchecked++
		return
	}
	g := a.waits.streams[stream]
	if g == nil {
		g = &waitingGuest{state: bin.New(stream), keptAt: make(map[uint64]eventstore.Position)}
		a.waits.streams[stream] = g
	}
	if a.excerpt && g.state.Events == 0 && e.Revision > 0 && op.ID(e.ID) == op.EventID(stream, uint64(e.Revision), e.Type, e.Data) {
		g.chain.tail, _ = op.TailAfter(recordOf(e)) // after an error, the next event is a finding
		g.state.Events = uint64(e.Revision)
	} else if g.damaged || !g.chain.check(a.main, e) {
		g.damaged = true
		a.main.counts.Unchecked++
		return
	}
	bad := func(kind Kind, expected, found string) {
		g.damaged = true
		a.main.find(kind, e, "", expected, HideNonces(found))
	}
	ev, err := bin.Decode(e.Type, e.Data)
	switch {
	case errors.Is(err, op.ErrUnknownEvent):
		bad(UnknownEvent, "an event about a guest that waits", e.Type)
		return
	case err != nil:
		bad(BadEvent, "data in the form of "+e.Type, err.Error())
		return
	}
	if g.state, err = g.state.Apply(ev); err != nil {
		bad(Contradiction, "an event that can follow", e.Type+": "+err.Error())
		return
	}
	if carried, ok := ev.(*bin.KeepCarried); ok { // which needs no leader
		g.keptAt[uint64(e.Revision)] = e.Position
		if stay := g.state.Order.SetAside; stay != "" && carried.Keep == nil {
			s := a.stay(stay)
			s.keptBy = append(s.keptBy, bin.ByRestore)
		}
		return
	}
	if h := ev.Head(); a.main.checkLed(e, h.Agent, h.Instance, h.Epoch) {
		a.waits.writers[leaderTerm{h.Agent, h.Epoch}] = true
	}
	if e.Type == bin.TypeOrdered {
		g.ordered, g.orderedAt = e.Position, ev.Head().At
	}
	if kept, ok := ev.(*bin.Kept); ok {
		g.keptAt[uint64(e.Revision)] = e.Position
		if stay := g.state.Order.SetAside; stay != "" {
			s := a.stay(stay)
			s.keptBy = append(s.keptBy, kept.By)
		}
	}
	if expected, found := a.disagrees(g.state, ev); expected != "" {
		a.main.find(Contradiction, e, "", expected, found)
	}
}

// disagrees compares an event in a guest's stream with the guest's request and its op. It returns empty texts if they agree.
func (a *auditor) disagrees(g bin.Guest, ev bin.Event) (expected, found string) {
	r := a.asked[g.Request]
	notRead := r == nil && a.part
	damaged := r != nil && r.damaged
	if notRead || damaged {
		return "", ""
	}
	switch ev.(type) {
	case *bin.Ordered, *bin.Replaced:
		return a.takeOrder(g, r)
	}
	if r == nil || a.seen.damaged.has(a.seen.key(g.Request.Stream())) {
		return "", ""
	}
	switch ev := ev.(type) {
	case *bin.Began:
		if stay := g.Order.SetAside; stay != "" && !a.part {
			if marked := a.stay(stay).stay.SetAside; marked == nil || ev.Since.Before(marked.At.Add(-clocksApart)) {
				return "days that count from the guest's entry into the recycle bin, or later", "days since " + stamp(ev.Since)
			}
		}
	case *bin.Destroyed:
		if r.succeeded == "" || r.succeeded != ev.OpID {
			return "an op of the guest's order that has succeeded, on record before", describeOp(r.begun > 0, r.other, r.voided > 0)
		}
	case *bin.Kept:
		if r.voided == 0 && !r.failed && !r.other {
			expected = "an order that can't run any more, because its nonce is void or its op has failed"
			return expected, describeOp(r.begun > 0, false, false)
		}
	}
	return "", ""
}

// takeOrder notes that a request has become its guest's order, and compares the two.
func (a *auditor) takeOrder(g bin.Guest, r *askedOp) (expected, found string) {
	o := g.Order
	if r == nil || r.document != o.Document {
		return "a request with the order's document, on record before", "none"
	}
	r.ordered = true
	if o.SetAside != "" && o.Target.Guest != nil {
		s := a.stay(o.SetAside)
		s.orders = append(s.orders, stayOrder{o.AskedBy, *o.Target.Guest, o.Class, r.role, o.AtOnce})
	}
	if r.end.Type != "" { // it was withdrawn at that moment, so its document is no longer in memory
		return "", ""
	}
	describe := func(class op.Class, t op.Target, by string, from, until time.Time, stay op.Nonce, atOnce bool) string {
		return fmt.Sprintf("%s of %s, requested by %s, valid from %s to %s, set_aside %q, at_once %t",
			class, t, by, stamp(from), stamp(until), stay.Short(), atOnce)
	}
	doc := r.history.Order
	expected = describe(doc.Class, doc.Target, r.history.Made.AskedBy, doc.NotBefore, doc.ExpiresAt, doc.SetAside, doc.AtOnce)
	found = describe(o.Class, o.Target, o.AskedBy, o.NotBefore, o.ExpiresAt, o.SetAside, o.AtOnce)
	switch {
	case expected != found || doc.SetAside != o.SetAside:
		return "the order of its request: " + expected, found
	case bin.IdentityIn(doc).Other(o.Identity):
		return "the identity of the guest that its request expects", "that of another guest"
	case doc.StandingOrder != "" && len(g.Replaced) > 0:
		return "a removal under a standing order that begins a wait", "one that replaces the guest's order"
	}
	return "", ""
}

// opOnGuest checks a launch against the streams of its guest, and notes when an op has ended a guest.
func (w *opsAuditor) opOnGuest(ev *eventstore.Recorded, s *opState) {
	if ev.Type == op.TypeSucceeded && s.held {
		w.notes[notedHeld]++
	}
	switch started := s.op.Started; { // nil if the writ was withdrawn before any claim
	case ev.Type == op.TypeSucceeded && launch.TakesGuest(started.Intent):
		if g := w.waits.streams[bin.StreamOf(started.Target)]; g != nil {
			g.ended = ev.Position
		}
	case ev.Type != op.TypeLaunching:
	case started.Target.Guest == nil && started.Target.Volume == "":
	case started.Class == op.GuestSetAside:
		g := w.waits.streams[bin.StreamOf(started.Target)]
		if g == nil || g.damaged {
			return
		}
		if g.state.State == bin.StateLeaving || g.state.State == bin.StateKept {
			w.launchedAgainst(ev, s, "a guest that is ordered into the recycle bin", g.state)
		}
	case s.writ != nil:
		doc := s.writ.UnverifiedDocument()
		w.checkReleased(ev, s, doc)
		if launch.TakesData(started.Intent) {
			w.checkKeeps(ev, s, doc)
			s.held = w.isHeld(s, doc)
		}
	}
}

// checkReleased notes the launch of a guest's order that the guest's stream has not released.
func (w *opsAuditor) checkReleased(ev *eventstore.Recorded, s *opState, doc signedop.Document) {
	r := w.asked[doc.Nonce]
	isGuestsOrder := r != nil && r.ordered && !r.other
	if doc.SetAside == "" && !isGuestsOrder {
		return
	}
	g := w.waits.streams[bin.StreamOf(doc.Target)]
	if g == nil {
		g = &waitingGuest{state: bin.New("")}
	}
	if !g.damaged && (g.state.State != bin.StateDestroying || g.state.Request != doc.Nonce) {
		w.launchedAgainst(ev, s, "an order that its guest's stream has released", g.state)
	}
}

func (w *opsAuditor) launchedAgainst(ev *eventstore.Recorded, s *opState, expected string, g bin.Guest) {
	e, found := s.op.Launching, "the guest's state is "+string(g.State)
	if g.Request != "" {
		found += ", and its order is " + g.Request.Short()
	}
	unreleased := unreleasedLaunch{withoutData(ev), e.OpID, leaderTerm{e.Agent, e.Epoch}, expected, found}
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
	g := w.waits.streams[bin.GuestStream(doc.Target.Owner())]
	if g == nil || !g.state.IsHeld() || g.state.Request == doc.Nonce {
		return false
	}
	isGone := g.ended > g.ordered || g.state.Order.Identity.Other(bin.IdentityOf(s.op.Launching.Observed))
	return !isGone && w.olderThan(s, doc, g.orderedAt, g.ordered).Exists()
}

// checkKeeps reports a launch that takes data from a kept guest, by an order that the keep has barred. An older version
// ignores keeps, but the data is lost all the same.
func (w *opsAuditor) checkKeeps(ev *eventstore.Recorded, s *opState, doc signedop.Document) {
	seen := s.op.Launching.Observed
	report := func(k bin.Keep, why string) {
		w.find(KeepIgnored, ev, s.op.OpID, fmt.Sprintf("an order that people gave after %s kept it at %s", k.By, stamp(k.At)), why)
	}
	if g := w.waits.streams[bin.StreamOf(doc.Target)]; g != nil {
		for _, k := range g.state.Keeps {
			if w.standing.orders[doc.StandingOrder].lifts(doc, k.At, g.keptAt[k.Revision]) {
				continue
			}
			if why := w.olderThan(s, doc, k.At, g.keptAt[k.Revision]); why.Exists() && k.Covers(bin.IdentityOf(seen)) {
				report(k, why.String())
				return
			}
		}
	}
	if doc.Target.Guest != nil {
		return
	}
	owner := doc.Target.Owner()
	if seen.Volume != nil {
		owner = cmp.Or(seen.Volume.VMID, owner)
	}
	// The owner's identity isn't on record. It may be another guest if the kept one has ended, or if the order can be of any age.
	if g := w.waits.streams[bin.GuestStream(owner)]; g != nil && len(g.state.Keeps) > 0 {
		k := g.state.Keeps[len(g.state.Keeps)-1]
		switch why := w.olderThan(s, doc, k.At, g.keptAt[k.Revision]); {
		case !why.Exists() || k.Gone || g.ended > g.keptAt[k.Revision]:
		case doc.StandingOrder != "":
			w.notRerun[notRerunOwner]++
		default:
			report(k, why.String())
		}
	}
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
