package orders

import (
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
)

// A tool that finds a kept guest again repeats the mistake for which it was kept. So from then on, only people decide about the
// guest and its volumes. The engine enforces that for ops. The desk asks people instead of letting those ops fail.

// Kept returns a warning if a guest was kept, or "".
func (d *Desk) Kept(ctx context.Context, seen op.Observed) (string, error) {
	if !seen.Found {
		return "", nil
	}
	g, err := d.loadGuest(ctx, seen.VMID)
	if err == nil {
		g, err = d.withKeepOnHost(ctx, g, seen)
	}
	return whyKept(bin.Covering(g.Keeps, bin.IdentityOf(seen))), err
}

// keepOf returns the newest keep of a call's guest, its volume or the volume's owner; nil if there is none.
func (d *Desk) keepOf(ctx context.Context, w opCall) (*bin.Keep, error) {
	target := w.in.Target
	if target.Owner() == 0 {
		return nil, nil //nolint:nilnil // there is none
	}
	g, err := d.loadGuest(ctx, target.Owner())
	if err != nil {
		return nil, err
	}
	if target.Guest != nil {
		return d.keepCovering(ctx, w.by.Client, g, w.seen)
	}
	volume, err := bin.Load(ctx, d.cfg.Store, bin.StreamOf(target))
	if err != nil {
		return nil, unavailable("the volume's record can't be read: %v; nothing was done", err)
	}
	k := bin.Covering(volume.Keeps, bin.Identity{})
	if len(g.Keeps) == 0 && !g.InBin() {
		return k, nil
	}
	var owner op.Observed
	at, found, err := d.cfg.Host.FindGuest(ctx, target.Owner())
	if err == nil && found {
		owner, err = d.cfg.Host.ReadGuest(ctx, at)
	}
	if err != nil {
		return nil, unavailable("guest %d can't be read: %v; nothing was done", target.Owner(), err)
	}
	of, err := d.keepCovering(ctx, w.by.Client, g, owner)
	if of != nil && (k == nil || of.At.After(k.At)) {
		k = of
	}
	return k, err
}

// keepCovering returns the newest keep of a guest. A client can give its own guest another identity, but its record shows that it
// has had the guest since before the keep.
func (d *Desk) keepCovering(ctx context.Context, name string, g bin.Guest, seen op.Observed) (*bin.Keep, error) {
	g, err := d.withKeepOnHost(ctx, g, seen)
	if err != nil {
		return nil, err
	}
	k := bin.Covering(g.Keeps, bin.IdentityOf(seen))
	if k != nil || len(g.Keeps) == 0 || !seen.Found {
		return k, nil
	}
	newest := g.Keeps[len(g.Keeps)-1]
	if err := d.cfg.Book.Read(ctx, name, func(h *client.History) {
		if own := h.Judge(client.GuestOf(seen), d.cfg.Clock.Now()).Own; own != nil && own.At.Before(newest.At) {
			k = &newest
		}
	}); err != nil {
		return nil, unavailable("%v; nothing was done", err)
	}
	return k, nil
}

// withKeepOnHost has it recorded if people have removed the protection of a guest in the recycle bin, which keeps the guest.
func (d *Desk) withKeepOnHost(ctx context.Context, g bin.Guest, seen op.Observed) (bin.Guest, error) {
	if !g.KeepPending(seen, false) || g.State == bin.StateDestroying { // then writ has removed it
		return g, nil
	}
	failed := d.cfg.Requests.Refresh(ctx, seen.VMID)
	g, err := d.loadGuest(ctx, seen.VMID)
	if err == nil && g.KeepPending(seen, false) {
		err = unavailable("people have kept guest %d, and that isn't on record yet (%v); nothing was done", seen.VMID, failed)
	}
	return g, err
}

// repeatsDestroyOfKept reports whether a tool repeats a destroy from before the guest's keep, unless it kept the guest itself.
func (w opCall) repeatsDestroyOfKept(before Task) bool {
	if w.kept == nil || w.kept.By == w.by.Client || w.by.Page || w.in.Class != op.GuestDestroy {
		return false
	}
	return before.Order.At.Before(w.kept.At) && !before.untried && before.Phase != Running
}

// refusalByKeep returns the answer to such a tool, or "" once people can be asked again.
func refusalByKeep(k *bin.Keep, now time.Time) string {
	switch {
	case !now.Before(k.At.Add(rememberRefusal)):
		return ""
	case bin.IsCaller(k.By):
		return withReason("refused by "+k.By, k.Reason)
	}
	return withReason("refused by writ", k.Reason)
}

// whyKept tells people why they are asked; "" without a keep.
func whyKept(k *bin.Keep) string {
	if k == nil {
		return ""
	}
	name, by := k.Identity.Name, ""
	if name == "" {
		name = "it"
	}
	if bin.IsCaller(k.By) {
		by = " by " + personOf(k.By)
	}
	return withReason(fmt.Sprintf("CAREFUL: no standing order covers this, because %s was kept%s on %s", name, by, date(k.At)), k.Reason)
}
