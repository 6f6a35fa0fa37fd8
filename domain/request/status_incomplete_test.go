package request_test

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/request"
)

// A request whose op has run must not seem to be waiting.
func TestStatusIsIncompleteWhileItsOpCantBeRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		r := w.request()
		w.approve(r)
		clocktest.Pass(request.ReconcileEvery)
		if err := w.desk.Reconcile(t.Context()); err != nil {
			t.Fatal(err)
		}

		w.store.Change(func(f *storetest.Faulty) {
			f.OnRead = func(c storetest.ReadCall) (int, error) {
				if string(c.Stream) == r.Nonce.Stream() {
					return 0, errors.New("timeout")
				}
				return 0, nil
			}
		})

		got, err := w.desk.Get(t.Context(), desk, r.Nonce)
		if s := got.Status; err != nil || !s.Incomplete || s.Phase != request.PhaseRunning || s.WillRun {
			t.Errorf("got %+v and %v, want an incomplete status of a running order", s, err)
		}
	})
}
