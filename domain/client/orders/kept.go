package orders

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/internal/text"
)

// A tool that finds a kept guest again repeats the mistake for which it was kept. So only people decide about the guest and its
// volumes, until they list it in a new standing order. The engine enforces that for ops. The desk asks people instead of letting
// those ops fail.

// KeepObstacle returns a warning if a guest was kept.
func (d *Desk) KeepObstacle(ctx context.Context, seen op.Observed) (op.Obstacle, error) {
	k, err := d.keepOfGuest(ctx, seen)
	return whyKept(k), err
}

// keepOfGuest returns the newest keep of a guest; nil if there is none.
func (d *Desk) keepOfGuest(ctx context.Context, seen op.Observed) (*bin.Keep, error) {
	if !seen.Found {
		return nil, nil //nolint:nilnil // there is none
	}
	g, err := d.loadGuest(ctx, seen.VMID)
	if err == nil {
		g, err = d.withKeepOnHost(ctx, g, seen)
	}
	return bin.Covering(g.Keeps, bin.IdentityOf(seen)), err
}

// keepOf returns the newest keep of a call's guest, its volume or the volume's owner; nil if there is none.
func (d *Desk) keepOf(ctx context.Context, call opCall) (*bin.Keep, error) {
	keeps, err := d.keepsOf(ctx, call)
	return newest(keeps), err
}

func newest(keeps []standing.Kept) *bin.Keep {
	if len(keeps) == 0 {
		return nil
	}
	k := slices.MaxFunc(keeps, func(a, b standing.Kept) int { return a.At.Compare(b.At) })
	return &k.Keep
}

// keepsOf returns the newest keep of a call's guest, or those of its volume and of the volume's owner.
func (d *Desk) keepsOf(ctx context.Context, call opCall) (keeps []standing.Kept, _ error) {
	target := call.in.Target
	if target.Owner() == 0 {
		return nil, nil
	}

	g, err := d.loadGuest(ctx, target.Owner())
	if err != nil {
		return nil, err
	}

	guest := call.seen
	if target.Guest == nil {
		volume, err := bin.Load(ctx, d.cfg.Store, bin.StreamOf(target))
		if err != nil {
			return nil, unavailable("the volume's record can't be read: %v; nothing was done", err)
		}
		if k := bin.Covering(volume.Keeps, bin.Identity{}); k != nil {
			keeps = append(keeps, standing.Kept{Keep: *k})
		}

		if len(g.Keeps) == 0 && !g.InBin() {
			return keeps, nil
		}
		if guest, err = d.ownerFor(ctx, call, target.Owner()); err != nil {
			return nil, err
		}
	}

	k, err := d.keepCovering(ctx, call.by.Client, g, guest)
	if k != nil {
		keeps = append(keeps, standing.Kept{Keep: *k, Guest: guest})
	}
	return keeps, err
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
	last := g.Keeps[len(g.Keeps)-1]
	if err := d.cfg.Book.Read(ctx, name, func(h *client.History) {
		if own := h.Judge(client.GuestOf(seen), d.cfg.Clock.Now()).Own; own != nil && own.At.Before(last.At) {
			k = &last
		}
	}); err != nil {
		return nil, unavailable("%v; nothing was done", err)
	}
	return k, nil
}

// withKeepOnHost records a keep if people have removed the protection of a guest in the recycle bin.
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
func (call opCall) repeatsDestroyOfKept(before Task) bool {
	keptByOthers := call.kept != nil && call.kept.By != call.by.Client
	toolDestroys := !call.by.Page && call.in.Class == op.GuestDestroy
	if !keptByOthers || !toolDestroys {
		return false
	}
	return before.Order.At.Before(call.kept.At) && !before.untried && before.Phase != Running
}

// isBarredByKeep reports whether an earlier order was open or approved when its guest was kept.
func (call opCall) isBarredByKeep(before Task, now time.Time) bool {
	if call.kept == nil || !before.Order.At.Before(call.kept.At) {
		return false
	}
	// The keep withdraws open requests. That only counts as a refusal by people if the request was for a destroy.
	endedSince := before.Phase == Ended && !before.EndAt.Before(call.kept.At) && call.in.Class != op.GuestDestroy
	return before.Phase == Waiting || now.Before(before.approved) || endedSince
}

// reasonOfKeep explains a refusal even if people gave no reason for their keep.
func reasonOfKeep(reason string) string {
	if reason == request.NoReason {
		return "the guest was kept"
	}
	return reason
}

// refusalByKeep returns the answer to such a tool, or no obstacle once people can be asked again.
func refusalByKeep(k *bin.Keep, now time.Time) op.Obstacle {
	switch {
	case !now.Before(k.At.Add(rememberRefusal)):
		return op.Obstacle{}
	case bin.IsCaller(k.By):
		return op.Because(withReason("refused by "+k.By, reasonOfKeep(k.Reason)))
	}
	return op.Because(withReason("refused by writ", k.Reason))
}

// whyKept tells people why they are asked; no obstacle without a keep.
func whyKept(k *bin.Keep) op.Obstacle {
	if k == nil {
		return op.Obstacle{}
	}
	return op.Because(careful + "no standing order covers this, because " + keepText(k))
}

// careful begins the warning in a request's reason. It is on record, and the log of a stop finds the warning by it.
const careful = "CAREFUL: "

// keepText says who kept a guest, when and why.
func keepText(k *bin.Keep) string {
	name, by := cmp.Or(k.Identity.Name, "it"), ""
	if bin.IsCaller(k.By) {
		by = " by " + personOf(k.By)
	}
	return withReason(fmt.Sprintf("%s was kept%s on %s", name, by, text.Minute(k.At)), k.Reason)
}

// maxKeepReason leaves room in a request's reason for how to lift the keep.
const maxKeepReason = 80

// whyNotLifted is whyKept with how to lift the keep. It returns no obstacle unless a keep is why no standing order covers the op.
func (d *Desk) whyNotLifted(ctx context.Context, a standing.ClientOp, notCovered error) op.Obstacle {
	k := newest(a.Keeps)
	if k == nil || !errors.Is(notCovered, standing.ErrKept) {
		return op.Obstacle{}
	}
	if slices.ContainsFunc(a.Keeps, func(k standing.Kept) bool { return !k.Guest.Found }) {
		return whyKept(k)
	}

	k.Reason = text.Shorten(k.Reason, maxKeepReason)
	var orders []op.Nonce
	if order := d.cfg.Standing.OrderToRenew(ctx, a); order != "" {
		orders = append(orders, order)
	}

	guest := a.Keeps[0].Guest
	return op.Becausef("%s. %s", whyKept(k), standing.HowToLift(orders, op.Guest{Type: guest.Type, VMID: guest.VMID}))
}

// whyStopWaits tells people that a keep holds a stop or reboot which the policy lets pass, and how to lift it. It returns no obstacle
// for other calls, or if that can't be checked.
func (d *Desk) whyStopWaits(ctx context.Context, call opCall) op.Obstacle {
	if call.kept == nil || call.held != nil || !call.in.About().MayPass {
		return op.Obstacle{}
	}
	if passes, err := d.cfg.Service.WithoutApproval(ctx, call.in); err != nil || !passes {
		return op.Obstacle{}
	}
	if kept, err := d.isKeptFrom(ctx, call); err != nil || !kept {
		return op.Obstacle{}
	}

	k, guest := *call.kept, *call.in.Target.Guest
	k.Reason = text.Shorten(k.Reason, maxKeepReason)
	orders := d.cfg.Standing.OrdersToRenew(ctx, call.by.Client, guest.VMID)
	return op.Becausef("%sa tool needs approval for this, because %s. %s", careful, keepText(&k), standing.HowToLift(orders, guest))
}

// warningIn returns writ's warning in a request's reason, such as that of a keep; empty if it has none. Unlike the guest's keeps,
// that never changes, so a log can show it.
func warningIn(r request.Request) string {
	doc, _ := request.ParseDocument(r.Document) // without it, there is no warning to show
	_, warning, _ := strings.Cut(signedop.WithoutCallerReason(doc.Reason), careful)
	return warning
}
