package leader

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
)

const (
	saveMarkEvery = time.Second     // while this instance leads
	hostRetry     = 2 * time.Second // until a check succeeds
	// hostBoot is how long the first check may fail without an alarm. When a node boots, writ starts before the host's API.
	hostBoot = 5 * time.Minute
)

// CheckHost compares the ledger with the host's credentials, and the clock with the host's, from the
// beginning of a term until ctx ends. It also saves the mark. asked is called after each check, even if that
// failed, unless ctx has ended.
func (d *Detector) CheckHost(ctx context.Context, asked func()) {
	var due time.Time
	began := d.cfg.Clock.Now()
	for first := true; ; {
		// By the wall clock, so that a machine that has slept checks at once. So does one whose clock has gone back.
		now := d.cfg.Clock.Now().Round(0)
		if !now.Before(due) || due.Sub(now) > max(d.cfg.Every, hostRetry) {
			due = now.Add(d.cfg.Every)
			err := d.checkHostOnce(ctx)
			if err != nil && ctx.Err() != nil {
				// A canceled check is no reason for an alarm. But if it was the first, this may still be an old
				// copy: SaveMark must keep the mark, and recovery must not begin, so asked isn't called.
				d.mu.Lock()
				d.compared = d.compared && !first
				d.mu.Unlock()
				return
			}

			d.cfg.Checked(err)
			if err != nil {
				due = now.Add(hostRetry)
				d.cfg.Log.Warn("the host's tokens and time could not be read, trying again", "err", err)
				if first {
					d.cfg.Suspension.Suspend(HostNotAsked, hostNotAsked(err, d.cfg.Clock.Now().Sub(began)))
				}
			} else if first {
				first = false
				d.cfg.Suspension.resume(HostNotAsked)
			}
			asked()
		}

		d.Now()      // notices if the clock was set back, or corrected
		d.SaveMark() //nolint:contextcheck // the mark is saved even as the term ends
		if d.cfg.Clock.Wait(ctx, saveMarkEvery) != nil {
			return
		}
	}
}

func hostNotAsked(err error, waited time.Duration) error {
	why := fmt.Errorf("the host has not been asked yet whether this ledger is the newest copy: %w", err)
	if waited < hostBoot {
		return expectedError{why}
	}
	return why
}

func (d *Detector) checkHostOnce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	err := errors.Join(d.checkForCopies(ctx), d.CheckClock(ctx))
	d.checkRoom(ctx) // last, as it can take long
	return err
}

// checkRoom stops launching before the host runs out of room for credentials, when its API would stop
// answering.
func (d *Detector) checkRoom(ctx context.Context) {
	if d.cfg.HostFull == nil {
		return
	}

	if err := d.cfg.HostFull(ctx); err != nil {
		d.cfg.Suspension.Suspend(HostFull, err)
		return
	}
	d.cfg.Suspension.resume(HostFull)
}

func (d *Detector) checkForCopies(ctx context.Context) error {
	if d.cfg.Foreign == nil {
		return nil
	}

	began := d.cfg.Clock.Now()
	foreign, err := d.cfg.Foreign(ctx)
	if err != nil {
		return err
	}

	if len(foreign) > 0 {
		const shown = 5
		more := ""
		if len(foreign) > shown {
			more = fmt.Sprintf(" and %d more", len(foreign)-shown)
		}
		d.cfg.Suspension.Suspend(OtherCopy, &host.OtherCopyError{Why: fmt.Sprintf(
			"the host has tokens of attempts that this ledger knows nothing of: %s%s. "+
				"Stop whatever else acts for this agent; then put the newest copy of the ledger back, or run writ store accept-rollback",
			journal.FitText(strings.Join(foreign[:min(len(foreign), shown)], ", ")), more)})
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	d.askedAt = began
	return nil
}

// ComparedWithHost reports whether the ledger was compared with the host's credentials within a time. That includes any time for
// which this machine has slept.
func (d *Detector) ComparedWithHost(within time.Duration) bool {
	d.mu.Lock()
	askedAt := d.askedAt
	d.mu.Unlock()
	return d.cfg.Foreign == nil || journal.Age(d.cfg.Clock.Now(), askedAt).Abs() <= within
}
