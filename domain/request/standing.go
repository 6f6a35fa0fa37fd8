package request

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/bin/keeper"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A removal under a standing order with undo is a request like any other, whose approval is its counted use. It takes no
// signatures. The use is recorded first, so every such request has one.

// A Removal is the draft of a request that puts a guest into the recycle bin.
type Removal struct {
	Document signedop.Document // as people would sign it
	Seen     op.Observed
	Facts    op.Facts
	Policy   *gate.Policy
	Keep     *bin.Keep // the guest's newest; nil if it was never kept
}

// A Coverage says whether a standing order covers a removal.
type Coverage struct {
	Document signedop.Document // that was counted
	Undo     time.Duration     // of the standing order
	WhyNot   string            // if it is set, nothing was counted, and people are asked
}

// A Cover counts a removal under a standing order with undo, if one covers it. A repeated call counts it once. Its errors are
// temporary.
type Cover func(ctx context.Context, r Removal) (Coverage, error)

// isStanding reports whether the request is under a standing order.
func (h History) isStanding() bool { return h.Order.StandingOrder != "" }

// lacksApproval reports whether neither a person nor a standing order has approved the request.
func (h History) lacksApproval() bool { return len(h.Approvals) == 0 && !h.isStanding() }

// cover turns a draft into a removal under a standing order, or returns why people are asked.
func (d *Desk) cover(ctx context.Context, p *gate.Policy, cover Cover, r *draftRequest) (whyNot string, _ error) {
	var c Coverage
	switch g := r.wait.guest; {
	case r.doc.SetAside == "":
		c.WhyNot = "No standing order with undo covers this, because the policy doesn't put the guest into the recycle bin"
	case g.State.Active():
		c.WhyNot = "No standing order covers this, because " + g.WaitText()
	default:
		var err error
		keep := bin.Covering(g.Keeps, bin.IdentityOf(r.seen))
		if c, err = cover(ctx, Removal{Document: r.doc, Seen: r.seen, Facts: r.facts, Policy: p, Keep: keep}); err != nil {
			return "", unavailable("%v", err)
		}
	}
	if c.WhyNot != "" {
		return c.WhyNot, nil
	}
	r.doc = c.Document
	r.wait.drafted.Terms = keeper.TermsOf(p, c.Document, r.facts, c.Undo) // its role can demand another backup than the draft's
	r.wait.drafted.UndoSeconds = int64(c.Undo / time.Second)
	return "", nil
}

// standingRecord reads the standing order of a request.
func (rd *Reader) standingRecord(ctx context.Context, order op.Nonce) (gate.StandingRecord, error) {
	r, err := rd.cfg.StandingOrders.Record(ctx, order)
	if err != nil {
		return r, unavailable("its standing order can't be read: %v", journal.Redact(order, err))
	}
	return r, nil
}

// wakeVoided wakes the guests whose standing orders were voided, so that they are stranded at once.
func (d *Desk) wakeVoided(ctx context.Context) {
	guests := make(map[op.Nonce][]*cacheEntry)
	d.mu.Lock()
	for _, entry := range d.cache {
		if entry.standingOrder != "" && !entry.ended {
			guests[entry.standingOrder] = append(guests[entry.standingOrder], entry)
		}
	}
	d.mu.Unlock()
	for _, order := range slices.Sorted(maps.Keys(guests)) {
		if r, err := d.standingRecord(ctx, order); err != nil || r.Voided == "" {
			continue // the next call tries again
		}
		d.mu.Lock()
		for _, entry := range guests[order] {
			entry.standingOrder = ""
			d.keeper.Wake(bin.GuestStream(entry.owner))
		}
		d.mu.Unlock()
	}
}

// UnderStandingOrder returns words such as "under alice's standing order"; empty if the request is not under one.
func (r Request) UnderStandingOrder() string {
	if r.StandingOrder == "" {
		return ""
	}
	return UnderOrderOf(r.StandingSigners)
}

// UnderOrderOf returns words such as "under alice's standing order". Its signers have not approved the single operation.
func UnderOrderOf(signers []string) string {
	switch n := len(signers); n {
	case 0:
		return "under a standing order"
	case 1:
		return "under " + signers[0] + "'s standing order"
	default:
		return "under " + strings.Join(signers[:n-1], ", ") + " and " + signers[n-1] + "'s standing order"
	}
}

// isFinal reports whether a refusal by the gate ends a request. Under a standing order, no further signature can replace a
// revoked key, and a freeze passes.
func (h History) isFinal(a job.Answer) bool {
	switch {
	case a.Outcome != job.RefusedByGate:
		return false
	case h.isStanding():
		return a.Reason != gate.StandingFrozen && a.Reason != gate.NotYetValid && a.Reason != gate.Expired
	}
	return !isTemporary(a.Reason)
}

// withoutLifted returns a guest's keeps without those that a request's standing order lifts.
func (d *Desk) withoutLifted(ctx context.Context, h History, keeps []bin.Keep) ([]bin.Keep, error) {
	if len(keeps) == 0 {
		return nil, nil
	}
	record, err := d.standingRecord(ctx, h.Order.StandingOrder)
	if err != nil || record.Order == nil {
		return keeps, err
	}
	guest, err := h.Order.IdentityExpected()
	if err != nil {
		return nil, err
	}
	return bin.NotLifted(ctx, d.cfg.Store, keeps, record.Order.Unverified(), guest)
}

// asRequested returns the request's document without its standing order, so that only later keeps bar it.
func (h History) asRequested() signedop.Document {
	doc := h.Order
	doc.StandingOrder = ""
	return doc
}

// actsFor reports whether a removal under a standing order came from a person's own login or token on the host.
func (h History) actsFor(person string) bool {
	user, _, _ := strings.Cut(h.Made.AskedBy, "!")
	return h.isStanding() && isHostUser(user) && IsHostUserOf(user, person)
}
