package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// The leader lifts a guest's protection once every request that it holds back has been void for long enough.

const (
	liftRetry = 15 * time.Second
	// liftTimeout bounds the time from the leadership check to the write that lifts a protection. A successor
	// takes longer to raise a fence of its own.
	liftTimeout = 15 * time.Second
	// giveUpLiftAfter is how long lifting is tried before it is left to people.
	giveUpLiftAfter = time.Hour
)

// liftFence lifts the protection of a guest if it is due. Its job has locked the guest, so nothing is
// launched and no other fence is raised meanwhile.
func (r *recovery) liftFence(ctx context.Context, j *recoveryJob, c job.LiftFence) job.FenceLifted {
	n := j.Op().Nonce
	if why := r.engine.targets.WhyBlocked(j.Intent().Target.Key()); why.Exists() {
		r.retryLiftAfter(n, liftRetry, why.String())
		return job.FenceLifted{Err: why.Err()}
	}

	if r.cfg.Timing.LiftFence == 0 {
		return job.FenceLifted{Lifting: host.Lifting{
			State: host.LeftToPeople, Reason: "this service lifts no protection, as it is configured. " +
				"To remove it: " + unprotectCommand(c.Announced),
		}}
	}

	x := r.cfg.Executors[c.Announced.Class]
	if x == nil {
		r.retryLiftAfter(n, liftRetry, host.ErrClassNotSupported.Error())
		return job.FenceLifted{Err: host.ErrClassNotSupported}
	}

	// Another instance may take over right after this check. This one's write still only lifts a protection
	// that is due, and only if the configuration is the one on record. But the successor may lift it first,
	// launch, and fence again, with the same configuration. So the write must leave soon or never.
	if why := r.engine.elector.ObstacleToSending(c.Epoch); why.Exists() { //nolint:contextcheck // the check has its own timeout
		r.retryLiftAfter(n, liftRetry, why.String())
		return job.FenceLifted{Err: why.Err()}
	}

	dueHere, dueOnHost, alone := r.liftDue(n)
	if wait := dueHere.Sub(r.cfg.Clock.Now()); wait > 0 {
		// Even if people have lifted the protection: the next attempt would free the VMID, and the late
		// request could hit the next guest with that number.
		r.retryLiftAfter(n, wait, "")
		r.cfg.Log.Info("the guest stays protected for a while, as a lost call may still arrive", "op_id", j.Op().OpID, "pause", wait)
		return job.FenceLifted{Lifting: host.Lifting{State: host.NotYet}}
	}

	ctx, cancel := context.WithTimeout(ctx, liftTimeout)
	defer cancel()
	got, err := x.LiftFence(ctx, c.Announced, c.Fenced, dueOnHost)

	switch {
	case err != nil && !host.IsDefinite(err):
		// The write may still be on its way in the host, for at most as long as any request.
		r.retryLiftAfter(n, r.cfg.Timing.LiftFence, err.Error())
		r.cfg.Log.Warn("a fence's protection may not have been lifted, checking again", "op_id", j.Op().OpID, "err", err)
	case err != nil:
		r.retryLiftAfter(n, liftRetry, err.Error())
	case got.State == host.LeftToPeople && !alone:
		got.State = host.NotYet // another op's fence set the protection, so that op lifts it
		r.retryLiftAfter(n, liftRetry, "")
	case got.State == host.NotYet && r.cfg.Clock.Now().Sub(dueHere) >= giveUpLiftAfter:
		// For example a stale lock, which people must remove.
		got.State = host.LeftToPeople
		got.Reason = fmt.Sprintf("it could not be lifted for %s: %s. To remove it: %s",
			giveUpLiftAfter, got.Reason, unprotectCommand(c.Announced))
	case got.State == host.NotYet:
		r.retryLiftAfter(n, liftRetry, got.Reason)
	}
	return job.FenceLifted{Lifting: got, Err: err}
}

// liftDue returns when the protection of a guest may be lifted, by this process's clock and by that of the
// guest's node: once the requests behind all fences on the guest have been void for long enough.
// alone means that no other op's fence set the protection. A fence that is no longer known, for example
// because its op was voided, is never due.
func (r *recovery) liftDue(n op.Nonce) (dueHere, dueOnHost time.Time, alone bool) {
	r.mu.Lock()
	defer r.mu.Unlock()

	own, known := r.fences[n]
	if !known {
		return never, never, false
	}

	alone = true
	for _, f := range r.fences {
		if f.target != own.target {
			continue
		}
		dueHere = journal.Later(dueHere, f.since)
		dueOnHost = journal.Later(dueOnHost, f.voidAt)
		alone = alone && (own.protection != nil || f.protection == nil)
	}

	return dueHere.Add(r.cfg.Timing.LiftFence), dueOnHost.Add(r.cfg.Timing.LiftFence), alone
}

// never is later than any clock of a host.
var never = time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)

// retryLiftAfter sets when a fence is tried again, and why it wasn't lifted.
func (r *recovery) retryLiftAfter(n op.Nonce, d time.Duration, why string) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if f, ok := r.fences[n]; ok {
		f.retryAt = r.cfg.Clock.Now().Add(d)
		f.why = op.Because(why)
		r.fences[n] = f
	}
}

// handOverFences leaves the protection of a guest to people, because they settle an op on it whose request may
// still act.
func (r *recovery) handOverFences(ctx context.Context, t *leader.Term, settled *op.Op) error {
	target := settled.Started.Target.Key()
	r.mu.Lock()
	var on []op.Nonce
	for n, f := range r.fences {
		if f.target == target && n != settled.Nonce {
			on = append(on, n)
		}
	}
	r.mu.Unlock()

	for _, n := range on {
		o, err := journal.LoadOp(ctx, r.cfg.Store, r.cfg.Store.LedgerID(), n)
		if err != nil {
			return err
		}

		if o.FenceStands() {
			h := r.resolutionHeader(t, r.engine.detector.Now(), o)
			reason := fmt.Sprintf(
				"people settle op %s on the same guest, whose call may still act, and then remove the protection: %s",
				settled.OpID, unprotectCommand(o.Launching))
			rec, after, err := o.Propose(&op.FenceReleased{Header: h, Reason: reason})
			if err != nil {
				return err
			}

			if done := journal.AppendRecord(ctx, r.cfg.Store, n.Stream(), rec); done.Outcome != journal.AppendOK {
				return fmt.Errorf("leave the protection to people: %w", done.Err)
			}
			o = after
		}

		r.mu.Lock()
		r.noteFenceLocked(&o)
		r.mu.Unlock()
	}
	return nil
}

// unprotectCommand returns the command that lifts a guest's protection on its node.
func unprotectCommand(l *op.Launching) string {
	tool := "qm"
	if l.Target.Guest.Type == op.LXC {
		tool = "pct"
	}
	return fmt.Sprintf("%s set %d --delete protection", tool, l.Target.Guest.VMID)
}
