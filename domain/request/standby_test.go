package request_test

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// inBinAt returns guest 105 as an instance lists it.
func (w *world) inBinAt(s *service) *request.Recycled {
	w.t.Helper()
	present := w.service
	defer func() { w.service = present }()
	w.service = s
	return w.inBin()
}

// startStandby starts an instance that doesn't take over while the test runs.
func (w *world) startStandby() *service {
	s := w.start("node-b", 1000*time.Hour)
	synctest.Wait()
	return s
}

func TestStandbyShowsThatAFreezeHoldsAGuest(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.recycle()
		w.frozen = errors.New("an incident")
		w.passHours(54)
		want, got := w.inBin(), w.inBinAt(w.startStandby())
		if !strings.Contains(got.Why, "an incident") || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}

func TestStandbyShowsThatTheHostHoldsAGuest(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.recycle()
		w.host.Change(105, func(g *op.Observed) { g.Lock = "backup" })
		w.passHours(54)
		got := w.inBinAt(w.startStandby())
		if got.Wait.State != bin.StateDue || !strings.Contains(got.Why, "holding it back") || !strings.Contains(got.Why, "node-a") {
			t.Errorf("got %s (%s), want it held, with the leader's name", got.Wait.State, got.Why)
		}
	})
}

func TestDeposedLeaderForgetsWhyAGuestWasHeld(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.recycle()
		w.host.Change(105, func(g *op.Observed) { g.Lock = "backup" })
		w.passHours(54)
		old := w.service
		w.frozen = errors.New("an incident")
		w.service = w.start("node-b", 0)
		w.passHours(3)
		if got, want := w.inBinAt(old).Why, w.inBin().Why; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestStandbyDoesNotShowQueuedGuestAsHeld(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.host.Hold = make(chan struct{})
		defer close(w.host.Hold)
		w.approveBoth(w.make(desk, destroy(106)))
		w.passMinutes(1)
		w.recycle()
		w.passHours(45)
		clocktest.Pass(time.Until(w.guest().Day))
		w.passMinutes(3)
		if got := w.inBinAt(w.startStandby()); got.Wait.State != bin.StateDue || got.Why != "" {
			t.Errorf("got %s (%s), want it due without an obstacle", got.Wait.State, got.Why)
		}
	})
}
