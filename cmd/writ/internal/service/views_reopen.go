package service

import (
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

// This file reopens the views after a failed write, which a full disk usually causes. The service keeps running meanwhile, so that
// people can still keep guests and freeze.

const (
	// roomToReopen covers the tables in memory, which opening writes out, and a new log. It is half of the default reserve, so
	// the views are back when deletions may run.
	roomToReopen config.ByteSize = 32 << 20

	checkRoomEvery = time.Second
	// maxPauseForFullDisk leaves time to catch up within a minute of there being room.
	maxPauseForFullDisk = 30 * time.Second
)

// A stoppedError says why the views can't be used until they are reopened.
type stoppedError struct {
	cause      error
	isDiskFull bool
}

func (e *stoppedError) Error() string { return "the views have stopped: " + e.cause.Error() }

// whyStopped returns nil unless the views are waiting to be reopened.
func (v *views) whyStopped() error {
	if stopped := v.stopped.Load(); stopped != nil {
		return stopped
	}
	return nil
}

// runners are the goroutines that write the views, from one opening of the store until its halt.
type runners struct {
	*workers

	cancel context.CancelCauseFunc
}

func newRunners(ctx context.Context) runners {
	ctx, cancel := context.WithCancelCause(ctx)
	return runners{&workers{ctx: ctx}, cancel}
}

// stop returns once all runners have ended. Their readers then get the cause at once, instead of waiting.
func (r runners) stop(cause error) {
	r.cancel(cause)
	r.running.Wait()
}

// reopenAfterHalts keeps the views working until ctx ends, and then waits for the runners.
func (v *views) reopenAfterHalts(ctx context.Context, current runners) {
	var pace reopenPace
	for {
		select {
		case <-v.store.Halted():
		case <-ctx.Done():
			current.stop(nil)
			return
		}

		// Reopening loses the newest commits of every view, even of one whose runner is idle and has seen no error. That runner
		// would commit its next checkpoint on top of the gap, and the view would lack those events for good. So all runners end
		// first. None counts as caught up again until it has followed the ledger from its stored checkpoint.
		//
		// Readers need no such care. ReadCurrent takes rows and checkpoint from one snapshot of one database, and reads the rest
		// from the ledger. Other readers allow for a view that lags, or that a rebuild has just cleared.
		stopped := &stoppedError{cause: v.store.HaltReason(), isDiskFull: v.checkRoom() != nil}
		v.stopped.Store(stopped)
		current.stop(stopped)

		if stopped.isDiskFull { // even if only for a moment
			pace.noteFullDisk()
		}
		if err := v.reopen(ctx, &pace); err != nil {
			return
		}

		current = newRunners(ctx)
		for _, follow := range v.followers {
			current.run(follow)
		}
		v.stopped.Store(nil)
		v.service.opts.Log.Info("the views are open again, and are catching up")
	}
}

// reopen returns once the store is open again. It only fails if ctx ends.
func (v *views) reopen(ctx context.Context, pace *reopenPace) error {
	for {
		if err := v.checkRoom(); err != nil {
			v.stopped.Store(&stoppedError{cause: err, isDiskFull: true})
			pace.noteFullDisk()
		} else if pace.allows(clock.System{}.Now()) {
			err := v.store.Reopen()
			if err == nil {
				return nil
			}
			v.stopped.Store(&stoppedError{cause: err})
			v.service.opts.Log.Warn("can't reopen the views, retrying", "err", err, "pause", pace.pause)
		}

		if err := (clock.System{}).Wait(ctx, checkRoomEvery); err != nil {
			return err
		}
	}
}

// checkRoom fails if the disk of the views is too full to reopen them. If the free space is unknown, an attempt will tell more.
func (v *views) checkRoom() error {
	dir := v.service.opts.Config.Store.Views
	free, err := pebblestore.FreeSpace(dir)
	if err == nil && config.ByteSize(free) < roomToReopen {
		return fmt.Errorf("their disk is full: it has %s free, and they resume with %s (the views are %s)",
			config.ByteSize(free), roomToReopen, dir)
	}
	return nil
}

// A reopenPace doubles the pause between attempts to reopen. Each halted database keeps its memory until the process ends, so the
// pause has no limit for a fault that may never pass, such as a broken disk.
type reopenPace struct {
	last  time.Time // when the last attempt began
	pause time.Duration
}

// allows reports whether an attempt may begin now, and counts it if so.
func (p *reopenPace) allows(now time.Time) bool {
	if now.Before(p.last.Add(p.pause)) {
		return false
	}

	p.last = now
	p.pause = max(checkRoomEvery, 2*p.pause) // it can't overflow, as each pause has to pass first
	return true
}

func (p *reopenPace) noteFullDisk() { p.pause = min(p.pause, maxPauseForFullDisk) }
