//go:build slow || long

package simulation_test

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

const (
	burstSize = 16
	// callsAfterNo is how many calls of a process may follow a cancellation.
	callsAfterNo = 5
	// withoutAlice is the policy in which her key is revoked.
	withoutAlice = 1
)

// A burst is a batch of destroys that alice has signed, on a host that makes tokens slowly. Her key is revoked while they queue.
type burst struct {
	tokenTime time.Duration
	busyUntil time.Time // the host makes one token at a time
	orders    map[op.Nonce]bool

	policySwaps int              // how many there had been when the revocation was on record; negative before that
	late        map[*process]int // calls that have left since
}

// planBurst adds a burst to some histories. It has its own dice, so that the other histories stay the same.
func (s *sim) planBurst() {
	d := diceFor(s.seed, "burst", 0)
	if s.host.shared || s.copying != noCopies || !d.per1000(100) {
		return
	}

	s.burst = &burst{
		tokenTime: d.between(100*time.Millisecond, 3*time.Second),
		orders:    make(map[op.Nonce]bool), late: make(map[*process]int), policySwaps: -1,
	}
	begin := d.between(20*time.Second, 3*time.Minute)
	s.after(begin, s.sendBurst)
	s.after(begin+d.within(burstSize*s.burst.tokenTime), s.revokeBurst)
}

func (s *sim) sendBurst() {
	lead := s.leader()
	if lead == nil {
		return
	}

	for vmid := 110; vmid < 110+burstSize; vmid++ {
		s.vmids = append(s.vmids, vmid)
		s.host.create(vmid, s.host.names[vmid%len(s.host.names)])

		o := s.order(s.host.guests[vmid])
		o.envelope, o.hostile = seal(o.doc, alice), false
		s.burst.orders[o.nonce] = true
		s.deliver(lead, o, 0)
	}
}

func (s *sim) revokeBurst() {
	lead := s.leader()
	if lead == nil {
		return
	}

	s.policy = withoutAlice
	p, swaps := lead.up, s.figures.Events["policies swapped"]
	s.begin(func() {
		if p.enforce(context.Background()) == nil {
			s.burst.policySwaps = swaps
		}
	})
}

// awaitToken lets a launch wait behind the host's other tokens.
func (x executor) awaitToken(ctx context.Context, l *op.Launching) error {
	s := x.by.sim
	if s.burst == nil {
		return nil
	}

	if s.burst.busyUntil.Before(s.now()) {
		s.burst.busyUntil = s.now()
	}
	s.burst.busyUntil = s.burst.busyUntil.Add(s.burst.tokenTime)
	return s.park(&call{key: x.by.name + " waits for the token of " + l.OpID[:8], by: x.by, ctx: ctx, kind: waits, due: s.burst.busyUntil})
}

// countLeaving counts a call that leaves after the revocation, unless people have changed the policy again.
func (s *sim) countLeaving(p *process, l *op.Launching) {
	b := s.burst
	if b == nil || !b.orders[l.Nonce] || b.policySwaps != s.figures.Events["policies swapped"] {
		return
	}

	s.figures.Events["calls after a revocation"]++
	b.late[p]++
	if b.late[p] == callsAfterNo+1 {
		s.wrong("%s has sent more than %d calls after their key was revoked", p.name, callsAfterNo)
	}
}
