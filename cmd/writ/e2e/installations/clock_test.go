//go:build slow || long

package installations

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/clocktest"
)

// setClocks says how far the clocks of writ and the host are ahead of the true time.
func (w *world) setClocks(own, hosts time.Duration) {
	clock.Offset.Store(int64(own))
	w.Behind.Store(int64(-hosts))
}

func (w *world) wantHalted(when string, want bool) {
	w.T.Helper()
	if w.readStatus(); w.lists("halted") != want {
		w.T.Errorf("%s: got %+v, want a halt: %t", when, w.status.Attention, want)
	}
}

func (w *world) countNotices(part string) (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, m := range w.notices {
		if strings.Contains(m.text, part) {
			n++
		}
	}
	return n
}

// restartByHand does what writ serve does on a signal, and starts the instance again.
func (w *world) restartByHand(in *instance) {
	in.Service.Engine.AcceptClock(w.T.Context())
	w.stop(in, grace)
	w.start(in)
	clocktest.Pass(2 * time.Minute)
}

func TestClockJumpsAheadAndIsCorrected(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		w.setClocks(2*time.Hour, 0)
		clocktest.Pass(30 * time.Minute)
		w.wantHalted("while the clock is ahead", true)
		if alarms := w.countNotices("the clock says"); alarms != 1 {
			w.T.Errorf("got %d alarms, want one", alarms)
		}

		w.setClocks(0, 0)
		clocktest.Pass(2 * time.Minute)
		w.wantHalted("two minutes after the correction", false)
		w.mustRun("audit verify")
	})
}

func TestClocksJumpBackUntilPeopleAcceptThat(t *testing.T) {
	inOwnProcess(t, 1, func(w *world) {
		w.setClocks(-30*24*time.Hour, -30*24*time.Hour)
		clocktest.Pass(time.Minute)
		w.wantHalted("after the jump", true)

		for range 2 {
			w.kill(w.at)
			w.start(w.at)
			clocktest.Pass(time.Minute)
			w.wantHalted("after a crash", true)
		}

		w.restartByHand(w.at)
		w.wantHalted("after a restart by people", false)
		if events := w.execute(alice, "events tail").text; !strings.Contains(events, "accepts the earlier time") {
			w.T.Errorf("the ledger lacks the alarm:\n%s", events)
		}
	})
}

func TestOneRestartOfEachInstanceAcceptsEarlierTime(t *testing.T) {
	inOwnProcess(t, 2, func(w *world) {
		clocktest.Pass(5 * time.Minute)
		w.setClocks(-2*time.Hour, -2*time.Hour)
		clocktest.Pass(2 * time.Minute)
		w.wantHalted("after the jump", true)

		leader, standby := w.at, w.other()
		w.restartByHand(standby)
		w.restartByHand(leader)
		for _, in := range w.instances {
			if why := in.Service.Engine.Suspended(); why != nil {
				w.T.Errorf("instance %s: got %v, want no halt", in.name, why)
			}
		}
	})
}
