package engine_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
)

// A clockSite is a service whose clock and whose host's clock can be set.
type clockSite struct {
	*world

	mark        *fakeWitness
	own, hosts  roundClock
	hostFailure error
}

func newClockSite(t *testing.T) *clockSite {
	t.Helper()
	s := new(clockSite)
	s.world, s.mark = newLedger(t)
	s.stop()
	s.boot()
	return s
}

func (s *clockSite) boot() {
	s.start(witnessedBy(s.mark), func(c *setup) {
		c.Clock = &s.own
		c.RollbackDetection.HostTime = func(context.Context) (time.Time, error) { return s.hosts.Now(), s.hostFailure }
	})
	pass(5 * time.Second)
}

func (s *clockSite) setBoth(step time.Duration) {
	s.own.set(step)
	s.hosts.set(step)
}

func (s *clockSite) wantHalt(when string, isHalted bool) {
	s.t.Helper()
	if why := s.engine.Suspended(); (why != nil) != isHalted {
		s.t.Errorf("%s: got the suspension %v, want one: %t", when, why, isHalted)
	}
}

func TestLaunchingResumesAfterFastClockIsCorrected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newClockSite(t)
		s.own.set(2 * time.Hour)
		s.engine.Void(t.Context(), nonce("first"), op.No{By: "alice", Reason: "recorded before the host is asked"})
		pass(5 * time.Second)
		s.wantHalt("while the clock is ahead", true)
		s.engine.Void(t.Context(), nonce("second"), op.No{By: "alice", Reason: "recorded during the halt"})

		s.own.set(0)
		pass(2 * time.Minute)
		s.wantHalt("after the correction", false)

		s.stop()
		s.boot()
		s.wantHalt("after a restart", false)
	})
}

func TestOnlyPeopleAcceptAnEarlierTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newClockSite(t)
		s.wantOutcome(s.runToEnd(signed(t, order(web3()))), job.Succeeded)
		s.setBoth(-30 * 24 * time.Hour)
		pass(5 * time.Second)
		s.wantHalt("after the jump", true)

		for range 3 { // as after a failed start
			s.stop()
			s.boot()
			s.wantHalt("after a restart that no person has caused", true)
		}

		for name, doubt := range map[string]func(){
			"disagrees": func() { s.hosts.set(0) },
			"is silent": func() { s.hostFailure = errors.New("no route to host") },
		} {
			doubt()
			s.engine.AcceptClock(t.Context())
			s.stop()
			s.setBoth(-30 * 24 * time.Hour)
			s.hostFailure = nil
			s.boot()
			s.wantHalt("after a stop while the host "+name, true)
		}

		s.engine.AcceptClock(t.Context())
		s.stop()
		if log := s.logged(); strings.Count(log, "accepts the earlier time") != 1 {
			t.Errorf("want one alarm that the time was accepted:\n%s", log)
		}
		s.boot()
		s.wantHalt("after people have restarted it", false)
	})
}

func TestStopOfWorkingServiceAcceptsNoEarlierTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newClockSite(t)
		s.engine.AcceptClock(t.Context())
		s.stop()

		s.setBoth(-time.Hour)
		s.boot()
		s.wantHalt("an hour behind", true)
		if strings.Contains(s.logged(), "accepts the earlier time") {
			t.Error("an ordinary stop has raised an alarm")
		}

		pass(time.Hour)
		s.wantHalt("at the later time", false)
	})
}
