package audit

import (
	"context"
	"iter"
	"runtime"
	"strings"
	"sync"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// These limits bound the memory for events that wait for their checks.
const (
	chunkEvents     = 128
	chunkBytes      = 256 << 10
	chunksPerWorker = 4
	maxWorkers      = 8 // more would only wait for the checks
)

// An element is an event of the source, or the error in its place.
type element struct {
	event       eventstore.Recorded
	err         error
	done, total uint64 // the reader's progress
	prepared    prepared
}

// prepared holds the expensive results that only depend on an event's own bytes. It is zero unless the event is an op's.
type prepared struct {
	record op.DecodedRecord
	// writ comes from an OpStarted; nil if there is none, or it can't be parsed. It remembers for each key whether
	// the key has signed, so that no decision verifies a signature twice.
	writ *signedop.Unverified
}

// prepare decodes an op's event, and verifies its signatures with some keys. Those are only a guess, and decide nothing:
// the gate later asks the writ about the keys of the policy that decides, and the writ verifies what it doesn't know yet.
func (e *element) prepare(likelyKeys []signedop.Key) {
	if e.err != nil || !strings.HasPrefix(string(e.event.Stream), op.StreamPrefix) {
		return
	}
	e.prepared.record = recordOf(&e.event).Decode()
	started, ok := e.prepared.record.Event().(*op.Started)
	if !ok || len(started.Envelope) == 0 {
		return
	}
	if writ, err := signedop.Parse(started.Envelope); err == nil {
		writ.Verify(likelyKeys)
		e.prepared.writ = writ
	}
}

// readAhead returns the prepared elements of a source, in their order. Workers only prepare. All checks run in the
// caller's goroutine, one event after the other, so the findings don't depend on the number of workers.
func readAhead(ctx context.Context, src Reader, workers int) iter.Seq[*element] {
	if workers <= 0 {
		workers = min(runtime.GOMAXPROCS(0), maxWorkers)
	}
	if workers > 1 {
		return prepareInParallel(elementsOf(ctx, src), workers, (*chunk).prepare)
	}
	return func(yield func(*element) bool) {
		for e := range elementsOf(ctx, src) {
			e.prepare(nil)
			if !yield(e) {
				return
			}
		}
	}
}

// ReadAhead returns all elements of src.Events, unchecked, and reads them in another goroutine.
func ReadAhead(ctx context.Context, src Reader, progress func(Progress)) iter.Seq2[*eventstore.Recorded, error] {
	return func(yield func(*eventstore.Recorded, error) bool) {
		var events uint64
		for e := range prepareInParallel(elementsOf(ctx, src), 1, func(*chunk) {}) {
			events++
			if events%ProgressEvery == 0 {
				progress(Progress{Events: events, Done: e.done, Total: e.total})
			}
			if !yield(&e.event, e.err) {
				return
			}
		}
	}
}

func elementsOf(ctx context.Context, src Reader) iter.Seq[*element] {
	return func(yield func(*element) bool) {
		for event, err := range src.Events(ctx, eventstore.Filter{}) {
			e := &element{event: event, err: err}
			e.done, e.total = src.Progress()
			if !yield(e) {
				return
			}
		}
	}
}

// prepareInParallel reads in one goroutine, and prepares in others. They have all ended when the iteration ends.
func prepareInParallel(elements iter.Seq[*element], workers int, prepare func(*chunk)) iter.Seq[*element] {
	return func(yield func(*element) bool) {
		inOrder := make(chan *chunk, chunksPerWorker*workers)
		unprepared := make(chan *chunk, cap(inOrder))
		stop := make(chan struct{})
		var running sync.WaitGroup
		defer running.Wait()
		defer close(stop)

		running.Go(func() {
			defer close(inOrder)
			defer close(unprepared)
			for c := range chunksOf(elements) {
				select {
				case inOrder <- c:
					unprepared <- c
				case <-stop:
					return
				}
			}
		})
		for range workers {
			running.Go(func() {
				for c := range unprepared {
					prepare(c)
					close(c.prepared)
				}
			})
		}
		for c := range inOrder {
			<-c.prepared
			for _, e := range c.elements {
				if !yield(e) {
					return
				}
			}
		}
	}
}

// A chunk holds consecutive elements for one worker.
type chunk struct {
	elements []*element
	bytes    int
	keys     []signedop.Key // of the newest policy before the chunk
	prepared chan struct{}  // closed when all elements are prepared
}

func newChunk(keys []signedop.Key) *chunk { return &chunk{keys: keys, prepared: make(chan struct{})} }

func (c *chunk) prepare() {
	for _, e := range c.elements {
		e.prepare(c.keys)
	}
}

// chunksOf groups elements. A policy ends its chunk, because later writs may have other keys.
func chunksOf(elements iter.Seq[*element]) iter.Seq[*chunk] {
	return func(yield func(*chunk) bool) {
		c := newChunk(nil)
		for e := range elements {
			c.elements = append(c.elements, e)
			c.bytes += len(e.event.Data) + len(e.event.Metadata)
			keys := c.keys
			if e.event.Stream == gate.PolicyStream {
				keys = keysOf(e.event.Data)
			} else if len(c.elements) < chunkEvents && c.bytes < chunkBytes {
				continue
			}
			if !yield(c) {
				return
			}
			c = newChunk(keys)
		}
		yield(c)
	}
}

// keysOf returns the keys of a recorded policy; none if it is invalid, which the checks report.
func keysOf(data []byte) []signedop.Key {
	var loaded gate.Loaded
	if op.Unmarshal(data, &loaded) != nil {
		return nil
	}
	policy, err := gate.Compile(loaded.Policy, loaded.Serial)
	if err != nil {
		return nil
	}
	return policy.EnrolledKeys()
}
