package leader

import (
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/journal"
)

// This file halts launching while the clock may be wrong.
//
// If the host disagrees with the clock, writ knows which times to distrust, and resumes once both agree again. If both clocks go back
// together, writ can't know which time was true. The mark keeps the later time, so only people can accept the earlier one.

// clockSlack is how far the clock may be behind the newest event. Time synchronization makes small
// corrections.
const clockSlack = 2 * time.Second

// acceptTimeout is how long a service that is stopping waits for the host's time.
const acceptTimeout = 5 * time.Second

// Now returns the time, but never one earlier than the newest event. A clock that was set back must not make
// an expired writ valid again.
func (d *Detector) Now() time.Time {
	now := d.cfg.Clock.Now()
	d.mu.Lock()
	earliest := d.earliest
	d.mu.Unlock()

	suspended := d.cfg.Suspension.Any(ClockBehind)
	if now.Round(0).Before(earliest) {
		// Newer events may have been recorded since the clock was read, so read it again.
		now = d.cfg.Clock.Now()
	}

	back := earliest.Sub(now.Round(0)) // without the monotonic clock, which begins with the process
	switch {
	case back > clockSlack:
		d.cfg.Suspension.Suspend(ClockBehind, fmt.Errorf("the clock says %s, but the newest event is of %s: check the clock. "+
			"If it is right, wait for the later time, when writ resumes. Or restart each instance once, after which audits may call ops backdated",
			now.UTC().Format(time.RFC3339), earliest.UTC().Format(time.RFC3339)))
	case suspended:
		d.cfg.Suspension.resume(ClockBehind)
	}

	if back > 0 {
		return earliest
	}
	return now
}

// CheckClock compares the clock with the host's. It fails if the host doesn't answer.
func (d *Detector) CheckClock(ctx context.Context) error {
	if d.cfg.HostTime == nil {
		return nil
	}

	before := d.cfg.Clock.Now()
	hosts, err := d.cfg.HostTime(ctx)
	if err != nil {
		return err
	}
	after := d.cfg.Clock.Now()

	// The host read its clock somewhere in between.
	if off := max(hosts.Sub(after.Round(0)), before.Round(0).Sub(hosts)); off <= d.cfg.Skew {
		d.noteAgreement()
		d.cfg.Suspension.resume(ClockSkew)
		return nil
	}

	// In this order, so that no append brings a doubtful time back.
	d.cfg.Suspension.Suspend(ClockSkew, fmt.Errorf("the clock says %s, the host's %s; %s are allowed: set both by the same time server",
		after.UTC().Format(time.RFC3339), hosts.UTC().Format(time.RFC3339), d.cfg.Skew))
	d.forgetTimesAfter(hosts)
	return nil
}

func (d *Detector) noteAgreement() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.agreed = d.earliest
}

// forgetTimesAfter distrusts the times of the appends since the host last agreed, if they lie in the host's future. Otherwise a clock
// that was briefly ahead would halt launching until then.
func (d *Detector) forgetTimesAfter(hosts time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.earliest.After(hosts) && !d.agreed.IsZero() {
		d.earliest = d.agreed
	}
}

// AcceptClock lets the next start go on with a clock that is behind the newest event, if the host agrees with it. Only call it when
// people stop the service: a crash or a failed start confirms nothing.
func (d *Detector) AcceptClock(ctx context.Context) {
	d.mu.Lock()
	latest := d.earliest
	d.mu.Unlock()

	// A standby only halts when it takes over, so its clock is checked here. Its leader's clock may be a little ahead.
	now := d.cfg.Clock.Now().Round(0)
	if !d.cfg.Suspension.Any(ClockBehind) && latest.Sub(now) <= 2*d.cfg.Skew {
		return
	}

	ctx, cancel := context.WithTimeout(ctx, acceptTimeout)
	defer cancel()
	if d.CheckClock(ctx) != nil || d.cfg.Suspension.Any(ClockSkew) || d.cfg.Suspension.MayBeOldCopy() {
		return
	}

	d.mu.Lock()
	d.accepted = true
	d.mu.Unlock()
	journal.Alarm(d.cfg.Log, "the service was stopped while its clock was behind, which accepts the earlier time",
		"clock", now.UTC().Format(time.RFC3339), "newest_event", latest.UTC().Format(time.RFC3339))
}
