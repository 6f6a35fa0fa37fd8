package orders

import (
	"context"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// An opCall is a client's call for an op, and what was read to decide on it.
type opCall struct {
	by    Caller
	in    op.Intent
	seen  op.Observed
	look  *host.Look    // that has read seen; optional
	guest *client.Guest // as it was found; nil if it is about none
	// needless means that the guest is already in the state that the call asks for.
	needless bool
	// obstacle is why the op can't run, according to the guest's configuration and status.
	obstacle error
	// kept is the newest keep of the guest, or of the volume's owner; nil if there is none.
	kept *bin.Keep
	// held is the wait from which the call would take data; nil if there is none.
	held *hold
	// doubt is only set while the call arrives.
	doubt doubt
	// askedAt is when people were asked to approve the same call, if they are still deciding or have refused it. Only standing
	// orders that were added later can let the call run.
	askedAt time.Time
	// declined means that people have declined the same call, or the stop before a destroy, so only they can let it run.
	declined bool
	// delayedSince is when the call arrived, if this is a later try.
	delayedSince time.Time
	// after is the order that has to stop the guest first; empty if there is none.
	after op.Nonce
	// refusal is why people are not asked again yet; empty: they can be.
	refusal op.Obstacle
	// owners holds the reads that the call shares with the rest of its prune while it arrives; otherwise nil. See ownerFor.
	owners *sync.Map
}

// readCall reads what the desk needs to decide on a new call: its guest, the guest's keep, and a wait that it would affect.
func (d *Desk) readCall(ctx context.Context, by Caller, in op.Intent) (call opCall, err error) {
	call = opCall{by: by, in: in}
	if in.Target.Guest != nil {
		if err := d.readGuest(ctx, &call); err != nil {
			return opCall{}, err
		}
		if err := d.checkGuestState(ctx, &call); err != nil {
			return opCall{}, err
		}
	}

	arriving := call // later decisions read the owner again
	if by.Shared != nil {
		by.Shared.owners.CompareAndSwap(nil, new(sync.Map))
		arriving.owners = by.Shared.owners.Load()
	}
	if call.kept, err = d.keepOf(ctx, arriving); err != nil {
		return opCall{}, err
	}
	if call.held, err = d.holdOn(ctx, arriving); err != nil {
		return opCall{}, err
	}
	return call, nil
}

// readGuest adds the guest to a call. It returns an error unless the guest is on the node that the call names.
func (d *Desk) readGuest(ctx context.Context, call *opCall) error {
	target := call.in.Target
	call.look = &host.Look{Began: d.cfg.Clock.Now()}

	seen, err := d.cfg.Host.ReadGuest(host.WithLook(ctx, call.look), target)
	switch {
	case err != nil:
		return unavailable("the guest can't be read: %v; nothing was done", err)
	case !seen.Found:
		// The call may arrive a second time, when the next guest has the number.
		d.cfg.Book.See(ctx, client.Everybody, []client.Guest{{Type: target.Guest.Type, VMID: target.Guest.VMID}})
		return ErrNoGuest
	case seen.Node != target.Node:
		// The host would say that there is none, and tools would forget a guest that lives.
		return refused("guest %d is on node %s, not on %s: nothing was done", seen.VMID, seen.Node, target.Node)
	}

	call.seen = seen
	call.guest = new(client.GuestOf(seen))
	return nil
}

// checkGuestState notes whether the guest's state makes a call needless, or rules it out. It refuses some needless calls.
func (d *Desk) checkGuestState(ctx context.Context, call *opCall) error {
	stops := call.in.Class == op.GuestStop || call.in.Class == op.GuestShutdown
	call.needless = stops && call.seen.Status == "stopped"
	oneOfSeveral := call.by.Shared != nil

	switch {
	case call.needless && call.seen.Type == op.LXC:
		// The host returns this error for containers, but accepts the call for virtual machines.
		return refused("CT %d not running", call.seen.VMID)
	case call.needless && oneOfSeveral:
		return refused("it is not running")
	case !call.needless && !oneOfSeveral:
		call.obstacle = d.obstacleInConfig(ctx, *call) // for several guests, the task's log says which ones can't
	}
	return nil
}
