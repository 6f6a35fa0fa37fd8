package changefiles

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/journal"
)

// Options configure a Recorder.
type Options struct {
	Instance string
	// Keep is how long changes are kept.
	Keep time.Duration
	// Required refuses calls that can't be recorded.
	Required bool
	// CheckSpace returns an error if the disk has no room for more, and used is what the record takes. Optional.
	CheckSpace func(used uint64) error
	// Lock keeps other processes from recording in the same folder. Optional.
	Lock func(file string) (release func(), err error)
	Now  func() time.Time
	Log  *slog.Logger
}

// A Recorder writes a record. Its methods may be called concurrently.
type Recorder struct {
	Folder

	opts Options
	wake chan struct{} // holds an element if there is something to write
	done chan struct{} // closed after the last write

	mu      sync.Mutex // guards what follows
	waiting []waiting
	running map[string]bool // calls whose result isn't on record yet; false after the host's answer
	gap     change.Gap      // not written yet
	window  rateWindow
	failing bool
	closing bool
	start   change.Position // see Start
	end     change.Position // of what is durable
	newest  string          // digest of the line before end
	grown   chan struct{}   // closed when end changes
}

// waiting is an entry that isn't written yet. An entry without a kind only reports that all earlier ones are written.
type waiting struct {
	change.Entry

	written chan error // gets the result; optional
}

const (
	// recordTimeout is how long a call waits until it is on record. Some tools have a timeout of 5 s.
	recordTimeout = 2 * time.Second
	// retryInterval is the pause before a failed write is repeated without a new call.
	retryInterval = 10 * time.Second
	// maxWaiting limits the memory that entries take while the disk hangs or is full.
	maxWaiting = 10_000
)

// Open begins to record in a folder, which it creates if necessary. If that fails, it raises an alarm and tries again.
func Open(dir string, o Options) *Recorder {
	r := &Recorder{
		Folder: At(dir), opts: o, wake: make(chan struct{}, 1), done: make(chan struct{}),
		running: make(map[string]bool), grown: make(chan struct{}),
	}
	r.add(waiting{Entry: change.Entry{Kind: change.Began, Instance: o.Instance}})
	go r.run()
	return r
}

// Begin records a call. Once it returns, the call is on record or counted in a gap, and may be passed to the host. Then the
// caller must pass the result to ended; only the first one counts.
//
// An error means that the call must be refused.
func (r *Recorder) Begin(ctx context.Context, c change.Call) (ended func(change.Result), err error) {
	id := newID()
	written := make(chan error, 1)
	r.add(waiting{change.Entry{Kind: change.Called, ID: id, Call: &c}, written})
	ctx, cancel := context.WithTimeoutCause(context.WithoutCancel(ctx), recordTimeout, errors.New("the disk doesn't respond"))
	defer cancel()
	select {
	case err = <-written:
	case <-r.done: // a gap wouldn't get on record either
		return nil, errors.New("the service is stopping")
	case <-ctx.Done():
		err = context.Cause(ctx)
		r.alarm(err)
	}
	if err != nil && r.opts.Required {
		r.ended(id, change.Result{Status: http.StatusInternalServerError}) // it may still get on record
		return nil, err
	}
	return func(result change.Result) { r.ended(id, result) }, nil
}

func newID() string {
	random := make([]byte, 8)
	_, _ = rand.Read(random) // never fails
	return hex.EncodeToString(random)
}

// ended records the result of a call, unless the call isn't on record.
func (r *Recorder) ended(id string, result change.Result) {
	r.mu.Lock()
	recorded := r.running[id]
	if recorded {
		r.running[id] = false
	}
	r.mu.Unlock()
	if recorded {
		r.add(waiting{Entry: change.Entry{Kind: change.Answered, At: r.opts.Now().UTC(), ID: id, Result: &result}})
	}
}

// add queues an entry for writing.
func (r *Recorder) add(w waiting) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.waiting) >= maxWaiting {
		err := errors.New("too many changes wait to be recorded")
		r.miss([]waiting{w})
		delete(r.running, w.ID) // a lost result
		if w.written != nil {
			w.written <- err
		}
		return
	}
	if w.Kind == change.Called {
		r.running[w.ID] = true
	}
	r.waiting = append(r.waiting, w)
	r.signal()
}

func (r *Recorder) signal() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// miss counts the calls that aren't recorded and may be passed, and forgets their results. The caller holds the lock.
func (r *Recorder) miss(lost []waiting) {
	now, missed := r.opts.Now().UTC(), make(map[string]bool)
	for _, w := range lost {
		if w.Kind == change.Denied { // it wasn't passed, so it isn't a gap
			r.window.more++
		}
		if w.Kind != change.Called {
			continue
		}
		missed[w.ID] = true
		delete(r.running, w.ID)
		if r.opts.Required {
			continue
		}
		if r.gap.Missed == 0 {
			r.gap.From = now
		}
		r.gap.Until = now
		r.gap.Missed++
	}
	r.waiting = slices.DeleteFunc(r.waiting, func(w waiting) bool { return w.Result != nil && missed[w.ID] })
}

// alarm reports the first of several failures.
func (r *Recorder) alarm(err error) {
	r.mu.Lock()
	first := !r.failing
	r.failing = true
	r.mu.Unlock()
	switch {
	case !first:
	case r.opts.Required:
		journal.Alarm(r.opts.Log, "the gateway refuses all changes, because it can't record them", "file", r.dir, "err", err)
	default:
		journal.Alarm(r.opts.Log, "changes pass the gateway without being recorded", "file", r.dir, "err", err)
	}
}

// Failing reports whether the last write has failed.
func (r *Recorder) Failing() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.failing
}

// run writes queued entries until the recorder is closed. Entries that arrive during a write share the next sync.
func (r *Recorder) run() {
	defer close(r.done)
	w := &writer{Folder: r.Folder, opts: r.opts}
	defer w.close()
	defer func() {
		if w.release != nil {
			w.release()
		}
	}()

	retry := time.NewTimer(retryInterval)
	defer retry.Stop()
	for {
		select {
		case <-r.wake:
		case <-retry.C:
		}
		r.endMinute(false)

		r.mu.Lock()
		batch := r.waiting
		gap := r.gap
		closing := r.closing
		r.waiting = nil
		r.mu.Unlock()

		var entries []change.Entry
		if gap.Missed > 0 {
			entries = append(entries, change.Entry{Kind: change.Missed, Gap: &gap})
		}
		for _, b := range batch {
			if b.Kind != "" {
				entries = append(entries, b.Entry)
			}
		}

		if closing {
			w.opts.CheckSpace = nil // the last lines are few, and a gap would be forgotten
		}
		err := w.write(entries)
		if err != nil {
			r.alarm(err)
		}

		r.mu.Lock()
		r.start = w.start
		r.mu.Unlock()
		r.wrote(batch, gap, w.end, w.prev, err)

		if closing {
			return
		}
		retry.Reset(retryInterval)
	}
}

// wrote handles the result of a write.
func (r *Recorder) wrote(batch []waiting, gap change.Gap, end change.Position, newest string, err error) {
	r.mu.Lock()
	if err != nil {
		kept := slices.DeleteFunc(slices.Clone(batch), func(w waiting) bool { return w.Kind == "" || w.Call != nil })
		r.waiting = append(kept, r.waiting...)
		r.miss(batch)
	} else if end != r.end {
		if gap.Missed > 0 { // the others were missed during the write
			r.gap.From, r.gap.Missed = gap.Until, r.gap.Missed-gap.Missed
		}
		if r.failing {
			r.opts.Log.Warn("changes are recorded again")
			r.failing = false
		}

		r.end, r.newest = end, newest
		for _, w := range batch {
			if w.Result != nil {
				delete(r.running, w.ID)
			}
		}
		close(r.grown)
		r.grown = make(chan struct{})
	}
	r.mu.Unlock()

	for _, w := range batch {
		if w.written != nil {
			w.written <- err
		}
	}
}

// Close writes the queued entries, and stops the recorder.
func (r *Recorder) Close() error {
	r.endMinute(true)
	r.mu.Lock()
	r.closing = true
	r.signal()
	r.mu.Unlock()
	<-r.done
	return nil
}

// List returns a page of matching changes. It includes those that ended before the call.
func (r *Recorder) List(ctx context.Context, q change.Query) (change.Page, error) {
	written := make(chan error, 1)
	r.add(waiting{written: written})
	select {
	case _ = <-written: // after an error, the page has what is on record
	case <-r.done:
	case <-ctx.Done():
		return change.Page{}, ctx.Err()
	}
	q.After = cmp.Or(q.After, r.End()) // results of calls before it are found even if they come while it is read
	return r.list(ctx, q, func(id string) bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		_, running := r.running[id]
		return running
	})
}

// Follow returns the lines from a position on, oldest first, and waits for new ones until ctx ends. Before it waits, it yields
// a line with CaughtUp set, if the end is known.
func (r *Recorder) Follow(ctx context.Context, from change.Position) iter.Seq2[Line, error] {
	return func(yield func(Line, error) bool) {
		for {
			r.mu.Lock()
			end, grown := r.end, r.grown
			r.mu.Unlock()

			if end > 0 && from > end {
				from = end.Day() // newer files were removed
			}
			if !r.beginsLine(ctx, from) {
				from = from.Day() // the day's file was replaced, so repeat lines rather than miss them
			}

			for l, err := range r.forwards(ctx, from) {
				if err == nil && l.next() > end {
					break // it may not be durable yet
				}
				if !yield(l.parse(), err) || err != nil {
					return
				}
				from = l.next()
			}

			if end > 0 && !yield(Line{Next: from, CaughtUp: true}, nil) { // otherwise the end isn't known yet
				return
			}
			select {
			case <-grown:
			case <-ctx.Done():
				yield(Line{}, fmt.Errorf("follow the changes: %w", ctx.Err()))
				return
			}
		}
	}
}

// Newest returns the digest of the newest durable line; empty before the first write.
func (r *Recorder) Newest() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.newest
}

// Start returns the position before everything that this recorder writes; 0 until it has found the end of the record.
func (r *Recorder) Start() change.Position {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.start
}

// End returns the position of the next change.
func (r *Recorder) End() change.Position {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.end
}

// Watch is End, with a channel that is closed once the record has grown beyond that.
func (r *Recorder) Watch() (end change.Position, grown <-chan struct{}) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.end, r.grown
}
