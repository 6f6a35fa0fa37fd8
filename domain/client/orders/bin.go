package orders

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// Clients see a destroy as finished once the guest is in the recycle bin: people have days to approve it, and no program
// waits that long. The task then never changes, whatever happens to the guest, like a task of the host.

// asShown returns a task as its client sees it.
func (d *Desk) asShown(ctx context.Context, t Task) Task {
	at, err := d.recycledAt(ctx, t)
	switch {
	case err != nil:
		return Task{Order: t.Order, Phase: Running} // as in task
	case at.IsZero():
		return t
	}
	t = Task{Order: t.Order, recycled: true}
	t.end(OK, at)
	return t
}

// recycledAt returns when an order has put its guest into the recycle bin; zero if it hasn't.
func (d *Desk) recycledAt(ctx context.Context, t Task) (time.Time, error) {
	o := t.Order
	if o.Intent.Class != op.GuestDestroy || o.Needless || t.untried {
		return time.Time{}, nil
	}
	d.mu.Lock()
	at, known := d.recycled[o.Nonce]
	d.mu.Unlock()
	if known {
		return at, nil
	}
	r, err := d.cfg.Requests.Get(ctx, request.Caller{Name: o.Client, ReadsAll: true}, o.Nonce)
	switch {
	case errors.Is(err, request.ErrNotFound):
		known = host.Succeeded(t.Exit) // under a standing order
	case err != nil:
		return at, err
	case r.SetAside == "":
		known = true
	default:
		stay, err := bin.LoadStay(ctx, d.cfg.Store, r.SetAside)
		if err != nil {
			return at, err
		}
		if known = stay.SetAside != nil; known {
			at = stay.SetAside.At
		}
		if known && at.Before(o.At) {
			at = o.At // it was there already
		}
	}
	if known {
		d.mu.Lock()
		defer d.mu.Unlock()
		if len(d.recycled) >= maxDone {
			clear(d.recycled)
		}
		d.recycled[o.Nonce] = at
	}
	return at, nil
}

// recycledLog is the log of a task that has put its guest into the recycle bin.
func (d *Desk) recycledLog(r request.Request) []string {
	return []string{
		fmt.Sprintf("the guest is in the recycle bin, and can be destroyed from %s on. Approve that, or keep the guest: %s", r.NotBefore.UTC().Format(time.DateOnly), d.cfg.Link(r.Nonce)),
		LastLine(OK),
	}
}

// stillTaken returns an error if a client wants to create a guest with the VMID of one that it has put into the recycle bin.
// The host would answer "already exists". Some programs treat that as success, and would use the old guest as the new one.
func (d *Desk) stillTaken(ctx context.Context, o *client.Order) error {
	at, err := d.recycledAt(ctx, d.task(ctx, o))
	if at.IsZero() || err != nil {
		return asRequested(err)
	}
	seen, err := d.cfg.Host.ReadGuest(ctx, o.Intent.Target)
	switch {
	case err != nil:
		return unavailable("the guest that has the number can't be looked at: %v", err)
	case !seen.Found || !seen.Protection || client.GuestOf(seen).Compare(*o.Guest) != client.Same:
		return nil
	}
	r, err := d.cfg.Requests.Get(ctx, request.Caller{Name: o.Client, ReadsAll: true}, o.Nonce)
	if err != nil {
		return asRequested(err)
	}
	return refused("number %d isn't free: %s is in the recycle bin there, until %s at the earliest. Take another number, or have it destroyed: writ bin ls",
		o.Guest.VMID, seen.Name, r.NotBefore.UTC().Format(time.DateOnly))
}
