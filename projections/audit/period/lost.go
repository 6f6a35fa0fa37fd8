package period

import (
	"maps"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/audit/launch"
)

// This file reports the orders that may have run in a history that the ledger has lost.

const mayHaveRun = "It " + request.MayHaveRunText + ". " + request.HowToCheck + "."

// listDoubtful runs at a rollback that concerns the period. It lists the orders that may have run, even if they are older than that.
func (p *replay) listDoubtful(at time.Time) {
	for _, row := range p.rows {
		if !row.listed && p.rollbacks.MayHaveRun(row.timeline) {
			row.listed = true
			p.Operations = append(p.Operations, row)
		}
	}

	for _, n := range slices.Sorted(maps.Keys(p.requests)) {
		a := p.requests[n]
		if a.streams.Op.Attempt == 0 && !a.doubted && p.rollbacks.MayHaveRun(a.streams.Timeline()) {
			a.doubted = true
			p.listDoubtfulRequest(a, at)
		}
	}
}

// listDoubtfulRequest adds an exception and a row of the CSV for a request that has no attempt on record.
func (p *replay) listDoubtfulRequest(a *asked, at time.Time) {
	doc := a.streams.Request.Order
	if !p.concerns(doc.Intent()) || launch.Benign(doc.Intent()) {
		return
	}

	row := describe(doc.Intent())
	row.Nonce, row.Name, row.Reason = short(doc.Nonce), audit.SafeLine(doc.Expect.Name), text(doc.Reason)
	row.Requester, row.Via, row.Requested = audit.SafeLine(a.by.name), a.via, a.made
	row.Began, row.first, row.last = at, p.number, p.number
	row.Outcome, row.Evidence = Unknown, mayHaveRun
	row.kind, row.Exceptions = OutcomeUnknown, []Kind{OutcomeUnknown}

	p.outside = append(p.outside, row)
	p.Exceptions = append(p.Exceptions, Exception{
		Kind: OutcomeUnknown, At: at, Title: row.What(), Text: mayHaveRun, Order: row.Nonce, marked: true,
	})
}

// followTimeline updates a row's timeline. The audit forgets an attempt after its end, so later events only add their time.
func (row *Operation) followTimeline(e audit.Observed) {
	t := &row.timeline
	switch o := e.Op; e.Event.Type {
	case op.TypeStarted:
		*t = request.Timeline{Nonce: o.Nonce, OrderedAt: o.Since}
		if e.Writ != nil {
			doc := e.Writ.UnverifiedDocument()
			t.NotBefore, t.ExpiresAt = doc.NotBefore, doc.ExpiresAt
		}
	case op.TypeLaunching:
		t.Announced = true
	case op.TypeSucceeded, op.TypeFailed:
		t.FailedAt, t.HasEffect = o.Since, o.State != op.StateFailedClean
	case op.TypeVoided:
		t.VoidAt(o.Since, o.Voided != nil && o.Voided.Epoch != 0)
	}
}

// withdrawDenials corrects the rows and notes that say that an order didn't run. It runs after the last event.
func (p *replay) withdrawDenials() {
	for _, row := range p.Operations {
		if row.Outcome == NoEffect && p.rollbacks.MayHaveRun(row.timeline) {
			row.Outcome, row.Evidence = Unknown, "the restored record shows no effect, but "+request.MayHaveRunDetail
		}
	}

	for i, t := range p.declinedTimelines {
		if p.rollbacks.MayHaveRun(t) {
			p.Declined[i].Text += " " + mayHaveRun
		}
	}
}
