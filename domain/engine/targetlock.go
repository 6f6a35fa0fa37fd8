package engine

import (
	"context"
	"maps"
	"slices"
	"sync"
)

// This file runs ops on one target one after another, in order of arrival, and limits how many run
// at a time.

// targetLocks are the locks of all targets. Their methods may be called concurrently.
type targetLocks struct {
	slots chan struct{} // one for each op that is running

	mu      sync.Mutex // guards what follows
	queues  map[string][]chan struct{}
	blocked map[string]map[string]string // why targets are blocked, by target and op or task
}

// newTargetLocks returns locks that let so many ops run in parallel.
func newTargetLocks(parallel int) *targetLocks {
	return &targetLocks{slots: make(chan struct{}, parallel), queues: make(map[string][]chan struct{}), blocked: make(map[string]map[string]string)}
}

// A targetLock is a locked target, or a place in the queue for it.
type targetLock struct {
	key     string
	granted chan struct{} // closed when the target is locked
	hasSlot bool
}

// Lock waits for the target and a slot. It returns nil if ctx ends first, or if the target is blocked, with
// the reason.
func (l *targetLocks) Lock(ctx context.Context, key string) (lock *targetLock, whyBlocked string) {
	lock, locked := l.LockBlocked(ctx, key, func() {})
	if !locked {
		l.Unlock(lock)
		return nil, ""
	}
	if why := l.WhyBlocked(key); why != "" {
		l.Unlock(lock)
		return nil, why
	}
	select {
	case l.slots <- struct{}{}:
		lock.hasSlot = true
	case <-ctx.Done():
		l.Unlock(lock)
		return nil, ""
	}
	// Checked again, as select picks any of several ready cases.
	if ctx.Err() != nil {
		l.Unlock(lock)
		return nil, ""
	}
	if why := l.WhyBlocked(key); why != "" {
		l.Unlock(lock)
		return nil, why
	}
	return lock, ""
}

// LockBlocked waits for the target even if it is blocked, so that recovery can settle what blocks it. queued
// is called as soon as the caller is in the queue. If ctx ends first, the caller keeps its place there until
// Unlock, so that no other op gets the target before it is blocked.
func (l *targetLocks) LockBlocked(ctx context.Context, key string, queued func()) (lock *targetLock, locked bool) {
	l.mu.Lock()
	granted := make(chan struct{})
	if len(l.queues[key]) == 0 {
		close(granted)
	}
	l.queues[key] = append(l.queues[key], granted)
	l.mu.Unlock()
	queued()
	select {
	case <-granted:
	case <-ctx.Done():
	}
	return &targetLock{key: key, granted: granted}, ctx.Err() == nil // again, as select picks any ready case
}

// Unlock releases a target, or a place in the queue for it.
func (l *targetLocks) Unlock(lock *targetLock) {
	if lock.hasSlot {
		<-l.slots
	}
	l.leaveQueue(lock.key, lock.granted)
}

// Block makes Lock refuse a target because of an op or a task.
func (l *targetLocks) Block(key, blocker, why string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.blocked[key] == nil {
		l.blocked[key] = make(map[string]string)
	}
	l.blocked[key][blocker] = why
}

// Unblock removes what an op or a task blocks.
func (l *targetLocks) Unblock(key, blocker string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if delete(l.blocked[key], blocker); len(l.blocked[key]) == 0 {
		delete(l.blocked, key)
	}
}

// WhyBlocked returns why a target is blocked, or "".
func (l *targetLocks) WhyBlocked(key string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := l.blocked[key]
	if len(all) == 0 {
		return ""
	}
	// The reason is recorded, so the choice must not depend on chance.
	return all[slices.Min(slices.Collect(maps.Keys(all)))]
}

// Held reports whether an op has locked the target, or waits for it.
func (l *targetLocks) Held(key string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.queues[key]) > 0
}

// Busy returns the targets that are held or blocked, sorted.
func (l *targetLocks) Busy() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	keys := slices.AppendSeq(slices.Collect(maps.Keys(l.queues)), maps.Keys(l.blocked))
	slices.Sort(keys)
	return keys
}

// leaveQueue removes an op from the queue. If it had the target, the next op gets it.
func (l *targetLocks) leaveQueue(key string, granted chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	queue := l.queues[key]
	for i, c := range queue {
		if c != granted {
			continue
		}
		queue = append(queue[:i:i], queue[i+1:]...)
		if i == 0 && len(queue) > 0 {
			close(queue[0])
		}
		break
	}
	if len(queue) == 0 {
		delete(l.queues, key)
		return
	}
	l.queues[key] = queue
}
