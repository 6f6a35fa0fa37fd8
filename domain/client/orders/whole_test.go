package orders_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/client/orders"
	"github.com/writ-pve/writ/domain/client/orders/orderstest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	enginehost "github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/request/requesttest"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/domain/standing/standingtest"
	"github.com/writ-pve/writ/internal/slowtest"
)

// A service runs orders, requests, standing orders and the engine over one ledger and host. Guest 105 is the one
// that its client makes and destroys.
type service struct {
	*standingtest.World
	*standingtest.Service

	t        *testing.T
	orders   *orders.Desk
	requests *request.Desk
	page     string // the address of every request's page
}

func newService(t *testing.T) *service {
	t.Helper()
	s := &service{World: standingtest.New(t), t: t}
	s.start()
	t.Cleanup(func() { s.Service.Stop() })
	return s
}

// start begins a new process.
func (s *service) start() {
	s.t.Helper()
	s.Service = s.World.Start(fmt.Sprintf("node-%d", time.Now().Unix()), 0)
	<-s.Engine.Ready()

	who := journal.Identity{Site: standingtest.Site(), Instance: "node"}
	views := requesttest.ScannedViews{Ledger: s.Memory, Clients: s.Clients}
	s.requests = request.NewDesk(who, s.Store, clocktest.Clock{}, s.Policies, s.Engine, s.Host,
		views, standing.NewBook(s.Store, clocktest.Clock{}), requesttest.HealthyService{Draw: s.Random}, request.Options{Bin: true})
	s.orders = s.newDesk(s.requests)
}

func (s *service) newDesk(requests orders.Requests) *orders.Desk {
	desk := orders.NewDesk(s.t.Context(), s.Clients, s.Store, clocktest.Clock{}, s.Engine, host{Host: s.Host},
		requests, s.Desk, withPage{orderstest.PlainService{Draw: s.Random}, s}, slog.New(slog.DiscardHandler), 0)
	s.t.Cleanup(desk.Stop)
	return desk
}

// withPage gives every request the address in service.page.
type withPage struct {
	orderstest.PlainService

	s *service
}

func (p withPage) Page(op.Nonce) string { return p.s.page }

// dies ends the process at once, and starts the next one.
func (s *service) dies() {
	s.t.Helper()
	s.Store.Cut()
	go s.Service.Kill() // what it does from now on reaches nothing
	clocktest.Pass(time.Second)
	s.start()
}

// A host has the plans that people approve, too.
type host struct {
	*hosttest.Host
	orderstest.NoHostCalls
}

func (host) MayReuseVMID(context.Context, int) (bool, error) { return true, nil }

func (host) TaskLog(context.Context, string) ([]string, error) {
	return []string{"removing the first disk", "removing the second disk"}, nil
}

var at105 = op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}

// call is what a client asks for. It returns once the order is prepared.
func (s *service) call(class op.Class) (orders.Task, error) {
	return prepared(s.t, s.orders, orders.Caller{Client: standingtest.Client, AuthID: "terraform@pve!tf"},
		op.Intent{Class: class, Target: at105})
}

// begins has the client begin to make a guest, of which nothing may come.
func (s *service) begins() {
	s.t.Helper()
	if err := s.orders.BeforeMaking(s.t.Context(), standingtest.Client, at105); err != nil {
		s.t.Fatal(err)
	}
}

// makes has the client make a guest.
func (s *service) makes() {
	s.t.Helper()
	s.begins()
	if _, err := s.Make(s.Service, 105); err != nil {
		s.t.Fatal(err)
	}
	plan, _ := s.Host.PlanSkipping(s.t.Context(), op.Intent{Class: op.GuestDestroy, Target: at105}, enginehost.Skip{})
	digest, err := plan.Digest()
	if err != nil {
		s.t.Fatal(err)
	}
	s.Host.Change(105, func(g *op.Observed) { g.Plan = digest.String() })
}

// vanishes destroys the guest without writ.
func (s *service) vanishes() { s.Host.Change(105, func(g *op.Observed) { *g = op.Observed{} }) }

func (s *service) allow() {
	s.t.Helper()
	order := standingtest.Sign(s.t, s.Order(func(o *signedop.StandingOrder) { o.Classes = []op.Class{op.GuestDestroy, op.GuestStop} }))
	if _, err := s.Desk.Add(s.t.Context(), "carol", "", order); err != nil {
		s.t.Fatal(err)
	}
}

// A late call was meant for whatever had the number before. It must not take the client's next guest, however
// the number has changed hands.
func TestLateCallsWaitForPeople(t *testing.T) {
	for name, c := range map[string]struct {
		before func(*service) // the guest is made
		after  func(*service)
		runs   bool
	}{
		"the first guest":                             {runs: true},
		"the creation before failed":                  {before: (*service).begins},
		"the service died during the creation before": {before: func(s *service) { s.begins(); s.dies() }},
		"the guest before has vanished":               {before: func(s *service) { s.makes(); s.vanishes() }},
		"the guest before vanished hours ago": {
			before: func(s *service) { s.makes(); s.vanishes(); clocktest.Pass(2 * time.Hour) },
		},
		"a guest that the client was only shown is gone": {before: func(s *service) {
			s.Clients.See(s.t.Context(), standingtest.Client, []client.Guest{client.GuestOf(s.Host.Make(105))})
			s.vanishes()
		}},
		"the program had another name then": {before: func(s *service) {
			if err := s.Clients.Begins(s.t.Context(), "terraform@pve!old", *at105.Guest); err != nil {
				s.t.Fatal(err)
			}
		}},
		"an earlier call met no guest": {before: func(s *service) {
			if _, err := s.call(op.GuestDestroy); !errors.Is(err, orders.ErrNoGuest) {
				s.t.Fatal(err)
			}
		}},
		"its own op destroyed the guest before": {before: func(s *service) { s.makes(); s.destroys() }},
		"its own op did that hours ago": {
			before: func(s *service) { s.makes(); s.destroys(); clocktest.Pass(2 * time.Hour) }, runs: true,
		},
		"a creation has failed since": {
			before: func(s *service) { s.makes(); s.destroys(); clocktest.Pass(2 * time.Hour); s.begins() },
		},
		"the guest that its own op had destroyed was restored": {after: func(s *service) {
			guest := s.Host.See(105)
			s.destroys()
			clocktest.Pass(2 * time.Hour)
			s.Host.Change(105, func(g *op.Observed) { *g = guest })
		}},
		"another guest was refused the number": {after: (*service).begins},
		"that was an hour ago":                 {after: func(s *service) { s.begins(); clocktest.Pass(time.Hour) }, runs: true},
	} {
		for _, class := range []op.Class{op.GuestStop, op.GuestDestroy} {
			t.Run(name+", "+string(class), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newService(t)
					s.allow()
					if c.before != nil {
						c.before(s)
						clocktest.Pass(time.Minute)
					}
					s.makes()
					clocktest.Pass(time.Minute)
					if c.after != nil {
						c.after(s)
					}
					if class == op.GuestStop {
						s.Host.Change(105, func(g *op.Observed) { g.Status = "running" })
					}
					before := len(s.Host.Launches())
					got, err := s.call(class)
					if want := map[bool]orders.Phase{true: orders.Ended, false: orders.Waiting}[c.runs]; err != nil || got.Phase != want {
						t.Fatalf("got %+v, %v", got, err)
					}
					if ran := len(s.Host.Launches()) > before; ran != c.runs {
						t.Errorf("it reached the host: %t", ran)
					}
				})
			})
		}
	}
}

// destroys has the client destroy its guest under its standing order.
func (s *service) destroys() {
	s.t.Helper()
	if got, err := s.call(op.GuestDestroy); err != nil || got.Exit != orders.OK {
		s.t.Fatalf("got %+v, %v", got, err)
	}
}

// A client that repeats a late call for hours does not outlast the rule.
func TestALateCallStaysLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		s.begins()
		s.makes()
		s.allow()
		for range 24 {
			if _, err := s.call(op.GuestDestroy); err != nil && !strings.Contains(err.Error(), "still needed") {
				t.Fatal(err)
			}
			for _, r := range s.open() {
				if _, err := s.requests.Withdraw(t.Context(), people, r.Nonce, "still needed"); err != nil {
					t.Fatal(err)
				}
			}
			clocktest.Pass(10 * time.Minute)
		}
		if ran := len(s.Host.Launches()); ran != 0 {
			t.Errorf("%d ops reached the host, though people have refused it each time", ran)
		}
	})
}

// A client's next guest can look just like the one before. What it had wanted of the first does not meet the second.
func TestARefusedCallMeetsNoCopyOfItsGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		s.makes()
		s.Host.Change(105, func(g *op.Observed) { g.Status = "running" })
		guest := s.Host.See(105)
		clocktest.Pass(time.Minute)
		if _, err := s.call(op.GuestStop); err != nil {
			t.Fatal(err)
		}
		if _, err := s.requests.Withdraw(t.Context(), people, s.open()[0].Nonce, "still needed"); err != nil {
			t.Fatal(err)
		}
		if _, err := s.call(op.GuestStop); err == nil {
			t.Fatal("it is not refused")
		}
		s.vanishes()
		clocktest.Pass(time.Minute)
		s.begins()
		s.Host.Change(105, func(g *op.Observed) { *g = guest })
		if err := s.Clients.Record(t.Context(), standingtest.Client, func(*client.History) (client.Event, error) {
			return &client.MadeGuest{Guest: client.GuestOf(guest), Node: "pve1", UPID: "UPID:second"}, nil
		}); err != nil {
			t.Fatal(err)
		}
		s.allow()
		if got, err := s.call(op.GuestStop); err != nil || got.Phase != orders.Waiting {
			t.Errorf("got %+v, %v, want that people are asked", got, err)
		}
	})
}

var people = request.Caller{Name: "alice", ReadsAll: true, Voids: true}

// open returns the requests that wait for people.
func (s *service) open() []request.Request {
	s.t.Helper()
	page, err := s.requests.List(s.t.Context(), people, request.Query{State: request.StateOpen})
	if err != nil {
		s.t.Fatal(err)
	}
	return page.Requests
}

// approves signs a request as two people, whatever comes of it.
func (s *service) approves(r request.Request) {
	s.t.Helper()
	s.approvesAs("alice", r)
	s.approvesAs("bob", r)
}

func (s *service) approvesAs(who string, r request.Request) {
	s.t.Helper()
	raw, err := signedop.Assemble(r.Document)
	if err != nil {
		s.t.Fatal(err)
	}
	text, err := signedop.PAEOf(raw)
	if err != nil {
		s.t.Fatal(err)
	}
	signature, err := standingtest.Signer(who).Sign(text)
	if err != nil {
		s.t.Fatal(err)
	}
	_, _ = s.requests.Approve(s.t.Context(), people, r.Nonce,
		request.Signature{Key: standingtest.Signer(who).Key().Fingerprint, Signature: signature})
}

// People were asked, and a standing order covers the call by now. That helps unless they have declined it.
func TestANewStandingOrderCoversTheNextCall(t *testing.T) {
	refuse := func(s *service) {
		if _, err := s.requests.Withdraw(s.t.Context(), people, s.open()[0].Nonce, "no"); err != nil {
			s.t.Fatal(err)
		}
	}
	for name, c := range map[string]struct {
		then []func(*service) // after people were asked
		runs bool
	}{
		"while people are being asked": {then: []func(*service){(*service).allow}, runs: true},
		"withdrawn since":              {then: []func(*service){(*service).allow, refuse}},
		"refused before":               {then: []func(*service){refuse, (*service).allow}},
		"refused, and repeated before": {
			then: []func(*service){refuse, func(s *service) { _, _ = s.call(op.GuestDestroy) }, (*service).allow},
		},
		"no standing order, refused": {then: []func(*service){refuse}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newService(t)
				s.makes()
				if got, err := s.call(op.GuestDestroy); err != nil || got.Phase != orders.Waiting {
					t.Fatalf("got %+v, %v", got, err)
				}
				asked := s.open()[0]
				for _, then := range c.then {
					clocktest.Pass(time.Minute)
					then(s)
				}
				got, err := s.call(op.GuestDestroy)
				if ran := got.Exit == orders.OK; ran != c.runs || ran != (err == nil) {
					t.Errorf("got %+v, %v", got, err)
				}
				s.approves(asked)
				if ran := len(s.Host.Launches()); ran != map[bool]int{true: 1}[c.runs] {
					t.Errorf("%d ops reached the host", ran)
				}
			})
		})
	}
}

func TestDeclinedCallGoesToPeopleUnderANewStandingOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		s.makes()
		if _, err := s.call(op.GuestDestroy); err != nil {
			t.Fatal(err)
		}
		if _, err := s.requests.Withdraw(t.Context(), people, s.open()[0].Nonce, "no"); err != nil {
			t.Fatal(err)
		}
		clocktest.Pass(time.Hour + time.Minute)
		s.allow()
		if got, err := s.call(op.GuestDestroy); err != nil || got.Phase != orders.Waiting {
			t.Fatalf("got %+v, %v", got, err)
		}
		if asked := string(s.open()[0].Document); !strings.Contains(asked, "have declined the same call") {
			t.Errorf("approvers read %s", asked)
		}
	})
}

func TestDeclineHoldsForOneClientAndThirtyDays(t *testing.T) {
	const day = 24 * time.Hour
	for name, c := range map[string]struct {
		declined string // whose call
		after    time.Duration
		want     orders.Phase
	}{
		"after 29 days":  {standingtest.Client, 29 * day, orders.Waiting},
		"after 31 days":  {standingtest.Client, 31 * day, orders.Ended},
		"another client": {"ansible", 2 * time.Hour, orders.Ended},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newService(t)
				s.makes()
				first := orders.Caller{Client: c.declined, AuthID: c.declined + "@pve!tf"}
				if _, err := prepared(t, s.orders, first, op.Intent{Class: op.GuestDestroy, Target: at105}); err != nil {
					t.Fatal(err)
				}
				if _, err := s.requests.Withdraw(t.Context(), people, s.open()[0].Nonce, "no"); err != nil {
					t.Fatal(err)
				}
				s.orders.Stop() // idle weeks are slow to simulate
				s.Service.Stop()
				clocktest.Pass(c.after)
				s.start()
				s.allow()
				s.Host.Change(105, func(g *op.Observed) { g.Status = "running" })
				if _, err := s.call(op.GuestStop); err != nil { // only a new order makes writ forget the old ones
					t.Fatal(err)
				}
				if got, err := s.call(op.GuestDestroy); err != nil || got.Phase != c.want || (got.Exit == orders.OK) != (c.want == orders.Ended) {
					t.Errorf("got %+v, %v", got, err)
				}
			})
		})
	}
}

// A standing order that was there before does not overrule people.
func TestAnOlderStandingOrderDoesNotOverruleARefusal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		s.makes()
		s.allow()
		if _, err := s.Desk.Freeze(t.Context(), "carol", "strange deletes"); err != nil {
			t.Fatal(err)
		}
		clocktest.Pass(time.Minute)
		if _, err := s.call(op.GuestDestroy); err != nil {
			t.Fatal(err)
		}
		if _, err := s.requests.Withdraw(t.Context(), people, s.open()[0].Nonce, "no"); err != nil {
			t.Fatal(err)
		}
		if _, err := s.Desk.Unfreeze(t.Context(), "carol", s.SignUnfreeze(1)); err != nil {
			t.Fatal(err)
		}
		if got, err := s.call(op.GuestDestroy); err == nil || len(s.Host.Launches()) != 0 {
			t.Errorf("got %+v, %v", got, err)
		}
		clocktest.Pass(time.Hour)
		for range 2 { // the tool can't get rid of the no by withdrawing its next request
			got, err := s.call(op.GuestDestroy)
			if err != nil || got.Phase != orders.Waiting || !strings.Contains(string(s.open()[0].Document), "have declined the same call") {
				t.Fatalf("after an hour: got %+v, %v", got, err)
			}
			if err := s.orders.Withdraw(t.Context(), standingtest.Client, got.Order.UPID); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// The service crashes at any append while a standing order replaces an open request. Then the guest
// is restored, people approve the old request after all, and the client retries. Only one op runs.
func TestACrashRunsNoIntentionTwice(t *testing.T) {
	withdrawals, faults := []bool{false}, []storetest.Fault{storetest.DoneButFailed}
	if slowtest.Wanted() {
		withdrawals, faults = append(withdrawals, true), append(faults, storetest.Lost)
	}
	for _, withdrawn := range withdrawals {
		for _, fault := range faults {
			for n, reached := 1, true; reached; n++ {
				t.Run(fmt.Sprintf("withdrawn %t, append %d, fault %d", withdrawn, n, fault), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						s := newService(t)
						s.makes()
						if _, err := s.call(op.GuestDestroy); err != nil {
							t.Fatal(err)
						}
						asked, guest := s.open()[0], s.Host.See(105)
						clocktest.Pass(time.Minute)
						s.allow()
						appends := 0
						s.Store.Change(func(f *storetest.Faulty) {
							f.OnAppend = func(storetest.AppendCall) storetest.Fault {
								if appends++; appends == n {
									return fault
								}
								return 0
							}
							f.After = func(storetest.AppendCall, eventstore.Appended, error) {
								if appends >= n {
									f.Cut()
								}
							}
						})
						if withdrawn {
							_, _ = s.requests.Withdraw(t.Context(), request.Caller{Name: standingtest.Client}, asked.Nonce, "a standing order covers it now")
						}
						_, _ = s.call(op.GuestDestroy)
						reached = appends >= n
						s.dies()
						s.Host.Change(105, func(g *op.Observed) { *g = guest })
						s.approves(asked)
						for range 10 {
							_, _ = s.call(op.GuestDestroy)
							_ = s.requests.Reconcile(t.Context())
							clocktest.Pass(time.Minute)
						}
						if ran := len(s.Host.Launches()); ran != 1 {
							t.Errorf("%d ops reached the host", ran)
						}
					})
				})
			}
		}
	}
}

// The host's page draws a log again only when it has more lines, and tools show its first one.
func TestTaskLogOnlyGrows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		s.makes()
		task, err := s.call(op.GuestDestroy)
		if err != nil {
			t.Fatal(err)
		}
		var log []string
		grows := func(by ...string) {
			t.Helper()
			now, err := s.orders.Task(t.Context(), standingtest.Client, task.Order.UPID)
			if err != nil {
				t.Fatal(err)
			}
			lines, err := s.orders.Log(t.Context(), now, orders.Reader{})
			if err != nil || len(lines) != len(log)+len(by) || !slices.Equal(lines[:len(log)], log) {
				t.Fatalf("got %q, %v after %q", lines, err, log)
			}
			for i, want := range by {
				if got := lines[len(log)+i]; !strings.HasPrefix(got, want) {
					t.Errorf("got line %q, want %q", got, want)
				}
			}
			log = lines
		}
		grows("waiting for approval: writ approve "+task.Order.Nonce.Short(), "it runs as soon as it is approved")
		s.approvesAs("alice", s.open()[0])
		grows("approved by alice at ")
		s.Host.Change(105, func(g *op.Observed) { g.Lock = "rollback" })
		s.approvesAs("bob", s.open()[0])
		synctest.Wait()
		grows("approved by bob at ", "TASK ERROR: lock: the guest is locked (rollback)")
		s.Host.Change(105, func(g *op.Observed) { g.Lock = "" })
		clocktest.Pass(time.Minute)
		if err := s.requests.Reconcile(t.Context()); err != nil {
			t.Fatal(err)
		}
		if _, err := s.call(op.GuestDestroy); err != nil {
			t.Fatal(err)
		}
		grows("Proxmox VE's own task is UPID:", "removing the first disk", "removing the second disk", "TASK OK")
	})
}
