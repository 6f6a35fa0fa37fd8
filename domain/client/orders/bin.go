package orders

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/bin"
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
	case r.SetAside == "" || r.AtOnce:
		known = true
	default:
		stay, err := bin.LoadStay(ctx, d.cfg.Store, r.SetAside)
		if err != nil {
			return at, err
		}
		g, err := d.guest(ctx, o.Intent.Target.Owner())
		if err != nil {
			return at, err
		}
		// The guest's stream hides it from its tool, and records the marks a moment after the stay does.
		entering := g.Order.SetAside == r.SetAside && g.State == bin.StateEntering && !g.Removed()
		if known = stay.SetAside != nil && !entering; known {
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

// recycledLog is the log of a task that has put its guest into the recycle bin. It shows the guest's present state.
func (d *Desk) recycledLog(ctx context.Context, r request.Request) ([]string, error) {
	g, err := d.guest(ctx, r.Plan.Target.Owner())
	if err == nil && g.Order.SetAside == r.SetAside && g.Request != r.Nonce {
		r, err = d.cfg.Requests.Get(ctx, request.Caller{Name: r.AskedBy, ReadsAll: true}, g.Request)
	}
	if err != nil {
		return nil, err
	}
	var line string
	switch w, link := r.Wait, d.cfg.Link(r.Nonce); {
	case w == nil:
		line = "the guest went into the recycle bin, and has left it since"
	case w.State == bin.StateWaiting && r.Missing != "":
		line = fmt.Sprintf("the guest is in the recycle bin, and can be destroyed from %s on. Approve that, or keep the guest: %s", date(r.RunsAt), link)
	default:
		line = "the guest went into the recycle bin, and is " + stateOf(r)
	}
	return []string{line, LastLine(OK)}, nil
}

// stateOf describes the recorded state of a request's guest.
func stateOf(r request.Request) string {
	state := string(r.Wait.State)
	switch r.Wait.State { //nolint:exhaustive // the others need no more words
	case bin.StateWaiting:
		state += " until " + date(r.RunsAt) + " at the earliest"
	case bin.StateDestroying:
		state = "being destroyed"
	}
	if r.Wait.Why != "" {
		state += " (" + r.Wait.Why + ")"
	}
	return state
}

func date(t time.Time) string { return t.UTC().Format(time.DateOnly) }

// guest reads the stream of the guests that have had a VMID.
func (d *Desk) guest(ctx context.Context, vmid int) (bin.Guest, error) {
	g, err := bin.Load(ctx, d.cfg.Store, bin.GuestStream(vmid))
	if err != nil {
		return g, unavailable("the record of guest %d can't be read: %v; nothing was done", vmid, err)
	}
	return g, nil
}

// HasRemoved reports whether a client has put a guest into the recycle bin, and people haven't kept it.
func (d *Desk) HasRemoved(ctx context.Context, name string, vmid int) (bool, error) {
	g, err := d.guest(ctx, vmid)
	if err != nil || !g.Removed() || g.RemovedBy != name {
		return false, err
	}
	seen, err := d.cfg.Host.ReadGuest(ctx, g.Order.Target)
	return err == nil && isStill(g, seen), err
}

// isStill reports whether the host agrees that a guest is in the recycle bin. The stream learns of changes up to a minute later.
func isStill(g bin.Guest, seen op.Observed) bool {
	return seen.Found && seen.Protection && seen.Status != "running" && !g.Order.Identity.Other(bin.IdentityOf(seen))
}
