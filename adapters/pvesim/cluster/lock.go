package cluster

import "time"

// LockKey identifies a lock file. The lock of a guest's config belongs to the VMID, so a waiting worker acts on whichever guest
// has the VMID when it gets the lock.
type LockKey struct {
	Node string // "" for cluster-wide locks
	Name string // the kind of guest, or another object
	VMID int
}

// LockTimeout is how long Proxmox VE waits for most locks.
const LockTimeout = 10 * time.Second

// LockFiles holds the lock files, which are created on first use.
type LockFiles struct {
	clock *Scheduler
	locks map[LockKey]*Lock
}

// NewLockFiles returns the lock files of a new cluster.
func NewLockFiles(c *Scheduler) *LockFiles { return &LockFiles{clock: c, locks: map[LockKey]*Lock{}} }

// At returns the lock for a key.
func (f *LockFiles) At(k LockKey) *Lock {
	l := f.locks[k]
	if l == nil {
		l = newLock(f.clock)
		f.locks[k] = l
	}
	return l
}

// Lock is an exclusive lock with a FIFO queue. Callers must hold the clock's mutex.
type Lock struct {
	clock   *Scheduler
	held    bool
	waiters []*waiter
}

type waiter struct {
	granted func()
	live    bool
}

// newLock returns a free lock.
func newLock(c *Scheduler) *Lock { return &Lock{clock: c} }

// Held reports whether the lock is taken.
func (l *Lock) Held() bool { return l.held }

// Acquire calls then(true) once it has the lock, or then(false) after limit. The returned function stops waiting without
// calling then.
func (l *Lock) Acquire(limit time.Duration, then func(got bool)) (abandon func()) {
	if !l.held {
		l.held = true
		then(true)
		return func() {}
	}
	w := &waiter{live: true}
	cancel := l.clock.After(limit, func() {
		w.live = false
		then(false)
	})
	w.granted = func() {
		cancel()
		then(true)
	}
	l.waiters = append(l.waiters, w)
	return func() {
		w.live = false
		cancel()
	}
}

// Release passes the lock to the next live waiter.
func (l *Lock) Release() {
	for len(l.waiters) > 0 {
		w := l.waiters[0]
		l.waiters = l.waiters[1:]
		if w.live {
			w.live = false
			w.granted()
			return
		}
	}
	l.held = false
}

// Hold takes the lock without waiting, as a process outside the simulation would. Unlike Hold, the returned release function
// locks the mutex itself.
func (l *Lock) Hold() (release func(), ok bool) {
	if l.held {
		return func() {}, false
	}
	l.held = true
	released := false
	return func() {
		l.clock.Do(func() {
			if !released {
				released = true
				l.Release()
			}
		})
	}, true
}
