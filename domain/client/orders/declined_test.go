package orders_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/domain/standing/standingtest"
)

func TestDeclineSurvivesReadErrors(t *testing.T) {
	for name, unreadable := range map[string]func(declined op.Nonce) string{
		"of the declined request": func(n op.Nonce) string { return request.StreamPrefix + string(n) },
		"that delay the call":     func(op.Nonce) string { return standing.Register },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newService(t)
				s.makes()
				if _, err := s.call(op.GuestDestroy); err != nil {
					t.Fatal(err)
				}
				declined := s.open()[0].Nonce
				if _, err := s.requests.Withdraw(t.Context(), people, declined, "no"); err != nil {
					t.Fatal(err)
				}
				clocktest.Pass(time.Hour + time.Minute)
				s.allow()
				var failed atomic.Bool
				s.Store.Change(func(f *storetest.Faulty) {
					f.OnRead = func(c storetest.ReadCall) (int, error) {
						if string(c.Stream) == unreadable(declined) && !failed.Swap(true) {
							return 0, errors.New("timeout")
						}
						return 0, nil
					}
				})
				_, _ = s.call(op.GuestDestroy) // it may be delayed
				clocktest.Pass(10 * time.Second)
				if err := s.orders.Reconcile(t.Context()); err != nil {
					t.Fatal(err)
				}
				clocktest.Pass(10 * time.Second)
				if ran, asked := s.Host.LaunchCount(), len(s.open()); ran != 0 || asked != 1 || !failed.Load() {
					t.Errorf("got %d ops and %d requests (a read failed: %v), want people to be asked", ran, asked, failed.Load())
				}
			})
		})
	}
}

func TestNoToAStopSendsTheDestroyToPeople(t *testing.T) {
	const day = 24 * time.Hour
	tool := request.Caller{Name: standingtest.Client}
	for name, c := range map[string]struct {
		no    request.Caller
		after time.Duration
		want  orders.Phase
	}{
		"after 29 days":     {people, 29 * day, orders.Waiting},
		"after 31 days":     {people, 31 * day, orders.Ended},
		"the tool's own no": {tool, time.Hour, orders.Ended},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newService(t)
				s.makes()
				s.declineStop(c.no)

				s.orders.Stop() // idle weeks are slow to simulate
				s.Service.Stop()
				clocktest.Pass(c.after)
				s.start()
				s.allow()

				if got, err := s.call(op.GuestDestroy); err != nil || got.Phase != c.want {
					t.Errorf("got %+v, %v", got, err)
				}
			})
		})
	}
}

// declineStop declines the client's call to stop its guest. The guest stops later anyway.
func (s *service) declineStop(by request.Caller) {
	s.t.Helper()
	s.Host.Change(105, func(g *op.Observed) { g.Status = "running" })
	stop, err := s.call(op.GuestStop)
	if err != nil {
		s.t.Fatal(err)
	}

	if _, err := s.requests.Withdraw(s.t.Context(), by, stop.Order.Nonce, "no"); err != nil {
		s.t.Fatal(err)
	}
	s.Host.Change(105, func(g *op.Observed) { g.Status = "stopped" })
}

func TestNoToAStopSparesTheNextGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		s.makes()
		s.declineStop(people)
		if _, err := s.call(op.GuestDestroy); err != nil {
			t.Fatal(err)
		}
		s.approves(s.open()[0])
		clocktest.Pass(2 * time.Hour)

		s.allow()
		s.makes()
		s.destroys()
	})
}

func TestNoCountsAfterTheToolHasReadTheEndOfItsTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		s.makes()
		first, err := s.call(op.GuestDestroy)
		if err != nil {
			t.Fatal(err)
		}
		if err := s.orders.StopTask(t.Context(), standingtest.Client, first); err != nil {
			t.Fatal(err)
		}

		ended, err := s.orders.Task(t.Context(), standingtest.Client, first.Order.UPID)
		if err != nil || ended.Phase != orders.Ended {
			t.Fatalf("got %+v, %v", ended, err)
		}
		if err := s.orders.StopTask(t.Context(), "carol@pve", ended); err != nil {
			t.Fatal(err)
		}

		s.allow()
		if got, err := s.call(op.GuestDestroy); err != nil || got.Phase != orders.Waiting {
			t.Errorf("got %+v, %v; want people to be asked", got, err)
		}
	})
}
