package period

import (
	"fmt"
	"strings"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/audit"
)

// An objectable is what the report must remember of an order to judge a late no, which doesn't say who ordered what.
type objectable struct {
	call     *client.Order
	request  *request.History // without its plan and approvals
	envelope []byte           // only without a request
	state    op.State
}

// maxSuccesses is how many ops stay objectable after their success. A no that races with a success is recorded right after it.
const maxSuccesses = 1000

// followObjectable remembers an op's order for as long as a late no can follow.
func (p *replay) followObjectable(o *op.Op) {
	known := p.objectable[o.Nonce]
	if known == nil {
		known = p.newObjectable(o)
		p.objectable[o.Nonce] = known
	}
	known.state = o.State

	if o.State == op.StateSucceeded {
		p.successes = append(p.successes, o.Nonce)
	}
	if len(p.successes) > maxSuccesses {
		delete(p.objectable, p.successes[0])
		p.successes = p.successes[1:]
	}
}

func (p *replay) newObjectable(o *op.Op) *objectable {
	if a := p.requests[o.Nonce]; a != nil && a.streams.Request.Made != nil {
		made := *a.streams.Request.Made
		made.Document, made.Plan = nil, op.Plan{}
		return &objectable{request: &request.History{Made: &made, Order: a.streams.Request.Order}}
	}
	if o.Started != nil {
		return &objectable{envelope: o.Started.Envelope}
	}
	return &objectable{call: p.calls[o.Nonce]}
}

func (o *objectable) streams() *request.Streams {
	in := &request.Streams{Call: o.call}
	if o.request != nil {
		in.Request = *o.request
	}
	if o.envelope != nil {
		in.Op.Started = &op.Started{Envelope: o.envelope}
	}
	return in
}

// declinedLate adds the objection in a late no.
func (p *replay) declinedLate(e op.LateNo) {
	order := p.objectable[e.Nonce]
	if order == nil {
		return
	}
	no := order.streams().LateDecline(e)
	if no == nil {
		return
	}

	hasSucceeded := order.state == op.StateSucceeded
	if !hasSucceeded {
		p.addNo(no)
	}

	row := p.rows[e.Nonce.Stream()]
	if row != nil && (order.state.InFlight() || hasSucceeded || e.At.Before(row.Ended)) {
		row.duringAttempt = append(row.duringAttempt, no)
	}
}

// lateNoes returns the objections during an attempt that took effect.
func (row *Operation) lateNoes() []*request.No {
	if row.Outcome != Done && row.Outcome != Partial {
		return nil
	}
	return row.duringAttempt
}

// lateNoText says who has objected too late, and why.
func (row *Operation) lateNoText() string {
	var each []string
	for _, no := range row.lateNoes() {
		each = append(each, fmt.Sprintf("%s: “%s”", audit.SafeLine(no.By), text(no.Reason)))
	}
	return strings.Join(each, "; ")
}
