package orders

import (
	"context"
	"errors"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// How many orders Noteworthy looks at. The host's page asks every few seconds.
const (
	mostOpen  = 50
	mostEnded = 10 // of each kind of end
)

// Noteworthy returns the newest tasks of all clients that are delayed, wait for approval, or have put a guest into the recycle
// bin. It only counts orders that match. The error is an *UnavailableError.
func (d *Desk) Noteworthy(ctx context.Context, match func(*client.Order) bool) ([]Task, error) {
	var tasks []Task
	for _, pending := range d.pendingCalls() {
		if len(tasks) < mostOpen && match(pending.order) {
			if _, p, _ := d.reread(ctx, pending.order); p.task.delayed {
				tasks = append(tasks, p.task)
			}
		}
	}

	for _, state := range []request.State{request.StateOpen, request.StateWithdrawn, request.StateSubmitted, request.StateExpired} {
		all, err := d.ordersInState(ctx, state, match)
		if err != nil {
			return nil, unavailable("%v", err)
		}
		for _, o := range all {
			if t := d.clientTask(ctx, o); t.recycled || t.Phase == Waiting {
				tasks = append(tasks, t)
			}
		}
	}
	return tasks, nil
}

// ordersInState returns the newest matching orders whose requests are in a state. It searches all open requests, but only the newest
// page of the others, for orders that involve the recycle bin.
func (d *Desk) ordersInState(ctx context.Context, state request.State, match func(*client.Order) bool) (all []*client.Order, _ error) {
	open, most := state == request.StateOpen, mostEnded
	if open {
		most = mostOpen
	}

	for q := (request.Query{State: state, Limit: request.MaxPage}); ; {
		page, next, err := d.cfg.Requests.Nonces(ctx, q)
		if err != nil {
			return nil, err
		}

		for _, n := range page {
			o, err := d.originOf(ctx, n)
			if err != nil {
				return nil, err
			}
			noteworthy := open || o.bin
			if o.order == nil || !noteworthy || !match(o.order) {
				continue
			}

			all = append(all, o.order)
			if len(all) == most {
				return all, nil
			}
		}

		q.After = next
		if next == "" || !open {
			return all, nil
		}
	}
}

// An origin is the order for which a request was made.
type origin struct {
	order *client.Order // nil if the request wasn't made through the gateway
	bin   bool          // the request is for the recycle bin
}

// originOf returns a request's origin. That never changes, because an order is recorded before its request.
func (d *Desk) originOf(ctx context.Context, n op.Nonce) (origin, error) {
	d.mu.Lock()
	o, known := d.origins[n]
	d.mu.Unlock()
	if known {
		return o, nil
	}

	r, err := request.Load(ctx, d.cfg.Store, n)
	_, corrupt := errors.AsType[*op.CorruptStreamError](err)
	missing := err == nil && r.State == ""
	if corrupt || missing {
		return o, nil
	}
	if err == nil {
		o.bin = r.Order.SetAside != "" && !r.Order.AtOnce
		err = d.cfg.Book.Read(ctx, r.Made.AskedBy, func(h *client.History) { o.order = h.Order(n) })
	}
	if err != nil {
		return o, err
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.origins) >= maxCached {
		clear(d.origins)
	}
	d.origins[n] = o
	return o, nil
}
