package orders_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing/standingtest"
)

// The host hands a number out again as soon as the recycle bin has emptied itself. For the tool, the earlier guest ended long before.
func TestHourOfReuseCountsFromTheRemoval(t *testing.T) {
	for undo, covered := range map[time.Duration]bool{10 * time.Minute: false, 70 * time.Minute: true} {
		synctest.Test(t, func(t *testing.T) {
			s := &service{World: standingtest.New(t), t: t}
			rule := &s.Policy.Roles["operator"].Allow[0]
			rule.Undo, rule.StandingUndo = "1m", true
			s.Host.Detailed, s.Host.AllClasses = true, true
			s.start()
			t.Cleanup(s.Service.Stop)
			order := standingtest.Sign(t, s.Order(func(o *signedop.StandingOrder) { o.Undo = undo.String() }))
			if _, err := s.Desk.Add(t.Context(), "carol", order); err != nil {
				t.Fatal(err)
			}
			s.makes()
			s.destroys()
			for began := time.Now(); s.Host.See(105).Found || len(s.open()) > 0; clocktest.Pass(10 * time.Second) {
				if err := s.requests.Reconcile(t.Context()); err != nil || time.Since(began) > undo+5*time.Minute {
					t.Fatalf("the guest still waits: %v, %+v", err, s.open()[0].Wait)
				}
			}
			s.makes()
			got, err := s.call(op.GuestDestroy)
			if err != nil || got.Exit != orders.OK || (s.open()[0].StandingOrder != "") != covered {
				t.Errorf("undo %s: got %+v, %v, and %s; want it covered: %t", undo, got, err, s.open()[0].Document, covered)
			}
		})
	}
}
