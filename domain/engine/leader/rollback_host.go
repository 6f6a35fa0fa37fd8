package leader

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
)

const (
	checkClockEvery = time.Second
	hostRetry       = 2 * time.Second // until a check succeeds
	// hostBoot is how long the first check may fail without an alarm. When a node boots, writ starts before the host's API.
	hostBoot = 5 * time.Minute
)

// CheckHost compares the ledger with the host's credentials, and the clock with the host's, during a whole term.
func (e *Elector) CheckHost(t *Term) {
	e.cfg.Detector.checkHost(t.Context(), t.SetHostAsked, func(ctx context.Context) error { return e.confirmLead(ctx, t) })
}

// checkHost calls asked after each check, even if that failed, unless ctx has ended. confirm must make later reads current, or fail.
func (d *Detector) checkHost(ctx context.Context, asked func(), confirm func(context.Context) error) {
	var due time.Time
	began := d.cfg.Clock.Now()
	for first := true; ; {
		// By the wall clock, so that a machine that has slept checks at once. So does one whose clock has gone back.
		now := d.cfg.Clock.Now().Round(0)
		if !now.Before(due) || due.Sub(now) > max(d.cfg.Every, hostRetry) {
			due = now.Add(d.cfg.Every)
			err := d.checkHostOnce(ctx, confirm)
			if !first && d.cfg.Suspension.Any(HostNotAsked) { // a suspicion has paused launching, as at the beginning of a term
				first = true
				began = now
			}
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

		d.Now() // notices if the clock was set back, or corrected
		if d.cfg.Clock.Wait(ctx, checkClockEvery) != nil {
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

func (d *Detector) checkHostOnce(ctx context.Context, confirm func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	err := errors.Join(d.checkForCopies(ctx, confirm), d.CheckClock(ctx))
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

func (d *Detector) checkForCopies(ctx context.Context, confirm func(context.Context) error) error {
	if d.cfg.Foreign == nil {
		return nil
	}

	began := d.cfg.Clock.Now()
	foreign, err := d.cfg.Foreign(ctx)
	if err == nil && len(foreign) > 0 && d.cfg.InDatabase && !d.cfg.Suspension.Any(OtherCopy) {
		foreign, err = d.searchAgain(ctx, foreign, confirm)
	}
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

// searchAgain returns the suspects that the ledger also lacks in a current read. It pauses launching, which resumes when a whole check
// has succeeded, or when this instance steps down. Its successor makes its own comparison.
func (d *Detector) searchAgain(ctx context.Context, suspects []string, confirm func(context.Context) error) ([]string, error) {
	if !d.cfg.Suspension.Any(HostNotAsked) {
		why := errors.New("the host has tokens that a read of the ledger didn't show, so writ is reading the ledger again")
		d.cfg.Suspension.Suspend(HostNotAsked, expectedError{why})
	}
	if err := confirm(ctx); err != nil {
		return nil, err
	}

	foreign, err := d.cfg.Foreign(ctx)
	if err != nil || len(foreign) == 0 {
		return nil, err
	}

	// The proof only covers tokens that existed before it. This instance may have hung again since.
	foreign = slices.DeleteFunc(foreign, func(credential string) bool { return !slices.Contains(suspects, credential) })
	if len(foreign) == 0 {
		return nil, errors.New("the host has further tokens that a read of the ledger didn't show")
	}
	return foreign, nil
}

// ComparedWithHost reports whether the ledger was compared with the host's credentials within a time. That includes any time for
// which this machine has slept.
func (d *Detector) ComparedWithHost(within time.Duration) bool {
	d.mu.Lock()
	askedAt := d.askedAt
	d.mu.Unlock()
	return d.cfg.Foreign == nil || journal.Age(d.cfg.Clock.Now(), askedAt).Abs() <= within
}
