package engine

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/wait"
)

// readInFlight retries until the store answers. Until the op's target is known, the term isn't ready and
// nothing is launched.
func (r *recovery) readInFlight(ctx context.Context, n op.Nonce, p *permit, s *scan) (op.Op, error) {
	for pause := r.cfg.Timing.AppendRetry; ; pause = min(2*pause, r.cfg.Timing.AppendRetryMax) {
		o, err := r.readQueued(ctx, n, p)
		var corrupt *op.CorruptStreamError
		if err == nil || errors.As(err, &corrupt) || ctx.Err() != nil {
			return o, err
		}

		s.proceed() // ops that were read don't wait for this one
		r.cfg.Log.Warn("an op in flight could not be read, trying again", "nonce", n.Short(), "err", journal.Redacted(n, err))
		if r.cfg.Clock.Wait(ctx, pause) != nil {
			return o, err
		}
		p = r.reads.enqueue() // at the end, as the ops behind it may be readable
	}
}

// readQueued reads an op once its permit is granted.
func (r *recovery) readQueued(ctx context.Context, n op.Nonce, p *permit) (op.Op, error) {
	defer p.release()
	if err := p.wait(ctx); err != nil {
		return op.New(string(r.cfg.Store.LedgerID()), n), err
	}
	return r.load(ctx, n)
}

// load reads an op with a timeout.
func (r *recovery) load(ctx context.Context, n op.Nonce) (op.Op, error) {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.AppendTimeout)
	defer cancel()
	return journal.LoadOp(ctx, r.cfg.Store, r.cfg.Store.LedgerID(), n)
}

// limitHostQuestions limits how many recoveries wait for the host at a time. Call done afterwards. Jobs that
// aren't recoveries (nil) aren't limited.
func (r *recovery) limitHostQuestions(j *recoveryJob) (done func()) {
	return acquire(r.hostQuestions, j)
}

// limitRereads does the same for recoveries that read their ops again.
func (r *recovery) limitRereads(j *recoveryJob) (done func()) { return acquire(r.rereads, j) }

func acquire(semaphore chan struct{}, j *recoveryJob) (done func()) {
	if j == nil {
		return func() {}
	}

	if !wait.ForSlot(j.preempted, semaphore) {
		return func() {} // the question will be canceled
	}
	return func() { <-semaphore }
}

// A scan takes up the ops in flight. In the first scan of a term, all ops are read before any of them goes
// on. Nothing is launched until then, and questions to the host would delay that.
type scan struct {
	unqueued sync.WaitGroup // ops that aren't in the queues for their targets yet
	read     chan struct{}  // closed by proceed
	proceed  func()         // lets ops go on
}

func newScan() *scan {
	s := &scan{read: make(chan struct{})}
	s.proceed = sync.OnceFunc(func() { close(s.read) })
	return s
}

// awaitProceed waits until ops may go on, or ctx ends.
func (s *scan) awaitProceed(ctx context.Context) {
	select {
	case <-s.read:
	case <-ctx.Done():
	}
}

// A fairSemaphore lets a few callers in at a time, in the order in which they were enqueued. So the order
// doesn't depend on chance.
type fairSemaphore struct {
	mu    sync.Mutex // guards everything below
	free  int
	queue []*permit
}

// A permit waits in the queue until it is granted.
type permit struct {
	semaphore *fairSemaphore
	granted   chan struct{} // closed when the permit is granted
}

func newFairSemaphore(permits int) *fairSemaphore { return &fairSemaphore{free: permits} }

// enqueue returns a permit at the end of the queue. It must be released.
func (s *fairSemaphore) enqueue() *permit {
	s.mu.Lock()
	defer s.mu.Unlock()

	p := &permit{s, make(chan struct{})}
	if s.free > 0 {
		s.free--
		close(p.granted)
	} else {
		s.queue = append(s.queue, p)
	}
	return p
}

// wait returns when the permit is granted, or fails if ctx has ended.
func (p *permit) wait(ctx context.Context) error {
	select {
	case <-p.granted:
	case <-ctx.Done():
	}
	return ctx.Err()
}

// release grants the next permit.
func (p *permit) release() {
	p.semaphore.mu.Lock()
	defer p.semaphore.mu.Unlock()

	if i := slices.Index(p.semaphore.queue, p); i >= 0 {
		p.semaphore.queue = slices.Delete(p.semaphore.queue, i, i+1)
		return
	}

	if len(p.semaphore.queue) == 0 {
		p.semaphore.free++
		return
	}

	close(p.semaphore.queue[0].granted)
	p.semaphore.queue = p.semaphore.queue[1:]
}
