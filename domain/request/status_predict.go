package request

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/bin/keeper"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// predict adds what a waiting order needs, and whether and when it runs if no one acts.
func (in *Streams) predict(s *Status, p *gate.Policy, now time.Time) {
	h := in.Request
	approved := h.isStanding() || in.countApprovals(s, p, now)
	s.MissingApprovals, s.RunsAt = s.Why, in.dayUnder(p, approved, now)
	if approved && !h.isStanding() && s.RunsAt.After(now) {
		approved = in.countApprovals(s, p, s.RunsAt) // a key can expire before the day
	}
	demand := in.demandUnder(p)
	s.Backup, s.ProtectBackup = demand.Backup, demand.ProtectBackup
	in.addNeed(s, approved, now)
	in.addLaterNeed(s)
	if err := in.foresee(p, s.RunsAt, now); err != nil {
		s.WillRun, s.Blocked, s.Why = false, true, err.Error()
		s.Remedy = "Decline it, and request it again if it is still wanted"
		in.addLeftPool(s, p, now)
	}
	if in.destroyedBy != "" && !approved {
		s.Blocked, s.Why = true, fmt.Sprintf("operation %.8s has destroyed its guest", string(in.destroyedBy))
		s.Remedy = "Decline it, or let it expire"
	}
}

// addNeed adds the first thing that a waiting order lacks. The times come from the ledger, so a restart doesn't reset them.
func (in *Streams) addNeed(s *Status, approved bool, now time.Time) {
	h, g := in.Request, in.Wait
	decided := h.newest()
	due := latest(decided, s.RunsAt)
	entering := h.hasWait() && (g.Request == "" || g.State == bin.StateEntering)
	awaitsMarks := entering && h.inBin() && !in.AwaitsShutdown

	switch {
	case awaitsMarks && in.Obstacle.Exists(): // its tool is waiting, and no approval would help
		in.addObstacle(s, h.Made.At, h.Made.At.Add(entryPatience))
	case !approved:
		s.waitFor(NeedApproval, h.Made.At, due)
		if warning := host.OfflineWarning(h.Made.Plan); warning != "" {
			s.Why += ". " + warning
		}
	case h.Order.Class.About().SubmittedByCaller:
		s.waitFor(NeedCall, decided, due)
	case in.AwaitsShutdown:
		s.Why = in.Remark
		s.waitFor(NeedShutdown, decided, due)
		s.OverdueAt, s.Remedy = time.Time{}, fmt.Sprintf("The shutdown is an order of its own: see writ status %.8s", string(h.Order.After))
	case g.State == bin.StateEntering && g.Order.Running:
		s.waitFor(NeedShutdown, decided, due)
	case in.isFrozen():
		s.waitFor(NeedUnfreeze, latest(decided, in.FrozenAt), due)
	case in.Clone.Why != "":
		s.Why = in.Clone.Why
		s.waitFor(NeedObstacle, latest(decided, in.Clone.Since), due)
		s.Remedy = fmt.Sprintf("If the clone is needed, keep its template, too: writ keep %d", h.Order.Target.Owner())
	case in.Obstacle.Exists():
		since := due
		if now.Before(due) {
			since = latest(decided, in.ObstacleSince)
		}
		in.addObstacle(s, since, due)
	case in.Queued: // the search for its backup comes with its turn
		s.WillRun, s.Why = in.Backup.Meets(s.Backup), "writ destroys one guest at a time on each storage"
		s.waitFor(NeedQueue, due, due)
	case !in.Backup.Meets(s.Backup) && g.State != bin.StateDestroying:
		search := cmp.Or(in.Backup, new(bin.Backup))
		s.Why, s.RetryAt = cmp.Or(search.Lacks, "it is destroyed on its day if writ finds a backup by then"), in.RetryAt
		if search.Lacks == "" { // writ has yet to search
			due = due.Add(needs[NeedLaunch].patience)
		}
		s.waitFor(NeedBackup, decided, due)
	default:
		in.addUnattendedNeed(s, entering, now)
	}
}

func (in *Streams) addObstacle(s *Status, since, due time.Time) {
	s.Why, s.RetryAt = in.Obstacle.String(), in.RetryAt
	if in.Obstacle.On(op.FieldBackupWait) {
		s.Why, due = in.Obstacle.Text, latest(due, in.Request.newest()).Add(BackupPatience)
	}
	s.waitFor(NeedObstacle, since, due)
	if in.Obstacle.On(op.FieldLockWait) {
		s.Remedy = "Wait for the task that holds the lock, or decline the request. If no task is running, unlock the guest on its node"
	}
}

const untilUnfrozen = "nothing is destroyed unattended until the freeze ends"

func (in *Streams) isFrozen() bool {
	return in.Frozen && in.Request.inBin() && !in.Request.Order.AtOnce
}

// addLaterNeed adds a hold that the order's first need would hide.
func (in *Streams) addLaterNeed(s *Status) {
	var why string
	switch {
	case s.WaitsFor == NeedObstacle: // readers promise no time, and orders with the same Why share an alarm
		return
	case in.isFrozen() && s.WaitsFor != NeedUnfreeze:
		s.AlsoWaitsFor, why = NeedUnfreeze, untilUnfrozen
	case in.Clone.Why != "":
		s.AlsoWaitsFor, why = NeedObstacle, in.Clone.Why
	default:
		return
	}
	s.Why = strings.TrimPrefix(s.Why+"; "+why, "; ")
}

// addUnattendedNeed is addNeed for an order that runs if no one acts.
func (in *Streams) addUnattendedNeed(s *Status, entering bool, now time.Time) {
	decided := in.Request.newest()
	due := latest(decided, s.RunsAt)
	s.WillRun, s.Why = true, in.Remark
	if in.Op.Failed != nil {
		s.Why = "it could not start yet, and is tried again: " + in.Op.Failed.Cause()
	} else if in.Wait.State == bin.StateDue {
		s.Why = cmp.Or(s.Why, in.Wait.Reason)
	}
	switch {
	case entering:
		s.waitFor(NeedEntry, decided, decided)
	case now.Before(s.RunsAt):
		s.waitFor(NeedDay, decided, due)
	case in.Op.Failed != nil:
		s.waitFor(NeedRetry, due, due)
	default:
		s.waitFor(NeedLaunch, due, due)
	}
}

// demandUnder returns the backup that the guest needs on its day. A policy can only add to the terms on record.
func (in *Streams) demandUnder(p *gate.Policy) gate.BackupDemand {
	g := in.Wait
	if !in.Facts.Found {
		return g.Terms.BackupDemand
	}
	return g.Terms.AtLeast(keeper.TermsAt(g.Day, p, g, in.Request.Order, in.Facts).BackupDemand)
}

// countApprovals adds the approvals that count at a time, and reports whether they are enough.
func (in *Streams) countApprovals(s *Status, p *gate.Policy, at time.Time) bool {
	count := in.Request.countWrit(at, p, in.Writ)
	s.ApprovedBy, s.Needed, s.Why = nil, count.Needed, count.Missing
	for _, sig := range count.Signatures {
		if sig.Fault == "" {
			s.addApprover(sig.Person)
		}
	}
	return count.Enough
}

// recordedDay returns when the order runs at the earliest, by the terms on record.
func (in *Streams) recordedDay(approved bool, now time.Time) time.Time {
	g := in.Guest
	switch {
	case g.Request != in.Op.Nonce:
		return in.Request.Order.NotBefore
	case approved:
		return g.Day
	case in.Stay.SetAside != nil: // the days count from the marks, which can be on record long before the guest's stream has them
		g.MarkedAt = cmp.Or(g.MarkedAt, in.Stay.SetAside.At)
	}
	return g.DayIfApproved(now)
}

// dayUnder is recordedDay under a policy, which may demand a longer time in the recycle bin.
func (in *Streams) dayUnder(p *gate.Policy, approved bool, now time.Time) time.Time {
	day, since := in.recordedDay(approved, now), now
	if in.Wait.Began != nil {
		since = in.Wait.Began.Since
	} else if in.Stay.SetAside != nil {
		since = in.Stay.SetAside.At
	}
	undo := keeper.TermsOf(p, in.Request.Order, in.Facts, 0).Undo()
	if full := since.Add(undo); in.Facts.Found && undo > 0 && full.After(day) {
		day = full.Add(time.Second - 1).Truncate(time.Second)
	}
	return day.UTC()
}

// foresee returns why the order can't run on its day, whoever approves it.
func (in *Streams) foresee(p *gate.Policy, day, now time.Time) error {
	switch doc := in.Request.Order; {
	case !now.Before(doc.ExpiresAt):
		return errors.New("its request has expired")
	case !day.Before(doc.ExpiresAt):
		return fmt.Errorf("its request expires at %s, before its day", doc.ExpiresAt.UTC().Format(time.RFC3339))
	case day.Before(now):
		day = now
	}
	if no := gate.Foresee(day, p, in.Writ, in.Standing, in.Facts); no.Reason != "" {
		return fmt.Errorf("the gate will refuse it: %s", no.Detail)
	}
	return nil
}
