// Package turns decides which ops may be on their way to the host. The host makes one token at a time, so a batch has to queue. It
// queues here, before its ops are announced, because a cancellation can't stop an announced op.
package turns

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"
)

const (
	// Places is how many ops have their turn at a time, and so how many calls can follow a cancellation. Fewer would leave the host
	// idle between two tokens.
	Places = 5
	// placesPerNode leaves a place for the other nodes if one falls silent.
	placesPerNode = Places - 1
)

// A Ticket describes an op that wants its turn.
type Ticket struct {
	Node string
	// Lane is equal for ops that the same storage would hold up. A free place goes to the lane that has the fewest, and among
	// those to the one whose last turn is longest ago. Otherwise a batch with as many lanes as places would keep every newer op out.
	Lane string
	// Since orders the ops of a lane. An op that gives its turn back and returns keeps its rank.
	Since time.Time
	// Urgent ops come first, and may take a node's last place.
	Urgent bool
}

// A Queue hands out turns. The zero value is ready, and its methods may be called concurrently.
type Queue struct {
	mu      sync.Mutex
	waiting []*Turn
	holders []*Turn
	served  map[lane]int // the number of each lane's last turn, while ops wait
	granted int          // counts the turns
}

type lane struct{ node, name string }

func (t Ticket) lane() lane { return lane{t.Node, t.Lane} }

// A Turn is an op's place, or its wait for one.
type Turn struct {
	queue   *Queue
	ticket  Ticket
	granted chan struct{}
}

// Take waits for a turn, and reports whether it had to wait. It returns nil if ctx ends first.
func (q *Queue) Take(ctx context.Context, ticket Ticket) (t *Turn, waited bool) {
	t = &Turn{queue: q, ticket: ticket, granted: make(chan struct{})}

	q.mu.Lock()
	q.waiting = append(q.waiting, t)
	q.grant()
	waited = slices.Contains(q.waiting, t)
	q.mu.Unlock()

	select {
	case <-t.granted:
	case <-ctx.Done():
	}

	if ctx.Err() != nil { // checked again, as select picks any of several ready cases
		t.End()
		return nil, waited
	}
	return t, waited
}

// IsHeld reports whether the turn still has its place. The turn may be nil.
func (t *Turn) IsHeld() bool {
	if t == nil {
		return false
	}

	t.queue.mu.Lock()
	defer t.queue.mu.Unlock()
	return slices.Contains(t.queue.holders, t)
}

// End passes the place on. It may be repeated, and the turn may be nil.
func (t *Turn) End() {
	if t == nil {
		return
	}

	q := t.queue
	q.mu.Lock()
	defer q.mu.Unlock()

	isThis := func(other *Turn) bool { return other == t }
	q.waiting = slices.DeleteFunc(q.waiting, isThis)
	q.holders = slices.DeleteFunc(q.holders, isThis)
	q.grant()
}

// grant fills the free places. Call it with mu held.
func (q *Queue) grant() {
	if len(q.waiting) == 0 || q.served == nil {
		q.served = make(map[lane]int)
	}

	for len(q.holders) < Places {
		eligible := slices.DeleteFunc(slices.Clone(q.waiting), q.isNodeFull)
		if len(eligible) == 0 {
			return
		}

		next := slices.MinFunc(eligible, q.compare)
		q.waiting = slices.DeleteFunc(q.waiting, func(t *Turn) bool { return t == next })
		q.holders = append(q.holders, next)
		q.granted++
		q.served[next.ticket.lane()] = q.granted
		close(next.granted)
	}
}

func (q *Queue) isNodeFull(t *Turn) bool {
	onNode := q.count(func(held Ticket) bool { return held.Node == t.ticket.Node })
	return !t.ticket.Urgent && onNode >= placesPerNode
}

// compare sorts the op that is next to the front.
func (q *Queue) compare(a, b *Turn) int {
	return cmp.Or(
		cmp.Compare(q.rank(a.ticket), q.rank(b.ticket)),
		cmp.Compare(q.served[a.ticket.lane()], q.served[b.ticket.lane()]),
		a.ticket.Since.Compare(b.ticket.Since),
	)
}

// rank returns how many places an op's lane has, and less than that for an urgent op.
func (q *Queue) rank(t Ticket) int {
	if t.Urgent {
		return -1
	}
	return q.count(func(held Ticket) bool { return held.lane() == t.lane() })
}

func (q *Queue) count(matches func(held Ticket) bool) (n int) {
	for _, t := range q.holders {
		if matches(t.ticket) {
			n++
		}
	}
	return n
}
