package period

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/audit"
)

// A wait is the newest wait of a guest. A stranded guest outlasts its requests, so the wait holds on to them.
type wait struct {
	guest  bin.Guest
	orders []*asked // oldest first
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
		w.orders = append(w.orders, a)
		if rec.Type == bin.TypeReplaced {
			a.earlierDay = day
		}
	}
	for _, a := range w.orders {
		a.streams.Guest, a.streams.Wait = w.guest, w.guest
	}
	if !w.guest.State.Active() {
		w.orders = nil
	}
	if p.waits[stream] = w; w.guest.State == bin.StateGone {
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
		s := request.StatusOf(in, nil, time.Time{})
		isLeaving := s.Outcome == request.OutcomeSucceeded || s.Outcome == request.OutcomeKept
		if !isLeaving && p.concerns(in.Request.Order.Intent()) {
			p.Waiting = append(p.Waiting, a.note(w.guest.OrderedAt, p.waitText(w.guest, s)))
		}
	}
	slices.SortStableFunc(p.Waiting, func(a, b Note) int { return a.At.Compare(b.At) })
}

func (p *replay) waitText(g bin.Guest, s request.Status) string {
	said := "Status: " + s.Word()
	if s.Phase == request.PhaseWaiting {
		said += ", at least until " + when(g.Day)
	} else if s.Why != "" && p.VMID == 0 { // the reason can name other guests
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
		return said + ". No one had approved it."
	}
	return said + ". Approved by " + audit.SafeLine(list(s.ApprovedBy)) + "."
}
