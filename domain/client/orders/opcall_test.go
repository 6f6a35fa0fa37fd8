package orders_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/domain/standing/standingtest"
)

func TestOrderIsUnavailableAndNamesTheCause(t *testing.T) {
	cause := errors.New("the cause")
	for name, c := range map[string]struct {
		lead       engine.LeadershipStatus
		unreadable error
		want       string
	}{
		"the leader is suspended":      {lead: engine.LeadershipStatus{Leads: true, Leader: "a", Suspended: cause}, want: "the cause"},
		"suspended without a leader":   {lead: engine.LeadershipStatus{Suspended: cause}, want: "the cause"},
		"suspended, but another leads": {lead: engine.LeadershipStatus{Leader: "node-b", Suspended: cause}, want: "node-b"},
		"the guest is unreadable":      {lead: engine.LeadershipStatus{Leads: true}, unreadable: cause, want: "the cause"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			w.lead = &c.lead
			w.unreadable = c.unreadable

			_, err := w.destroy()
			if !errors.As(err, new(*orders.UnavailableError)) || !strings.Contains(err.Error(), c.want) || w.drawn != 0 {
				t.Errorf("%s: got %v and %d orders, want %q and none", name, err, w.drawn, c.want)
			}
		})
	}
}

func TestStoppingAStoppedContainerFailsAsOnTheHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.guest.Type = op.LXC

		_, err := w.order(op.GuestStop, op.Target{Node: "pve1", Guest: &op.Guest{Type: op.LXC, VMID: 911}})
		if no, ok := errors.AsType[*orders.RefusedError](err); !ok || no.Why != "CT 911 not running" {
			t.Errorf("got %v", err)
		}
	})
}

func TestRepeatedRemovalGetsTheTaskThatRecycledItsGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServiceWithUndo(t, time.Hour)
		s.makes()
		first, err := s.call(op.GuestDestroy)
		if err != nil {
			t.Fatal(err)
		}

		again, err := s.orders.Order(t.Context(), terraform, first.Order.Intent)
		if err != nil || again.Exit != orders.OK || again.Order.UPID != first.Order.UPID {
			t.Errorf("got %+v, %v; want the first task, with success", again, err)
		}
	})
}

var terraform = orders.Caller{Client: standingtest.Client, AuthID: "terraform@pve!tf"}

// failRead fails the nth read from now on, and reports whether that has happened.
func failRead(store *storetest.Faulty, n int64) (failed func() bool) {
	var reads atomic.Int64
	store.Change(func(f *storetest.Faulty) {
		f.OnRead = func(storetest.ReadCall) (int, error) {
			if reads.Add(1) == n {
				return 0, errors.New("timeout")
			}
			return 0, nil
		}
	})
	return func() bool { return reads.Load() >= n }
}

func TestLateCallNeverRunsWhicheverReadFails(t *testing.T) {
	web := op.Guest{Type: op.QEMU, VMID: 911}
	histories := map[string]func(*world){
		"it wanted to destroy the guest before": func(w *world) {
			w.record(&client.Ordered{
				Nonce: "000000000000000000000000000000ff", UPID: "UPID:destroy", Guest: new(client.GuestOf(w.guest)),
				Intent: op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &web}},
			})
			w.guest.SMBIOSUUID = "bbbb"
			w.record(&client.MadeGuest{Guest: client.GuestOf(w.guest), Node: "pve1", UPID: "UPID:a"})
		},
		"another program has made a guest like the one that it saw": func(w *world) {
			w.record(&client.SawGuests{Guests: []client.Guest{client.GuestOf(w.guest)}})
			clocktest.Pass(time.Minute)
			if err := w.book.Begins(w.t.Context(), "ansible", web); err != nil {
				w.t.Fatal(err)
			}
		},
	}
	targets := map[op.Class]op.Target{
		op.GuestDestroy: {Node: "pve1", Guest: &web},
		op.VolumeDelete: {Node: "pve1", Volume: "local-lvm:vm-911-disk-1"},
	}

	for name, history := range histories {
		for class, target := range targets {
			for n, more := int64(1), true; more; n++ {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t)
					w.covers = nil
					history(w)
					failed := failRead(w.store, n)

					got, err := w.order(class, target)
					more = failed()
					if len(w.applied) > 0 || (!more && got.Phase != orders.Waiting) {
						t.Errorf("%s, %s, read %d: got %+v, %v; want people to be asked", name, class, n, got, err)
					}
				})
			}
		}
	}
}

// failedByClones returns a service in which an approved destroy has failed, because its guest had a clone by then.
func failedByClones(t *testing.T) *service {
	t.Helper()
	s := newService(t)
	s.makes()
	if _, err := s.call(op.GuestDestroy); err != nil {
		t.Fatal(err)
	}

	asked := s.open()[0]
	s.Host.Change(105, func(g *op.Observed) { g.Clones = []string{"qemu/106"} })
	s.approves(asked)
	clocktest.Pass(time.Minute)
	return s
}

func TestRepeatedCallNamesNoCloneToALimitedCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := failedByClones(t)
		for _, limited := range []bool{false, true} {
			by := terraform
			by.Limited = func() bool { return limited }

			_, err := s.orders.Order(t.Context(), by, op.Intent{Class: op.GuestDestroy, Target: at105})
			if err == nil || strings.Contains(err.Error(), "106") == limited {
				t.Errorf("limited %t: got %v", limited, err)
			}
		}
	})
}

func TestRepeatedCallFailsIfItsOpCantBeSubmittedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := failedByClones(t)
		desk := s.newDesk(busyRequests{s.requests})

		_, err := desk.Order(t.Context(), terraform, op.Intent{Class: op.GuestDestroy, Target: at105})
		if !errors.As(err, new(*orders.UnavailableError)) || !strings.Contains(err.Error(), "busy") {
			t.Errorf("got %v, want the temporary error", err)
		}
	})
}

// busyRequests can't submit an op again.
type busyRequests struct{ *request.Desk }

func (busyRequests) Again(context.Context, request.Caller, op.Nonce) error {
	return &request.UnavailableError{Why: "busy"}
}

// While a refusal holds, a call only checks whether a standing order was added since.
func TestRefusalIsRepeatedWhileStandingOrdersCantBeChecked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		s.makes()
		first, err := s.call(op.GuestDestroy)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.requests.Withdraw(t.Context(), people, first.Order.Nonce, "still in use"); err != nil {
			t.Fatal(err)
		}

		timeout := make(chan struct{})
		s.Store.Change(func(f *storetest.Faulty) {
			f.OnRead = func(c storetest.ReadCall) (int, error) {
				if string(c.Stream) != standing.Register {
					return 0, nil
				}
				<-timeout
				return 0, errors.New("timeout")
			}
		})
		limited := terraform
		limited.Limited = func() bool { return true }
		wantRefusal := func() {
			_, err := s.orders.Order(t.Context(), limited, first.Order.Intent)
			if no, ok := errors.AsType[*orders.RefusedError](err); !ok || !strings.Contains(no.Why, "still in use") {
				t.Errorf("got %v, want the refusal", err)
			}
		}

		go wantRefusal() // after its check has failed
		synctest.Wait()
		wantRefusal() // during that check
		close(timeout)
		synctest.Wait()
	})
}

func TestStandingOrderThatNamesAKeptGuestEndsTheRefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newServiceWithUndo(t, time.Hour)
		s.makes()
		s.destroys()
		if _, err := s.requests.Keep(t.Context(), people, *at105.Guest, "not yet"); err != nil {
			t.Fatal(err)
		}
		if got, err := s.call(op.GuestDestroy); !errors.As(err, new(*orders.RefusedError)) {
			t.Fatalf("after the keep: got %+v, %v", got, err)
		}

		clocktest.Pass(time.Minute)
		guest, _ := signedop.IdentityOf(s.Host.See(105))
		order := s.Order(func(o *signedop.StandingOrder) {
			o.Undo = "1h"
			o.SignedAt = time.Now().UTC().Truncate(time.Second)
			o.Kept = []signedop.GuestIdentity{guest}
		})
		if _, err := s.Desk.Add(t.Context(), "carol", "", standingtest.Sign(t, order)); err != nil {
			t.Fatal(err)
		}

		if got, err := s.call(op.GuestDestroy); err != nil || got.Exit != orders.OK {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}
