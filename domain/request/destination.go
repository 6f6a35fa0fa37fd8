package request

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// A restore isn't sent while its destination is unproven. That can pass, so its shutdown isn't voided. It waits, and the guest
// keeps running.

// The pause between looks at an unproven destination grows with the wait, because each look can read every guest.
const (
	firstDestinationPause = 30 * time.Second
	lastDestinationPause  = 5 * time.Minute
)

// whyUnproven returns why the look for a request doesn't prove a restore's destination. It returns no obstacle for other classes.
func whyUnproven(h History, seen op.Observed, unread error) op.Obstacle {
	if h.Order.Class == op.RestoreOverwrite && unread != nil {
		return op.Obstaclef(op.FieldDestination, "the restore can't be checked: %v", unread)
	}
	return host.UnprovenDestination(seen)
}

// waitForDestination postpones a restore's shutdown, and tells its readers why.
func (d *Desk) waitForDestination(ctx context.Context, stop History, o *op.Op, why op.Obstacle) {
	now := d.cfg.Clock.Now()
	waited := now.Sub(stop.newest())
	pause := min(lastDestinationPause, max(firstDestinationPause, waited/4))
	d.deferSubmit(stop.Made.Nonce, now.Add(pause))

	why.Text = "the guest keeps running for now, because " + why.Text
	d.hold(ctx, stop, o, why)
}

// reconcileAside runs reconcileRequest in the background for a shutdown that waits for a destination, and reports whether it is such
// a request. Each of its looks can hang, which must not hold up other requests or the recycle bin.
func (d *Desk) reconcileAside(ctx context.Context, epoch uint64, n op.Nonce) bool {
	entry := d.cachedRequest(n)
	switch {
	case entry.isAside:
		return true
	case d.cfg.Go == nil || !entry.problem.On(op.FieldDestination):
		return false
	}

	d.editCacheEntry(n, func(entry *cacheEntry) { entry.isAside = true })
	d.cfg.Go(func() {
		defer d.editCacheEntry(n, func(entry *cacheEntry) { entry.isAside = false })
		if err := d.reconcileRequest(ctx, epoch, n); err != nil {
			d.setProblem(n, op.Obstacle{}) // the next Reconcile then tries it itself, and reports the error
		}
	})
	return true
}
