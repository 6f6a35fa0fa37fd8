package status

import (
	"context"
	"slices"

	"github.com/writ-pve/writ/domain/bin"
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

// A removalOrder is the newest order of a stay in the recycle bin. The recycle bin's own ops only name the stay and their caller.
type removalOrder struct {
	Nonce       op.Nonce `json:"nonce"`
	RequestedBy string   `json:"requested_by"`
}

func noteRemoval(view *projections.Changes, n op.Nonce, made *request.Made) {
	d, err := request.ParseDocument(made.Document)
	if err == nil && d.SetAside != "" && !d.AtOnce {
		view.SetValue(removedBy+string(d.SetAside), removalOrder{n, d.RequestedBy})
	}
}

// linkRemoval adds its removal to the new row of one of the recycle bin's own ops.
func (r *row) linkRemoval(ctx context.Context, view *projections.Changes) error {
	if r.stay == "" {
		return nil
	}

	removal, err := projections.Row[removalOrder](ctx, view, removedBy+r.stay)
	r.ForOrder = removal.Nonce
	if r.Class == op.GuestSetAside {
		r.involve(removal.RequestedBy)
	}
	return err
}

// people returns everyone who was involved in the op. Names may repeat.
func (o *Op) people() []string {
	all := slices.Concat([]string{o.RequestedBy, o.AskedBy, o.VoidedBy}, o.Signers, o.Involved)
	return slices.DeleteFunc(all, func(name string) bool { return name == "" })
}
