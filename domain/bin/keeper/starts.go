package keeper

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// checkStarts looks for a task that has started or replaced the guest since its last check.
func (a *advance) checkStarts(ctx context.Context, seen *bin.Seen) error {
	g, skew := a.guest, a.cfg.Engine.MaxClockSkew()
	first, err := a.offSince(ctx)
	if err != nil {
		return err
	}
	last, err := a.lastCheck(ctx, first)
	if err != nil {
		return err
	}

	began := first.OffAt
	if g.Began != nil && g.Began.Since.Before(began) { // under the order that this one replaces
		began = g.Began.Since
	}

	at := targetOf(seen.Observed)
	at.Node = cmp.Or(last.Node, at.Node)
	seen.Started, err = a.cfg.Host.Started(ctx, at, g.StartsSince(last.SearchFrom(began, skew), skew))
	requestedAgain := g.State == bin.StateEntering && first.OffAt.After(last.OffAt)
	if errors.Is(err, host.ErrTasksMissing) && requestedAgain { // the people who requested it again have looked at the guest
		at.Node, seen.Gap = cmp.Or(first.Node, at.Node), true
		seen.Started, err = a.cfg.Host.Started(ctx, at, bin.StartsSince(first.OffAt, g.Order.NodeAhead, skew))
	}

	switch {
	case errors.Is(err, host.ErrTasksMissing):
		seen.HistoryLost = journal.FitText(err.Error())
	case errors.Is(err, host.ErrNodeOff):
		seen.NodeOff = err.Error()
	default:
		return err
	}
	return nil
}

// lastCheck returns the last time at which the guest is known to have stayed off. first is when its order's wait began.
func (a *advance) lastCheck(ctx context.Context, first bin.Check) (bin.Check, error) {
	if !a.guest.Check.OffAt.IsZero() {
		return a.guest.Check, nil
	}
	// Version 7bebeb9 recorded its checks with the stay. The first event there isn't a check: the guest may have been used before
	// it was marked.
	stay, err := a.LoadStay(ctx, a.request.Document())
	if err != nil {
		return first, err
	}
	isCheck := stay.SetAside == nil || stay.OffAt.After(stay.SetAside.At)
	if stay.Node != "" && (isCheck || stay.OffAt.Before(first.OffAt)) {
		return bin.Check{OffAt: stay.OffAt, Node: stay.Node}, nil
	}
	return first, nil
}

// offSince returns when the guest began to wait for its order: at the request, or at the launch of its shutdown. The shutdown's
// end can be recorded much later, after an outage.
func (a *advance) offSince(ctx context.Context) (bin.Check, error) {
	doc := a.request.Document()
	since := bin.Check{OffAt: a.guest.Order.MadeAt}
	if doc.Target.Guest != nil {
		since.Node = doc.Target.Node
	}
	if doc.After == "" {
		return since, nil
	}
	stop, err := a.loadOp(ctx, doc.After)
	if err != nil {
		return since, fmt.Errorf("the shutdown can't be read: %s", journal.Redacted(doc.After, err))
	}
	if stop.Launching != nil {
		since = bin.Check{OffAt: stop.Launching.At, Node: stop.Launching.Node}
	}
	return since, nil
}

// PrepareWait comes right before a request makes a guest or volume wait. It returns bin.Draft.NodeAhead.
//
// Unless the guest is in the recycle bin already, it also waits until the guest's last start is clearly in the past. The host
// dates its tasks in whole seconds. So the task that has just made the guest would look like a later one, and keep it.
func (k *Keeper) PrepareWait(ctx context.Context, target op.Target, inBin bool) (nodeAhead int64, err error) {
	if target.Guest == nil {
		owner, err := host.ReadOwner(ctx, k.cfg.Host, target.Owner())
		if err != nil || !owner.Found {
			return 0, err
		}
		target = targetOf(owner)
	}
	onNode, err := k.cfg.Host.NodeTime(ctx, target.Node)
	if err != nil {
		return 0, fmt.Errorf("read the clock of node %s: %w", target.Node, err)
	}
	nodeAhead = bin.NodeAhead(onNode, k.cfg.Clock.Now())
	if !inBin {
		k.waitPastLastStart(ctx, target, nodeAhead)
	}
	return nodeAhead, nil
}

func (k *Keeper) waitPastLastStart(ctx context.Context, target op.Target, nodeAhead int64) {
	for range 6 {
		since := bin.StartsSince(k.cfg.Clock.Now(), nodeAhead, k.cfg.Engine.MaxClockSkew())
		since.At = since.At.Add(-2 * time.Second)
		task, err := k.cfg.Host.Started(ctx, target, since)
		if task == "" || err != nil || k.cfg.Clock.Wait(ctx, time.Second) != nil {
			return // at worst, the guest is kept
		}
	}
}

// Continues returns when the waiting period starts for a new order on a guest in the recycle bin. It returns false if the period
// starts over, because the guest has changed or may have been used. Call Refresh first. Seen is a survey of the guest.
func (k *Keeper) Continues(g bin.Guest, seen op.Observed) (since time.Time, ok bool) {
	since, ok = g.Continues(seen)
	if !ok || k.cachedGuest(g.Stream).historyLost {
		return time.Time{}, false
	}
	// A stranded guest isn't surveyed, so its stream doesn't show what has happened to its disks. A failed destroy may have
	// removed some itself.
	if g.Cause != bin.StrandedFailed && g.Changed(seen) != "" {
		return time.Time{}, false
	}
	return since, true
}
