package pvesim_test

import (
	"container/heap"
	"sync"
	"time"
)

// manualClock is a clock that only its caller advances, so that simulations are reproducible. Timers fire one after another
// on the goroutine that advances it, ordered by time and creation.
type manualClock struct {
	mu    sync.Mutex // guards the fields below; not held while a timer's function runs
	now   time.Time
	seq   uint64
	queue timerHeap
}

// newManualClock returns a clock that starts at start.
func newManualClock(start time.Time) *manualClock { return &manualClock{now: start} }

// Now returns the current time.
func (c *manualClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

// AfterFunc calls f after the clock has advanced by d.
func (c *manualClock) AfterFunc(d time.Duration, f func()) (stop func() bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.seq++
	t := &manualTimer{at: c.now.Add(d), seq: c.seq, f: f}
	heap.Push(&c.queue, t)
	return func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		pending := t.f != nil
		t.f = nil
		return pending
	}
}

// Advance advances the clock by d and fires the timers that are due, including those that they create.
func (c *manualClock) Advance(d time.Duration) {
	c.mu.Lock()
	end := c.now.Add(d)
	c.mu.Unlock()
	for c.fire(end) {
	}
	c.mu.Lock()
	c.now = end
	c.mu.Unlock()
}

// Step advances the clock to its next timer and fires it. It reports whether there was one.
func (c *manualClock) Step() bool { return c.fire(time.Time{}) }

// fire runs the next timer if it is due by end, or at any time if end is zero.
func (c *manualClock) fire(end time.Time) bool {
	c.mu.Lock()
	for len(c.queue) > 0 && c.queue[0].f == nil {
		heap.Pop(&c.queue)
	}
	if len(c.queue) == 0 || (!end.IsZero() && c.queue[0].at.After(end)) {
		c.mu.Unlock()
		return false
	}
	t, _ := heap.Pop(&c.queue).(*manualTimer)
	if t.at.After(c.now) {
		c.now = t.at
	}
	f := t.f
	t.f = nil
	c.mu.Unlock()
	f()
	return true
}

type manualTimer struct {
	at  time.Time
	seq uint64
	f   func() // nil once fired or stopped
}

type timerHeap []*manualTimer

func (h timerHeap) Len() int { return len(h) }
func (h timerHeap) Less(i, j int) bool {
	return h[i].at.Before(h[j].at) || (h[i].at.Equal(h[j].at) && h[i].seq < h[j].seq)
}
func (h timerHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }

// Push and Pop are for container/heap.
func (h *timerHeap) Push(x any) {
	if t, ok := x.(*manualTimer); ok {
		*h = append(*h, t)
	}
}

func (h *timerHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
