// Package turns decides which ops may be on their way to the host. The host makes one token at a time, so a batch has to queue. It
// queues here, before its ops are announced, because a cancellation can't stop an announced op.
//
// A turn begins after the op has read the other guests, and ends when its call leaves. After a wait, the op reads again whatever has gone
// out of date. An op loses its turn if a read of the host takes over 6 seconds, but never once it may be announced.
//
// A person's stop or shutdown comes first. Otherwise the oldest op does, from the lane that has the fewest turns, so the ops of a keep
// don't wait for the end of a batch. Because of [Patience], a new destroy waits for those that have waited long, even if their storage
// is slow.
package turns

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

const (
	// Places is how many ops have their turn at a time, and so how many calls can follow a cancellation. Fewer would leave the host
	// idle between two tokens.
	Places = 5
	// placesPerNode leaves a place for the other nodes if one falls silent.
	placesPerNode = Places - 1
	// Patience is how long an op lets newer ops of its class overtake it. Lanes get equal shares however full they are, so without
	// this limit the ops of a batch's fullest lane would expire.
	Patience = gate.LaunchWithin / 4
)

// A Ticket describes an op that wants its turn.
type Ticket struct {
	Class    op.Class
	Node     string
	Storages string
	// Since is when the op began. An op that gives its turn back and returns keeps its rank.
	Since time.Time
	// Urgent ops come first, and may take a node's last place.
	Urgent bool
}

// A Queue hands out turns. Its methods may be called concurrently.
type Queue struct {
	now func() time.Time

	mu      sync.Mutex
	waiting []*Turn
	holders []*Turn
	served  map[lane]int // the number of each lane's last turn, while ops wait
	granted int          // counts the turns
}

// NewQueue returns an empty queue. now is the clock that dates the tickets.
func NewQueue(now func() time.Time) *Queue { return &Queue{now: now} }

// A lane has the ops of a class that the same node or storage would hold up. A free place goes to the lane that has the fewest, and
// among those to the one whose last turn is longest ago. Otherwise a batch with as many lanes as places would keep every newer op out.
type lane struct {
	class          op.Class
	node, storages string
}

func (t Ticket) lane() lane { return lane{t.Class, t.Node, t.Storages} }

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

		// The lane has had its turn even if an overdue op takes it. So other classes get their share.
		next := slices.MinFunc(eligible, q.compare)
		q.granted++
		q.served[next.ticket.lane()] = q.granted

		next = q.yieldToOverdue(next, eligible)
		q.waiting = slices.DeleteFunc(q.waiting, func(t *Turn) bool { return t == next })
		q.holders = append(q.holders, next)
		close(next.granted)
	}
}

// yieldToOverdue returns the oldest op of next's class if it has waited longer than Patience, and otherwise next.
func (q *Queue) yieldToOverdue(next *Turn, eligible []*Turn) *Turn {
	oldest := next
	for _, t := range eligible {
		if t.ticket.Class == next.ticket.Class && t.ticket.Since.Before(oldest.ticket.Since) {
			oldest = t
		}
	}

	if next.ticket.Urgent || q.now().Sub(oldest.ticket.Since) <= Patience {
		return next
	}
	return oldest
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
