package engine

import (
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/op"
)

// silentAfter is how long the host may leave a job's questions unanswered before people hear of it, and may settle the op. The job
// keeps asking, so its callers keep waiting.
const silentAfter = 20 * time.Second

// Advise explains an op in flight. It only reads memory: it never asks the host, raises a fence or appends.
func (e *Engine) Advise(o *op.Op) *job.Advice {
	e.mu.Lock()
	l := e.live[o.Nonce]
	d := e.recovery.doubtAbout(o) // under the same lock, as ops move from live to parked in one step
	e.mu.Unlock()

	if d.Cause == "" && l != nil && l.recovery == nil {
		d.Cause = job.CauseRunning
	}
	e.addLostNode(o, &d)

	switch _, halt := e.settlingTerm(); halt { //nolint:exhaustive // a term has no other causes
	case job.CauseStandby, job.CauseOldCopy:
		d = job.Doubt{Cause: halt, Leader: e.Leadership().DescribeLeader()}
	case job.CauseNoHost:
		d.Cause = halt
	}
	return job.Advise(o, d)
}

// addLostNode adds what is known about the node that holds an op up.
func (e *Engine) addLostNode(o *op.Op, d *job.Doubt) {
	node := nodeOf(o)
	if o.State == op.StateStarted {
		if d.Ahead = e.recovery.unreachableOn(o.Started.Target); d.Ahead != nil {
			node = d.Ahead.Node
		}
	}
	d.NodeRemoved = e.cfg.IsNodeRemoved != nil && e.cfg.IsNodeRemoved(node)
}

// nodeOf returns the node of an op's announced call; empty if there is none.
func nodeOf(o *op.Op) string {
	if o.Launching == nil {
		return ""
	}
	return o.Launching.Node
}

// unreachableOn returns the op on a target whose node doesn't answer; nil if there is none.
func (r *recovery) unreachableOn(t op.Target) (first *job.Ahead) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for n, p := range r.parked {
		blocks := p.target == t.Key() && p.mayStillAct && p.doubt.Cause == job.CauseUnreachable
		if blocks && (first == nil || n < first.Nonce) {
			first = &job.Ahead{Nonce: n, Node: p.node, Hidden: p.doubt.Hidden != ""}
		}
	}
	return first
}

// settlingTerm returns the term in which people can settle ops; nil if there is none. The cause is empty if that term is ready.
func (e *Engine) settlingTerm() (*leader.Term, job.Cause) {
	t := e.elector.TermOf(e.elector.Epoch())
	// A host that returns ends HostNotAsked only after it has shown any other copy. So read the two in this order.
	noHost := e.suspension.Any(leader.HostNotAsked)
	oldCopy := e.suspension.Any(leader.OldLedger, leader.OtherCopy, leader.Usurped, leader.MaybeOtherCopy)

	switch {
	case t != nil && t.IsReady():
		return t, ""
	case oldCopy:
		return nil, job.CauseOldCopy
	case t == nil:
		return nil, job.CauseStandby
	case noHost:
		return t, job.CauseNoHost // the host may be gone for good
	}
	return nil, job.CauseUnchecked // the first scan is about to take up the ops
}

// Blocker returns the op whose unknown outcome holds back other ops on a target; empty if there is none.
func (e *Engine) Blocker(t op.Target) (first op.Nonce) {
	e.recovery.mu.Lock()
	defer e.recovery.mu.Unlock()

	for n, p := range e.recovery.parked {
		blocks := p.target == t.Key() && p.mayStillAct && p.isUnresolved()
		if blocks && (first == "" || n < first) {
			first = n
		}
	}
	return first
}

// doubtAbout returns what this process remembers about an op's present attempt.
func (r *recovery) doubtAbout(o *op.Op) job.Doubt {
	r.mu.Lock()
	defer r.mu.Unlock()

	p, found := r.parked[o.Nonce]
	if !found || p.attempt != o.Attempt {
		return job.Doubt{}
	}

	d := p.doubt
	if p.launchError != "" && p.isUnresolved() && d.Cause != job.CauseSearching { // whose detail is that error
		d.Detail += ". The call ended with: " + p.launchError
	}
	if r.holds[o.Nonce] == 0 {
		d.NextCheck = p.retryAt
	}
	return d
}

// noteDoubt remembers a look at an op that the caller still holds, and makes the op due.
func (r *recovery) noteDoubt(o *op.Op, look job.Doubt, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()

	// Notices and alerts count from this time. A short silence during a long task must not set them off.
	p, found := r.parked[o.Nonce]
	since := p.answer.Since
	if !found || !p.isUnresolved() {
		since = now
	}

	p = p.after(o, look)
	p.answer = job.AnswerFor(o)
	p.answer.Since = since
	p.answer.Outcome = job.Indeterminate
	p.answer.Detail = p.doubt.Detail
	p.target = o.Started.Target.Key()
	p.mayStillAct = p.mayStillAct || look.Cause == job.CauseUnreachable
	p.retryAt = time.Time{}
	r.parked[o.Nonce] = p
}

// watchHost tells readers when the host falls silent during a job, and when a task that was in doubt turns out to be running.
// The argument is the job's next command.
func (e *Engine) watchHost(l *liveJob, cmd job.Command, now time.Time) {
	wasSilent := l.silent
	if _, pauses := cmd.(job.Pause); !l.job.Unanswered() {
		l.heardAt = now
		l.silent = false
	} else if pauses && now.Sub(l.heardAt) >= silentAfter {
		l.silent = true
	}

	running := l.job.TaskIsActive() && !l.job.Unanswered()
	o := l.job.Op()
	switch look := l.doubt; {
	case l.silent:
		look.Cause = job.CauseUnreachable
		look.Detail = l.job.NotResponding()
		e.recovery.noteDoubt(&o, look, now)

	case running && (wasSilent || l.recovery != nil):
		look.Cause = job.CauseRunning
		e.recovery.noteDoubt(&o, look, now)
		// Other ops may queue again. The job has locked the target, and blocks it again if it must let go.
		e.targets.Unblock(o.Started.Target.Key(), string(o.Nonce))
	}
}

// probeForAdvice reads the target of an op that a recovery leaves without a task and without a look at it.
func (r *recovery) probeForAdvice(l *liveJob) {
	cause := l.answer.Cause
	needsPeople := cause == job.CauseLateCall || cause == job.CauseNoHistory || cause == job.CauseWhichTask
	if !needsPeople || l.job.Op().State != op.StateLaunching || l.doubt.Finding.Evidence.Effect != "" {
		return
	}

	defer r.limitHostQuestions(l.recovery)()
	probed := r.probe(l.recovery.preempted, l.job.ProbeWithoutTask())
	l.doubt.Note(probed)

	if probed.Err != nil && l.recovery.preempted.Err() == nil {
		l.answer.Cause = job.CauseUnreachable // that may also be why the fence or the search has failed
	}
}
