package period

import (
	"fmt"
	"slices"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/audit/launch"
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
	row := p.rows[o.Nonce.Stream()]
	if row != nil && o.State == op.StateFailedClean && o.Started != nil {
		row.failedClaim = o.Started
	}
	if o.State == op.StateVoided {
		in := request.Streams{Op: *o, Call: p.calls[o.Nonce]}
		if row != nil {
			in.Op.Started = row.failedClaim
		}
		if a := p.requests[o.Nonce]; a != nil {
			in.Request = a.streams.Request
		}
		p.addNo(in.Decline())
	}
	if o.State != op.StateSucceeded {
		return
	}
	in := o.Started.Intent
	vmid := vmidOf(in.Target)
	p.nos[vmid] = slices.DeleteFunc(p.nos[vmid], func(no *request.No) bool {
		gone := in.Class == op.GuestDestroy && no.Intent.Class != op.BackupDelete // backups outlast their guest
		return gone || no.IsAbout(in, no.Guest)
	})
	if len(p.nos[vmid]) == 0 {
		delete(p.nos, vmid)
	}
}

// kept adds a keep, unless its caller has only taken back their own request.
func (p *replay) kept(w wait, e *bin.Kept) {
	if !bin.IsCaller(e.By) || w.newest == nil || w.newest.IsRequester(e.By) {
		return
	}
	doc := w.newest.Request.Order
	p.addNo(&request.No{Kept: true, By: e.By, At: e.At, Reason: e.Reason, Intent: doc.Intent(), Guest: bin.IdentityIn(doc)})
}

// addNo replaces the caller's earlier no to the same, but keeps its reason if the new one has none. It ignores nil.
func (p *replay) addNo(no *request.No) {
	if no == nil || !p.concerns(no.Intent) {
		return
	}
	vmid := vmidOf(no.Intent.Target)
	all := p.nos[vmid]
	switch i := slices.IndexFunc(all, func(old *request.No) bool { return old.By == no.By && old.IsAbout(no.Intent, no.Guest) }); {
	case i < 0:
		p.nos[vmid] = append(all, no)
	case no.Reason != request.NoReason || all[i].Reason == request.NoReason:
		all[i] = no
	}
}

// overruled returns an exception for each caller who said no to what is claimed, and hasn't approved it since.
func (p *replay) overruled(row *Operation, e audit.Observed) (all []Exception) {
	if e.Writ == nil {
		return nil
	}
	claim := e.Op.Started
	for _, no := range p.nos[row.VMID] {
		in, did := claim.Intent, "declined this"
		if no.Kept {
			did = "kept it"
		}
		if no.Kept && launch.TakesGuest(in) { // whichever op the guest was waiting for
			in = no.Intent
		}
		if !no.IsAbout(in, bin.IdentityIn(e.Writ.UnverifiedDocument())) || p.approvedSince(no, row, e) {
			continue
		}
		then := list(row.Approvers) + " approved it"
		if row.Order != nil {
			then = "It ran " + row.Order.Under()
		}
		said := fmt.Sprintf("%s %s on %s: “%s”. %s.", audit.SafeLine(no.By), did, when(no.At), text(no.Reason), then)
		all = append(all, Exception{Kind: Overruled, At: claim.At, Text: said, topic: no.By + did + no.Reason + then})
	}
	return all
}

// approvedSince reports whether the person who said a no has signed the claim afterwards. The record doesn't show when a file was signed.
func (p *replay) approvedSince(no *request.No, row *Operation, e audit.Observed) bool {
	signed := slices.ContainsFunc(e.Op.Started.Signers, func(s op.Signer) bool { return no.IsBy(s.Person) })
	if row.Order != nil {
		return signed && row.Order.Signed.After(no.At)
	}
	if a := p.requests[e.Op.Nonce]; a != nil {
		for _, approval := range slices.Backward(a.streams.Request.Approvals) {
			if no.IsBy(approval.Person) {
				return approval.At.After(no.At)
			}
		}
	}
	return signed
}
