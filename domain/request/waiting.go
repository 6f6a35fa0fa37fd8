package request

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/host"
	"github.com/writ-pve/writ/domain/engine/ledger"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// An op can wait for its day without the recycle bin. If its guest is started before the day, people need it again, even if it
// is off on the day. So the guest is checked as in the recycle bin, but not changed.

const (
	// offCheck is the interval between checks that a guest has not run. The host keeps its tasks for longer.
	offCheck = 24 * time.Hour
	// runningCheck is the interval between lists of all guests.
	runningCheck = time.Minute
)

// waitsOff reports whether an op waits for its day outside the recycle bin, and its guest has to stay off until then.
func (h History) waitsOff() bool {
	return h.waits() && !h.inBin() && h.Order.Intent().NeedsStoppedGuest()
}

// WaitsIn returns engine.Config.Waits for the requests in a ledger.
func WaitsIn(from journal.Ledger) func(context.Context, op.Nonce) (bool, error) {
	return func(ctx context.Context, n op.Nonce) (bool, error) {
		h, err := Load(ctx, from, n)
		if err != nil {
			return false, fmt.Errorf("its request can't be read: %s", ledger.Redacted(n, err))
		}
		return h.State != "" && h.waitsOff(), nil
	}
}

// wasRunning reports whether the guest was running at the request, perhaps only for a backup, and writ doesn't shut it down.
func (h History) wasRunning() bool {
	return slices.ContainsFunc(h.Made.Plan.Obstacles, op.ObstacleOn(op.FieldStatus))
}

// offRecord returns the name of the record that says until when the guest was off.
func (h History) offRecord() op.Nonce { return cmp.Or(h.Order.SetAside, h.Made.Nonce) }

// watch regularly checks that a guest stays off until its op's day.
func (d *Desk) watch(ctx context.Context, epoch uint64, h History) (bool, error) {
	if !h.waitsOff() || d.resting(h.Made.Nonce) {
		return true, nil
	}
	if _, err := d.takes(); err != nil {
		return true, nil //nolint:nilerr // the clock may be wrong, or the ledger an old copy: then nothing is recorded
	}
	if awaits, err := d.awaitsStop(ctx, h); awaits || err != nil {
		return true, err
	}
	stay, err := d.loadStay(ctx, h)
	if err != nil {
		return false, err
	}
	last := stay.OffAt
	if last.IsZero() {
		last = h.Made.At
	}
	if d.cfg.Clock.Now().Sub(last) < offCheck && !d.runningOrGone(ctx, h) {
		return true, nil
	}
	still, err := d.stillWaits(ctx, epoch, h, stay)
	if still && err == nil {
		d.note(h.Made.Nonce, "") // the last check may have failed
	}
	return still, err
}

// stayedOff is watch right before the op is submitted.
func (d *Desk) stayedOff(ctx context.Context, epoch uint64, h History) (bool, error) {
	stay, err := d.loadStay(ctx, h)
	if err != nil {
		return false, err
	}
	return d.stillWaits(ctx, epoch, h, stay)
}

// offSince returns when the guest of a request began to wait: at the request, or at the launch of its shutdown. The shutdown's
// end can be recorded much later, after an outage.
func (d *Desk) offSince(ctx context.Context, h History) (time.Time, error) {
	if h.Order.After == "" {
		return h.Made.At, nil
	}
	stop, err := d.loadOp(ctx, h.Order.After)
	if err != nil || stop.Launching == nil {
		return h.Made.At, err
	}
	return stop.Launching.At, nil
}

// stillWaits checks that a guest has not been used since the last check, and records that. A guest that was used is kept. If
// the check fails, the guest is neither kept nor destroyed.
func (d *Desk) stillWaits(ctx context.Context, epoch uint64, h History, stay bin.Stay) (bool, error) {
	began := d.cfg.Clock.Now().UTC()
	ctx, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()
	seen, err := observe(ctx, d.cfg.Host, h.Order.Intent())
	if err != nil {
		d.postpone(h, "can't read %s from the host: %v", h.name(), err)
		return false, nil
	}
	gone := !seen.Found || !h.sameGuest(seen)
	if h.inBin() {
		switch {
		case gone:
			return false, d.release(ctx, epoch, h, byBin, h.name()+" was destroyed outside writ")
		case !seen.Protection:
			return false, d.release(ctx, epoch, h, byHand, inUse(h))
		}
	} else {
		switch {
		case gone: // a container that was renamed looks like another one. On its day, the request says what has changed
			d.rest(h.Made.Nonce, binPause)
			return true, nil
		case h.Order.Expect.Name == "" && seen.Name != "": // documents can't demand that a guest has no name
			d.postpone(h, "%s was named %q since, so the op doesn't run: request it again, or withdraw this request", h.name(), seen.Name)
			return false, nil
		case seen.Status != "stopped" && stay.OffAt.IsZero() && h.wasRunning():
			// People still have to stop it. The first check after that finds all starts since the request.
			d.rest(h.Made.Nonce, binPause)
			return false, nil
		}
	}
	if seen.Status != "stopped" && seen.Lock != "backup" {
		return false, d.release(ctx, epoch, h, byBin, inUse(h))
	}
	if off, err := d.notStarted(ctx, epoch, h, stay); !off || err != nil {
		return false, err
	}
	err = d.recordOff(ctx, epoch, h, seen.Node, began)
	return err == nil, err
}

// notStarted checks that no task has started a guest since the last check. If one has, the guest is kept.
func (d *Desk) notStarted(ctx context.Context, epoch uint64, h History, stay bin.Stay) (off bool, err error) {
	since, before := stay.OffAt, h.Order.Target
	if since.IsZero() || stay.SetAside != nil && since.Equal(stay.SetAside.At) && h.Made.At.Before(since) {
		// This is the first check. The guest may have been used before it was marked.
		if since, err = d.offSince(ctx, h); err != nil {
			return false, unavailable("the shutdown can't be read: %s", ledger.Redacted(h.Order.After, err))
		}
	} else if stay.Node != "" {
		before.Node = stay.Node
	}
	started, err := d.cfg.Host.Started(ctx, before, since)
	if errors.Is(err, host.ErrTasksMissing) && h.Made.At.After(since) {
		// The people who requested it again have looked at the guest.
		since = h.Made.At
		started, err = d.cfg.Host.Started(ctx, h.Order.Target, since)
	}
	switch {
	case err != nil:
		keep := "keep it"
		if !h.inBin() {
			keep = "withdraw this request"
		}
		d.postpone(h, "can't check whether %s ran since %s, so it isn't destroyed: request it again, or %s (%v)", h.name(), since.UTC().Format(time.RFC3339), keep, err)
		return false, nil
	case started != "":
		return false, d.release(ctx, epoch, h, byBin, startedSince(h, started))
	}
	return true, nil
}

// recordOff records that a guest was off until a time.
func (d *Desk) recordOff(ctx context.Context, epoch uint64, h History, node string, until time.Time) error {
	// The next check begins at the recorded time. If the clock has just been set forward, it would miss all starts until then.
	if err := d.cfg.Engine.CheckClock(ctx); err != nil {
		d.rest(h.Made.Nonce, binPause)
		return unavailable("can't record that %s has stayed off: %v", h.name(), err)
	}
	_, err := bin.Confirm(ctx, d.cfg.Store, d.cfg.Clock, &bin.StayedOff{
		SetAside: h.offRecord(), Node: node, Agent: d.cfg.Identity.Site.Agent, Instance: d.cfg.Identity.Instance, Epoch: epoch, At: until,
	})
	if err != nil {
		return unavailable("the record of the recycle bin can't be written: %v", err)
	}
	return nil
}

// postpone shows why a guest can't be checked, and pauses before the next try.
func (d *Desk) postpone(h History, format string, args ...any) {
	d.rest(h.Made.Nonce, binPause)
	d.note(h.Made.Nonce, fmt.Sprintf(format, args...))
}

// inUse and startedSince say why a guest is kept.
func inUse(h History) string { return h.name() + " is in use again, so it was kept" }

func startedSince(h History, task string) string {
	return fmt.Sprintf("%s was started or replaced since, so it was kept (%s)", h.name(), task)
}

// runningOrGone reports whether the list of guests showed a minute ago that a request's guest was running, or lacked it.
func (d *Desk) runningOrGone(ctx context.Context, h History) bool {
	now := d.cfg.Clock.Now()
	d.mu.Lock()
	old := now.Sub(d.guests.asked) >= runningCheck
	if old {
		d.guests.asked = now
	}
	d.mu.Unlock()
	if old {
		ctx, cancel := context.WithTimeout(ctx, lookNowTime)
		defer cancel()
		if running, err := d.cfg.Host.Running(ctx); err == nil {
			d.mu.Lock()
			d.guests.listed, d.guests.running = now, running
			d.mu.Unlock()
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	running, there := d.guests.running[h.Order.Target.Guest.VMID]
	return running || !there && d.guests.listed.After(h.Made.At)
}
