package orders

import (
	"context"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A prune orders up to a hundred deletions at once, but a storage handles them one by one. An op that is counted under a standing
// order must begin within gate.LaunchWithin, and the desk for requests doesn't let a draft queue for long either. So deletions of
// backups wait here, before any of those times begins, and each is judged by the standing orders as they are at its turn.

// deletionsAtOnce is how many deletions have their turn on a storage. The engine prepares two at a time, while the others' tasks run.
const deletionsAtOnce = 4

// ownerFor is readOwner for a call. While a prune arrives, its deletions share one read of each guest that waits or was kept. Otherwise
// a hundred reads would delay the last order. Each deletion reads the guest again at its turn.
func (d *Desk) ownerFor(ctx context.Context, call opCall, vmid int) (op.Observed, error) {
	read := sync.OnceValues(func() (op.Observed, error) { return d.readOwner(ctx, vmid) })
	if call.owners != nil {
		first, _ := call.owners.LoadOrStore(vmid, read)
		read, _ = first.(func() (op.Observed, error))
	}
	return read()
}

// A queueKey names the queue of a storage, or a client's own queue in front of that.
type queueKey struct{ node, storage, client string }

// takesTurns doesn't ask whether the order is part of a prune, because the next leader doesn't know that.
func takesTurns(o *client.Order) bool { return o.Intent.Class == op.BackupDelete }

// queuesOf returns the queues that an order passes. The client's own comes first, so that a prune doesn't hold up other clients.
func (d *Desk) queuesOf(o *client.Order) (all []chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()

	for _, name := range []string{o.Client, ""} {
		key := queueKey{o.Intent.Target.Node, o.Intent.Target.Storage(), name}
		if d.queues[key] == nil {
			d.queues[key] = make(chan struct{}, deletionsAtOnce)
		}
		all = append(all, d.queues[key])
	}
	return all
}

// awaitTurn waits until an order may be prepared, and adds that time to the call's limits. It returns false if the desk stops.
// Otherwise the caller must call endTurn while the order is still being prepared.
func (d *Desk) awaitTurn(ctx context.Context, pending *pendingCall) (endTurn func(), ok bool) {
	if !takesTurns(pending.order) {
		return func() {}, true
	}

	pending.queued = true
	d.schedule(*pending)
	began := d.cfg.Clock.Now()

	queues := d.queuesOf(pending.order)
	for _, queue := range queues {
		select {
		case queue <- struct{}{}:
		case <-ctx.Done():
			return nil, false // all other orders in the queues end, too
		}
	}

	pending.queued = false
	pending.waited += max(0, d.cfg.Clock.Now().Sub(began))
	n := pending.order.Nonce
	return func() { d.active.Go(func() { d.leaveAfterOp(ctx, n, queues) }) }, true
}

// leaveAfterOp leaves the queues once an order's op has ended, or at once if it has none. After gate.LaunchWithin, the op has begun or
// expired, so a task that hangs doesn't keep its turn.
func (d *Desk) leaveAfterOp(ctx context.Context, n op.Nonce, queues []chan struct{}) {
	ctx, cancel := context.WithTimeout(ctx, gate.LaunchWithin)
	defer cancel()
	d.cfg.Engine.Wait(ctx, n)

	for _, queue := range queues {
		<-queue
	}
}

// pruneLookTime is how long further requests of a prune join its look. The desk for requests accepts a look for a minute, which must
// leave time for its queue.
const pruneLookTime = 45 * time.Second

// askInPrune is askPeople for the deletions of one call. Their requests share a look, which the first of them begins. So it is newer
// than the call. The review and the op read everything again.
func (d *Desk) askInPrune(ctx context.Context, p preparation) error {
	shared, now := &p.call.by.Shared.look, d.cfg.Clock.Now()
	if old := shared.Load(); old == nil || journal.Age(now, old.Began).Abs() > pruneLookTime {
		shared.CompareAndSwap(old, &host.Look{Began: now})
	}

	look := shared.Load()
	err := d.askPeople(host.HandOn(ctx, look), p)
	if err != nil {
		shared.CompareAndSwap(look, nil) // one of its answers may be the cause, so the next try asks the host again
	}
	return err
}
