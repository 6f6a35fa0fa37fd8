package period

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	words "github.com/writ-pve/writ/internal/text"
	"github.com/writ-pve/writ/projections/audit"
)

// A StandingOrder sums up the operations that a program ordered without individual approvals.
type StandingOrder struct {
	Approval

	Nonce, Client, Reason string
	Undo                  string // in words; empty if guests were destroyed at once
	Signed                time.Time
	Operations            []*Operation

	record gate.StandingRecord // without its uses
	voided *standing.Voided
}

// Under returns words such as "under alice's standing order".
func (o *StandingOrder) Under() string { return request.UnderOrderOf(o.Approvers) }

// A freeze stops all standing orders.
type freeze struct {
	began standing.Frozen
	ended *standing.Unfrozen // nil while it lasts
}

func (p *replay) standingEvent(rec *eventstore.Recorded) {
	switch rec.Type {
	case standing.TypeMade:
		decoded(rec.Data, p.standingMade)
	case standing.TypeUsed:
		order, _ := standing.OrderOfStream(string(rec.Stream))
		decoded(rec.Data, func(e standing.Used) { p.standingUsed(order, e) })
	case standing.TypeVoided:
		decoded(rec.Data, func(e standing.Voided) {
			if o := p.orders[e.Order]; o != nil && p.before(e.At) {
				o.voided, o.record.Voided = &e, "by "+e.By
			}
		})
	case standing.TypeFrozen:
		decoded(rec.Data, func(e standing.Frozen) { p.freezes = append(p.freezes, freeze{began: e}) })
	case standing.TypeUnfrozen:
		decoded(rec.Data, p.endFreezes)
	}
}

func (p *replay) standingMade(e standing.Made) {
	u, err := signedop.ParseStandingOrder(e.Envelope)
	if err != nil {
		return
	}
	doc := u.Unverified()
	newKeys := p.newAmong(e.Signers, e.At, nil)
	p.orders[e.Order] = &StandingOrder{
		Approval: approvalOf(p.requesterNamed(doc.RequestedBy), e.Signers, newKeys, doc.Role, e.PolicySerial),
		Nonce:    short(e.Order), Client: audit.SafeLine(doc.Client), Reason: text(doc.Reason), Signed: e.At,
		record: gate.StandingRecord{Order: u},
	}
	if doc.Undo != "" {
		p.orders[e.Order].Undo = words.DurationInWords(doc.UndoTime())
	}
}

func (p *replay) standingUsed(order op.Nonce, e standing.Used) {
	if o := p.orders[order]; o != nil && o.Undo != "" {
		p.removals[e.Nonce], _ = e.ForGate(order) // the audit reports an error
	}
}

// listStandingOrders lists the standing orders that were valid or used in the period. Their terms can name other guests.
func (p *replay) listStandingOrders() {
	for _, o := range p.orders {
		terms := o.record.Order.Unverified()
		wasValid := p.before(o.Signed) && terms.ExpiresAt.After(p.From) && (o.voided == nil || o.voided.At.After(p.From))
		if p.VMID != 0 || (len(o.Operations) == 0 && !wasValid) {
			continue
		}
		said := fmt.Sprintf("%s. Requested by %s: “%s”.", text(gate.TermsText(terms)), o.Requester, o.Reason)
		if o.voided != nil {
			said += fmt.Sprintf(" Voided by %s on %s.", audit.SafeLine(o.voided.By), when(o.voided.At))
		}
		title := fmt.Sprintf("%s signed standing order %s as %s", list(o.Approvers), o.Nonce, o.Role)
		p.Standing = append(p.Standing, Note{At: o.Signed, Title: title, Text: said})
	}
	slices.SortFunc(p.Standing, func(a, b Note) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Title, b.Title)) })
}

// endFreezes ends all active freezes, because a second freeze replaces the first.
func (p *replay) endFreezes(e standing.Unfrozen) {
	for i := len(p.freezes) - 1; i >= 0 && p.freezes[i].ended == nil; i-- {
		p.freezes[i].ended = &e
	}
}

// listFreezes lists the freezes that overlap the period. It runs after the last event.
func (p *replay) listFreezes() {
	for _, f := range p.freezes {
		endedEarlier := f.ended != nil && f.ended.At.Before(p.From)
		if endedEarlier || !p.before(f.began.At) {
			continue
		}
		said := "The record shows no end of the freeze."
		if f.ended != nil {
			by := approvalOf(requester{}, f.ended.Signers, nil, "", 0)
			said = fmt.Sprintf("The freeze ended on %s, approved by %s.", when(f.ended.At), list(by.Approvers))
			if name := f.ended.ClaimedRequester(); name != "" {
				said += fmt.Sprintf(" That %s asked for it is only the signer's word.", audit.SafeLine(name))
			}
		}
		if p.VMID == 0 { // the reason can name other guests
			said = fmt.Sprintf("Reason: “%s”. %s", text(f.began.Reason), said)
		}
		title := audit.SafeLine(f.began.By) + " froze all standing orders"
		p.Freezes = append(p.Freezes, Note{At: f.began.At, Title: title, Text: said})
	}
}
