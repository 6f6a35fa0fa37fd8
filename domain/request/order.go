package request

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A request only collects signatures. If its guest waits for a day, it becomes the guest's order, and the guest's stream decides
// what happens (package bin). The request is recorded first. So a new leader finds those that the stream lacks, after a crash or
// an upgrade.
//
// The request stays open on record while its guest is in the recycle bin, as it does in old records.

// firstApprovalTimeout is how long people have for the first approval of a request that changes nothing until then.
const firstApprovalTimeout = 24 * time.Hour

const (
	untilApproved = "the guest goes into the recycle bin with the first approval. Without one, this request ends after a day"
	notApproved   = "no one approved it within a day"
)

// inBin reports whether the request is for a guest in the recycle bin.
func (h History) inBin() bool { return h.Order.SetAside != "" }

// hasWait reports whether a guest or its volume has to stay unchanged until the request's op runs.
func (h History) hasWait() bool { return h.inBin() || (h.waits() && canWait(h.Order.Intent())) }

func canWait(in op.Intent) bool {
	deletesGuestVolume := in.Class == op.VolumeDelete && in.Target.Owner() != 0
	return in.NeedsStoppedGuest() || deletesGuestVolume
}

// Stored reads the requests in a ledger for the engine. It implements engine.Requests.
type Stored struct{ Ledger journal.Ledger }

// Waits reports whether an op has a request in which it waits for its day.
func (s Stored) Waits(ctx context.Context, n op.Nonce) (bool, error) {
	h, err := Load(ctx, s.Ledger, n)
	if err != nil {
		return false, fmt.Errorf("its request can't be read: %s", journal.Redacted(n, err))
	}
	return h.State != "" && h.hasWait(), nil
}

// DelayedPlan returns the plan of an op's request, and whether that was made for a later time.
func (s Stored) DelayedPlan(ctx context.Context, n op.Nonce) (op.Plan, bool, error) {
	h, err := Load(ctx, s.Ledger, n)
	if err != nil || h.State == "" {
		return op.Plan{}, false, err
	}
	return h.Made.Plan, h.inBin() || h.waits(), nil
}

// An obsolete says why a request can never run, and under which name its nonce is voided.
type obsolete struct{ by, why string }

// whyObsolete returns why its guest's stream rules a request out; nil if it doesn't. The engine would refuse it anyway, but people
// shouldn't be asked to approve it.
func (d *Desk) whyObsolete(ctx context.Context, h History) (*obsolete, error) {
	target := h.Order.Target
	canBeRuledOut := h.hasWait() || bin.CanBeBarred(h.Order)
	if target.Owner() == 0 || !canBeRuledOut {
		return nil, nil //nolint:nilnil // the request isn't obsolete
	}

	streams := []string{bin.StreamOf(target)}
	if target.Guest == nil {
		streams = append(streams, bin.GuestStream(target.Owner()))
	}

	for i, stream := range streams {
		g, err := d.keeper.Load(ctx, stream)
		if err != nil {
			return nil, err
		}
		if no := h.replacedIn(g); no != nil && i == 0 {
			return no, nil
		}
		if g.Request == h.Made.Nonce {
			continue // if it was kept since, it is void already
		}

		keeps, err := g.KeepsAfter(ctx, d.cfg.Store, h.Order)
		if err == nil && h.isStanding() {
			keeps, err = d.withoutLifted(ctx, h, keeps)
		}
		if err != nil {
			return nil, unavailable("the guest's record can't be read: %v", journal.Redact(h.Made.Nonce, err))
		}
		if k := bin.Covering(keeps, bin.IdentityIn(h.Order)); k != nil {
			return &obsolete{bin.ByBin, fmt.Sprintf("%s was kept after this was requested: %s", g.Name(), k.Reason)}, nil
		}

		if no, err := d.whyHeld(ctx, h, g); no != nil || err != nil {
			return no, err
		}
	}
	return nil, nil //nolint:nilnil // the request isn't obsolete
}

// whyHeld returns why a wait that began after a request rules it out; nil if it doesn't. A request with a wait of its own may be
// about to become the guest's order, so only the engine decides about that one.
func (d *Desk) whyHeld(ctx context.Context, h History, g bin.Guest) (*obsolete, error) {
	if h.hasWait() || g.Order.Identity.Other(bin.IdentityIn(h.Order)) {
		return nil, nil //nolint:nilnil // it doesn't
	}
	switch held, err := g.HoldsAgainst(ctx, d.cfg.Store, h.Order); {
	case err != nil:
		return nil, unavailable("the guest's record can't be read: %v", journal.Redact(h.Made.Nonce, err))
	case held:
		return &obsolete{bin.ByBin, g.HoldRefusal(h.Order)}, nil
	}
	return nil, nil //nolint:nilnil // it doesn't
}

// replacedIn returns why a request with a wait is not its guest's order any more, or can't become it.
func (h History) replacedIn(g bin.Guest) *obsolete {
	sameStay := h.inBin() && h.Order.SetAside == g.Order.SetAside
	switch own := g.Request == h.Made.Nonce; {
	case own && h.Made.AskedBy == byRestore && g.State == bin.StateWaiting:
		return &obsolete{byRestore, adoptedReason}
	case !h.hasWait() || g.State == bin.StateNone, own && g.State != bin.StateGone:
		return nil
	case own:
		return &obsolete{bin.ByBin, g.Name() + " was destroyed outside writ, or by another operation"}
	case !h.Made.At.After(g.Order.MadeAt):
		return &obsolete{bin.ByNewer, fmt.Sprintf("a newer request for %s replaces it: %s", g.Name(), g.Request.Short())}
	case sameStay && (!g.State.Active() || g.State == bin.StateLeaving):
		return &obsolete{bin.ByBin, g.Name() + " left the recycle bin while this was requested"}
	case mayBeMarked(g) && h.Order.SetAside != g.Order.SetAside:
		return &obsolete{bin.ByBin, fmt.Sprintf("request %s has put %s into the recycle bin at the same time", g.Request.Short(), g.Name())}
	case h.isStanding() && g.IsHeld(): // it would replace the order that people rely on
		return &obsolete{bin.ByBin, g.HoldRefusal(h.Order)}
	}
	return nil
}

// mayBeMarked reports whether a guest has the marks of the recycle bin, or is getting them.
func mayBeMarked(g bin.Guest) bool {
	return g.InBin() && (g.State != bin.StateStranded || !g.MarkedAt.IsZero())
}

// needsApproval reports whether a request must not mark its guest before people have approved it. Agents can be misled, and a
// tool that removes a kept guest repeats the mistake for which it was kept.
func (h History) needsApproval(draft *Drafted, g bin.Guest) bool {
	repeats := len(g.Keeps) > 0 // without a draft, any caller may be a tool, and any keep may be of this guest
	if draft != nil {
		repeats = draft.ByTool && (draft.Kept || bin.Covering(g.Keeps, bin.IdentityIn(h.Order)) != nil)
	}
	mayBeMistaken := h.Made.ByAgent || repeats
	return h.inBin() && h.lacksApproval() && mayBeMistaken
}

// assignOrder makes an open request its guest's order, if the request qualifies, and returns the guest. It doesn't need the host.
func (d *Desk) assignOrder(ctx context.Context, epoch uint64, h History) (bin.Guest, error) {
	for {
		g, err := d.keeper.Load(ctx, bin.StreamOf(h.Order.Target))
		if err != nil {
			return g, err
		}
		if g.Request == h.Made.Nonce {
			d.keeper.Track(g.Stream)
			return g, nil
		}

		draft, err := d.loadDraft(ctx, h)
		if err != nil {
			return g, err
		}
		switch ready, err := d.mayAssign(ctx, h, draft, g); {
		case errors.Is(err, errKeepPending):
			d.keeper.Wake(g.Stream)
			return g, nil
		case !ready || err != nil:
			return g, err
		}

		next, err := d.keeper.Assign(ctx, epoch, g, h.Made.Nonce, h.asOrder(draft))
		if errors.Is(err, bin.ErrOutdated) {
			continue
		}
		return next, err
	}
}

// errKeepPending means that a guest's keep has begun, and isn't on record yet.
var errKeepPending = errors.New("the guest is being kept")

// mayAssign reports whether a request is to become its guest's order now.
func (d *Desk) mayAssign(ctx context.Context, h History, draft *Drafted, g bin.Guest) (bool, error) {
	if g.State == bin.StateDestroying || g.State == bin.StateLeaving {
		return false, nil
	}

	if h.needsApproval(draft, g) {
		// An older version may have marked its guest all the same, and only the guest's stream removes marks.
		if stay, err := d.keeper.LoadStay(ctx, h.Order); err != nil || stay.SetAside == nil || g.State.Active() {
			return false, err
		}
	}

	if g.State.Active() {
		// A keep begins with the void of the guest's order. Another order must not take its place before the keep is on record.
		current, err := d.loadOp(ctx, g.Request)
		if err != nil {
			return false, unavailable("the operation of the guest's request can't be read: %v", journal.Redact(g.Request, err))
		}
		if bin.VoidedByKeep(&current) || d.keeper.IsKeeping(g) {
			return false, errKeepPending
		}
	}

	// The stream is read again here. If it has changed, the append fails.
	if no, err := d.whyObsolete(ctx, h); no != nil || err != nil {
		return false, err
	}

	o, err := d.loadOp(ctx, h.Made.Nonce)
	switch {
	case err != nil:
		return false, unavailable("its op can't be read: %v", journal.Redact(h.Made.Nonce, err))
	case o.State == op.StateSucceeded:
		return false, nil
	case !h.Order.AtOnce:
		if o.State != op.StateVoided || bin.IsCaller(o.Voided.VoidedBy) {
			return true, nil // a caller's void is a keep, which only the guest's stream records
		}
		// A void request of an older version may have left marks, which only its guest's stream removes.
		return h.inBin() && (g.State == bin.StateNone || g.Order.SetAside == h.Order.SetAside), nil
	case o.State != op.Absent:
		return false, nil
	}

	p, err := d.policy(ctx)
	if err != nil {
		return false, err
	}
	count, err := h.count(d.cfg.Clock.Now(), p)
	return count.Enough && d.cfg.Clock.Now().Before(h.Order.ExpiresAt), err
}

// asOrder returns a request as its guest's order.
func (h History) asOrder(draft *Drafted) bin.Order {
	// The request of an older version has no draft. A user of the host then counts as a tool, whose guest is never given back
	// unasked. The terms come from the policy in force, and the wait begins with the configuration as it is by then. The
	// guest's name, disks and starts are still compared with the request, and its day doesn't come earlier.
	o := bin.Order{Draft: bin.Draft{ByTool: isHostUser(h.Made.AskedBy)}}
	if draft != nil {
		o.Draft = draft.Draft
	}

	doc := h.Order
	if o.Identity.Type == "" {
		o.Identity = bin.IdentityIn(doc) // this identity lacks the addresses of a virtual machine
	}

	o.Document = h.Made.DocumentSHA256
	o.Class = doc.Class
	o.Target = doc.Target
	o.Disks = bin.DisksOf(doc, h.Made.Plan)
	o.AskedBy = h.Made.AskedBy
	o.MadeAt = h.Made.At
	o.NotBefore = doc.NotBefore
	o.ExpiresAt = doc.ExpiresAt
	o.SetAside = doc.SetAside
	o.AtOnce = doc.AtOnce
	o.Running = h.wasRunning()
	return o
}

// wasRunning reports whether the guest was running at the request, perhaps only for a backup, and writ doesn't shut it down.
func (h History) wasRunning() bool {
	return h.Made.Plan.Obstacles.Has(op.FieldStatus)
}
