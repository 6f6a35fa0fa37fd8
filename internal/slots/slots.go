// Package slots limits the calls in progress, so that one caller's flood leaves room for others.
package slots

import "sync"

const (
	// Reserve is the room beyond a pool's size. Urgent calls have as much again.
	Reserve = 64
	// share is how many calls a holder may have in progress before the reserve is closed to it.
	share = 32
)

// A Holder is a group of calls that are counted together.
type Holder struct {
	Caller  string
	Route   string
	Browser bool
	Urgent  bool
}

// A Pool admits any call until it is full, and then only those of holders that have few. It is safe for concurrent use.
type Pool struct {
	size int

	mu    sync.Mutex // guards the fields below
	total int
	held  map[Holder]int
}

// NewPool returns a pool in which one holder can take size slots.
func NewPool(size int) *Pool { return &Pool{size: size, held: make(map[Holder]int)} }

// Take takes a slot without waiting. The function that releases it is idempotent.
func (p *Pool) Take(h Holder) (release func(), ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.total >= p.limitFor(h) {
		return nil, false
	}

	p.total++
	p.held[h]++
	return sync.OnceFunc(func() { p.release(h) }), true
}

func (p *Pool) limitFor(h Holder) int {
	switch {
	case p.held[h] >= min(share, p.size):
		return p.size
	case h.Urgent:
		return p.size + 2*Reserve
	}
	return p.size + Reserve
}

func (p *Pool) release(h Holder) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.total--
	p.held[h]--
	if p.held[h] == 0 {
		delete(p.held, h)
	}
}

// Largest returns the holder with the most slots, and their number.
func (p *Pool) Largest() (largest Holder, held int) {
	p.mu.Lock()
	defer p.mu.Unlock()

	for h, n := range p.held {
		if n > held {
			largest, held = h, n
		}
	}
	return largest, held
}
