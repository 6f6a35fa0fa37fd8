package targetlock

import "context"

// A Priority says which spare slots an op may use while all others are taken, such as by a batch that waits for its turns.
type Priority uint8

// The priorities.
const (
	Ordinary       Priority = iota // none
	UrgentShutdown                 // all but one, because shutdowns can hang for minutes
	UrgentStop                     // all
)

const spareSlots = 4

// slots limit how many ops are running. Each running op has one element in one of the channels.
type slots struct{ regular, spare, onlyStops chan struct{} }

func newSlots(parallel int) slots {
	return slots{regular: make(chan struct{}, parallel), spare: make(chan struct{}, spareSlots-1), onlyStops: make(chan struct{}, 1)}
}

// take waits for a slot, and returns its channel. It returns nil if ctx ends first.
func (s slots) take(ctx context.Context, p Priority) chan struct{} {
	// A nil channel is never ready.
	if p < UrgentStop {
		s.onlyStops = nil
	}
	if p < UrgentShutdown {
		s.spare = nil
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
