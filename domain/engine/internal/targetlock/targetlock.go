// Package targetlock runs ops on one target one after another, in order of arrival, and limits how many run
// at a time. There are two exceptions, so that a no and a stop never wait for the ops of other guests: see overtake.go.
package targetlock

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/writ-pve/writ/domain/op"
)

// A Table holds the locks of all targets. Its methods may be called concurrently.
type Table struct {
	slots slots

	mu      sync.Mutex // guards what follows
	queues  map[string][]*Lock
	blocked map[string]map[string]Blocker // by target and op or task
	groups  map[string]chan struct{}      // see Lock
}

// NewTable returns an empty table. At most parallel ops run at a time, apart from those in the spare slots.
func NewTable(parallel int) *Table {
	return &Table{
		slots: newSlots(parallel), queues: make(map[string][]*Lock),
		blocked: make(map[string]map[string]Blocker), groups: make(map[string]chan struct{}),
	}
}

// A Lock is a locked target, or a place in the queue for it.
type Lock struct {
	key     string
	granted chan struct{} // closed when the target is locked
	slot    chan struct{} // in which the op has its slot; nil if there is none
	group   chan struct{} // in which the op has a place; nil if there is none
	mode    Mode

	// These are guarded by Table.mu.
	holds    bool               // granted is closed
	giveWay  context.CancelFunc // ends the holder's wait for its places; nil unless it is waiting for them
	yields   bool               // the op only waits for its shutdown to end
	joined   bool               // the op shares target and slot with a shutdown
	harmless bool               // see MarkHarmless
}

// A Mode says how an op waits for its target.
type Mode uint8

// The ways to wait.
const (
	InOrder      Mode = iota
	Recovering        // no op overtakes it
	ShuttingDown      // like InOrder, and a stop may overrule it
	Overruling        // a stop that ends a shutdown
	Keeping           // records a keep, and sends nothing to the host
	Harmless          // like InOrder, and AtRisk ignores it even while it waits
)

func (t *Lock) grant() {
	if !t.holds {
		t.holds = true
		close(t.granted)
	}
}

// Lock waits for the target, for one of a group's few places unless its name is empty, and for a slot. The op keeps the group's place
// until LeaveGroup or Unlock. Lock returns nil if ctx ends first, or if the target is blocked, with the reason.
func (l *Table) Lock(ctx context.Context, key string, mode Mode, group string, p Priority) (lock *Lock, whyBlocked op.Obstacle) {
	lock, _ = l.LockBlocked(ctx, key, mode, func() {})

	for placed := false; ; placed = l.awaitPlaces(ctx, lock, group, p) {
		// Checked after each wait, as select picks any of several ready cases.
		if ctx.Err() != nil {
			why := l.whyNoSlot(lock, p)
			l.Unlock(lock)
			return nil, why
		}
		if why := l.WhyBlocked(key); why.Exists() {
			l.Unlock(lock)
			return nil, why
		}
		if placed {
			return lock, op.Obstacle{}
		}
	}
}

// whyNoSlot explains a timeout that no op has caused.
func (l *Table) whyNoSlot(lock *Lock, p Priority) op.Obstacle {
	l.mu.Lock()
	defer l.mu.Unlock()

	if p == NoOp && lock.holds {
		return op.Because("writ is waiting for the host's answers about other guests")
	}
	return op.Obstacle{}
}

// LockBlocked waits for the target even if it is blocked, so that recovery can settle what blocks it. queued
// is called as soon as the caller is in the queue. If ctx ends first, the caller keeps its place there until
// Unlock, so that no other op gets the target before it is blocked.
func (l *Table) LockBlocked(ctx context.Context, key string, mode Mode, queued func()) (lock *Lock, locked bool) {
	l.mu.Lock()
	lock = &Lock{key: key, granted: make(chan struct{}), mode: mode, harmless: mode == Harmless}
	if len(l.queues[key]) == 0 {
		lock.grant()
	}
	l.queues[key] = append(l.queues[key], lock)
	l.admitUrgent(key)
	l.mu.Unlock()

	queued()
	select {
	case <-lock.granted:
	case <-ctx.Done():
	}
	return lock, ctx.Err() == nil // again, as select picks any ready case
}

// Unlock releases a target, or a place in the queue for it.
func (l *Table) Unlock(lock *Lock) {
	lock.leavePlaces()
	l.leaveQueue(lock)
}

func (t *Lock) leavePlaces() {
	t.LeaveGroup()
	if t.slot != nil {
		<-t.slot
		t.slot = nil
	}
}

// MarkHarmless notes that a lock's op takes nothing from its target, so that AtRisk ignores it.
func (l *Table) MarkHarmless(lock *Lock) {
	l.mu.Lock()
	defer l.mu.Unlock()
	lock.harmless = true
}

// A Blocker is an op or a task that may still act on a target.
type Blocker struct {
	ID, Why  string
	Harmless bool // it takes nothing from the target
}

// Block makes Lock refuse a target.
func (l *Table) Block(key string, b Blocker) {
	l.mu.Lock()
	defer l.mu.Unlock()

	if l.blocked[key] == nil {
		l.blocked[key] = make(map[string]Blocker)
	}
	l.blocked[key][b.ID] = b
}

// Unblock removes what an op or a task blocks.
func (l *Table) Unblock(key, blocker string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	delete(l.blocked[key], blocker)
	if len(l.blocked[key]) == 0 {
		delete(l.blocked, key)
	}
}

// WhyBlocked returns why a target is blocked, or no obstacle.
func (l *Table) WhyBlocked(key string) op.Obstacle {
	l.mu.Lock()
	defer l.mu.Unlock()

	all := l.blocked[key]
	if len(all) == 0 {
		return op.Obstacle{}
	}

	// The reason is recorded, so the choice must not depend on chance.
	return op.Because(all[slices.Min(slices.Collect(maps.Keys(all)))].Why)
}

// Held reports whether an op has locked the target, or waits for it.
func (l *Table) Held(key string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.queues[key]) > 0
}

// AtRisk returns the targets that are held or blocked by an op that isn't harmless, sorted.
func (l *Table) AtRisk() (keys []string) {
	l.mu.Lock()
	defer l.mu.Unlock()

	for key, queue := range l.queues {
		if slices.ContainsFunc(queue, func(t *Lock) bool { return !t.harmless }) {
			keys = append(keys, key)
		}
	}
	for key, blockers := range l.blocked {
		for _, b := range blockers {
			if !b.Harmless {
				keys = append(keys, key)
			}
		}
	}

	slices.Sort(keys)
	return keys
}

// leaveQueue removes an op from the queue. If it had the target alone, the next op gets it.
func (l *Table) leaveQueue(lock *Lock) {
	l.mu.Lock()
	defer l.mu.Unlock()

	queue := slices.DeleteFunc(l.queues[lock.key], func(t *Lock) bool { return t == lock })
	if len(queue) == 0 {
		delete(l.queues, lock.key)
		return
	}

	l.queues[lock.key] = queue
	queue[0].grant()
	l.admitUrgent(lock.key)
}
