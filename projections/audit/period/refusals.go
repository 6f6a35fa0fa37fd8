package period

import (
	"cmp"
	"slices"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/projections/audit"
)

// maxRefusalGroups bounds the memory and the page, however many callers there are.
const maxRefusalGroups = 100

// Refusals sums up the refused writs of a report. They are no exceptions, and don't appear in the CSV.
type Refusals struct {
	audit.RefusedWrits

	Total     int
	Ungrouped int // those for which Groups has no room

	groups []RefusalGroup
}

// A RefusalGroup counts the refusals with one reason and caller.
type RefusalGroup struct {
	Reason string
	Caller string // empty if it isn't on record
	Count  int
}

// Groups returns the largest group first.
func (r Refusals) Groups() []RefusalGroup {
	return slices.SortedFunc(slices.Values(r.groups), func(a, b RefusalGroup) int {
		return cmp.Or(cmp.Compare(b.Count, a.Count), cmp.Compare(a.Reason, b.Reason), cmp.Compare(a.Caller, b.Caller))
	})
}

// gateEvent collects a refusal. A count belongs to the period in which it ended, as in the list of refusals.
func (p *replay) gateEvent(rec *eventstore.Recorded) {
	row, found := audit.RefusedWritIn(rec)
	switch {
	case !found:
	case p.has(row.At) && (p.VMID == 0 || p.VMID == row.Claimed.VMID):
		p.Refusals.note(row)
	case row.Count > 0 && !row.At.Before(p.From) && p.before(row.From):
		p.Refusals.Incomplete = audit.CountsMayHide
	}
}

func (r *Refusals) note(row audit.RefusedWrit) {
	row.Detail = "" // it can describe another guest's op
	r.Add(row)

	if row.ByReason == nil {
		r.count(row.Reason, row.Caller, 1)
	}
	for reason, n := range row.ByReason {
		r.count(reason, "", n)
	}
}

func (r *Refusals) count(reason, caller string, n int) {
	r.Total += n

	i := slices.IndexFunc(r.groups, func(g RefusalGroup) bool { return g.Reason == reason && g.Caller == caller })
	switch {
	case i >= 0:
		r.groups[i].Count += n
	case len(r.groups) < maxRefusalGroups:
		r.groups = append(r.groups, RefusalGroup{Reason: reason, Caller: caller, Count: n})
	default:
		r.Ungrouped += n
	}
}
