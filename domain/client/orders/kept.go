package orders

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
)

// A tool that finds a kept guest again repeats the mistake for which it was kept. So from then on, only people decide about the
// guest and its volumes. The engine enforces that for ops. The desk asks people instead of letting those ops fail.

// Kept returns a warning if a guest was kept, or "".
func (d *Desk) Kept(ctx context.Context, seen op.Observed) (string, error) {
	if !seen.Found {
		return "", nil
	}
	g, err := d.guest(ctx, seen.VMID)
	return whyKept(bin.Covering(g.Keeps, bin.IdentityOf(seen))), err
}

// keepOf returns the newest keep of a wish's guest, its volume or the volume's owner; nil if there is none.
func (d *Desk) keepOf(ctx context.Context, w wish) (*bin.Keep, error) {
	target := w.in.Target
	if target.Owner() == 0 {
		return nil, nil //nolint:nilnil // there is none
	}
	g, err := d.guest(ctx, target.Owner())
	if err != nil || target.Guest != nil {
		return bin.Covering(g.Keeps, bin.IdentityOf(w.seen)), err
	}
	volume, err := bin.Load(ctx, d.cfg.Store, bin.StreamOf(target))
	if err != nil {
		return nil, unavailable("the volume's record can't be read: %v; nothing was done", err)
	}
	k := bin.Covering(volume.Keeps, bin.Identity{})
	if len(g.Keeps) == 0 {
		return k, nil
	}
	var owner op.Observed
	at, found, err := d.cfg.Host.FindGuest(ctx, target.Owner())
	if err == nil && found {
		owner, err = d.cfg.Host.ReadGuest(ctx, at)
	}
	if err != nil {
		return nil, unavailable("guest %d can't be looked at: %v; nothing was done", target.Owner(), err)
	}
	if of := bin.Covering(g.Keeps, bin.IdentityOf(owner)); of != nil && (k == nil || of.At.After(k.At)) {
		k = of
	}
	return k, nil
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
	return fmt.Sprintf("CAREFUL: %s was kept%s on %s, so no standing order covers this (%s)", name, by, date(k.At), k.Reason)
}
