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
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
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

// obstaclesOf counts the recorded obstacles of an order.
func (w *world) obstaclesOf(n op.Nonce) (count int) {
	for _, err := range w.memory.ReadStream(w.t.Context(), eventstore.StreamID(journal.ObstaclePrefix+n), 0) {
		if err == nil {
			count++
		}
	}
	return count
}

func TestStandbyNamesWhatTheLeaderHasFound(t *testing.T) {
	for name, c := range map[string]struct {
		demand gate.Backup
		hold   func(w *world) request.Request
		need   request.Need
		why    string
	}{
		"no backup": {demand: gate.BackupExists, need: request.NeedBackup, why: "none was made", hold: (*world).recycle},
		"a lock": {need: request.NeedObstacle, why: "locked", hold: func(w *world) request.Request {
			r := w.recycle()
			w.host.Change(105, func(g *op.Observed) { g.Lock = "backup" })
			return r
		}},
		"no guest waits": {need: request.NeedObstacle, why: "locked", hold: func(w *world) request.Request {
			w.policy.Roles["operator"].Allow[0] = gate.Rule{Classes: []op.Class{op.SnapshotDelete}, On: gate.On{VMIDs: []string{"105"}}}
			w.restart()
			w.host.Change(105, func(g *op.Observed) { g.Snapshot = &op.SnapshotSeen{Name: "old", Time: 1} })
			spec := destroy(105)
			spec.Intent.Class, spec.Intent.Params = op.SnapshotDelete, op.Params{Snapshot: "old"}
			r := w.waitFor(spec, 53*time.Hour)
			w.host.Change(105, func(g *op.Observed) { g.Lock = "backup" })
			return r
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newBackupWorld(t, c.demand)
				n := c.hold(w).Nonce
				w.passHours(54)
				want := w.status(n)
				w.service = w.startStandby()
				got := w.status(n)
				if got.WaitsFor != c.need || !strings.Contains(got.Why, c.why) || got.WaitText() != want.WaitText() {
					t.Errorf("the standby says %q, and the leader %q", got.WaitText(), want.WaitText())
				}
				if got := w.obstaclesOf(n); got != 1 {
					t.Errorf("got %d recorded obstacles, want one", got)
				}
			})
		})
	}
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
