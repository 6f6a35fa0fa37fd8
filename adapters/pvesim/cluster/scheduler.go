package cluster

import (
	"sync"
	"time"
)

// This file schedules everything in a simulated cluster under one mutex, and has a manual clock for tests.

// Scheduler runs the functions of a cluster one after another under its mutex. Now and Done don't need the mutex.
type Scheduler struct {
	now       func() time.Time
	afterFunc func(time.Duration, func()) func() bool
	done      chan struct{} // closed by Close

	mu     sync.Mutex // guards the fields below, and the state of the whole cluster
	outbox []func()   // to run after mu is unlocked
	closed bool
	timers map[*timer]struct{}
}

type timer struct{ stop func() bool }

// NewScheduler returns a scheduler for a clock. AfterFunc must run f once after d, on any goroutine but not within the call, and
// return a function that stops it.
func NewScheduler(now func() time.Time, afterFunc func(d time.Duration, f func()) (stop func() bool)) *Scheduler {
	return &Scheduler{now: now, afterFunc: afterFunc, done: make(chan struct{}), timers: map[*timer]struct{}{}}
}

// Now returns the true time, without the skew of the nodes.
func (s *Scheduler) Now() time.Time { return s.now() }

// Lock locks the mutex.
func (s *Scheduler) Lock() { s.mu.Lock() }

// Unlock unlocks the mutex and then runs the functions passed to [Scheduler.AfterUnlock].
func (s *Scheduler) Unlock() {
	out := s.outbox
	s.outbox = nil
	s.mu.Unlock()
	for _, f := range out {
		f()
	}
}

// Do runs f under the mutex.
func (s *Scheduler) Do(f func()) {
	s.Lock()
	defer s.Unlock()
	f()
}

// AfterUnlock runs f after the mutex is unlocked, so that f may call back into the cluster. The caller must hold the
// mutex.
func (s *Scheduler) AfterUnlock(f func()) { s.outbox = append(s.outbox, f) }

// After runs f under the mutex after d, or right away if d is not positive. The returned function cancels it. The caller
// must hold the mutex for both.
func (s *Scheduler) After(d time.Duration, f func()) (cancel func()) {
	if d <= 0 {
		f()
		return func() {}
	}
	if s.closed {
		return func() {}
	}

	t := &timer{}
	s.timers[t] = struct{}{}
	t.stop = s.afterFunc(d, func() {
		s.Lock()
		defer s.Unlock()
		if _, pending := s.timers[t]; !pending {
			return // canceled while it waited for the mutex
		}
		delete(s.timers, t)
		f()
	})

	return func() {
		if _, pending := s.timers[t]; pending {
			delete(s.timers, t)
			t.stop()
		}
	}
}

// Close stops all timers.
func (s *Scheduler) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return
	}
	s.closed = true
	close(s.done)
	for t := range s.timers {
		t.stop()
	}
	clear(s.timers)
}

// Closed reports whether the scheduler was closed. The caller must hold the mutex.
func (s *Scheduler) Closed() bool { return s.closed }

// Done returns a channel that Close closes.
func (s *Scheduler) Done() <-chan struct{} { return s.done }

// Load is how long the daemons take to answer, without waiting for a free worker.
type Load struct {
	Request time.Duration // each request
	Image   time.Duration // extra time for each disk image in the content list of a file-based storage
	// OneQueue lets both daemons of a node share three workers, as if they had to share its processors.
	OneQueue bool
}

// Pace is how long the stages of a task take, without waiting for locks.
type Pace struct {
	Start   time.Duration // from the fork to the first step of the worker
	Volume  time.Duration // freeing or allocating one volume; unpacking a backup takes four times as long
	Cleanup time.Duration // each stage of a destroy after the volumes
	Power   time.Duration // starting or stopping a guest
	Write   time.Duration // holding the lock of user.cfg for one write
	HA      time.Duration // until the HA stack acts; zero: at once, and only on requests
}
