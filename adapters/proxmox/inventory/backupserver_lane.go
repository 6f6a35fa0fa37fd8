package inventory

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
)

const (
	// stallAfter is how long a read may take before other readers stop waiting for it.
	stallAfter = 15 * time.Second
	// workerTimeout is how long a node's worker waits for a list, plus the time to connect (pve-storage PBSPlugin.pm#list_volumes).
	workerTimeout = 2*time.Minute + 5*time.Second
	// briefOutage separates a connection that breaks at once, as when a daemon restarts, from one that a proxy has given up on.
	briefOutage = 2 * time.Second
)

// A lane sends reads of a backup server one at a time, so that they hold one worker of a node. Readers queue as long as the lane
// moves, however many they are.
type lane struct {
	worker    chan struct{}         // full while the worker may be busy
	turnstile chan struct{}         // full while a reader without priority is waiting for the worker
	stall     atomic.Pointer[stall] // only the reader that has the worker replaces it
	hung      hangLog               // by datastore
}

// A laneRead is one read in a lane.
type laneRead struct {
	storage Storage
	path    string
	patient bool // the reader waits for its answer even after the read has stalled
	send    func(context.Context) error
}

type priorityKey struct{}

// WithPriority returns a context whose reads of a backup server overtake all but one of the other waiting reads. It is for running
// ops: their looks go stale, and the engine admits only a few of them at a time.
func WithPriority(ctx context.Context) context.Context {
	return context.WithValue(ctx, priorityKey{}, true)
}

// A leftQueueError means that a reader has left the queue before its turn.
type leftQueueError struct{ cause error }

func (e leftQueueError) Error() string { return e.cause.Error() }

func (e leftQueueError) Unwrap() error { return e.cause }

// LeftQueue reports whether a read of a backup server has failed in writ's own queue. Such an error says nothing about the backup.
func LeftQueue(err error) bool { return errors.As(err, new(leftQueueError)) }

// A stall tells the waiting readers to give up.
type stall struct {
	once  sync.Once
	began chan struct{}
	cause error // set before began is closed
}

func newStall() *stall { return &stall{began: make(chan struct{})} }

func (s *stall) begin(cause error) {
	s.once.Do(func() {
		s.cause = cause
		close(s.began)
	})
}

func newLane() *lane {
	l := &lane{worker: make(chan struct{}, 1), turnstile: make(chan struct{}, 1)}
	l.stall.Store(newStall())
	return l
}

// do waits for its turn, and reads. After an error, the read may still be running.
func (l *lane) do(ctx context.Context, r laneRead) error {
	err := l.enter(ctx)
	if err != nil {
		return &api.RequestError{Method: http.MethodGet, Path: r.path, Err: leftQueueError{err}}
	}

	s := l.stall.Load()
	stalled := s.began
	if r.patient {
		stalled = nil
	}

	// Hanging up doesn't free the worker, and only the answer shows that it is free. So the read outlives its caller.
	result := make(chan error, 1)
	go func() { result <- l.send(context.WithoutCancel(ctx), r) }()

	select {
	case err = <-result:
		return err
	case <-stalled:
		err = s.cause
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	return &api.RequestError{Method: http.MethodGet, Path: r.path, Written: true, Err: err}
}

// enter takes the worker.
func (l *lane) enter(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}

	s := l.stall.Load()
	if ctx.Value(priorityKey{}) == nil {
		err := s.await(ctx, l.turnstile)
		if err != nil {
			return err
		}
		defer func() { <-l.turnstile }()
	}
	return s.await(ctx, l.worker)
}

// await takes a place, unless the stall begins first.
func (s *stall) await(ctx context.Context, place chan<- struct{}) error {
	select {
	case <-s.began: // checked first, as select picks any of several ready cases
		return s.cause
	default:
	}

	select {
	case place <- struct{}{}:
		return nil
	case <-s.began:
		return s.cause
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// send reads, and gives the worker back once the host is done with it.
func (l *lane) send(ctx context.Context, r laneRead) error {
	s, began := l.stall.Load(), time.Now()
	noAnswer := fmt.Errorf("storage %s hasn't answered since %s, and writ waits up to two minutes before it asks that backup server again",
		r.storage.Name, api.FormatTime(began))
	hangs := func() {
		l.hung.note(r.storage.datastore()) // first, so that the readers who give up can choose another lane
		s.begin(noAnswer)
	}

	watch := time.AfterFunc(stallAfter, hangs)
	err := r.send(ctx)
	inTime := watch.Stop()

	switch took := time.Since(began); {
	case mayStillRun(err, took):
		hangs()
		time.AfterFunc(workerTimeout-took, l.reopen)
	case isServerOff(err): // each reader in the queue would wait seven seconds for the same error
		s.begin(errors.New(api.Clip(api.AsStatus(err).Text())))
		l.reopen()
	case inTime:
		<-l.worker
	default: // it was only slow
		l.hung.forget(r.storage.datastore())
		l.reopen()
	}
	return err
}

// reopen ends a stall, and gives the worker back.
func (l *lane) reopen() {
	l.stall.Store(newStall())
	<-l.worker
}

// statusNotConnected is how a node says that it couldn't pass a request on.
const statusNotConnected = 595

// mayStillRun reports whether a read has timed out after it may have reached a worker. A failed login isn't such a read.
func mayStillRun(err error, took time.Duration) bool {
	if e := api.AsStatus(err); e != nil {
		arrived := e.Method == http.MethodGet && api.Unavailable(err) && e.Status != statusNotConnected
		return arrived && (took > briefOutage || e.Reason == "Connection timed out")
	}

	e, unanswered := errors.AsType[*api.RequestError](err)
	arrived := unanswered && e.Method == http.MethodGet && e.Written
	return arrived && (took > briefOutage || errors.Is(err, context.DeadlineExceeded))
}

// isServerOff reports whether the host couldn't connect to a backup server (pve-storage PBSPlugin.pm#activate_storage).
func isServerOff(err error) bool {
	e := api.AsStatus(err)
	return e != nil && strings.Contains(e.Text(), "error fetching datastores - 500 Can't connect")
}
