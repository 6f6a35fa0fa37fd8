package orders_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing/standingtest"
)

// newServiceWithUndo returns a service whose client has a standing order with an undo time.
func newServiceWithUndo(t *testing.T, undo time.Duration) *service {
	t.Helper()
	s := &service{World: standingtest.New(t), t: t}
	rule := &s.Policy.Roles["operator"].Allow[0]
	rule.Undo, rule.StandingUndo = "1m", true
	s.Host.Detailed, s.Host.AllClasses = true, true
	s.start()
	t.Cleanup(s.Service.Stop)
	order := standingtest.Sign(t, s.Order(func(o *signedop.StandingOrder) { o.Undo = undo.String() }))
	if _, err := s.Desk.Add(t.Context(), "carol", "", order); err != nil {
		t.Fatal(err)
	}
	return s
}

// The host hands a number out again as soon as the recycle bin has emptied itself. For the tool, the earlier guest ended long before.
func TestHourOfReuseCountsFromTheRemoval(t *testing.T) {
	for undo, covered := range map[time.Duration]bool{10 * time.Minute: false, 70 * time.Minute: true} {
		synctest.Test(t, func(t *testing.T) {
			s := newServiceWithUndo(t, undo)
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

func TestRemovalUnderStandingOrderNeverAsksForApproval(t *testing.T) {
	for page, want := range map[string]struct{ see, keep string }{
		"":                     {"writ requests show ", "writ keep 105"},
		"https://writ.example": {"https://writ.example", "https://writ.example"},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newServiceWithUndo(t, time.Hour)
			s.page = page
			wantLog := func(task orders.Task, want string) {
				t.Helper()
				lines, err := s.orders.Log(t.Context(), task, orders.Reader{})
				log := strings.Join(lines, "\n")
				if err != nil || !strings.Contains(log, want) || strings.Contains(log, "waiting for approval") || task.Waits != "" {
					t.Errorf("got the log %q, %v, and the status %q; want %q, and no wait for approval", log, err, task.Waits, want)
				}
			}
			s.makes()
			s.Host.Do(func(h *hosttest.Host) { h.Marks.Rejected = errors.New("the guest is locked") })
			task, err := s.call(op.GuestDestroy)
			if err != nil || task.Phase != orders.Waiting {
				t.Fatalf("got %+v, %v, want the guest on its way into the recycle bin", task, err)
			}
			wantLog(task, "waiting for the end of an obstacle")

			s.Host.HealMarks()
			for range 5 {
				clocktest.Pass(time.Minute)
				if err := s.requests.Reconcile(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			if task, err = s.orders.Task(t.Context(), standingtest.Client, task.Order.UPID); err != nil {
				t.Fatal(err)
			}
			wantLog(task, "You can keep it until then: "+want.keep)

			_, err = prepared(t, s.orders, orders.Caller{Client: "bob@pve", AuthID: "bob@pve"}, op.Intent{Class: op.GuestDestroy, Target: at105})
			if err == nil || !strings.Contains(err.Error(), ". See "+want.see) {
				t.Errorf("got %v, want a refusal with %q", err, want.see)
			}
		})
	}
}
