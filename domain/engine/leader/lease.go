package leader

import (
	"context"

	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A standby only takes over after a whole lease without a heartbeat that it has requested. So the leader knows by its own clock how long
// it certainly leads. That needs no read of the ledger, which a database's former leader could answer with old data.

// renewLease sends a heartbeat if a standby may be waiting for one, and reports whether it has. The lease only starts again if this
// instance still leads afterwards.
func (e *Elector) renewLease(ctx context.Context, t *Term) (sent bool, _ error) {
	if e.givesWay(e.cfg.Identity.Instance) {
		return false, nil
	}

	began := e.cfg.Clock.Now()
	// After a whole lease, a standby may have taken over. An old read would show neither its request nor its takeover.
	if e.hasLeaseRunOut(t) || e.owesHeartbeat(ctx, t) {
		if err := e.sendHeartbeat(ctx, t, false); err != nil {
			return false, err
		}
		sent = true
	}

	if t.Holds(ctx) == nil { // after the append, this read is current
		t.renewed.Store(&began)
	}
	return sent, nil
}

func (e *Elector) hasLeaseRunOut(t *Term) bool {
	return e.cfg.Lease > 0 && journal.Age(e.cfg.Clock.Now(), *t.renewed.Load()).Abs() >= e.cfg.Lease
}

// ObstacleToLeaving returns why a request that is ready must not leave; empty if it may. It doesn't read the ledger, so an election of
// the database doesn't stop the request.
func (e *Elector) ObstacleToLeaving(epoch uint64) op.Obstacle {
	switch t := e.TermOf(epoch); {
	case t == nil:
		return op.Because("another instance launches")
	case e.hasLeaseRunOut(t):
		return op.Because("this instance's lease has run out, so another one may lead")
	}
	return op.Obstacle{}
}
