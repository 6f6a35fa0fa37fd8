package orders

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// recordWait is how long a call that stops a guest waits for the ledger.
const recordWait = 3 * time.Second

// Passes reports whether a call that stops, shuts down, reboots or resets a guest may go to the host without approval. If not,
// [Desk.Order] asks people, or says why it can't. The error is an *UnavailableError.
//
// The host can't make such a call conditional, so a guest could be replaced between this check and the call. Forward it at once.
func (d *Desk) Passes(ctx context.Context, by Caller, in op.Intent) (bool, error) {
	if !slices.Contains(gate.PowerClasses(), in.Class) {
		return false, nil
	}

	allowed, err := d.cfg.Service.WithoutApproval(ctx, in)
	switch {
	case err != nil:
		return false, unavailable("the guest can't be read: %v; nothing was done", err)
	case allowed && by.Page && !strings.Contains(by.AuthID, "!"):
		return true, nil // people see which guest they click on, but a token is always a tool's
	case !d.cfg.Engine.Leadership().Leads:
		return false, nil // only the leader knows what tools have just seen and made
	}

	// The rest needs the record, and so does an order. Without the ledger, callers must learn that soon.
	brief, cancel := context.WithTimeout(ctx, cmp.Or(d.cfg.Patience, recordWait))
	defer cancel()
	g, err := d.loadGuest(brief, in.Target.Owner())
	if err != nil || !allowed {
		return false, err
	}

	read := d.cfg.Service.PeekGuest
	if g.IsHeld() {
		read = d.cfg.Host.ReadGuest // its status shows whether people have kept it
	}
	seen, err := read(ctx, in.Target)
	if err != nil {
		return false, unavailable("the guest can't be read: %v; nothing was done", err)
	}
	by.Page = false
	if !seen.Found || seen.Node != in.Target.Node {
		return false, nil
	}

	ctx, cancel = context.WithTimeout(ctx, cmp.Or(d.cfg.Patience, recordWait))
	defer cancel()
	call := opCall{by: by, in: in, seen: seen, guest: new(client.GuestOf(seen))}
	if kept, err := d.isKeptFrom(ctx, call); kept || err != nil {
		return false, err
	}
	return d.surelyMeans(ctx, call)
}

// isKeptFrom reports whether a call's guest has a keep that people haven't lifted for its client.
func (d *Desk) isKeptFrom(ctx context.Context, call opCall) (bool, error) {
	keeps, err := d.keepsOf(ctx, call)
	if err != nil || len(keeps) == 0 {
		return len(keeps) > 0, err
	}
	lifted, err := d.cfg.Standing.LiftsKeeps(ctx, call.by.Client, keeps)
	return !lifted, err
}

// surelyMeans reports whether a tool means the guest that has the number now, and its call can't be a late one for another guest.
func (d *Desk) surelyMeans(ctx context.Context, call opCall) (bool, error) {
	var m client.Meaning
	now := d.cfg.Clock.Now()
	if err := d.cfg.Book.Read(ctx, call.by.Client, func(h *client.History) { m = h.Judge(*call.guest, now) }); err != nil {
		return false, unavailable("%v; nothing was done", err)
	}
	switch {
	case m.Unseen: // a script that only knows the number means the guest that has it, unless that guest is new
		made, err := d.cfg.Book.LastBegun(ctx, call.guest.VMID)
		if err != nil {
			return false, unavailable("%v; nothing was done", err)
		}
		if now.Sub(made) < gate.VMIDCooldown {
			return false, nil
		}
	case m.Verdict != client.Means:
		return false, nil
	}
	other, err := d.otherUse(ctx, call, "", *call.guest, m)
	return err == nil && (other == nil || !other.meant), err
}

// A FactReader reads what the policy's rules ask about a guest.
type FactReader struct {
	// Peek reads the guest's configuration alone: whether it exists, its node, its name and its tags.
	Peek   func(ctx context.Context, target op.Target) (op.Facts, error)
	PoolOf func(ctx context.Context, guest op.Guest) (string, error)
	All    func(ctx context.Context, target op.Target) (op.Facts, error)
}

// Passes reports whether the policy lets a call pass the gateway without approval. It only reads the facts that the rules need:
// people often stop a guest because a storage or a node hangs.
func (r FactReader) Passes(ctx context.Context, policy *gate.Policy, site gate.Site, in op.Intent) (bool, error) {
	if !policy.MayPass(in.Class) {
		return false, nil
	}
	if policy.PassesByVMID(site, in) {
		return true, nil
	}
	facts, err := r.Peek(ctx, in.Target)
	if err != nil {
		return false, err
	}
	needsPool, needsStorages := policy.MayPassWith(site, in, facts)
	if needsPool && !policy.Passes(site, in, facts) {
		if facts.Pool, err = r.PoolOf(ctx, *in.Target.Guest); err != nil {
			return false, err
		}
	}
	if needsStorages && !policy.Passes(site, in, facts) {
		if facts, err = r.All(ctx, in.Target); err != nil {
			return false, err
		}
	}
	return policy.Passes(site, in, facts), nil
}
