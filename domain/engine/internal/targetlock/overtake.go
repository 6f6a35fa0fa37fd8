package targetlock

import (
	"context"
	"slices"
)

// An op that has its target may still wait for a slot, which the ops of other guests can hold for a long time. It has checked nothing yet,
// so it can safely give the target up:
//
//   - to a keep, which it then finds on record.
//   - to an overruling stop, if it is a shutdown. The stop takes a slot of its own.
//
// Such a stop also joins a shutdown whose task is running.

// awaitPlaces waits for a place in a group and for a slot, or until ctx ends. If the op has to give its target up, it waits for the target
// again instead, and returns false.
func (l *Table) awaitPlaces(ctx context.Context, lock *Lock, group string, p Priority) (placed bool) {
	if lock.joined || p == Unlimited { // all slots may be taken by shutdowns that hang
		return true
	}

	waiting, giveWay := context.WithCancel(ctx)
	defer giveWay()

	l.mu.Lock()
	lock.giveWay = giveWay
	l.admitUrgent(lock.key)
	l.mu.Unlock()

	if group != "" { // before the slot, so that a large group can't take all slots
		l.joinGroup(waiting, lock, group)
	}
	lock.slot = l.slots.take(waiting, p)

	// The op may have got its slot just as it was overtaken. giveWay is only called under this lock, so exactly one of the two counts.
	l.mu.Lock()
	lock.giveWay = nil
	placed = waiting.Err() == nil
	granted := lock.granted
	l.mu.Unlock()
	if placed {
		return true
	}

	lock.leavePlaces()
	select {
	case <-granted:
	case <-ctx.Done():
	}
	return false
}

// Yield lets a stop that overrules shutdowns share a target. Call it once the shutdown has its task: the op sends nothing
// more, so the two can't race. Other ops wait until both have ended.
func (l *Table) Yield(lock *Lock) {
	l.mu.Lock()
	defer l.mu.Unlock()
	lock.yields = true
	l.admitUrgent(lock.key)
}

// admitUrgent grants a target to a keep or a stop, if an op has it alone and lets them pass. Call it with mu held.
func (l *Table) admitUrgent(key string) {
	queue := l.queues[key]
	if len(queue) < 2 || queue[1].holds {
		return
	}

	holder := queue[0]
	i := 1 + slices.IndexFunc(queue[1:], func(t *Lock) bool { return t.mode == Recovering || holder.letsPass(t.mode) })
	if i == 0 || queue[i].mode == Recovering {
		return
	}

	urgent := queue[i]
	place := 0
	if holder.yields {
		place = 1
		urgent.joined = true
	} else {
		holder.giveWay()
		holder.giveWay = nil
		holder.holds = false
		holder.granted = make(chan struct{})
	}

	copy(queue[place+1:i+1], queue[place:i])
	queue[place] = urgent
	urgent.grant()
}

// letsPass reports whether the holder of a target shares it with an op, or gives it up.
func (t *Lock) letsPass(other Mode) bool {
	if t.giveWay == nil {
		return t.yields && other == Overruling
	}
	return other == Keeping || (other == Overruling && t.mode == ShuttingDown)
}
