package standing_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/domain/standing/standingtest"
)

// A site is a world with a service and a standing order.
type site struct {
	*standingtest.World
	*standingtest.Service

	t     *testing.T
	order signedop.StandingOrder
}

func pass(d time.Duration) { _ = clocktest.Clock{}.Wait(context.Background(), d) }

// in runs a test in a bubble.
func in(t *testing.T, test func(*site), change ...func(*signedop.StandingOrder)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := standingtest.New(t)
		s := &site{World: w, Service: w.Start("node-a", 0), t: t, order: w.Order(change...)}
		defer func() { s.Stop() }()
		<-s.Engine.Ready()
		if _, err := s.Desk.Add(context.Background(), "laptop", "", standingtest.Sign(t, s.order)); err != nil {
			t.Fatalf("add the standing order: %v", err)
		}
		test(s)
	})
}

// guest makes a guest as the client, and returns the order to destroy it.
func (s *site) guest(vmid int) standing.ClientOp {
	s.t.Helper()
	own, err := s.Make(s.Service, vmid)
	if err != nil {
		s.t.Fatalf("make a guest: %v", err)
	}
	return s.Destroy(vmid, &own)
}

// want orders an op, and compares its outcome, or why no standing order covers it.
func (s *site) want(a standing.ClientOp, outcome job.Outcome, why string) {
	s.t.Helper()
	answer, err := s.Desk.Order(context.Background(), a)
	if why != "" {
		if !errors.Is(err, standing.ErrNotCovered) || !strings.Contains(err.Error(), why) {
			s.t.Errorf("got %v (%s), %v, want not covered: %s", answer.Outcome, answer.Detail, err, why)
		}
		return
	}
	if err != nil {
		s.t.Errorf("got %v, want %v", err, outcome)
		return
	}
	if answer.Outcome == job.InFlight {
		answer = s.Engine.Wait(context.Background(), a.Nonce)
	}
	if answer.Outcome != outcome {
		s.t.Errorf("got %v (%s), want %v", answer.Outcome, answer.Detail, outcome)
	}
}

func (s *site) used() int {
	s.t.Helper()
	shown, err := s.Desk.Get(context.Background(), s.order.Nonce)
	if err != nil {
		s.t.Fatalf("show the standing order: %v", err)
	}
	return shown.Used
}

func TestClientDestroysItsOwnGuest(t *testing.T) {
	in(t, func(s *site) {
		a := s.guest(105)
		s.want(a, job.Succeeded, "")
		s.want(a, job.Succeeded, "") // asked again, it is the same op
		if n, used := len(s.Host.Launches()), s.used(); n != 1 || used != 1 {
			t.Errorf("%d requests for %d uses, want one for one", n, used)
		}
		o, err := journal.LoadOp(context.Background(), s.Memory, standingtest.Ledger, a.Nonce)
		if err != nil || o.Started.Standing == nil || o.Started.Standing.Order != s.order.Nonce ||
			o.Started.Standing.Use != 1 || len(o.Started.Signers) != 2 {
			t.Errorf("the op's record says %+v, %v, want the standing order, its first use and its signers", o.Started, err)
		}
	})
}

func TestOrderRejectsUncoveredOps(t *testing.T) {
	in(t, func(s *site) {
		a := s.guest(105)
		for name, c := range map[string]struct {
			change func(*standing.ClientOp)
			why    string
		}{
			"a guest that it did not make": {func(a *standing.ClientOp) { a.Own = nil }, "was not made by"},
			"another client":               {func(a *standing.ClientOp) { a.Client = "ansible" }, "there is none for ansible"},
			"a class that is not named":    {func(a *standing.ClientOp) { a.Intent.Class = op.GuestStop }, "not for guest-stop"},
			"one that took the place of its own": {func(a *standing.ClientOp) {
				*a = s.guest(106)
				a.Seen = s.Host.Make(106)
			}, "was replaced since"},
			"a number that it destroyed at of late": {func(a *standing.ClientOp) {
				at := time.Now().Add(-time.Minute)
				a.DestroyedHere = &at
			}, "within the last hour"},
		} {
			b := a
			b.Nonce = op.NonceOf(s.Random())
			c.change(&b)
			t.Log(name)
			s.want(b, 0, c.why)
		}
		if s.used() != 0 || len(s.Host.Launches()) != 0 {
			t.Error("what is not covered was counted, or has reached the host")
		}
		gone := s.guest(107)
		s.Host.Make(107)
		var away *standing.UnavailableError
		if _, err := s.Desk.Order(context.Background(), gone); !errors.As(err, &away) {
			t.Errorf("a guest that is another one by now than the client was shown: got %v, want that it has to ask again", err)
		}
		a = s.guest(109)
		s.Host.Change(109, func(g *op.Observed) {
			g.Stray = []string{"local-lvm:vm-109-disk-7"}
			g.Volumes = append(g.Volumes, g.Stray...)
		})
		s.want(a, 0, "disks would go with guest 109 that its configuration does not name (local-lvm:vm-109-disk-7)")
		a = s.guest(110)
		s.Host.Change(110, func(g *op.Observed) { g.Unread = []string{"lxc/471 on node pve1"} })
		s.want(a, 0, "lxc/471 on node pve1 can't be read, and may use disks of guest 110: people have to decide")
		a = s.guest(108)
		s.Host.Change(108, func(g *op.Observed) { g.Status = "running" })
		var notReady *standing.NotReadyError
		if _, err := s.Desk.Order(context.Background(), s.Destroy(108, a.Own)); !errors.As(err, &notReady) || s.used() != 0 {
			t.Errorf("a running guest: got %v and %d uses, want that it is not ready, and none", err, s.used())
		}
	})
}

func TestLimitsHold(t *testing.T) {
	in(t, func(s *site) {
		for vmid := 105; vmid < 108; vmid++ {
			s.want(s.guest(vmid), job.Succeeded, "")
		}
		s.want(s.guest(108), 0, "3 ops in 1 hour")
		pass(time.Hour + gate.LaunchWithin)
		s.want(s.guest(109), job.Succeeded, "")
	})
	in(t, func(s *site) {
		s.want(s.guest(105), job.Succeeded, "")
		s.want(s.guest(106), 0, "is used up")
	}, func(o *signedop.StandingOrder) { o.Limits = []signedop.Limit{{Ops: 1}} })
}

func TestVoidFreezeAndPolicyApplyAtOnce(t *testing.T) {
	in(t, func(s *site) {
		f, err := s.Desk.Freeze(context.Background(), "desk", "an incident")
		if err != nil || !f.Frozen {
			t.Fatalf("freeze: %+v, %v", f, err)
		}
		a := s.guest(105)
		s.want(a, 0, "frozen by desk")
		if again, err := s.Desk.Freeze(context.Background(), "desk", "an incident"); err != nil || again.Number != f.Number {
			t.Fatalf("repeat the freeze: %+v, %v", again, err)
		}
		early := s.SignUnfreeze(f.Number)
		if f, err = s.Desk.Freeze(context.Background(), "desk", "another incident"); err != nil || f.Number != 2 {
			t.Fatalf("freeze again: %+v, %v", f, err)
		}
		if all := f.InForce(); len(all) != 2 || all[0].Reason != "an incident" {
			t.Errorf("got the freezes %+v, want both", all)
		}
		if _, err := s.Desk.Unfreeze(context.Background(), "laptop", early); err == nil ||
			!strings.Contains(err.Error(), "they were frozen again") {
			t.Errorf("what was signed for the first freeze has ended the second one: %v", err)
		}
		if f, err = s.Desk.Unfreeze(context.Background(), "laptop", s.SignUnfreeze(2)); err != nil || f.Frozen {
			t.Fatalf("end the freeze: %+v, %v", f, err)
		}
		s.want(a, job.Succeeded, "")

		if f, err = s.Desk.Freeze(context.Background(), "desk", "a later incident"); err != nil || len(f.InForce()) != 1 {
			t.Fatalf("got the freezes %+v and %v, want none that has ended", f.InForce(), err)
		}
		if _, err = s.Desk.Unfreeze(context.Background(), "laptop", s.SignUnfreeze(3)); err != nil {
			t.Fatal(err)
		}

		b := s.guest(106)
		revoked := standingtest.Policy()
		revoked.People["bob"].Keys[0].RevokedAt = "2000-01-01T00:00:00Z"
		if _, err := s.Policies.Enforce(context.Background(), revoked, op.Digest{}); err != nil {
			t.Fatal(err)
		}
		s.want(b, 0, "revoked")
		if _, err := s.Policies.Enforce(context.Background(), standingtest.Policy(), op.Digest{}); err != nil {
			t.Fatal(err)
		}
		if shown, err := s.Desk.Void(context.Background(), "desk", s.order.Nonce,
			"not needed"); err != nil || shown.State != standing.StateVoid {
			t.Fatalf("void: %+v, %v", shown, err)
		}
		s.want(b, 0, "revoked by desk")
		if _, err := s.Desk.Add(context.Background(), "laptop", "", standingtest.Sign(t, s.order)); err == nil {
			t.Error("an order that was taken back can be added again")
		}
	})
}

// Void and freeze also stop an op that is counted, claimed or announced.
func TestVoidBeforeTheLaunch(t *testing.T) {
	for _, when := range []string{standing.TypeUsed, op.TypeStarted, op.TypeLaunching} {
		for name, stop := range map[string]func(*site) error{
			"void": func(s *site) error {
				_, err := s.Desk.Void(context.Background(), "desk", s.order.Nonce, "stop")
				return err
			},
			"freeze": func(s *site) error { _, err := s.Desk.Freeze(context.Background(), "desk", "stop"); return err },
		} {
			t.Run(name+" after "+when, func(t *testing.T) {
				in(t, func(s *site) {
					a := s.guest(105)
					// This service's journal of the order is busy, so another one stops it.
					other := *s
					other.Service = s.Start("node-b", time.Minute)
					defer other.Stop()
					s.Store.Change(func(f *storetest.Faulty) {
						f.After = func(c storetest.AppendCall, _ eventstore.Appended, _ error) {
							if c.Events[0].Type == when {
								if err := stop(&other); err != nil {
									t.Errorf("%s: %v", name, err)
								}
							}
						}
					})
					answer, err := s.Desk.Order(context.Background(), a)
					if err == nil && answer.Outcome == job.InFlight {
						answer = s.Engine.Wait(context.Background(), a.Nonce)
					}
					if n := len(s.Host.Launches()); n != 0 {
						t.Errorf("%d requests have reached the host, want none (%v, %s, %v)", n, answer.Outcome, answer.Detail, err)
					}
				})
			})
		}
	}
}

// crashBeforeClaim orders an op, crashes the service once the op is counted, and starts the next one.
func (s *site) crashBeforeClaim(a standing.ClientOp) {
	s.t.Helper()
	dead := s.Service
	dead.Store.Change(func(f *storetest.Faulty) {
		f.Before = func(c storetest.AppendCall) {
			if c.Events[0].Type == op.TypeStarted {
				dead.Store.Cut()
			}
		}
	})
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if answer, err := s.Desk.Order(ctx, a); err == nil && answer.Outcome != job.Unavailable {
		s.t.Fatalf("got %v from a service without a ledger", answer.Outcome)
	}
	s.t.Cleanup(dead.Stop)
	s.Service = s.Start("node-b", 0)
	<-s.Engine.Ready()
}

func TestOpThatWasCountedBeforeACrashRunsOnce(t *testing.T) {
	in(t, func(s *site) {
		a := s.guest(105)
		s.crashBeforeClaim(a)
		s.want(a, job.Succeeded, "")
		if s.used() != 1 || len(s.Host.Launches()) != 1 {
			t.Errorf("%d uses and %d requests, want one of each", s.used(), len(s.Host.Launches()))
		}
	})
}
