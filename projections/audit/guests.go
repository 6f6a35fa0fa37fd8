package audit

import (
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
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

// guestEvent checks an event in the stream of a guest or volume.
func (a *auditor) guestEvent(rec *eventstore.Recorded) {
	stream := string(rec.Stream)
	if !bin.IsStream(stream) {
		a.main.find(BadStream, rec, "", bin.StreamPrefix+" and a VMID", stream)
		a.main.counts.Unchecked++
		return
	}

	guest := a.waits.ofStream(stream)
	if !a.continuesChain(guest, rec) {
		guest.damaged = true
		a.main.counts.Unchecked++
		return
	}

	event := a.applyToGuest(guest, rec)
	if event == nil {
		guest.damaged = true
		return
	}

	a.noteWaitOrKeep(guest, rec, event)
	if rec.Type == bin.TypeKeepCarried { // which needs neither a leader nor a request
		return
	}

	head := event.Head()
	byLeader := a.main.checkLed(rec, head.Agent, head.Instance, head.Epoch)
	if byLeader {
		a.waits.writers[leaderTerm{head.Agent, head.Epoch}] = true
	}

	if expected, found := a.disagrees(guest.state, event); expected != "" {
		a.main.find(Contradiction, rec, "", expected, found)
	}
}

// ofStream returns a stream's guest, and adds it if it is new.
func (w *waitingGuests) ofStream(stream string) *waitingGuest {
	if w.streams[stream] == nil {
		w.streams[stream] = &waitingGuest{state: bin.New(stream), keptAt: make(map[uint64]eventstore.Position)}
	}
	return w.streams[stream]
}

// continuesChain checks an event against its stream's hash chain. An excerpt may begin in the middle of the stream.
func (a *auditor) continuesChain(guest *waitingGuest, rec *eventstore.Recorded) bool {
	beginsExcerpt := a.excerpt && guest.state.Events == 0 && rec.Revision > 0
	if beginsExcerpt && op.ID(rec.ID) == op.EventID(string(rec.Stream), uint64(rec.Revision), rec.Type, rec.Data) {
		guest.chain.tail, _ = op.TailAfter(recordOf(rec)) // after an error, the next event is a finding
		guest.state.Events = uint64(rec.Revision)
		return true
	}
	return !guest.damaged && guest.chain.check(a.main, rec)
}

// applyToGuest decodes an event, and applies it to its guest's state. If either fails, it reports a finding and returns nil.
func (a *auditor) applyToGuest(guest *waitingGuest, rec *eventstore.Recorded) bin.Event {
	event, err := bin.Decode(rec.Type, rec.Data)
	switch {
	case errors.Is(err, op.ErrUnknownEvent):
		a.main.find(UnknownEvent, rec, "", "an event about a guest that waits", HideNonces(rec.Type))
		return nil
	case err != nil:
		a.main.find(BadEvent, rec, "", "data in the form of "+rec.Type, HideNonces(err.Error()))
		return nil
	}

	guest.state, err = guest.state.Apply(event)
	if err != nil {
		a.main.find(Contradiction, rec, "", "an event that can follow", HideNonces(rec.Type+": "+err.Error()))
		return nil
	}
	return event
}

// noteWaitOrKeep remembers where waits begin and keeps stand in the ledger. Later launches are checked against those positions.
func (a *auditor) noteWaitOrKeep(guest *waitingGuest, rec *eventstore.Recorded, event bin.Event) {
	switch event := event.(type) {
	case *bin.Ordered:
		guest.ordered = rec.Position
		guest.orderedAt = event.Head().At
	case *bin.Kept:
		guest.keptAt[uint64(rec.Revision)] = rec.Position
		a.noteKeptBy(guest, event.By)
	case *bin.KeepCarried:
		guest.keptAt[uint64(rec.Revision)] = rec.Position
		if event.Keep == nil {
			a.noteKeptBy(guest, bin.ByRestore)
		}
	}
}

// noteKeptBy adds a keep to the guest's stay in the recycle bin, if it has one.
func (a *auditor) noteKeptBy(guest *waitingGuest, by string) {
	if id := guest.state.Order.SetAside; id != "" {
		stay := a.stay(id)
		stay.keptBy = append(stay.keptBy, by)
	}
}

// disagrees compares an event in a guest's stream with the guest's request and its op. It returns empty texts if they agree.
func (a *auditor) disagrees(guest bin.Guest, event bin.Event) (expected, found string) {
	asked := a.asked[guest.Request]
	notRead := asked == nil && a.part
	damaged := asked != nil && asked.damaged
	if notRead || damaged {
		return "", ""
	}

	switch event.(type) {
	case *bin.Ordered, *bin.Replaced:
		return a.takeOrder(guest, asked)
	}

	if asked == nil || a.seen.damaged.has(a.seen.key(guest.Request.Stream())) {
		return "", ""
	}
	switch event := event.(type) {
	case *bin.Began:
		if stay := guest.Order.SetAside; stay != "" && !a.part {
			if marked := a.stay(stay).stay.SetAside; marked == nil || event.Since.Before(marked.At.Add(-clocksApart)) {
				return "days that count from the guest's entry into the recycle bin, or later", "days since " + stamp(event.Since)
			}
		}
	case *bin.Destroyed:
		if asked.succeeded == "" || asked.succeeded != event.OpID {
			return "an op of the guest's order that has succeeded, on record before", describeOp(asked.begun > 0, asked.other, asked.voided > 0)
		}
	case *bin.Kept:
		if asked.voided == 0 && !asked.failed && !asked.other {
			expected = "an order that can't run any more, because its nonce is void or its op has failed"
			return expected, describeOp(asked.begun > 0, false, false)
		}
	}
	return "", ""
}

// takeOrder notes that a request has become its guest's order, and compares the two.
func (a *auditor) takeOrder(guest bin.Guest, asked *askedOp) (expected, found string) {
	o := guest.Order
	if asked == nil || asked.document != o.Document {
		return "a request with the order's document, on record before", "none"
	}

	asked.ordered = true
	if o.SetAside != "" && o.Target.Guest != nil {
		s := a.stay(o.SetAside)
		s.orders = append(s.orders, stayOrder{o.AskedBy, *o.Target.Guest, o.Class, asked.role, o.AtOnce})
	}

	if asked.end.Type != "" { // it was withdrawn at that moment, so its document is no longer in memory
		return "", ""
	}

	describe := func(class op.Class, t op.Target, by string, from, until time.Time, stay op.Nonce, atOnce bool) string {
		return fmt.Sprintf("%s of %s, requested by %s, valid from %s to %s, set_aside %q, at_once %t",
			class, t, by, stamp(from), stamp(until), stay.Short(), atOnce)
	}
	doc := asked.history.Order
	expected = describe(doc.Class, doc.Target, asked.history.Made.AskedBy, doc.NotBefore, doc.ExpiresAt, doc.SetAside, doc.AtOnce)
	found = describe(o.Class, o.Target, o.AskedBy, o.NotBefore, o.ExpiresAt, o.SetAside, o.AtOnce)

	switch {
	case expected != found || doc.SetAside != o.SetAside:
		return "the order of its request: " + expected, found
	case bin.IdentityIn(doc).Other(o.Identity):
		return "the identity of the guest that its request expects", "that of another guest"
	case doc.StandingOrder != "" && len(guest.Replaced) > 0:
		return "a removal under a standing order that begins a wait", "one that replaces the guest's order"
	}
	return "", ""
}
