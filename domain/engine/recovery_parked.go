package engine

import (
	"context"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// The backoff of an op that could not be settled.
const (
	backoffMin = 15 * time.Second
	backoffMax = 5 * time.Minute
)

// A parkedOp is an op that a job of this process had to leave in flight, or is still in doubt about.
type parkedOp struct {
	answer  job.Answer // what the job knew
	doubt   job.Doubt
	attempt int
	tries   int
	retryAt time.Time
	target  string // blocked while the op's request may still act
	node    string // of the announced call
	alarmed bool   // an alarm was raised

	mayStillAct bool

	// launchError is what the attempt's request ended with. It proves nothing, so it isn't recorded, and a restart loses it.
	launchError string
}

// after returns the entry after another look at the op.
func (p parkedOp) after(o *op.Op, look job.Doubt) parkedOp {
	if p.attempt != o.Attempt {
		p.launchError = ""
		p.doubt = job.Doubt{}
	}
	if look.Cause == job.CauseRunning {
		p.tries = 0
	}

	p.attempt, p.node = o.Attempt, nodeOf(o)
	p.doubt = p.doubt.Then(look)
	return p
}

// isUnresolved is false while the op's task is known to be running. The entry then only keeps what earlier looks have shown.
func (p parkedOp) isUnresolved() bool { return p.doubt.Cause != job.CauseRunning }

// noteLaunchError keeps the error of a parked op's request, which later recoveries can't learn from the ledger or the host.
func (r *recovery) noteLaunchError(o *op.Op, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	parked, found := r.parked[o.Nonce]
	if !found || err == nil {
		return
	}

	parked.launchError = journal.FitText(journal.Redacted(o.Nonce, err))
	r.parked[o.Nonce] = parked
}

// parkUnreadable parks an op whose stream is corrupt. If it may have sent something, its target is blocked.
func (r *recovery) parkUnreadable(o *op.Op, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if _, known := r.parked[o.Nonce]; !known {
		journal.Alarm(r.cfg.Log, "an op in flight can't be read as one; it is left as it is",
			"nonce", o.Nonce.Short(), "err", journal.Redacted(o.Nonce, err))
	}

	a := job.AnswerFor(o)
	a.Outcome = job.Corrupt
	a.Detail = journal.Redacted(o.Nonce, err)
	a.Cause = job.CauseCorrupt
	r.parkLocked(o, a, job.Doubt{}, true)
}

// unpark forgets a parked op that has ended, unless a later attempt has been parked since the op was read.
func (r *recovery) unpark(o *op.Op) {
	r.mu.Lock()
	defer r.mu.Unlock()

	if parked, ok := r.parked[o.Nonce]; ok && parked.attempt <= o.Attempt {
		r.engine.targets.Unblock(parked.target, string(o.Nonce))
		delete(r.parked, o.Nonce)
	}
}

// unparkSettled unparks ops that others have ended. They are no longer pending.
func (r *recovery) unparkSettled(ctx context.Context, pending []op.Nonce) {
	listed := make(map[op.Nonce]bool, len(pending))
	for _, n := range pending {
		listed[n] = true
	}

	r.mu.Lock()
	var gone []op.Nonce
	for n := range r.parked {
		if !listed[n] && r.holds[n] == 0 {
			gone = append(gone, n)
		}
	}
	r.mu.Unlock()

	slices.Sort(gone) // for reproducible simulations
	for _, n := range gone {
		if o, err := r.load(ctx, n); err == nil && !o.State.InFlight() {
			r.unpark(&o)
		}
	}
}

// parkedAnswer returns what the last job knew about a parked op; the zero answer if it isn't parked.
func (r *recovery) parkedAnswer(n op.Nonce) job.Answer {
	r.mu.Lock()
	defer r.mu.Unlock()

	// Unless recovery continues, Wait would watch a running op for ever.
	p := r.parked[n]
	if !p.isUnresolved() && r.engine.stopping.Err() == nil {
		return job.Answer{}
	}
	return p.answer
}

// unresolved returns the parked ops, the oldest first.
func (r *recovery) unresolved() []job.Answer {
	r.mu.Lock()
	defer r.mu.Unlock()

	answers := make([]job.Answer, 0, len(r.parked))
	for _, p := range r.parked {
		if p.isUnresolved() {
			answers = append(answers, p.answer)
		}
	}

	slices.SortFunc(answers, func(a, b job.Answer) int { return a.Since.Compare(b.Since) })
	return answers
}
