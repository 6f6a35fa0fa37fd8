//go:build slow || long

package simulation_test

import (
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// fate lets one thing go wrong, and schedules the next one.
func (s *sim) fate() {
	if s.calm {
		return
	}
	s.after(s.rng.between(2*time.Second, 40*time.Second), s.fate)
	s.disturb()
}

// disturb lets one thing go wrong.
func (s *sim) disturb() {
	r := &s.rng
	i := s.instances[r.upTo(len(s.instances))]
	if lead := s.leader(); lead != nil && r.per1000(600) {
		i = lead
	}
	var n *node
	if s.world == nil {
		n = s.host.nodes[s.host.names[r.upTo(len(s.host.names))]]
	}
	now := s.now()
	p := i.up
	switch k := r.upTo(15); {
	case k >= 9 && s.world != nil:
		s.world.fate()
	case k >= 9:
		s.fateOfHost(n, now)
	case p == nil || p.leaving:
	case k < 2:
		s.figures.Events["crashes"]++
		s.crash(i)
		s.riseLater(i)
	case k == 2:
		s.figures.Events["orderly stops"]++
		s.leave(i, func() { s.riseLater(i) })
	case k == 3:
		s.figures.Events["partitions"]++
		p.storeCut = now.Add(s.lasting(3 * time.Minute))
		s.tell(p.name, "is cut off from the store")
	case k == 4:
		s.figures.Events["partitions"]++
		p.hostCut = now.Add(s.lasting(2 * time.Minute))
		s.tell(p.name, "is cut off from the host")
	case k == 5 || k == 6:
		s.figures.Events["processes paused"]++
		p.pausedUntil = now.Add(s.lasting(3 * time.Minute))
		s.tell(p.name, "stands still")
		if k == 6 {
			s.deposeNodeOf(p)
		}
	case k == 7:
		s.figures.Events["clocks set"]++
		i.skew = r.within(80*time.Second) - 40*time.Second
		p.skew = i.skew
		s.tell(p.name, "has its clock set", i.skew.String())
	case k == 8:
		s.figures.Events["policies swapped"]++
		s.policy = r.upTo(len(s.policies))
		s.tell("policy", fmt.Sprint(s.policy))
		if lead := s.leader(); lead != nil {
			p := lead.up
			s.begin(func() { _ = p.enforce(context.Background()) })
		}
	}
}

// lasting returns how long a trouble lasts. Carried histories are shorter.
func (s *sim) lasting(most time.Duration) time.Duration {
	if s.world != nil {
		most /= 4
	}
	return s.rng.within(most)
}

func (s *sim) fateOfHost(n *node, now time.Time) {
	r := &s.rng
	s.figures.Events["faults of nodes"]++
	switch r.upTo(7) {
	case 0:
		n.down = now.Add(r.within(90 * time.Second))
		s.tell(n.name, "does not answer")
	case 1:
		n.blinded(now, now.Add(r.within(40*time.Second)))
		s.tell(n.name, "is behind the others")
	case 2:
		n.alone = now.Add(r.within(time.Minute))
		n.blinded(now, n.alone)
		s.tell(n.name, "is cut off from the quorum")
	case 3:
		n.history = now
		s.tell(n.name, "forgets its tasks")
	case 4:
		s.figures.Events["tasks killed"]++
		for _, t := range s.host.tasks {
			if t.ended.IsZero() {
				d := diceFor(s.seed, "kill", uint64(s.step))
				s.host.kill(t, &d)
				break
			}
		}
	case 5:
		// After a power cycle, no worker and no child is left.
		for _, t := range s.host.tasks {
			if t.node == n && (t.ended.IsZero() || t.orphan) {
				if t.ended.IsZero() {
					s.host.end(t, "unexpected status")
				}
				t.orphan = false
			}
		}
		for _, q := range s.host.requests {
			if q.l.Node == n.name && q.stage == checked {
				q.stage = refused
			}
		}
		n.booted = now
		n.down = now.Add(r.within(30 * time.Second))
		s.tell(n.name, "restarts")
	case 6:
		n.skew = r.within(40*time.Second) - 20*time.Second
		s.tell(n.name, "has its clock set", n.skew.String())
	}
}

func (s *sim) riseLater(i *instance) {
	i.coming = true
	s.after(s.rng.within(40*time.Second), func() {
		if i.up == nil && i.coming {
			s.rise(i)
		}
	})
}

// copyLedger restores an old copy of the ledger, or clones the machine.
func (s *sim) copyLedger() {
	r := &s.rng
	now := s.copies[len(s.copies)-1]
	records := now.records
	if s.copying != clonedToo {
		records = 1 + r.upTo(max(1, records))
		if records > now.records {
			return
		}
	}
	if now.records == 0 {
		return
	}
	next := now.branch(len(s.copies), records)
	s.copies = append(s.copies, next)
	s.figures.Events["ledgers copied"]++
	s.tell("a copy of the ledger with", fmt.Sprint(records), "of", fmt.Sprint(now.records), "events")
	switch s.copying {
	case clonedToo:
		s.cloned = true
		for _, i := range s.instances[:len(s.instances):len(s.instances)] {
			twin := &instance{name: i.name, copy: next, skew: i.skew, starts: 100}
			s.instances = append(s.instances, twin)
			s.riseLater(twin)
		}
		return
	case rolled:
		next.rollBackMarks()
	case noCopies, restored:
	}
	s.restartOn(next)
	if r.per1000(600) {
		s.after(r.between(time.Minute, 2*time.Minute), func() { s.acceptRollback(next) })
	}
}

// restartOn restarts all instances on another copy of the ledger.
func (s *sim) restartOn(next *copyOf) {
	for _, i := range s.instances {
		if i.up != nil {
			s.crash(i)
		}
		i.coming = false
		i.copy = next
		s.riseLater(i)
	}
}

// rollBackMarks makes the high-water marks as old as the copy.
func (c *copyOf) rollBackMarks() {
	mark := leader.Mark{Ledger: c.sim.ledger}
	for e, err := range c.memory.ReadAll(context.Background(), eventstore.Cursor{}, eventstore.Filter{}) {
		if err == nil {
			mark.Position, mark.Event = e.Position, e.ID
		}
	}
	for _, w := range c.marks {
		w.mark = mark
	}
}

// attemptTokens returns the tokens of attempts that the host has.
func (s *sim) attemptTokens() (names []string) {
	if s.world != nil {
		names, err := s.world.people.ForeignAttempts(context.Background(), func(string) bool { return false })
		if err != nil {
			panic(err)
		}
		return names
	}
	for _, t := range s.host.order {
		names = append(names, t.name)
	}
	return names
}

// acceptRollback lets people accept the copy.
func (s *sim) acceptRollback(c *copyOf) {
	for _, i := range s.instances {
		if i.up != nil {
			s.crash(i)
		}
		i.coming = false
	}
	accepted := op.RollbackAccepted{
		Audience: fmt.Sprintf("%016x", s.seed*7+1), At: s.now().UTC(), By: "root", Reason: "the disk is lost",
	}
	for _, name := range s.attemptTokens() {
		if !s.knows(c, name) {
			accepted.Attempts = append(accepted.Attempts, name)
			s.accepted[name] = must(c.memory.Newest(context.Background()))
		}
	}
	mark := c.witnessOf(s.instances[0].name)
	p := &process{sim: s, of: s.instances[0], name: "people", copy: c, clock: clocktest.Ticking(s.now)}
	done := make(chan error, 1)
	go func() { done <- leader.AcceptRollback(context.Background(), store{c, p}, mark, agent, accepted) }()
	calm := s.calm
	s.calm = true
	s.run(s.now().Add(time.Second), func() bool { return len(done) > 0 })
	s.calm = calm
	noError(<-done)
	for _, i := range s.instances[1:] {
		w := c.witnessOf(i.name)
		w.mark, w.kept = mark.mark, mark.kept
	}
	s.audience = accepted.Audience
	s.figures.Events["rollbacks accepted"]++
	c.accepted = true
	s.tell("a rollback is accepted")
	for _, i := range s.instances {
		s.riseLater(i)
	}
}
