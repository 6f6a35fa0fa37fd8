package status

import (
	"context"
	"slices"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections"
)

// An op's own stream doesn't name everyone who was involved in it. The view collects the others from its request, until the op has a row.

// maxInvolved protects against damaged streams.
const maxInvolved = 128

// parties are the people and programs of an op, besides its requester.
type parties struct {
	// AskedBy is the caller that made the request.
	AskedBy string         `json:"asked_by,omitempty"`
	Origin  request.Origin `json:"origin,omitzero"`
	// Involved are the other callers, approvers and settlers, of all attempts.
	Involved []string `json:"involved,omitempty"`
}

// involve adds a name, unless it is the service's own.
func (p *parties) involve(name string) {
	name = bin.CallerOrNone(name)
	if name != "" && len(p.Involved) < maxInvolved && !slices.Contains(p.Involved, name) {
		p.Involved = append(slices.Clip(p.Involved), name) // copies of a row share the array
	}
}

// involveSettlers adds the signers of a resolution, which may be nil.
func (p *parties) involveSettlers(r *op.Resolved) {
	if r == nil {
		return
	}
	for _, s := range r.Signers {
		p.involve(s.Person)
	}
}

// noteRequester keeps the caller of a new request. For a removal, it also keeps the requester: the op that puts the guest into the
// recycle bin only names the caller, and is the removal's only row while the guest waits.
func noteRequester(view *projections.Changes, n op.Nonce, made *request.Made) {
	view.SetValue(partiesOf+string(n), parties{AskedBy: made.AskedBy, Origin: made.Origin})

	d, err := request.ParseDocument(made.Document)
	if err == nil && d.SetAside != "" && !d.AtOnce {
		view.Set(removedBy+string(d.SetAside), []byte(d.RequestedBy))
	}
}

// noteApprover keeps who approved a request, and the caller that submitted the signature.
func noteApprover(ctx context.Context, view *projections.Changes, n op.Nonce, e eventstore.Recorded) error {
	var approved request.Approved
	if op.Unmarshal(e.Data, &approved) != nil {
		return nil //nolint:nilerr // the audit reports events that can't be read
	}
	p, err := projections.Row[parties](ctx, view, partiesOf+string(n))
	if err != nil {
		return err
	}

	p.involve(approved.Person)
	p.involve(approved.SubmittedBy)
	view.SetValue(partiesOf+string(n), p)
	return nil
}

// takeParties adds the parties of its request to a new row.
func (r *row) takeParties(ctx context.Context, view *projections.Changes) error {
	if r.marks != "" {
		requester, _, err := view.Get(ctx, removedBy+r.marks)
		r.involve(string(requester))
		return err
	}

	p, err := projections.Row[parties](ctx, view, partiesOf+r.Nonce)
	r.AskedBy, r.Origin = p.AskedBy, p.Origin
	for _, name := range p.Involved {
		r.involve(name)
	}
	return err
}

// people returns everyone who was involved in the op. Names may repeat.
func (o *Op) people() []string {
	all := slices.Concat([]string{o.RequestedBy, o.AskedBy, o.VoidedBy}, o.Signers, o.Involved)
	return slices.DeleteFunc(all, func(name string) bool { return name == "" })
}
