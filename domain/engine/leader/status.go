package leader

import (
	"context"

	"github.com/writ-pve/writ/domain/op"
)

// NotLeading is why a standby does nothing.
const NotLeading = "another instance leads: only that one claims and launches"

// DescribeLeader names the leader in a refusal. Leader is the result of [Elector.Leader].
func DescribeLeader(leader string) string {
	if leader == "" {
		return "no leader is known yet"
	}
	return "the leader is " + leader
}

// Leader returns the name of the other instance that leads, as the ledger last showed it. It is empty if this instance
// leads, or if no leader is known.
func (e *Elector) Leader() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.leader
}

// ReadError returns why this standby's last search for the leader has failed, or nil.
func (e *Elector) ReadError() error {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.unread
}

func (e *Elector) noteRead(err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.unread = err
}

// noteLeader remembers which instance a heartbeat shows as the leader.
func (e *Elector) noteLeader(h heartbeat) {
	e.mu.Lock()
	defer e.mu.Unlock()

	e.leader = h.instance
	isOwnPredecessor := h.instance == e.cfg.Identity.Instance // after a crash, until the lease ends
	if h.resigned || isOwnPredecessor {
		e.leader = ""
	}
}

// AwaitTermOrObstacle returns the present term. If this instance is about to take over, it waits for that. If another
// one leads, or launching is suspended, it returns why there is no term.
func (e *Elector) AwaitTermOrObstacle(ctx context.Context) (t *Term, why op.Obstacle) {
	for {
		// Before the checks, so that a reason that comes up after them wakes us.
		changed := e.cfg.Suspension.changed()
		e.mu.Lock()
		t := e.term
		began := e.began
		standby := e.standby
		leader := e.leader
		e.mu.Unlock()

		if t != nil {
			return t, op.Obstacle{}
		}
		if err := e.cfg.Suspension.Suspended(); err != nil {
			return nil, op.Because("launching is stopped: " + err.Error())
		}
		if standby {
			return nil, op.Because(NotLeading + " (" + DescribeLeader(leader) + ")")
		}

		select {
		case <-began:
		case <-changed:
		case <-ctx.Done():
			return nil, op.Because("this instance is still starting")
		}
	}
}

// TermOf returns the term of an epoch if it is the present one.
func (e *Elector) TermOf(epoch uint64) *Term {
	e.mu.Lock()
	defer e.mu.Unlock()

	if e.term == nil || e.term.Epoch() != epoch {
		return nil
	}
	return e.term
}

// ReadyTerm returns the present term if it is ready.
func (e *Elector) ReadyTerm() *Term {
	e.mu.Lock()
	defer e.mu.Unlock()

	if e.term == nil || !e.term.IsReady() {
		return nil
	}
	return e.term
}

// Epoch returns the epoch of the present term, or 0.
func (e *Elector) Epoch() uint64 {
	e.mu.Lock()
	defer e.mu.Unlock()

	if e.term == nil {
		return 0
	}
	return e.term.Epoch()
}

// Ready returns the Ready channel of the present term or, on a standby, of the next one.
func (e *Elector) Ready() <-chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.ready
}
