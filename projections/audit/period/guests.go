package period

import (
	"slices"

	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/audit/launch"
)

// followGuests collects an event for the stories. A report about all guests only needs the ends of those that a request has spared.
func (p *replay) followGuests(e audit.Observed) {
	isAttempt := e.Op != nil && e.Op.Started != nil
	if p.VMID != 0 || !isAttempt || (len(p.Declined) > 0 && launch.TakesGuest(e.Op.Started.Intent)) {
		p.guests.Observe(e)
	}
}

// tellStories says what became of the report's guests, and of those that were kept. It runs after the last event.
func (p *replay) tellStories() {
	for _, s := range p.guests.Stories() {
		if p.VMID != 0 && slices.ContainsFunc(s.Entries, func(e audit.StoryEntry) bool { return p.has(e.At) }) {
			p.Stories = append(p.Stories, s)
		}
		for _, id := range s.Orders {
			if i, found := p.declined[id]; found && s.IsGone() && p.VMID == 0 {
				p.Declined[i].Text += " The guest has been gone since " + when(s.GoneAt) + "."
			}
		}
	}
}

// Guests counts the different guests that had the report's VMID.
func (r *Report) Guests() int { return len(r.Stories) }
