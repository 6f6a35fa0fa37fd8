//go:build slow || long

package simulation_test

import (
	"bytes"
	"context"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
)

// A copyOf is one copy of the ledger.
type copyOf struct {
	sim      *sim
	number   int
	memory   *storetest.Memory
	steps    map[eventstore.Position]int // when an event became durable
	last     map[op.Nonce]string         // the newest event of each op
	fenced   map[op.Nonce]bool           // its newest attempt has a whole fence
	nonces   []op.Nonce                  // in the order of their first event
	guests   []string                    // the streams of guests and volumes
	marks    map[string]*witness         // outside the store: of each instance
	records  int
	terms    []int // at which record each epoch began
	accepted bool  // by people, as a rollback
}

func newCopy(s *sim, number int) *copyOf {
	memory := storetest.NewMemory(s.ledger)
	memory.SetClock(clocktest.Ticking(s.now))
	return &copyOf{
		sim: s, number: number, memory: memory, steps: make(map[eventstore.Position]int),
		last: make(map[op.Nonce]string), fenced: make(map[op.Nonce]bool), marks: make(map[string]*witness),
	}
}

// newest returns the copy of the ledger that was made last.
func (s *sim) newest() *copyOf { return s.copies[len(s.copies)-1] }

// branch returns a copy with the first events of this one.
func (c *copyOf) branch(number, records int) *copyOf {
	return c.copy(number, func(o *copyOf, _ eventstore.Recorded) bool { return o.records < records })
}

// without returns a copy that lacks some streams.
func (c *copyOf) without(number int, lacks func(stream string) bool) *copyOf {
	return c.copy(number, func(_ *copyOf, r eventstore.Recorded) bool { return !lacks(string(r.Stream)) })
}

func (c *copyOf) copy(number int, has func(*copyOf, eventstore.Recorded) bool) *copyOf {
	o := newCopy(c.sim, number)
	whole := true
	for r, err := range c.memory.ReadAll(context.Background(), eventstore.Cursor{}, eventstore.Filter{}) {
		noError(err)
		if !has(o, r) {
			whole = false
			continue
		}
		expected := eventstore.NoStream()
		if r.Revision > 0 {
			expected = eventstore.At(r.Revision - 1)
		}
		done, err := o.append(r.Stream, expected, eventstore.Proposed{ID: r.ID, Type: r.Type, Data: r.Data, Metadata: r.Metadata})
		if err != nil || (whole && done.Position != r.Position) {
			panic(fmt.Sprint("the copy differs from its original: ", err))
		}
		o.steps[done.Position] = c.steps[r.Position]
	}
	for name, w := range c.marks {
		o.marks[name] = &witness{sim: c.sim, mark: w.mark, kept: w.kept}
	}
	return o
}

func (c *copyOf) append(
	stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	done, err := c.memory.Append(context.Background(), stream, expected, events...)
	if err != nil {
		return done, err
	}
	if _, known := c.steps[done.Position]; known {
		return done, nil // a repetition
	}
	c.steps[done.Position] = c.sim.step
	c.records += len(events)
	if stream == eventstore.StreamID(op.AgentStream(agent)) {
		c.terms = append(c.terms, c.records)
	}
	if bin.IsStream(string(stream)) && !slices.Contains(c.guests, string(stream)) {
		c.guests = append(c.guests, string(stream))
	}
	if c.sim.requests != nil && c.number >= c.sim.newest().number {
		c.sim.requests.appended(string(stream), events[len(events)-1])
	}
	if n, ok := op.NonceOfStream(string(stream)); ok {
		if _, known := c.last[n]; !known {
			c.nonces = append(c.nonces, n)
		}
		c.last[n] = events[len(events)-1].Type
		switch c.last[n] {
		case op.TypeStarted:
			delete(c.fenced, n)
			c.sim.claimed(n, events[len(events)-1].Data)
		case op.TypeFenced:
			c.fenced[n] = bytes.Contains(events[len(events)-1].Data, []byte(`"void_at"`))
		case op.TypeLaunching:
			c.sim.announced(c, n, events[len(events)-1].Data)
		case op.TypeSucceeded:
			c.sim.succeeded(n, events[len(events)-1].Data)
		case op.TypeFailed:
			if !bytes.Contains(events[len(events)-1].Data, []byte(`"effect":"none"`)) {
				delete(c.fenced, n)
			}
			c.sim.failed(c, n, events[len(events)-1].Data)
		}
	}
	return done, nil
}

// tookOver returns the record at which an epoch began, or 0.
func (c *copyOf) tookOver(epoch uint64) int {
	if epoch == 0 || epoch > uint64(len(c.terms)) {
		return 0
	}
	return c.terms[epoch-1]
}

func (c *copyOf) inFlight() []op.Nonce {
	var found []op.Nonce
	for _, n := range c.nonces {
		switch c.last[n] {
		case op.TypeStarted, op.TypeLaunching, op.TypeTaskRunning, op.TypeFenced:
			found = append(found, n)
		}
	}
	return found
}

// standing returns the ops whose fence isn't released.
func (c *copyOf) standing() []op.Nonce {
	var found []op.Nonce
	for _, n := range c.nonces {
		if c.last[n] == op.TypeFailed && c.fenced[n] {
			found = append(found, n)
		}
	}
	return found
}

// A store is a copy of the ledger as one process reaches it.
type store struct {
	*copyOf

	by *process
}

func (s store) LedgerID() eventstore.LedgerID { return s.memory.LedgerID() }

// storePatience is how long a process waits for a read.
const storePatience = time.Minute

func (s store) Append(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (got eventstore.Appended, err error) {
	if s.aside(stream) {
		if err := s.atOnce(); err != nil {
			return eventstore.Appended{}, err
		}
		return s.append(stream, expected, events...)
	}
	answer := s.by.sim.park(&call{
		key: s.by.name + " append " + short(stream) + " at " + expected.String() + " " +
			events[len(events)-1].Type, by: s.by, ctx: ctx, kind: writes,
		act: func() {
			got, err = s.append(stream, expected, events...)
			s.note(got, events, err)
		},
		late: func() {
			got, err := s.append(stream, expected, events...)
			s.note(got, events, err)
		},
	})
	if answer != nil {
		return eventstore.Appended{}, fmt.Errorf("append %s: %w", stream, answer)
	}
	return got, err
}

// note adds a digest of the appended bytes to the history.
func (s store) note(got eventstore.Appended, events []eventstore.Proposed, err error) {
	if err != nil {
		s.by.sim.tell("refused", err.Error())
		return
	}
	s.by.sim.tell("on record at", strconv.FormatUint(uint64(got.Position), 10), op.ID(events[len(events)-1].ID).String())
}

// aside reports whether a stream belongs to an instance's gate. Its writers hold a lock, so their calls must
// not be parked.
func (s store) aside(stream eventstore.StreamID) bool {
	return len(stream) > 5 && stream[:5] == "gate-"
}

// atOnce handles calls that aren't parked.
func (s store) atOnce() error {
	if s.by.dead {
		return errDead
	}
	return s.by.away(reads, s.by.sim.now())
}

func (s store) read(ctx context.Context, what string, act func()) error {
	return s.by.sim.park(&call{
		key: s.by.name + " read " + what, by: s.by, ctx: ctx, kind: reads, act: act, until: s.by.sim.now().Add(storePatience),
	})
}

func (s store) ReadStream(ctx context.Context, stream eventstore.StreamID, from eventstore.Revision) iter.Seq2[eventstore.Recorded, error] {
	return s.seq(ctx, short(stream), func() iter.Seq2[eventstore.Recorded, error] {
		return s.node().ReadStream(context.Background(), stream, from)
	})
}

func (s store) ReadAll(ctx context.Context, after eventstore.Cursor, filter eventstore.Filter) iter.Seq2[eventstore.Recorded, error] {
	return s.seq(ctx, "all", func() iter.Seq2[eventstore.Recorded, error] {
		return s.node().ReadAll(context.Background(), after, filter)
	})
}

func (s store) seq(
	ctx context.Context, what string, open func() iter.Seq2[eventstore.Recorded, error],
) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		var all []eventstore.Recorded
		var end error
		if err := s.read(ctx, what, func() {
			for e, err := range open() {
				if err != nil {
					end = err
					return
				}
				all = append(all, e)
			}
		}); err != nil {
			yield(eventstore.Recorded{}, err)
			return
		}
		for _, e := range all {
			if !yield(e, nil) {
				return
			}
		}
		if end != nil {
			yield(eventstore.Recorded{}, end)
		}
	}
}

func (s store) Head(ctx context.Context, stream eventstore.StreamID) (head eventstore.Recorded, err error) {
	act := func() { head, err = s.node().Head(context.Background(), stream) }
	if s.aside(stream) {
		if err := s.atOnce(); err != nil {
			return head, err
		}
		act()
		return head, err
	}
	if e := s.read(ctx, "head of "+short(stream), act); e != nil {
		return eventstore.Recorded{}, e
	}
	if err == nil && stream == eventstore.StreamID(op.AgentStream(agent)) {
		s.by.heard = max(s.by.heard, uint64(head.Revision)+1)
	}
	return head, err
}

func (s store) EventFrom(ctx context.Context, p eventstore.Position) (e eventstore.Recorded, err error) {
	if err := s.read(ctx, "the event at "+strconv.FormatUint(uint64(p), 10), func() {
		e, err = s.node().EventFrom(context.Background(), p)
	}); err != nil {
		return eventstore.Recorded{}, err
	}
	return e, err
}

func (s store) Newest(ctx context.Context) (eventstore.Position, error) { return s.node().Newest(ctx) }

// Subscribe returns new events each time the scheduler lets it.
func (s store) Subscribe(ctx context.Context, after eventstore.Cursor, filter eventstore.Filter) iter.Seq2[eventstore.Notice, error] {
	return func(yield func(eventstore.Notice, error) bool) {
		for first := true; ; first = false {
			var fresh []eventstore.Recorded
			if err := s.read(ctx, "what is new", func() {
				for e, err := range s.node().ReadAll(context.Background(), after, filter) {
					if err == nil {
						fresh = append(fresh, e)
					}
				}
			}); err != nil {
				yield(eventstore.Notice{}, err)
				return
			}
			for _, e := range fresh {
				after = eventstore.After(e.Position)
				if !yield(eventstore.Notice{Kind: eventstore.NewEvent, Event: e, At: after}, nil) {
					return
				}
			}
			if first && !yield(eventstore.Notice{Kind: eventstore.CaughtUp, At: after}, nil) {
				return
			}
			if err := s.by.Wait(ctx, 3*time.Second); err != nil {
				yield(eventstore.Notice{}, err)
				return
			}
		}
	}
}

func short(stream eventstore.StreamID) string {
	if n, ok := op.NonceOfStream(string(stream)); ok {
		return "op-" + n.Short()
	}
	return string(stream)
}
