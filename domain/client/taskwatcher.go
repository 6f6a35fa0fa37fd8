package client

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A TaskHost reads the guest that a client is creating, and its task.
type TaskHost interface {
	Task(ctx context.Context, upid string) (host.Task, error)
	ReadGuest(ctx context.Context, target op.Target) (op.Observed, error)
	// DisksOf lists the disks with a guest's number on one storage.
	DisksOf(ctx context.Context, node, storage string, vmid int) ([]string, error)
	// Locations returns the location of each storage, by name.
	Locations(ctx context.Context) (map[string]string, error)
}

// A TaskWatcher polls the tasks that create or change guests of clients, and records the results. Its methods may be called
// concurrently.
type TaskWatcher struct {
	// Snapshots is optional. Set it before the first use.
	Snapshots *Snapshots

	book  *Book
	host  TaskHost
	clock journal.Clock
	log   *slog.Logger

	mu         sync.Mutex
	open       map[*watchedTask]bool
	cancel     context.CancelFunc
	serviceCtx context.Context //nolint:containedctx // that of the service, not of a call
	active     sync.WaitGroup
}

// A watchedTask is a client's task whose guest must be recorded.
type watchedTask struct {
	client string
	at     op.Target
	upid   string // of the host's task; empty if there is none
	// record gets the guest after the task, or the error of reading it.
	record func(ctx context.Context, seen op.Observed, err error) error
	// existed means that the guest is older than the task, which may have changed it even if it failed.
	existed bool
	// live means that the guest runs before the task has ended.
	live    bool
	pollNow chan struct{} // requests an immediate poll
	done    chan struct{} // closed when the guest is on record, or was not made
}

// The poll interval and timeouts. A clone takes hours on a slow storage.
const (
	pollInterval       = 500 * time.Millisecond
	taskTimeout        = 24 * time.Hour
	guestRecordTimeout = 5 * time.Minute
	// sameGuestWindow is how long after its task was last seen running a guest counts as the one that
	// the task has made. Later, another guest may have its number.
	sameGuestWindow = 30 * time.Second
)

// NewTaskWatcher follows guests until Stop is called.
func NewTaskWatcher(ctx context.Context, book *Book, host TaskHost, clock journal.Clock, log *slog.Logger) *TaskWatcher {
	m := &TaskWatcher{book: book, host: host, clock: clock, log: log, open: make(map[*watchedTask]bool)}
	m.serviceCtx, m.cancel = context.WithCancel(context.WithoutCancel(ctx))
	m.active.Go(func() {
		for m.clock.Wait(m.serviceCtx, retryInterval) == nil {
			m.book.CatchUp(m.serviceCtx)
		}
	})
	return m
}

// Stop stops polling. Guests whose tasks still run are not recorded, so people decide about them.
func (m *TaskWatcher) Stop() {
	m.cancel()
	m.active.Wait()
}

// A Creation says how a task makes its guest.
type Creation struct {
	NewDisks bool // the task also makes all disks of the guest, and doesn't start it
	Live     bool // the guest runs while the task fills its disks
}

// WatchCreation follows a task that the host has started to create a guest for a client.
func (m *TaskWatcher) WatchCreation(client string, at op.Target, upid string, how Creation) {
	vmid := at.Guest.VMID
	record := func(ctx context.Context, seen op.Observed, err error) error {
		if err != nil {
			return err
		}

		return m.retry(ctx, func() error {
			err := m.book.Record(ctx, client, func(h *History) (Event, error) {
				if h.madeBy(vmid, upid) {
					return nil, nil
				}
				return &MadeGuest{Guest: GuestOf(seen), Node: seen.Node, UPID: upid}, nil
			})
			if err != nil {
				return err
			}

			return m.book.ChangeOwns(ctx, client, vmid, upid, func(o *Owns) {
				o.Protection = seen.Protection
				if how.NewDisks {
					o.Disks = seen.Volumes
				}
			})
		})
	}

	m.watch(&watchedTask{client: client, at: at, upid: upid, live: how.Live, record: record})
}

func (m *TaskWatcher) watch(g *watchedTask) {
	g.pollNow, g.done = make(chan struct{}, 1), make(chan struct{})
	m.mu.Lock()
	m.open[g] = true
	m.mu.Unlock()
	m.active.Go(func() {
		defer func() {
			m.mu.Lock()
			defer m.mu.Unlock()
			delete(m.open, g)
			close(g.done)
		}()
		ctx, cancel := context.WithTimeout(m.serviceCtx, taskTimeout)
		defer cancel()
		if err := m.poll(ctx, g); err != nil {
			m.log.Warn("a guest or snapshot is not on record as its client's own",
				"client", g.client, "vmid", g.at.Guest.VMID, "task", g.upid, "err", err)
		}
	})
}

// Await waits until all guests that are being made under a number are recorded, or ctx ends.
func (m *TaskWatcher) Await(ctx context.Context, vmid int) {
	m.mu.Lock()
	var open []*watchedTask
	for g := range m.open {
		if g.at.Guest.VMID == vmid {
			open = append(open, g)
		}
	}
	m.mu.Unlock()
	for _, g := range open {
		g.await(ctx)
	}
}

// Follows reports whether a task makes a guest, and is still followed.
func (m *TaskWatcher) Follows(upid string) bool { return m.find(upid) != nil }

// MakesUnusedGuest reports whether a followed task makes a guest that doesn't run yet, so that canceling the task loses nothing.
func (m *TaskWatcher) MakesUnusedGuest(upid string) bool {
	g := m.find(upid)
	return g != nil && !g.existed && !g.live
}

func (m *TaskWatcher) find(upid string) *watchedTask {
	m.mu.Lock()
	defer m.mu.Unlock()
	for g := range m.open {
		if g.upid == upid {
			return g
		}
	}
	return nil
}

// Ended must be called before a client learns that a task has ended. It waits until the guest is recorded, or ctx
// ends, so the client's next call finds it.
func (m *TaskWatcher) Ended(ctx context.Context, upid string) {
	g := m.find(upid)
	if g == nil {
		return
	}
	select {
	case g.pollNow <- struct{}{}:
	default:
	}
	g.await(ctx)
}

func (g *watchedTask) await(ctx context.Context) {
	select {
	case <-g.done:
	case <-ctx.Done():
	}
}

func (m *TaskWatcher) poll(ctx context.Context, g *watchedTask) error {
	for working := m.clock.Now(); ; {
		if g.upid == "" {
			return m.record(ctx, g, working)
		}

		asked := m.clock.Now()
		t, err := m.host.Task(ctx, g.upid)
		switch {
		case err != nil && ctx.Err() != nil:
			return err
		case err != nil: // the next poll retries
		case g.existed && (t.Phase == host.TaskForgotten || t.Phase == host.TaskEnded):
			return m.record(ctx, g, working)
		case t.Phase == host.TaskForgotten:
			return errors.New("the host does not know its task any more")
		case t.Phase == host.TaskEnded && !host.Succeeded(t.ExitStatus):
			return nil // the task failed, so it created nothing
		case t.Phase == host.TaskEnded:
			return m.record(ctx, g, working)
		default:
			working = asked
		}

		if err := m.waitForPoll(ctx, g.pollNow); err != nil {
			return err
		}
	}
}

// record reads the guest and records it. The parameter working is when the guest's task was last seen running.
func (m *TaskWatcher) record(ctx context.Context, g *watchedTask, working time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, guestRecordTimeout)
	defer cancel()
	seen, err := m.readCreated(ctx, g.at, working)
	return g.record(ctx, seen, err)
}

// retry repeats an append until it succeeds or ctx ends.
func (m *TaskWatcher) retry(ctx context.Context, try func() error) error {
	for {
		if err := try(); err == nil || ctx.Err() != nil {
			return err
		}
		if err := m.clock.Wait(ctx, pollInterval); err != nil {
			return err
		}
	}
}

var errGone = errors.New("it is gone already")

// readCreated reads the guest that a task made, while it can be no other.
func (m *TaskWatcher) readCreated(ctx context.Context, at op.Target, working time.Time) (op.Observed, error) {
	for {
		seen, err := m.host.ReadGuest(ctx, at)
		if age := journal.Age(m.clock.Now(), working); age < 0 || age > sameGuestWindow {
			return op.Observed{}, errors.New("it could not be looked at in time, and may be another one by now")
		}
		switch {
		case err == nil && !seen.Found:
			return op.Observed{}, errGone
		case err == nil:
			return seen, nil
		}
		if err := m.clock.Wait(ctx, pollInterval); err != nil {
			return op.Observed{}, err
		}
	}
}

// waitForPoll waits for pollInterval, or less if a poll is requested.
func (m *TaskWatcher) waitForPoll(ctx context.Context, look <-chan struct{}) error {
	waiting, end := context.WithCancel(ctx)
	defer end()
	go func() {
		select {
		case <-look:
			end()
		case <-waiting.Done():
		}
	}()
	_ = m.clock.Wait(waiting, pollInterval) // either way it is time to look
	return ctx.Err()
}

// watchChange follows a request that may have changed an older guest, once the host has answered it. Without a task, it
// waits until the guest is recorded or ctx ends.
func (m *TaskWatcher) watchChange(ctx context.Context, g *watchedTask) {
	g.existed = true
	m.watch(g) //nolint:contextcheck // it is followed for longer than the call lasts
	if g.upid == "" {
		g.await(ctx)
	}
}
