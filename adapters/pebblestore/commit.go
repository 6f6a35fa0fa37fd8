package pebblestore

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/writ-pve/writ/adapters/pebblestore/failstop"
	"github.com/writ-pve/writ/domain/eventstore"
)

const (
	// maxGroupBytes bounds the data of the appends that share one fsync.
	maxGroupBytes = 4 << 20
	// maxWrittenGroups bounds the groups that are written but not yet durable. With few
	// callers, nearly every append is a group of its own.
	maxWrittenGroups = 16
)

// A group is a set of appends that were decided together.
type group struct {
	requests []*request
	outcomes []outcome           // one for each request, to be sent once the group is durable
	batch    *pebble.Batch       // nil if the group adds no events
	end      eventstore.Position // of the ledger, once the group is durable
}

// commitAll is the only goroutine that writes events. It doesn't wait for fsyncs. After a
// halt it writes no more, and Append answers the waiting callers.
func (s *store) commitAll() {
	defer close(s.written)
	end := s.shown().end
	for s.fs.Reason() == nil {
		select {
		case <-s.closing:
			return
		case <-s.fs.Halted():
		case first := <-s.requests:
			g := s.commit(s.gather(first), end)
			end = g.end
			select {
			case s.written <- g:
			case <-s.fs.Halted(): // acknowledgeAll may have ended
			}
		}
	}
}

func (s *store) gather(first *request) []*request {
	waiting, total := []*request{first}, first.size
	for len(waiting) < s.maxGroup && total < maxGroupBytes {
		select {
		case r := <-s.requests:
			waiting = append(waiting, r)
			total += r.size
		default:
			return waiting
		}
	}
	return waiting
}

// commit decides appends one by one and writes the accepted ones as one batch. From then on the
// committer's look-ups see them. Readers don't, until show moves the end.
func (s *store) commit(requests []*request, end eventstore.Position) *group {
	b := newGroupBuilder(s, end)
	g := &group{requests: requests, outcomes: make([]outcome, len(requests))}
	for i, r := range requests {
		g.outcomes[i].appended, g.outcomes[i].err = b.decide(r)
	}
	if b.stored != nil {
		b.stored.Close()
	}
	g.end = b.end
	if b.batch.Empty() {
		return g
	}
	g.batch = b.batch
	// After an error, all of the group may be on disk or none of it. The call may also
	// never return, see failstop.FS.
	if err := failstop.RecoverPanic(func() error { return s.db.ApplyNoSyncWait(g.batch, pebble.Sync) }); err != nil {
		s.fs.Halt(translate(err, ""))
	}
	return g
}

// A groupBuilder decides the appends of one group and collects their events.
type groupBuilder struct {
	store *store
	batch *pebble.Batch
	now   time.Time
	end   eventstore.Position                           // of the ledger, including events that aren't durable yet
	added map[eventstore.StreamID][]eventstore.Recorded // by this group
	// stored shows the events of earlier groups. Only the committer writes, so one iterator serves the whole group.
	stored *pebble.Iterator
}

func newGroupBuilder(s *store, end eventstore.Position) *groupBuilder {
	return &groupBuilder{
		store: s, batch: s.db.NewBatch(), now: s.clock().UTC(), end: end,
		added: make(map[eventstore.StreamID][]eventstore.Recorded),
	}
}

// decide adds the events of an append to the group, or returns why not.
func (b *groupBuilder) decide(r *request) (eventstore.Appended, error) {
	next := r.expected.Next()
	matches, err := b.endsBefore(r.stream, next)
	if err != nil {
		return eventstore.Appended{}, fmt.Errorf("append %s at %s: %w", r.stream, r.expected, err)
	}
	if !matches {
		return b.repeated(r)
	}
	for i, p := range r.events {
		b.end++
		e := eventstore.Recorded{
			Stream: r.stream, Revision: next + eventstore.Revision(i), Position: b.end,
			ID: p.ID, Type: p.Type, Data: p.Data, Metadata: p.Metadata, RecordedAt: b.now,
		}
		putEvent(b.batch, e)
		b.added[r.stream] = append(b.added[r.stream], e)
	}
	return eventstore.Appended{Revision: next + eventstore.Revision(len(r.events)) - 1, Position: b.end}, nil
}

// endsBefore reports whether next is the revision of the stream's next event.
func (b *groupBuilder) endsBefore(stream eventstore.StreamID, next eventstore.Revision) (bool, error) {
	if added := b.added[stream]; len(added) > 0 {
		return added[len(added)-1].Revision+1 == next, nil
	}
	if b.stored == nil {
		it, err := b.store.lookUp()
		if err != nil {
			return false, err
		}
		b.stored = it
	}
	if taken, err := has(b.stored, stream, next); err != nil || taken {
		return false, err
	}
	if next == 0 {
		return true, nil
	}
	return has(b.stored, stream, next-1)
}

// isRecordOf reports whether a stored event is exactly the proposed one.
func isRecordOf(stored eventstore.Recorded, p eventstore.Proposed) bool {
	isSameEvent := stored.ID == p.ID && stored.Type == p.Type
	return isSameEvent && bytes.Equal(stored.Data, p.Data) && bytes.Equal(stored.Metadata, p.Metadata)
}

// repeated answers an append whose stream isn't at the expected revision. If exactly its events
// are on record there, it returns the original result.
func (b *groupBuilder) repeated(r *request) (eventstore.Appended, error) {
	var last eventstore.Recorded
	for i, e := range r.events {
		on, err := b.get(r.stream, r.expected.Next()+eventstore.Revision(i))
		switch {
		case errors.Is(err, errNoEvent):
			return eventstore.Appended{}, b.wrong(r)
		case err != nil:
			return eventstore.Appended{}, fmt.Errorf("append %s at %s: %w", r.stream, r.expected, err)
		case !isRecordOf(on, e):
			return eventstore.Appended{}, b.wrong(r)
		}
		last = on
	}
	return eventstore.Appended{Revision: last.Revision, Position: last.Position}, nil
}

func (b *groupBuilder) get(stream eventstore.StreamID, r eventstore.Revision) (eventstore.Recorded, error) {
	for _, e := range b.added[stream] {
		if e.Revision == r {
			return e, nil
		}
	}
	return b.store.get(stream, r)
}

func (b *groupBuilder) wrong(r *request) error {
	wrong := &eventstore.WrongRevisionError{Stream: r.stream, Expected: r.expected, Actual: eventstore.NoStream()}
	if added := b.added[r.stream]; len(added) > 0 {
		wrong.Actual = eventstore.At(added[len(added)-1].Revision)
		return wrong
	}
	head, err := b.store.head(r.stream, b.end)
	switch {
	case err == nil:
		wrong.Actual = eventstore.At(head.Revision)
	case !errors.Is(err, eventstore.ErrStreamNotFound):
		wrong.Actual = eventstore.Expected{} // unknown, but the append is wrong all the same
	}
	return wrong
}

// acknowledgeAll answers groups in the order in which they were written, each once it is
// durable. It ends with the first group that may not be on disk, because later groups may
// depend on it.
func (s *store) acknowledgeAll() {
	defer close(s.stopped)
	for g := range s.written {
		if !s.durable(g) {
			return // Append answers the waiting callers
		}
		// If the process ends here, the events are on record but the callers don't know.
		// They repeat the append.
		if g.batch != nil {
			s.show(g)
		}
		for i, r := range g.requests {
			r.answer <- g.outcomes[i]
		}
		if g.batch == nil {
			continue
		}
		if err := g.batch.Close(); err != nil {
			s.log.Warn("ledger: a batch was not recycled", "err", err)
		}
	}
}

// durable waits until a group is on disk, and reports whether it is. Groups that only
// hold refusals are answered in order as well: each refusal may rest on an earlier group.
func (s *store) durable(g *group) bool {
	if s.fs.Reason() != nil {
		return false
	}
	if g.batch != nil {
		// It returns the error of the fsync, or never, see failstop.FS.
		if err := g.batch.SyncWait(); err != nil {
			s.fs.Halt(translate(err, ""))
		}
	}
	// SyncWait also returns nil after pebble has called Fatalf.
	return s.fs.Reason() == nil
}

// A durableEnd is the last position that readers may see. Pebble shows a batch before its
// fsync has returned.
type durableEnd struct {
	end     eventstore.Position
	changed <-chan struct{} // closed when end moves
}

func (s *store) shown() durableEnd {
	s.mu.Lock()
	defer s.mu.Unlock()
	return durableEnd{end: s.end, changed: s.changed}
}

// show makes a durable group visible and wakes the subscribers.
func (s *store) show(g *group) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.end = g.end
	for _, r := range g.requests {
		delete(s.heads, r.stream) // with the move of the end, so that Head is never behind other reads
	}
	close(s.changed)
	s.changed = make(chan struct{})
}
