package audit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/seal"
	"github.com/writ-pve/writ/domain/standing"
)

// maxGaps is the maximum number of unreadable parts that a story lists.
const maxGaps = 8

// gap returns a finding for an error about an unreadable part of the ledger; false for other errors.
func gap(err error) (f Finding, ok bool) {
	var unreadable *UnreadableError
	var incomplete *IncompleteError
	var corrupt *eventstore.CorruptError
	switch {
	case errors.As(err, &corrupt):
		return Finding{
			Kind: Unreadable, Stream: streamShown(corrupt.Stream), Expected: "a readable event, as it may belong to this op",
			Found: SafeLine(HideNonces(corrupt.Error())),
		}, true
	case errors.As(err, &unreadable):
		return Finding{
			Kind: Unreadable, Position: uint64(unreadable.Position), Expected: "a readable event, as it may belong to this op",
			Found: SafeLine(unreadable.Error()),
		}, true
	case errors.As(err, &incomplete):
		return Finding{Kind: Incomplete, Expected: SafeLine(incomplete.Expected), Found: SafeLine(incomplete.Found)}, true
	}
	return f, false
}

// A ledgerSubset holds the events of one story.
type ledgerSubset struct {
	ledger    eventstore.LedgerID
	events    []eventstore.Recorded
	isExcerpt bool // the stream of a guest may begin with any of its waits
}

func (f *ledgerSubset) Name() string                   { return "part" }
func (f *ledgerSubset) LedgerID() eventstore.LedgerID  { return f.ledger }
func (f *ledgerSubset) Progress() (done, total uint64) { return 0, 0 }

func (f *ledgerSubset) Events(_ context.Context, filter eventstore.Filter) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		for _, e := range f.events {
			if filter.Passes(e.Stream) && !yield(e, nil) {
				return
			}
		}
	}
}

// collect returns the events of the op with the given nonce prefix, the events that its decisions depend on, and every adoption
// of a task. It also returns findings about unreadable parts, and what the gate recorded about the op.
func collect(
	ctx context.Context, src Reader, given string,
) (events []eventstore.Recorded, gaps []Finding, history *gateHistory, err error) {
	history = &gateHistory{given: given}
	if s, ok := src.(*StoreReader); ok {
		if streams, ok := s.Ledger().(streamReader); ok && len(given) >= op.MinNonceDigits {
			events, gaps, err = collectStreams(ctx, streams, op.Nonce(given), history)
			return events, gaps, history, err
		}
	}

	prefixes := append(slices.Clone(decisionStreams), op.StreamPrefix+given, op.LateNoPrefix+given, request.StreamPrefix+given)
	prefixes = append(prefixes, obstacleStream(op.Nonce(given)), agentPrefix, upidPrefix, gatePrefix, standing.Register)
	prefixes = append(prefixes, op.VolumesPrefix, op.BinPrefix, bin.StreamPrefix, seal.Stream)
	filter := eventstore.Filter{StreamPrefixes: prefixes}

	var found []string
	ownEvents := 0
	for e, err := range src.Events(ctx, filter) {
		if f, ok := gap(err); ok {
			if len(gaps) < maxGaps {
				gaps = append(gaps, f)
			}
			continue
		}

		history.rollbacks.Observe(&e)
		switch {
		case err != nil:
			return nil, nil, nil, fmt.Errorf("read the ledger: %w", err)
		case e.Stream == seal.Stream: // a story has too few events to check it
			continue
		case strings.HasPrefix(string(e.Stream), gatePrefix):
			history.gateEvent(e)
			continue
		case strings.HasPrefix(string(e.Stream), op.VolumesPrefix) && !bytes.Contains(e.Data, []byte(`"nonce":"`+given)):
			continue
		case nonceOf(e.Stream) == "": // a shared stream, which doesn't count towards the limit
		case !slices.Contains(found, nonceOf(e.Stream)):
			if found = append(found, nonceOf(e.Stream)); len(found) > 1 {
				return nil, nil, nil, fmt.Errorf("nonce: more than one op on record begins with %s; give a longer prefix", given)
			}
			ownEvents++
		default:
			ownEvents++
		}

		if ownEvents <= maxStoryEvents {
			events = append(events, e)
		}
	}
	return dropOtherGuests(events), gaps, history, nil
}

// decisionStreams lists streams that decisions depend on, besides those of agents.
var decisionStreams = []string{gate.PolicyStream, op.LedgerStream}

// A streamReader can read a stream without reading the whole ledger.
type streamReader interface {
	Ledger
	ReadStream(ctx context.Context, stream eventstore.StreamID, from eventstore.Revision) iter.Seq2[eventstore.Recorded, error]
}

// collectStreams is collect for a full nonce. It reads streams by name where it can.
func collectStreams(
	ctx context.Context, l streamReader, n op.Nonce, history *gateHistory,
) (events []eventstore.Recorded, gaps []Finding, err error) {
	c := storyCollector{ledger: l, history: history}
	ownStreams := []string{n.Stream(), op.LateNoStream(n), request.Stream(n), obstacleStream(n)}
	if err := c.readStreams(ctx, slices.Concat(ownStreams, decisionStreams)...); err != nil {
		return nil, nil, err
	}
	if err := c.readReferencedStreams(ctx); err != nil {
		return nil, nil, err
	}
	if err := c.readRollbacks(ctx); err != nil {
		return nil, nil, err
	}

	for _, prefix := range []string{agentPrefix, upidPrefix, gatePrefix} {
		if err := c.readPrefix(ctx, prefix); err != nil {
			return nil, nil, err
		}
	}

	slices.SortFunc(c.events, func(a, b eventstore.Recorded) int {
		if a.Position < b.Position {
			return -1
		}
		return 1
	})
	return c.events, c.gaps, nil
}

// A storyCollector gathers the events of one story. It reports damage as a gap, not as an error.
type storyCollector struct {
	ledger  streamReader
	history *gateHistory
	events  []eventstore.Recorded
	gaps    []Finding
}

// readReferencedStreams reads the streams that the collected events refer to.
func (c *storyCollector) readReferencedStreams(ctx context.Context) error {
	if err := c.readStreams(ctx, volumesStreamsOf(c.events)...); err != nil {
		return err
	}

	if setAside := setAsideNamed(c.events); setAside != "" {
		if err := c.readStream(ctx, op.BinStream(setAside)); err != nil {
			return err
		}
	}

	if err := c.readStreams(ctx, guestStreamsOf(c.events)...); err != nil {
		return err
	}

	if order := standingOrderOf(c.events); order != "" {
		return c.readStreams(ctx, standing.Register, standing.Stream(order))
	}
	return nil
}

// readRollbacks finds the seal before each collected rollback.
func (c *storyCollector) readRollbacks(ctx context.Context) (err error) {
	log := &c.history.rollbacks
	for _, e := range c.events {
		if e.Stream != op.LedgerStream {
			continue
		}
		if log.sealedAt, err = sealedBefore(ctx, c.ledger, e.Position); err != nil {
			return err
		}
		log.Observe(&e)
	}
	return nil
}

func (c *storyCollector) readStreams(ctx context.Context, streams ...string) error {
	for _, stream := range streams {
		if err := c.readStream(ctx, stream); err != nil {
			return err
		}
	}
	return nil
}

// readStream reads a stream up to its first damaged event. A missing stream counts as empty.
func (c *storyCollector) readStream(ctx context.Context, stream string) error {
	revision := uint64(0)
	for e, err := range c.ledger.ReadStream(ctx, eventstore.StreamID(stream), 0) {
		var corrupt *eventstore.CorruptError
		switch {
		case errors.Is(err, eventstore.ErrStreamNotFound):
			return nil
		case errors.As(err, &corrupt):
			c.gaps = append(c.gaps, Finding{
				Kind: Unreadable, Stream: streamShown(eventstore.StreamID(stream)), Revision: revision,
				Expected: "an event that can be read",
				Found:    SafeLine(HideNonces(corrupt.Error())),
			})
			return nil
		case err != nil:
			return fmt.Errorf("read the ledger: %w", err)
		}

		c.events = append(c.events, e)
		revision++
	}
	return nil
}

// readPrefix reads all streams whose names begin with a prefix.
func (c *storyCollector) readPrefix(ctx context.Context, prefix string) error {
	filter := eventstore.Filter{StreamPrefixes: []string{prefix}}
	for e, err := range c.ledger.ReadAll(ctx, eventstore.Cursor{}, filter) {
		f, damaged := gap(err)
		switch {
		case damaged:
			c.gaps = append(c.gaps, f)
		case err != nil:
			return fmt.Errorf("read the ledger: %w", err)
		case prefix == gatePrefix:
			c.history.gateEvent(e)
		default:
			c.events = append(c.events, e)
		}
	}
	return nil
}

// volumesStreamsOf returns the streams that list the volumes seen before each launch.
func volumesStreamsOf(events []eventstore.Recorded) []string {
	var streams []string
	for _, e := range events {
		if ev, err := op.Decode(e.Type, e.Data); err == nil && e.Type == op.TypeLaunching {
			streams = append(streams, op.VolumesStream(op.HeaderOf(ev).OpID))
		}
	}
	return streams
}

// standingOrderOf returns the op's standing order; empty if people signed the op.
func standingOrderOf(events []eventstore.Recorded) op.Nonce {
	for _, e := range events {
		if e.Type != op.TypeStarted {
			continue
		}
		if ev, err := op.Decode(e.Type, e.Data); err == nil {
			if s, ok := ev.(*op.Started); ok && s.Standing != nil {
				return s.Standing.Order
			}
		}
	}
	return ""
}
