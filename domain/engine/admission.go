package engine

import (
	"cmp"
	"context"

	"github.com/writ-pve/writ/domain/engine/internal/targetlock"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/internal/diskspace"
	"github.com/writ-pve/writ/domain/op"
)

// admit decides whether a job may claim its op now.
func (e *Engine) admit(ctx context.Context, l *liveJob) job.Reserved {
	class := l.job.Intent().Class
	if why := e.reasonNotToClaim(class); why.Exists() {
		return job.Reserved{Closed: why.String()}
	}

	t, why := e.elector.AwaitTermOrObstacle(ctx)
	// Launching may have been suspended during that wait.
	if suspended := e.reasonNotToClaim(class); suspended.Exists() {
		why = suspended
	}
	if why.Exists() {
		return job.Reserved{Closed: why.String()}
	}

	if fence := e.recovery.whyFenced(l.job.Intent()); fence.Exists() {
		return job.Reserved{Closed: fence.String(), Fenced: true}
	}

	queued := e.enqueue(l)
	return job.Reserved{OK: queued, Epoch: t.Epoch()}
}

// reasonNotToClaim returns why this instance takes no claims of a class now; empty if it does.
func (e *Engine) reasonNotToClaim(class op.Class) op.Obstacle {
	if err := e.suspension.Suspended(); err != nil {
		return op.Because("launching is stopped: " + err.Error())
	}

	if room := e.cfg.RollbackDetection.CheckSpace; room != nil {
		if err := diskspace.ForClass(class, room()); err != nil {
			// Running ops can still end on record: they may use the reserve.
			return op.Becausef("the ledger is short of room: %v", err)
		}
	}
	return op.Obstacle{}
}

// enqueue takes a place in the queue of claimed ops; false if it is full.
func (e *Engine) enqueue(l *liveJob) bool {
	e.mu.Lock()
	defer e.mu.Unlock()

	if !l.queued {
		if e.queued >= e.cfg.Queue {
			return false
		}
		e.queued++
		l.queued = true
	}
	return true
}

// lockTarget waits until no other op has the target, and this instance may launch.
func (e *Engine) lockTarget(l *liveJob, c job.LockTarget) job.TargetLocked {
	if c.Recovering {
		lock, locked := e.targets.LockBlocked(l.recovery.preempted, c.Key, targetlock.Recovering, l.recovery.onQueued)
		e.holdTarget(l, lock)
		return job.TargetLocked{Stopping: !locked}
	}

	t := e.elector.TermOf(c.Epoch)
	if t == nil {
		return job.TargetLocked{NotNow: leader.NotLeading}
	}
	for _, begun := range []<-chan struct{}{t.Ready(), t.HostAsked()} {
		select {
		case <-begun:
		case <-t.Context().Done():
			return e.termEnded()
		}
	}

	// Again, as select picks any ready case, and the recorded reason must not depend on chance.
	if t.Context().Err() != nil {
		return e.termEnded()
	}
	if err := e.suspension.Suspended(); err != nil {
		return job.TargetLocked{NotNow: "launching is stopped: " + err.Error()}
	}

	// This wait can be long, so suspensions and fences are checked after it.
	ctx, cancel := l.whileWanted(t)
	defer cancel()
	lock, blocked := e.targets.Lock(ctx, c.Key, lockModeOf(l.job.Intent()), groupOf(l.job.Intent()), priorityOf(l.job.Op()))
	if err := e.suspension.Suspended(); err != nil && lock != nil {
		e.targets.Unlock(lock)
		return job.TargetLocked{NotNow: "launching is stopped: " + err.Error()}
	}
	if lock == nil && !blocked.Exists() {
		return e.termEnded()
	}
	if why := e.recovery.whyFenced(l.job.Intent()); why.Exists() && lock != nil {
		// The op that had the target before has raised a fence.
		e.targets.Unlock(lock)
		return job.TargetLocked{NotNow: why.String()}
	}

	e.holdTarget(l, lock)
	return job.TargetLocked{Blocked: blocked.String()}
}

// holdTarget gives a job its lock, which may be nil.
func (e *Engine) holdTarget(l *liveJob, lock *targetlock.Lock) {
	l.target = lock
	if lock != nil && isHarmless(l.job.Intent()) {
		e.targets.MarkHarmless(lock)
	}
}

func lockModeOf(in op.Intent) targetlock.Mode {
	if isHarmless(in) {
		return targetlock.Harmless
	}
	if overrule := in.Params.OverruleShutdown; in.Class == op.GuestStop && overrule != nil && *overrule {
		return targetlock.Overruling
	}
	if in.Class == op.GuestShutdown {
		return targetlock.ShuttingDown
	}
	return targetlock.InOrder
}

// groupOf names the ops that queue for the same things before their launch; empty if the op is in no group. Reads of a backup
// server queue, and so do the tokens for a batch of deletions. These ops must wait before their looks and leases begin to age.
// Each class and storage has its own group: a restore doesn't wait for a prune, and a storage that hangs holds up no other.
func groupOf(in op.Intent) string {
	volume := op.Target{Volume: cmp.Or(in.Params.Archive, in.Target.Volume)}
	isDeletion := in.Class == op.BackupDelete || in.Class == op.VolumeDelete
	if !isDeletion && !op.OnBackupServer(volume.Volume) {
		return ""
	}
	return string(in.Class) + " " + in.Target.Node + " " + volume.Storage()
}

// termEnded returns why a job need not wait any more.
func (e *Engine) termEnded() job.TargetLocked {
	if e.stopping.Err() != nil {
		return job.TargetLocked{Stopping: true}
	}
	return job.TargetLocked{NotNow: leader.NotLeading}
}
