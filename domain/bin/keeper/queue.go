package keeper

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
)

// Tasks on one storage wait for its lock, and time out. So the recycle bin destroys one guest at a time on each storage. The queue
// can only delay a guest, and a new leader rebuilds it from the guests' streams.

const (
	// stuckAfter is how long a destroy can make others wait. Its task may hang, or people may have to settle it.
	stuckAfter = 15 * time.Minute
	// queueSharesFor is how long the guests in a queue share their reads of other guests, as a batch does.
	queueSharesFor = time.Minute
	// busyLanesFor is how long a standby reuses readBusyLanes. Otherwise each guest of a list would read all others.
	busyLanesFor = 10 * time.Second
)

const (
	// patience is how long Reconcile waits for one guest before it goes on to the next.
	patience = 5 * time.Second
	// maxChecks is how many due guests are checked at a time on one storage. If so many hang, the storage is the likely cause.
	maxChecks = 2
)

// takeUp advances a guest for Reconcile. A guest that is still being advanced stays due.
func (k *Keeper) takeUp(ctx context.Context, epoch uint64, stream string) error {
	switch entry := k.cachedGuest(stream); {
	case len(entry.lock) > 0:
		return nil
	case k.cfg.Go == nil:
		_, err := k.advance(ctx, epoch, stream, onTime)
		return err
	case entry.wasKept:
		k.putInLine(ctx, epoch, stream)
		return nil
	}

	waiting, finish := context.WithCancel(ctx)
	result := make(chan error, 1)
	k.cfg.Go(func() {
		defer finish()
		_, err := k.advance(ctx, epoch, stream, onTime)
		result <- err
	})
	if k.cfg.Clock.Wait(waiting, patience) == nil {
		return nil // the guest's status names a later error
	}
	return <-result
}

// A lane is a storage on a node. The node is empty if the storage is shared, or may be.
type lane struct{ storage, node string }

func (l lane) overlaps(other lane) bool {
	return l.storage == other.storage && (l.node == other.node || l.node == "" || other.node == "")
}

// A claim reserves a guest's storages for its destroy.
type claim struct {
	lanes []lane
	since time.Time
	// unreleased means that the guest hasn't been released, so its check may hang without blocking the storages.
	unreleased bool
}

// lanesOf returns the storages that a guest's destroy works on.
func (rd *Reader) lanesOf(ctx context.Context, g bin.Guest) (all []lane) {
	listed, _ := bin.LoadDisks(ctx, rd.cfg.Store, g.Order.Target.Owner(), g.Began.Since) // without the list, every storage counts as shared
	for _, d := range g.Order.Disks {
		var l lane
		l.storage, _, _ = strings.Cut(d.ID, ":")
		if slices.ContainsFunc(listed, func(d bin.ListedDisk) bool { return d.Node != "" && strings.HasPrefix(d.ID, l.storage+":") }) {
			l.node = rd.nodeOf(g)
		}
		all = append(all, l)
	}
	return all
}

// isTaken reports whether other guests occupy one of some lanes. The caller holds k.mu.
func (k *Keeper) isTaken(stream string, lanes []lane, now time.Time) bool {
	checks := 0
	for other, c := range k.claims {
		shared := slices.ContainsFunc(lanes, func(l lane) bool { return slices.ContainsFunc(c.lanes, l.overlaps) })
		switch {
		case other == stream, !shared, now.Sub(c.since).Abs() >= stuckAfter:
		case c.unreleased:
			checks++
		default:
			return true
		}
	}
	return checks >= maxChecks
}

// isStillQueued reports whether nothing has changed for a guest in the queue. That spares the ledger hundreds of reads a second.
func (k *Keeper) isStillQueued(stream string) bool {
	now := k.cfg.Clock.Now()
	k.mu.Lock()
	defer k.mu.Unlock()
	entry := k.guestCache[stream]
	return !entry.woken && k.isTaken(stream, entry.queuedFor, now)
}

// enqueue claims the guest's storages before a step towards its release. It returns true if the guest has to wait for them.
func (a *advance) enqueue(ctx context.Context, step bin.Step) (waits bool) {
	g := a.guest
	_, releases := step.Event.(*bin.Released)
	firstLook := step.Do == bin.Read && !step.Routine && !a.look.Wanted && g.Detaching == nil
	towardsRelease := firstLook || step.Do == bin.Survey || releases
	if g.State != bin.StateDue || !g.InBin() || !towardsRelease {
		return false
	}
	lanes, now := a.lanesOf(ctx, g), a.cfg.Clock.Now()
	a.editGuestEntry(g.Stream, func(entry *guestEntry) {
		if waits = a.isTaken(g.Stream, lanes, now); waits {
			entry.schedule(g, bin.Step{At: now})
			entry.queuedFor = lanes
		} else {
			a.claims[g.Stream] = claim{lanes: lanes, since: now, unreleased: !releases}
		}
	})
	return waits
}

// updateQueue notes a guest's place in the queue. The guest keeps its claim while it is being destroyed.
func (k *Keeper) updateQueue(ctx context.Context, g bin.Guest) {
	if g.Events == 0 { // its stream wasn't read
		return
	}
	var lanes []lane
	if g.State == bin.StateDestroying {
		lanes = k.lanesOf(ctx, g)
	}
	k.editGuestEntry(g.Stream, func(entry *guestEntry) {
		entry.day, entry.orderedAt = g.Day, g.OrderedAt
		entry.wasKept = g.State == bin.StateLeaving
		delete(k.claims, g.Stream)
		if lanes != nil {
			k.claims[g.Stream] = claim{lanes: lanes, since: g.At}
		}
	})
}

// rankOf sorts the guests of one Reconcile. Destroys come first, as they may have ended. Guests whose day has come go in the order
// of their removal, so a template goes after its clones. The others take turns for routine reads. The caller holds k.mu.
func (k *Keeper) rankOf(stream string, now time.Time) time.Time {
	entry := k.guestCache[stream]
	switch _, destroying := k.claims[stream]; {
	case destroying:
		return time.Time{}
	case now.Before(entry.day):
		return entry.seenAt
	}
	return entry.orderedAt
}

// inQueueBatch returns the context for a step. Without a batch, each guest of a queue would read all guests of the cluster. No
// shared read is older than the guest's day.
func (a *advance) inQueueBatch(ctx context.Context) context.Context {
	if !a.wasQueued {
		return ctx
	}
	now := a.cfg.Clock.Now()
	return a.cfg.Desk.Batch(ctx, now.Add(-min(queueSharesFor, now.Sub(a.guest.Day))))
}

// seemsQueued reports whether a guest is waiting for another destroy on its storages. It is for standbys, and only reads the ledger.
func (rd *Reader) seemsQueued(ctx context.Context, g bin.Guest, now time.Time) bool {
	if g.State != bin.StateDue || !g.InBin() {
		return false
	}
	seen := rd.busyLanes.Load()
	if seen == nil || now.Sub(seen.since).Abs() >= busyLanesFor {
		seen = &claim{lanes: rd.readBusyLanes(ctx, now), since: now}
		rd.busyLanes.Store(seen)
	}
	return slices.ContainsFunc(rd.lanesOf(ctx, g), func(l lane) bool { return slices.ContainsFunc(seen.lanes, l.overlaps) })
}

// readBusyLanes returns the storages on which destroys are running. If a read fails, the queued guests are shown as held instead.
func (rd *Reader) readBusyLanes(ctx context.Context, now time.Time) (all []lane) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	streams, _ := rd.cfg.Views.Guests(ctx)
	for _, stream := range streams {
		if g, err := rd.Load(ctx, stream); err == nil && g.State == bin.StateDestroying && now.Sub(g.At) < stuckAfter {
			all = append(all, rd.lanesOf(ctx, g)...)
		}
	}
	return all
}
