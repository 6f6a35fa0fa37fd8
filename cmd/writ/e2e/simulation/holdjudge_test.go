//go:build slow || long

package simulation_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/domain/op"
)

// This file checks that a wait holds its whole guest. Like the check of keeps, it shares no code with the engine.

// hold returns the kind of an order that its guest's wait holds; empty if it doesn't.
func (r *requests) hold(o *opRequest) string {
	takesData := o.doc.Class != op.GuestShutdown
	if o.guest == nil || !takesData || r.stateOf(o.guest.now.VMID).request == o.nonce {
		return ""
	}
	return r.older(o, o.guest.wait)
}

// announced checks an op that is being launched. Its announcement became durable at a step.
func (r *requests) announced(n op.Nonce, step int) {
	o := r.of(n)
	if o == nil {
		return
	}
	r.announcedUnderUndo(o, step)
	if kind := r.hold(o); kind != "" && o.guest.wait.step < step {
		r.sim.wrong("%s is launched as op %s, which is %s, although the guest has waited since step %d",
			o.label(), n.Short(), kind, o.guest.wait.step)
	}
}

func TestCheckOfHoldsFindsBrokenPromises(t *testing.T) {
	const waiting, other = op.Nonce("6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e"), op.Nonce("00112233445566778899aabbccddeeff")
	for name, c := range map[string]struct {
		order       func(*opRequest) // which is given before the wait
		events      []string
		announcedAt int
		wrong       bool
	}{
		"under a standing order":    {func(o *opRequest) { o.standing, o.step = true, 9 }, []string{"WaitOrdered"}, 9, true},
		"an older request":          {func(*opRequest) {}, []string{"WaitOrdered", "Stranded"}, 9, true},
		"an older file":             {func(o *opRequest) { o.signedAt = time.Now().Add(-time.Hour) }, []string{"WaitOrdered"}, 9, true},
		"a newer request":           {func(o *opRequest) { o.step = 8 }, []string{"WaitOrdered"}, 9, false},
		"a newer file":              {func(o *opRequest) { o.signedAt = time.Now().Add(time.Hour) }, []string{"WaitOrdered"}, 9, false},
		"announced before the wait": {func(*opRequest) {}, []string{"WaitOrdered"}, 4, false},
		"after the wait":            {func(*opRequest) {}, []string{"WaitOrdered", "Vanished"}, 9, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newSim(1, nil)
				s.requests, s.calm = newRequests(s, minUndo), true
				r := s.requests
				defer newWorld(s, false).pve.Close()
				g, _ := s.world.pve.Guest(100)
				s.step = 1
				r.newOrder(waiting, destroyOf(g), g)
				c.order(r.newOrder(other, destroyOf(g), g))
				s.step = 5
				for _, typ := range c.events {
					r.guestEvent(typ, must(json.Marshal(map[string]any{"request": waiting})))
				}
				r.announced(waiting, 9)
				r.announced(other, c.announcedAt)
				if found := len(s.failures); found > 1 || (found == 1) != c.wrong {
					t.Errorf("got %q, want a finding: %t", s.failures, c.wrong)
				}
			})
		})
	}
}
