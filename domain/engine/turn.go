package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/engine/internal/targetlock"
	"github.com/writ-pve/writ/domain/engine/internal/turns"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/op"
)

// An op waits before its announcement, never after it. It takes its turn between its survey and its last look, and keeps it until its
// call leaves.

// takeTurn waits for the job's turn, unless the job still has it.
func (e *Engine) takeTurn(l *liveJob, c job.TakeTurn) job.TurnTaken {
	if l.turn.IsHeld() {
		return job.TurnTaken{}
	}

	t := e.elector.TermOf(c.Epoch)
	if t == nil {
		return job.TurnTaken{NotNow: leader.NotLeading}
	}

	ctx, cancel := l.whileWanted(t)
	defer cancel()
	turn, waited := e.turns.Take(ctx, ticketOf(l.job.Op(), c))
	l.turn = turn

	switch {
	case e.stopping.Err() != nil:
		return job.TurnTaken{NotNow: "the service is stopping"}
	case l.voided.Err() != nil:
		return job.TurnTaken{NotNow: "it was voided"}
	case turn == nil:
		return job.TurnTaken{NotNow: leader.NotLeading}
	}
	return job.TurnTaken{Waited: waited}
}

func ticketOf(o op.Op, c job.TakeTurn) turns.Ticket {
	s := o.Started
	return turns.Ticket{
		Class:    s.Class,
		Node:     c.Node,
		Storages: fmt.Sprint(s.Facts.Storages),
		Since:    s.At,
		Urgent:   priorityOf(o).IsUrgent(),
	}
}

// priorityOf lets a person's stop or shutdown come first. The op that ends a keep takes no slot, because the keeper limits those.
func priorityOf(o op.Op) targetlock.Priority {
	switch s := o.Started; {
	case s.Class == op.GuestKeep:
		return targetlock.Unlimited
	case s.Standing == nil && s.Class == op.GuestStop:
		return targetlock.UrgentStop
	case s.Standing == nil && s.Class == op.GuestShutdown:
		return targetlock.UrgentShutdown
	}
	return targetlock.Ordinary
}

// yieldTurnDuring passes the turn on if a command holds up an op that certainly isn't announced yet. The job then takes another turn
// before its next last look. Any other op keeps its turn, because the turns limit how many calls can follow a cancellation.
// Call the result when the command has ended.
func (e *Engine) yieldTurnDuring(l *liveJob, cmd job.Command) (done func()) {
	if l.turn == nil || l.job.MayBeAnnounced() {
		return func() {}
	}

	switch c := cmd.(type) {
	case job.Pause:
		l.turn.End()
	case job.Observe:
		if c.Attempt.Survey == nil {
			l.turn.End()
		}
	case job.ReadGuestRecord, job.ReadFacts, job.FindBackup:
	default: // a slow ledger would hold up the next op just the same
		return func() {}
	}

	// A last look that takes this long is out of date, so the op isn't announced without its turn.
	silence := time.AfterFunc(e.cfg.Timing.StaleLook, l.turn.End)
	return func() { silence.Stop() }
}

// whileWanted returns the context for a wait in a queue. A voided op leaves at once, because a keep needs the target that it has locked.
func (l *liveJob) whileWanted(t *leader.Term) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(t.Context())
	stop := context.AfterFunc(l.voided, cancel)
	return ctx, func() {
		stop()
		cancel()
	}
}

// noteVoided wakes the job of an op that a void has ended.
func (e *Engine) noteVoided(n op.Nonce) {
	e.mu.Lock()
	defer e.mu.Unlock()

	if l := e.live[n]; l != nil {
		l.noteVoided()
	}
}
