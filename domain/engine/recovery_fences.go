package engine

import (
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A standingFence belongs to an op that has failed without an effect. The leader knows all of them: those
// on record when its term began, and those that it has raised since.
type standingFence struct {
	opID, target string
	voidAt       time.Time // by the clock of the guest's node
	since        time.Time // when this process learned of it, in this term
	protection   *op.Protection
	retryAt      time.Time
	why          op.Obstacle // why the last try to lift the fence failed
}

// noteFenceLocked is called with the lock held.
//
// A fence's time begins when this process learns of it, not at the time on record: the write by which a
// predecessor lifts it may still be on its way.
func (r *recovery) noteFenceLocked(o *op.Op) {
	f, known := r.fences[o.Nonce]
	switch {
	case !o.FenceStands():
		r.dropFenceLocked(o.Nonce)
	case !known || f.opID != o.OpID:
		r.fences[o.Nonce] = standingFence{
			opID: o.OpID, target: o.Started.Target.Key(), voidAt: o.Fenced.VoidAt, since: r.cfg.Clock.Now(),
			protection: o.Fenced.Protection,
		}
	}
}

// restartFenceTimes restarts the time of all fences. It is called before a term begins, as the previous
// leader may have been about to lift them.
func (r *recovery) restartFenceTimes() {
	r.mu.Lock()
	defer r.mu.Unlock()

	for n, f := range r.fences {
		f.since = r.cfg.Clock.Now()
		r.fences[n] = f
	}
}

// dropFenceLocked forgets a fence. Its request may still act, so any other fence on the guest must stand long
// enough for both. It is called with the lock held.
func (r *recovery) dropFenceLocked(n op.Nonce) {
	gone, known := r.fences[n]
	delete(r.fences, n)

	for other, f := range r.fences {
		if known && f.target == gone.target {
			f.since = journal.Later(f.since, gone.since)
			f.voidAt = journal.Later(f.voidAt, gone.voidAt)
			r.fences[other] = f
		}
	}
}

// mayLift notes whether an ended op's fence stands, and reports whether it can be released now. That has
// to wait until the term is ready.
func (r *recovery) mayLift(t *leader.Term, o *op.Op) bool {
	r.mu.Lock()
	r.noteFenceLocked(o)
	r.mu.Unlock()
	return t.IsReady() && o.FenceStands()
}

// knownFences returns the ops whose fences are known, for dropReleased.
func (r *recovery) knownFences() []op.Nonce {
	r.mu.Lock()
	defer r.mu.Unlock()

	known := make([]op.Nonce, 0, len(r.fences))
	for n := range r.fences {
		known = append(known, n)
	}
	return known
}

// dropReleased forgets fences that were known before the ops in flight were listed, and aren't on that list:
// another instance has released them.
func (r *recovery) dropReleased(known, listed []op.Nonce) {
	isListed := make(map[op.Nonce]bool, len(listed))
	for _, n := range listed {
		isListed[n] = true
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	for _, n := range known {
		if !isListed[n] {
			r.dropFenceLocked(n)
		}
	}
}

// protectedBy returns the op whose fence had already protected a guest when another fence was raised; empty
// if there is none.
func (r *recovery) protectedBy(o op.Op, f host.Fence) string {
	if f.Protection != nil || f.Digest == "" {
		return ""
	}

	r.mu.Lock()
	defer r.mu.Unlock()

	for n, other := range r.fences {
		if n == o.Nonce || other.target != o.Started.Target.Key() {
			continue
		}
		if other.protection != nil && other.protection.After == f.Digest {
			return other.opID
		}
	}
	return ""
}

// whyFenced returns why an op must wait until a fence on its target is released; empty if it needn't.
func (r *recovery) whyFenced(in op.Intent) op.Obstacle {
	if !in.About().ChangesConfig {
		return op.Obstacle{}
	}

	r.mu.Lock()
	defer r.mu.Unlock()

	last, stands := r.newestFenceLocked(in.Target.Key())
	if !stands {
		return op.Obstacle{}
	}
	return op.Because(job.FencedUntil(last.opID, last.since.Add(r.cfg.Timing.LiftFence)))
}

// whyProtected returns why writ keeps a target protected, and when to try again, in one sentence for people;
// empty if it doesn't.
func (r *recovery) whyProtected(target string) op.Obstacle {
	r.mu.Lock()
	defer r.mu.Unlock()

	for n, p := range r.parked {
		if p.target == target && (p.isUnresolved() || r.holds[n] == 0) {
			return op.Becausef("writ can't tell yet what has become of operation %s on this guest, "+
				"and protects it until that is settled (writ recovery show %s): try again after that",
				p.answer.OpID, n.Short())
		}
	}

	last, stands := r.newestFenceLocked(target)
	due := last.since.Add(r.cfg.Timing.LiftFence)
	switch {
	case !stands:
		return op.Obstacle{}
	case r.cfg.Clock.Now().Before(due):
		return op.Becausef("writ protects the guest against a late call of operation %s until %s: "+
			"try again after that", last.opID, due.UTC().Format(time.RFC3339))
	}
	return op.Becausef("writ is about to remove its protection of the guest, which operation %s had needed: "+
		"try again in a minute", last.opID)
}

// newestFenceLocked finds the newest fence on a target. Called with the lock held.
func (r *recovery) newestFenceLocked(target string) (last standingFence, stands bool) {
	for _, f := range r.fences {
		if f.target == target && f.since.After(last.since) {
			last, stands = f, true
		}
	}
	return last, stands
}
