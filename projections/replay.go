package projections

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// These limits bound the memory for events that the slowest view hasn't applied yet.
const (
	pageEvents = 256
	pageBytes  = 512 << 10
	pagesAhead = 4
)

// A Replay reads and decodes the ledger once for all views that are built from nothing.
//
// It only saves work. Each runner commits its own checkpoints, and reads the ledger directly from where
// the replay ends, for whatever reason. So a damaged event only stops the views whose filter it passes, and a
// view that fails delays no other. Views that already hold events take no part, and never wait for a build.
type Replay struct {
	store eventstore.Reader
	seats []*seat
}

// NewReplay returns a replay without runners.
func NewReplay(store eventstore.Reader) *Replay { return &Replay{store: store} }

// Add is Runner.Open, and lets the runner take part if its view is empty. Call it before the Run of either.
// Both must then run, as they wait for each other.
func (p *Replay) Add(ctx context.Context, r *Runner) error {
	from, err := r.open(ctx)
	if err != nil || from.Position != nil {
		return err
	}

	r.seat = &seat{filter: r.projection.Filter(), pages: make(chan []Event, pagesAhead), left: make(chan struct{})}
	p.seats = append(p.seats, r.seat)
	return nil
}

// Run reads the ledger up to its present end, or until reading fails or ctx ends. Call it once.
func (p *Replay) Run(ctx context.Context) {
	if len(p.seats) == 0 {
		return
	}
	defer func() {
		for _, s := range p.seats {
			close(s.pages)
		}
	}()

	var page []Event
	size := 0
	for e, err := range p.store.ReadAll(ctx, eventstore.Cursor{}, p.filter()) {
		if err != nil {
			break // the runners meet the error again, and report it
		}

		page = append(page, decodeAhead(e))
		size += len(e.Data) + len(e.Metadata)
		if len(page) < pageEvents && size < pageBytes {
			continue
		}

		needed := p.send(ctx, page)
		if !needed {
			return
		}
		page = make([]Event, 0, pageEvents)
		size = 0
	}

	if len(page) > 0 {
		p.send(ctx, page)
	}
}

// filter selects the streams that at least one view needs.
func (p *Replay) filter() eventstore.Filter {
	var prefixes []string
	for _, s := range p.seats {
		if len(s.filter.StreamPrefixes) == 0 {
			return eventstore.Filter{}
		}
		prefixes = append(prefixes, s.filter.StreamPrefixes...)
	}

	slices.Sort(prefixes)
	return eventstore.Filter{StreamPrefixes: slices.Compact(prefixes)}
}

// decodeAhead decodes an event if it is an op's. Views get the error from Event.DecodeOp.
func decodeAhead(e eventstore.Recorded) Event {
	event := Event{Recorded: e}
	if strings.HasPrefix(string(e.Stream), op.StreamPrefix) {
		event.decoded, _ = op.Decode(e.Type, e.Data)
	}
	return event
}

// send passes a page to each runner that still takes part. It reports whether the replay should continue.
func (p *Replay) send(ctx context.Context, page []Event) bool {
	needed := false
	for _, s := range p.seats {
		select {
		case s.pages <- page:
			needed = true
		case <-s.left:
		case <-ctx.Done():
			return false
		}
	}
	return needed
}

// A seat connects a runner to a replay. A nil seat delivers nothing.
type seat struct {
	filter eventstore.Filter
	pages  chan []Event  // never empty ones; closed when the replay ends
	left   chan struct{} // closed when the runner takes no more pages
}

func (s *seat) leave() {
	if s != nil {
		close(s.left)
	}
}

// deliveries returns the events that pass the seat's filter, as a subscription would.
func (s *seat) deliveries(ctx context.Context) iter.Seq[delivery] {
	return func(yield func(delivery) bool) {
		for page := s.nextPage(ctx); page != nil; page = s.nextPage(ctx) {
			for i, e := range page {
				d := delivery{Notice: eventstore.Notice{Kind: eventstore.Checkpoint, At: eventstore.After(e.Position)}}
				if s.filter.Passes(e.Stream) {
					d.Kind = eventstore.NewEvent
					d.Event = e.Recorded
					d.decoded = e.decoded
				} else if i < len(page)-1 {
					continue // one checkpoint at the end of the page is enough
				}

				if !yield(d) {
					return
				}
			}
		}
	}
}

// nextPage returns nil when the replay or ctx has ended.
func (s *seat) nextPage(ctx context.Context) []Event {
	if s == nil {
		return nil
	}

	select {
	case page := <-s.pages:
		return page
	case <-ctx.Done():
		return nil
	}
}
