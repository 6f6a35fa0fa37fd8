package period

import (
	"fmt"
	"slices"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit"
)

// callOrdered remembers a call at the gateway until it has a request or an op. The void of a call doesn't say what it was for.
func (p *replay) callOrdered(e client.Ordered) {
	if !e.Needless {
		p.calls[e.Nonce] = &client.Order{Ordered: e}
	}
}

// followNos adds the no in an op's event. It forgets those that an op has carried out anyway, or whose target is gone.
func (p *replay) followNos(o *op.Op) {
	defer delete(p.calls, o.Nonce)
	p.followObjectable(o)

	if o.State == op.StateVoided {
		in := p.objectable[o.Nonce].streams()
		in.Op.Voided = o.Voided
		p.addNo(in.Decline())
	}

	if o.State != op.StateSucceeded {
		return
	}
	in := o.Started.Intent
	vmid := vmidOf(in.Target)
	p.nos[vmid] = slices.DeleteFunc(p.nos[vmid], func(no *request.No) bool { return no.EndsWith(in) })
	if len(p.nos[vmid]) == 0 {
		delete(p.nos, vmid)
	}
}

// addNo ignores nil.
func (p *replay) addNo(no *request.No) {
	if no != nil && p.concerns(no.Intent) {
		vmid := vmidOf(no.Intent.Target)
		p.nos[vmid] = append(p.nos[vmid], no)
	}
}

// overruled returns an exception for each objection to what is claimed.
func (p *replay) overruled(row *Operation, e audit.Observed) (all []Exception) {
	if e.Writ == nil {
		return nil
	}
	then := list(row.Approvers) + " approved it"
	if row.Order != nil {
		then = "It ran " + row.Order.Under()
	}
	for _, no := range p.objections(e.Writ.UnverifiedDocument(), p.requests[e.Op.Nonce], row.Approvers) {
		topic := fmt.Sprint(no.By, no.Kept, no.Reason, then)
		all = append(all, Exception{Kind: Overruled, At: e.Op.Started.At, Text: quoteNo(no) + " " + then + ".", topic: topic})
	}
	return all
}

// objections returns the objections of people who haven't approved the op since. The op's request, a, may be nil.
func (p *replay) objections(doc signedop.Document, a *asked, signers []string) []*request.No {
	order := p.orders[doc.StandingOrder]
	proposal := request.Proposal{Document: doc, Rotation: order != nil && order.record.Order.Unverified().IsRotation()}
	var approvals []*request.Approved
	if a != nil {
		proposal.RequestedAt, approvals = a.made, a.streams.Request.Approvals
	}
	approvedSince := func(no *request.No) bool {
		if order != nil {
			return slices.ContainsFunc(order.Approvers, no.IsBy) && order.Signed.After(no.At)
		}
		for _, approval := range slices.Backward(approvals) {
			if no.IsBy(approval.Person) {
				return approval.At.After(no.At)
			}
		}
		return slices.ContainsFunc(signers, no.IsBy) // the record doesn't show when a file was signed
	}
	return proposal.Objections(slices.DeleteFunc(slices.Clone(p.nos[vmidOf(doc.Target)]), approvedSince))
}

func quoteNo(no *request.No) string {
	did := "declined this"
	if no.Kept {
		did = "kept the guest"
	}
	return fmt.Sprintf("%s %s on %s: “%s”.", audit.SafeLine(no.By), did, when(no.At), text(no.Reason))
}
