package engine

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/engine/internal/targetlock"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// admit decides whether a job may claim its op now.
func (e *Engine) admit(ctx context.Context, l *liveJob) job.Reserved {
	if why := e.reasonNotToClaim(); why.Exists() {
		return job.Reserved{Closed: why.String()}
	}

	t, why := e.elector.AwaitTermOrObstacle(ctx)
	// Launching may have been suspended during that wait.
	if suspended := e.reasonNotToClaim(); suspended.Exists() {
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

// reasonNotToClaim returns why this instance takes no claims now; empty if it does.
func (e *Engine) reasonNotToClaim() op.Obstacle {
	if err := e.suspension.Suspended(); err != nil {
		return op.Because("launching is stopped: " + err.Error())
	}

	if room := e.cfg.RollbackDetection.CheckSpace; room != nil {
		if err := room(); err != nil {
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
	lock, blocked := e.targets.LockInGroup(t.Context(), c.Key, turnOf(l.job.Intent()), groupOf(l.job.Intent()))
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

func turnOf(in op.Intent) targetlock.Turn {
	if overrule := in.Params.OverruleShutdown; in.Class == op.GuestStop && overrule != nil && *overrule {
		return targetlock.Overruling
	}
	return targetlock.InTurn
}

// groupOf names the ops that read the same storage of a backup server before their launch; empty if the op reads none. Those reads
// queue, so the ops must wait before their looks begin to age. Each class has its own group: a restore doesn't wait for a prune.
func groupOf(in op.Intent) string {
	backup := op.Target{Volume: cmp.Or(in.Params.Archive, in.Target.Volume)}
	if !op.OnBackupServer(backup.Volume) {
		return ""
	}
	return string(in.Class) + " " + in.Target.Node + " " + backup.Storage()
}

// termEnded returns why a job need not wait any more.
func (e *Engine) termEnded() job.TargetLocked {
	if e.stopping.Err() != nil {
		return job.TargetLocked{Stopping: true}
	}
	return job.TargetLocked{NotNow: leader.NotLeading}
}

// Beyond these rates, refusals are only counted, so that callers can't fill the disk.
const (
	refusalBurst       = 200
	refusalsPerSec     = 20
	flushRefusalsAfter = 10 * time.Second // until counts are recorded
)

// refusals records what the gate refused, in the stream of this instance.
type refusals struct {
	journal  *journal.Appender
	identity journal.Identity
	// flushing makes a flush wait for the one before it, so that Stop leaves all counts on record.
	flushing sync.Mutex
	counting chan struct{} // has an element if there are counts to record

	mu     sync.Mutex // guards what follows
	tokens float64
	last   time.Time
	counts map[string]int // of refusals not recorded one by one
	from   time.Time
}

func newRefusals(store eventstore.Store, identity journal.Identity) *refusals {
	return &refusals{
		journal:  journal.NewAppender(store, op.GateStream(identity.Instance)),
		identity: identity, tokens: refusalBurst, counting: make(chan struct{}, 1),
	}
}

// record records a refusal, or counts it if there are too many.
func (r *refusals) record(ctx context.Context, now time.Time, refused op.Refused) error {
	admitted := r.admit(now, refused.Reason)
	if !admitted {
		return nil
	}

	_, err := r.journal.Append(ctx, refused.NonceShort, op.TypeRefused, func(uint64) ([]byte, error) {
		return op.Marshal(refused)
	})
	return err
}

func (r *refusals) admit(now time.Time, reason string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()

	if !r.last.IsZero() {
		// If the clock was set back, no tokens are lost.
		passed := max(0, now.Sub(r.last).Seconds())
		r.tokens = min(refusalBurst, r.tokens+passed*refusalsPerSec)
	}
	r.last = now

	if r.tokens >= 1 {
		r.tokens--
		return true
	}

	if r.counts == nil {
		r.counts = make(map[string]int)
		r.from = now
	}
	r.count(reason, 1)
	return false
}

// count requires r.mu.
func (r *refusals) count(reason string, n int) {
	r.counts[reason] += n
	select {
	case r.counting <- struct{}{}:
	default:
	}
}

// flush records the counts. If that fails, they are kept for the next time.
func (r *refusals) flush(ctx context.Context, now time.Time) error {
	r.flushing.Lock()
	defer r.flushing.Unlock()

	r.mu.Lock()
	counts, from := r.counts, r.from
	r.counts = nil
	r.mu.Unlock()
	if counts == nil {
		return nil
	}

	_, err := r.journal.Append(ctx, "refusals", op.TypeRefusalsCounted, func(uint64) ([]byte, error) {
		return op.Marshal(op.RefusalsCounted{
			Agent: r.identity.Site.Agent, Instance: r.identity.Instance, From: from.UTC(), To: now.UTC(), ByReason: counts,
		})
	})
	if err != nil {
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.counts == nil {
			r.counts = make(map[string]int)
		}
		for reason, n := range counts {
			r.count(reason, n)
		}
		r.from = from
	}
	return err
}

func (e *Engine) recordRefusal(r op.Refused) error {
	ctx, cancel := context.WithTimeout(e.running, e.cfg.AppendTimeout)
	defer cancel()

	err := e.refusals.record(ctx, e.detector.Now(), r)
	if err != nil {
		// Nothing runs. Only the record is missing.
		e.cfg.Log.Error("a refusal could not be recorded", "reason", r.Reason, "nonce", r.NonceShort, "err", err)
	}
	return err
}

func (e *Engine) recordContested(c op.Contested) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(e.running), e.cfg.AppendTimeout)
	defer cancel()

	journal.Alarm(e.cfg.Log, "the host started a task for an op that has ended",
		"op_id", c.OpID, "nonce", c.NonceShort, "upid", c.UPID, "state", c.State)

	_, err := e.refusals.journal.Append(ctx, c.NonceShort, op.TypeContested, func(uint64) ([]byte, error) { return op.Marshal(c) })
	if err != nil {
		journal.Alarm(e.cfg.Log, "the contested task could not be recorded", "op_id", c.OpID, "err", err)
	}
	return err
}

func (e *Engine) flushRefusals() {
	for {
		select {
		case <-e.refusals.counting:
		case <-e.stopping.Done():
		}

		if e.cfg.Clock.Wait(e.stopping, flushRefusalsAfter) != nil {
			return // Stop flushes last
		}
		e.flushCounts()
	}
}

func (e *Engine) flushCounts() {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(e.running), e.cfg.AppendTimeout)
	defer cancel()

	if err := e.refusals.flush(ctx, e.detector.Now()); err != nil {
		e.cfg.Log.Error("counts of refusals could not be recorded", "err", err)
	}
}
