package period

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit"
)

// A wait is the newest wait of a guest. A stranded guest outlasts its requests, so the wait holds on to them.
type wait struct {
	guest  bin.Guest
	orders []*asked         // oldest first
	newest *request.Streams // of the last order, which a keep can follow even after the wait
}

func (p *replay) guestEvent(rec *eventstore.Recorded) {
	stream := string(rec.Stream)
	w, known := p.waits[stream]
	if !known {
		w.guest = bin.New(stream)
	}

	day := w.guest.Day
	e, err := bin.Decode(rec.Type, rec.Data)
	if err == nil {
		w.guest, err = w.guest.Apply(e)
	}
	if err != nil {
		return
	}

	if a := p.requests[w.guest.Request]; a != nil && !slices.Contains(w.orders, a) {
		w.orders, w.newest = append(w.orders, a), &a.streams
		if rec.Type == bin.TypeReplaced {
			a.earlierDay = day
		}
	}
	for _, a := range w.orders {
		a.streams.Guest, a.streams.Wait = w.guest, w.guest
	}

	if keep, ok := e.(*bin.Kept); ok && w.newest != nil {
		p.addNo(w.newest.Keep(keep))
	}
	if i, isListed := p.declined[short(w.guest.Request)]; isListed && rec.Type == bin.TypeVanished && w.guest.Left == nil {
		p.Declined[i].Text += onlyTriedToKeep
	}
	if !w.guest.State.Active() {
		for _, a := range w.orders {
			delete(p.removals, a.streams.Request.Order.Nonce)
		}
		w.orders = nil
	}

	p.waits[stream] = w
	if w.guest.State == bin.StateGone {
		delete(p.waits, stream)
	}
}

// listWaiting lists the guests that wait. It runs once: before the first event after the period, or after the last event.
func (p *replay) listWaiting() {
	p.periodEnded = true
	for _, stream := range slices.Sorted(maps.Keys(p.waits)) {
		w := p.waits[stream]
		if !w.guest.IsHeld() || len(w.orders) == 0 {
			continue
		}
		a := w.orders[len(w.orders)-1]
		in := a.streams
		for _, earlier := range w.orders[:len(w.orders)-1] {
			in.Others = append(in.Others, earlier.streams.Op)
		}
		s := p.statusAtEnd(in)
		isLeaving := s.Outcome == request.OutcomeSucceeded || s.Outcome == request.OutcomeKept
		if !isLeaving && p.concerns(in.Request.Order.Intent()) {
			said := []string{p.waitText(w.guest, s)}
			for _, no := range p.objections(in.Request.Order, a, nil) {
				said = append(said, "Objection: "+quoteNo(no))
			}
			p.Waiting = append(p.Waiting, a.note(w.guest.OrderedAt, strings.Join(said, " ")))
		}
	}
	slices.SortStableFunc(p.Waiting, func(a, b Note) int { return a.At.Compare(b.At) })
}

// statusAtEnd returns the status of an order at the end of the period, or of the record. The audit reports unreadable parts.
func (p *replay) statusAtEnd(in request.Streams) request.Status {
	doc, now := in.Request.Order, p.Until
	if !p.Last.IsZero() && p.before(p.Last) {
		now = p.Last
	}
	if in.Request.Made != nil {
		envelope, _ := in.Request.Envelope()
		in.Writ, _ = signedop.Parse(envelope)
	}
	if in.Writ == nil {
		return request.StatusOf(in, nil, now)
	}
	if o := p.orders[doc.StandingOrder]; o != nil { // the audit has checked its limits, so its other uses don't matter
		in.Standing = o.record.With(p.removals[doc.Nonce])
	}
	in.Facts = in.Wait.Facts()
	in.Frozen = len(p.freezes) > 0 && p.freezes[len(p.freezes)-1].ended == nil
	return request.StatusOf(in, p.policy, now)
}

func (p *replay) waitText(g bin.Guest, s request.Status) string {
	said := "Status: " + s.Word()
	switch {
	case s.Blocked:
		said += ", but it can't run"
	case s.IsHeld():
		said += " for " + s.HeldBy().What()
	case s.Phase == request.PhaseWaiting:
		said += ", at least until " + when(cmp.Or(s.RunsAt, g.Day))
	}

	if s.Why != "" && p.VMID == 0 { // the reason can name other guests
		said += fmt.Sprintf(" (%s)", text(s.Why))
	}
	if g.Removed() {
		said += ". In the recycle bin since " + when(g.MarkedAt)
	}
	if s.Damage != nil {
		said += ". Warning: " + text(s.Damage.String())
	}

	switch order := p.orders[s.StandingOrder]; {
	case order != nil:
		return said + ". Removed " + order.Under() + "."
	case len(s.ApprovedBy) == 0:
		return said + ". It has no approval that counts."
	}
	return said + ". Approved by " + audit.SafeLine(list(s.ApprovedBy)) + "."
}
