//go:build slow || long

package simulation_test

import (
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// settleDown ends all faults. Then every op must end or be left to people, who must be able to settle it,
// until each target can be used again.
func (s *sim) settleDown() {
	s.calm = true
	s.policy = 0
	now := s.now()
	if s.world != nil {
		s.world.mend()
	} else {
		for _, name := range s.host.names {
			n := s.host.nodes[name]
			n.down, n.alone, n.sees, n.skew = now, now, now, 0
		}
	}
	for _, c := range s.parked {
		if c.fault != noFault && !c.acted {
			c.fault = lost
			if c.kind == waits {
				c.fault = noFault
			}
		}
	}
	for _, i := range s.instances {
		i.skew = 0
		if p := i.up; p != nil {
			p.skew, p.storeCut, p.hostCut, p.pausedUntil = 0, now, now, now
			p.deposed = deposedNode{}
		} else if !i.coming {
			s.riseLater(i)
		}
	}
	s.tell("nothing goes wrong any more")
	ledger := s.copies[len(s.copies)-1]
	// Long enough for a lease, a clock that was ahead, and recovery's longest backoff.
	s.run(now.Add(4*time.Minute), nil)
	patience := 25*time.Minute + 2*s.lease
	s.run(now.Add(patience), func() bool { return s.leader() != nil && s.rests(ledger) })
	s.checkNoFalseAlarm()
	lead := s.leader()
	if lead == nil {
		s.wrong("no instance leads, although nothing goes wrong: %v", s.halted())
		return
	}
	// A policy may be on record and not in force, because the reply got lost.
	s.begin(func() { _ = lead.up.enforce(s.caller()) })
	s.run(s.now().Add(5*time.Second), nil)
	s.run(s.now().Add(patience), func() bool { return s.rests(ledger) }) // a request may just have become due
	if !s.rests(ledger) {
		s.figures.Losses++
		s.wrong("some ops have neither ended nor been queued: %d in flight, in the queue %v",
			len(ledger.inFlight()), lead.up.engine.Unresolved())
	}
	s.evident(ledger)
	for range 12 {
		for _, n := range ledger.inFlight() {
			s.settle(lead, n)
		}
		s.run(s.now().Add(20*time.Second), nil)
		if len(ledger.inFlight()) == 0 {
			break
		}
	}
	s.run(s.now().Add(patience), func() bool { return s.requests == nil || len(ledger.inFlight()) == 0 })
	if left := ledger.inFlight(); len(left) > 0 {
		s.figures.Losses++
		s.wrong("%d ops are in flight although people settled them", len(left))
		return
	}
	// The leader releases every fence.
	s.run(s.now().Add(10*time.Minute), func() bool { return len(ledger.standing()) == 0 })
	if left := ledger.standing(); len(left) > 0 {
		s.wrong("%d fences stand, though nothing goes wrong", len(left))
		return
	}
	if s.requests == nil {
		s.again(lead, ledger)
	}
}

// halted returns why instances launch nothing.
func (s *sim) halted() []error {
	var why []error
	for _, i := range s.instances {
		if i.up != nil {
			why = append(why, i.up.engine.Suspended())
		}
	}
	return why
}

// rests reports whether all ops in flight are left to people.
func (s *sim) rests(c *copyOf) bool {
	lead := s.leader()
	if lead == nil {
		return false
	}
	left := make(map[op.Nonce]bool)
	for _, a := range lead.up.engine.Unresolved() {
		left[a.Nonce] = true
	}
	for _, n := range c.inFlight() {
		if !left[n] {
			return false
		}
	}
	return true
}

// evident checks that no op is left to people if the host shows what happened.
func (s *sim) evident(c *copyOf) {
	for _, n := range c.inFlight() {
		s.figures.Events["ops left to people"]++
		if s.world != nil {
			s.tell("left to people:", n.Short())
			continue
		}
		for _, one := range s.host.sent {
			if one.nonce != n || one.by.copy != c {
				continue
			}
			// The attempt has a single task, which is listed and succeeded. Two deliveries have two tasks, which
			// the engine leaves to people.
			e := s.host.ends[one.uuid]
			if e == nil || e.of != one || s.host.shared || one.requests > 1 {
				continue
			}
			for _, r := range s.host.requests {
				if r.sent == one && r.task != nil && r.task.exit == "OK" && r.task.inList(s.now()) &&
					s.host.guests[one.vmid] == nil && one.attempt == s.attempt(c, n) {
					s.wrong("op %s waits for people, though its task %s has ended as a success", one.opID, r.task.upid)
				}
			}
		}
	}
}

// again lets people use each target once more.
func (s *sim) again(lead *instance, c *copyOf) {
	before := len(s.writs)
	for _, vmid := range s.vmids {
		if s.world != nil {
			s.world.again(lead, vmid)
			continue
		}
		if g := s.host.guests[vmid]; g != nil {
			s.host.ends[g.uuid] = &end{step: s.step}
			s.host.remove(g)
		}
		o := s.order(s.host.create(vmid, s.host.names[0]))
		for o.hostile || o.doc.ExpiresAt.Before(s.start.Add(time.Hour)) {
			o = s.order(s.host.guests[vmid])
		}
		s.deliver(lead, o, 0)
	}
	s.run(s.now().Add(2*time.Minute), nil)
	if s.contested(c) {
		return // the target stays blocked until that process ends
	}
	for _, o := range s.writs[before:] {
		switch came := c.last[o.nonce]; {
		case came == "" || came == op.TypeSucceeded:
		case s.world == nil && s.host.takenByWhatWasGivenUp(o.uuid):
			s.figures.Events["taken by what people had given up"]++
		default:
			s.wrong("an order for guest %s, at which nothing is wrong, came to %s", o.uuid, came)
		}
	}
}

// takenByWhatWasGivenUp reports whether a guest was hit by the late request of an op that people settled as
// unknown. With a shared token, nothing prevents that.
func (h *fakeHost) takenByWhatWasGivenUp(uuid string) bool {
	for _, e := range h.effects {
		if h.shared && e.uuid == uuid && h.sim.settled[e.of.opID] {
			return true
		}
	}
	return false
}
