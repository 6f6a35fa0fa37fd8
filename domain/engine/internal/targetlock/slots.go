package targetlock

import "context"

// A Priority says which slots an op may use. The spare ones are for times when all others are taken, such as by a batch that waits for
// its turns.
type Priority uint8

// The priorities.
const (
	Ordinary       Priority = iota // no spare slot
	UrgentShutdown                 // all spare slots but one, because shutdowns can hang for minutes
	UrgentStop                     // all spare slots
	NoOp                           // work that only needs its target idle has as many slots as the ops, but shares none with them
	Unlimited                      // needs no slot
)

// IsUrgent reports whether people are waiting for a guest to stop.
func (p Priority) IsUrgent() bool { return p == UrgentShutdown || p == UrgentStop }

const spareSlots = 4

// slots limit how many ops are running. Each running op has one element in one of the channels.
type slots struct{ regular, spare, onlyStops, noOps chan struct{} }

func newSlots(parallel int) slots {
	return slots{
		regular: make(chan struct{}, parallel), spare: make(chan struct{}, spareSlots-1), onlyStops: make(chan struct{}, 1),
		noOps: make(chan struct{}, parallel),
	}
}

// take waits for a slot, and returns its channel. It returns nil if ctx ends first.
func (s slots) take(ctx context.Context, p Priority) chan struct{} {
	// A nil channel is never ready.
	if p != UrgentStop {
		s.onlyStops = nil
	}
	if !p.IsUrgent() {
		s.spare = nil
	}
	if p == NoOp {
		s.regular = s.noOps
	}

	// One by one, because select would pick any free slot.
	for _, c := range []chan struct{}{s.regular, s.onlyStops, s.spare} {
		select {
		case c <- struct{}{}:
			return c
		default:
		}
	}

	select {
	case s.regular <- struct{}{}:
		return s.regular
	case s.onlyStops <- struct{}{}:
		return s.onlyStops
	case s.spare <- struct{}{}:
		return s.spare
	case <-ctx.Done():
		return nil
	}
}
