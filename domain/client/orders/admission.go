package orders

import (
	"context"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/wait"
)

// An op that is counted under a standing order must begin within gate.LaunchWithin, and the desk for requests doesn't let a draft queue
// for long either. So the calls of a large batch wait here, before any of those times begins, and each is judged by the standing orders
// as they are when it is admitted.

const (
	// callsAtOnce is how many calls of a class are admitted at a time for each client and node. The engine runs no more by default.
	callsAtOnce = 64
	// callsInCluster is the same for all nodes together, because they share one queue for tokens. It leaves room for the other nodes if
	// one falls silent.
	callsInCluster = 2 * callsAtOnce
	// deletionsAtOnce is how many deletions of backups are admitted at a time on a storage, which handles them one by one. The engine prepares
	// two at a time, while the others' tasks run.
	deletionsAtOnce = 4
)

// A queueKey names a queue. An empty field means that the queue is shared, such as by all clients.
type queueKey struct {
	class                 op.Class
	node, storage, client string
}

// queuesOnStorage doesn't ask whether the order is part of a prune, because the next leader doesn't know that.
func queuesOnStorage(o *client.Order) bool { return o.Intent.Class == op.BackupDelete }

// queuesOf returns the queues that an order passes. The narrower one comes first, so that a prune doesn't hold up other clients, nor a
// silent node other nodes.
func (d *Desk) queuesOf(o *client.Order) []chan struct{} {
	own := queueKey{o.Intent.Class, o.Intent.Target.Node, o.Intent.Target.Storage(), o.Client}
	if queuesOnStorage(o) {
		ofStorage := queueKey{class: own.class, node: own.node, storage: own.storage}
		return []chan struct{}{d.queue(own, deletionsAtOnce), d.queue(ofStorage, deletionsAtOnce)}
	}

	ofCluster := queueKey{class: own.class, client: own.client}
	return []chan struct{}{d.queue(own, callsAtOnce), d.queue(ofCluster, callsInCluster)}
}

// queue returns a queue, which it creates on first use.
func (d *Desk) queue(key queueKey, places int) chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.queues[key] == nil {
		d.queues[key] = make(chan struct{}, places)
	}
	return d.queues[key]
}

// admit waits until an order may be prepared, and adds that time to the call's limits. It returns false if the desk stops.
// Otherwise the caller must call leave while the order is still being prepared.
func (d *Desk) admit(ctx context.Context, pending *pendingCall) (leave func(), ok bool) {
	pending.queued = true
	d.schedule(*pending)
	began := d.cfg.Clock.Now()

	queues := d.queuesOf(pending.order)
	for _, queue := range queues {
		if !wait.ForSlot(ctx, queue) {
			return nil, false // all other orders in the queues end, too
		}
	}

	pending.queued = false
	pending.waited += max(0, d.cfg.Clock.Now().Sub(began))
	n := pending.order.Nonce
	return func() { d.active.Go(func() { d.leaveAfterOp(ctx, n, queues) }) }, true
}

// leaveAfterOp leaves the queues once an order's op has ended, or at once if it has none. After gate.LaunchWithin, the op has begun or
// expired, so a task that hangs doesn't keep its place.
func (d *Desk) leaveAfterOp(ctx context.Context, n op.Nonce, queues []chan struct{}) {
	ctx, cancel := context.WithTimeout(ctx, gate.LaunchWithin)
	defer cancel()
	d.cfg.Engine.Wait(ctx, n)

	for _, queue := range queues {
		<-queue
	}
}
