package orders_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/standing"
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
