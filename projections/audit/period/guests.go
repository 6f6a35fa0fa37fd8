package period

import (
	"slices"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/audit/launch"
)

// followGuests collects an event for the stories. A report about all guests only needs the ends of those that a request has spared,
// so it follows a guest from its first request until its destroy.
func (p *replay) followGuests(e audit.Observed) {
	if p.VMID != 0 {
		p.guests.Observe(e)
		return
	}
	isAttempt := e.Op != nil && e.Op.Started != nil
	if isAttempt && !launch.TakesGuest(e.Op.Started.Intent) {
		return
	}
	f, found := e.GuestFact()
	if !found || f.VMID == 0 || (p.requested[f.VMID] == nil && (f.Type != request.TypeMade || !p.before(f.At))) {
		return
	}
	p.requested[f.VMID] = append(p.requested[f.VMID], f)
	if isAttempt && f.Type == op.TypeSucceeded && e.Op.Started.Class == op.GuestDestroy {
		p.noteGone(f.VMID, f.Order)
	}
}

// noteGone ends the stories of a VMID, and notes for each order but the destroy since when its guest has been gone.
func (p *replay) noteGone(vmid int, destroy op.Nonce) {
	record := audit.NewGuestRecord("")
	for _, f := range p.requested[vmid] {
		record.Add(f)
	}
	delete(p.requested, vmid)
	for _, s := range record.Stories() {
		for _, id := range s.Orders {
			if s.IsGone() && id != short(destroy) {
				p.goneAt[id] = s.GoneAt
			}
		}
	}
}

// tellStories says what became of the report's guests, and of those that were kept. It runs after the last event.
func (p *replay) tellStories() {
	for _, s := range p.guests.Stories() {
		if slices.ContainsFunc(s.Entries, func(e audit.StoryEntry) bool { return p.has(e.At) }) {
			p.Stories = append(p.Stories, s)
		}
	}
	for vmid := range p.requested {
		p.noteGone(vmid, "")
	}
	for id, i := range p.declined {
		if at, gone := p.goneAt[id]; gone {
			p.Declined[i].Text += " The guest was gone by " + when(at) + "."
		}
	}
}

// Guests counts the different guests that had the report's VMID.
func (r *Report) Guests() int { return len(r.Stories) }
