package request_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/audit/period"
)

func (w *world) moveToPool(pool string) { w.host.Do(func(h *hosttest.Host) { h.Pool = pool }) }

// coverByPool puts all guests into the pool lab, and lets the role operator cover only that and the pool attic.
func (w *world) coverByPool() {
	w.moveToPool("lab")
	w.policy.Roles["operator"].Allow[0].On = gate.On{Pools: []string{"lab", "attic"}}
	w.enforce(w.service)
}

// addOtherTeam adds a role that covers the pool shop.
func (w *world) addOtherTeam() {
	role := w.policy.Roles["operator"]
	role.Allow = []gate.Rule{{Classes: []op.Class{op.GuestDestroy}, On: gate.On{Pools: []string{"shop"}}, Undo: role.Allow[0].Undo}}
	w.policy.Roles["sales"] = role
	w.enforce(w.service)
}

func (w *world) overdue(n op.Nonce) []attention.Entry {
	return attention.OfOverdue([]attention.Order{{Status: w.status(n)}}, time.Now())
}

// checksDuring returns how many checks of guest 105 are recorded while something happens, and in the next three minutes.
func (w *world) checksDuring(happens func()) uint64 {
	before := w.guest().Events
	happens()
	w.passMinutes(3)
	return w.guest().Events - before
}

func wantRefusal(t *testing.T, err error, reason, words string) {
	t.Helper()
	if no, _ := errors.AsType[*request.RefusedError](err); no == nil || no.Reason != reason || !strings.Contains(no.Why, words) {
		t.Errorf("got %v, want the refusal %s with %q", err, reason, words)
	}
}

func TestGuestThatLeftItsPoolWaitsForItsReturn(t *testing.T) {
	inWeekWorld(t, func(t *testing.T, w *world) {
		w.coverByPool()
		r := w.recycle()

		w.moveToPool("")
		w.passMinutes(1)
		for name, s := range map[string]*service{"leader": w.service, "standby": w.startStandby()} {
			got := w.inBinAt(s).Status
			if got.WillRun || !got.Blocked || got.Guest != bin.StateWaiting || !strings.Contains(got.Why, "has left pool lab") {
				t.Errorf("the %s says %+v", name, got)
			}
		}
		if early := w.overdue(r.Nonce); len(early) > 0 {
			t.Errorf("a move in two calls would raise %+v", early)
		}

		w.passMinutes(2)
		if got := w.overdue(r.Nonce); len(got) != 1 || !strings.Contains(got[0].Remedy, "Move it back to pool lab") {
			t.Errorf("after two minutes: got %+v", got)
		}

		w.moveToPool("lab")
		w.passMinutes(2)
		if s := w.status(r.Nonce); !s.WillRun || s.RunsAt.Sub(r.RunsAt).Abs() > time.Minute {
			t.Errorf("got %+v, want it to run at %s", s, r.RunsAt)
		}
	})
}

func TestOnlyALateReturnToThePoolMovesTheDay(t *testing.T) {
	for name, c := range map[string]struct {
		away  string
		hours int
	}{"from outside": {"", 24}, "from another pool that is covered": {"attic", 6}} {
		t.Run(name, func(t *testing.T) {
			inWeekWorld(t, func(_ *testing.T, w *world) {
				w.coverByPool()
				w.recycle()
				w.moveToPool(c.away)
				w.passHours(42)

				w.moveToPool("lab")
				w.passMinutes(2)
				w.wantDestroyedIn(c.hours)
			})
		})
	}
}

func TestReturnThatOnlyTheLastCheckFindsMovesTheDay(t *testing.T) {
	inWeekWorld(t, func(_ *testing.T, w *world) {
		w.coverByPool()
		w.recycle()
		w.moveToPool("")
		w.passHours(45)
		w.passUntil(w.guest().Day.Add(-10 * time.Second))
		w.reconcile(w.t)

		w.moveToPool("lab")
		w.passUntil(w.guest().Day.Add(time.Second))
		w.wantDestroyedIn(24)
	})
}

func TestGuestOutsideItsPoolIsStrandedOnItsDay(t *testing.T) {
	inWeekWorld(t, func(t *testing.T, w *world) {
		w.coverByPool()
		w.recycle()
		w.moveToPool("")
		w.passHours(45)
		w.wantState(bin.StateWaiting, "")

		w.passHours(6)
		w.wantState(bin.StateStranded, "move it back there before you request it")
		if got := attention.OfBin([]request.Recycled{*w.inBin()}, 0, time.Now()); len(got) != 1 || !strings.Contains(got[0].Remedy, "pool lab") {
			t.Errorf("got %+v", got)
		}
	})
}

func TestGuestInAnotherPoolCanBeRequestedUnderItsRole(t *testing.T) {
	inWeekWorld(t, func(t *testing.T, w *world) {
		w.coverByPool()
		w.addOtherTeam()
		w.recycle()
		w.moveToPool("shop")

		if s := w.status(w.recycle().Nonce); !s.WillRun || s.Role != "sales" {
			t.Errorf("got %+v", s)
		}
	})
}

func TestScheduledDestroyFollowsItsGuestsPool(t *testing.T) {
	inLaterWorld(t, func(t *testing.T, w *world) {
		w.coverByPool()
		r := w.requestIn(aDay)
		w.moveToPool("")
		w.passMinutes(2)
		if s := w.status(r.Nonce); s.WillRun || !strings.Contains(s.Why, "has left pool lab") {
			t.Errorf("got %+v", s)
		}
	})
}

func TestLostAuthorityStrandsAGuestOutsideItsPoolAtOnce(t *testing.T) {
	for name, lose := range map[string]func(*world, signedop.StandingOrder){
		"a void": func(w *world, s signedop.StandingOrder) {
			if _, err := w.standing.Void(w.t.Context(), "desk", s.Nonce, "a mistake"); err != nil {
				w.t.Fatal(err)
			}
		},
		"a revoked key": func(w *world, _ signedop.StandingOrder) { w.revokeKeyOfBob(); w.enforce(w.service) },
		"a stricter policy": func(w *world, _ signedop.StandingOrder) {
			w.policy.Roles["operator"].Allow[0].StandingUndo = false
			w.enforce(w.service)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inUndoWorld(t, func(t *testing.T, w *world) {
				w.moveToPool("lab")
				order := w.addOrder(func(s *signedop.StandingOrder) { s.On = signedop.On{Pools: []string{"lab"}} })
				r := w.remove(105)
				w.moveToPool("")
				w.passMinutes(2)
				if s := w.status(r.Nonce); s.Phase != request.PhaseWaiting || !strings.Contains(s.Why, "its standing order no longer covers it") {
					t.Fatalf("got %+v", s)
				}

				lose(w, order)
				w.reconcileUntilIdle()
				w.wantState(bin.StateStranded, "")
			})
		})
	}
}

// reportedWait returns what the auditor's report says about the only waiting guest.
func (w *world) reportedWait() string {
	w.t.Helper()
	noChanges := func(context.Context, io.Writer) error { return nil }
	r, err := period.Build(w.t.Context(), audit.NewStoreReader(w.memory), noChanges, period.Scope{}, audit.Options{})
	if err != nil || len(r.Waiting) != 1 {
		w.t.Fatalf("got the report %+v, %v", r, err)
	}
	return r.Waiting[0].Text
}

func TestReportHasTheForecastOfTheService(t *testing.T) {
	inUndoWorld(t, func(t *testing.T, w *world) {
		w.moveToPool("lab")
		w.addOrder(func(s *signedop.StandingOrder) { s.On = signedop.On{Pools: []string{"lab"}} })

		// The removal is counted some seconds after the time of its request, as on a busy service.
		spec := destroy(105)
		spec.Nonce, spec.Intent.Target.Node = op.NonceOf(w.draw()), "pve1"
		_, err := w.standing.Order(t.Context(), standing.ClientOp{Client: cleaner.Name, Nonce: spec.Nonce, Intent: spec.Intent, Seen: w.host.See(105)})
		undo, _ := errors.AsType[*standing.UndoError](err)
		spec.Cover = func(ctx context.Context, r request.Removal) (request.Coverage, error) {
			clocktest.Pass(2 * time.Second)
			return undo.Cover(ctx, r)
		}
		r := w.make(cleaner, spec)
		if said := w.reportedWait(); !w.status(r.Nonce).WillRun || !strings.Contains(said, "Status: waiting, at least until") {
			t.Errorf("the report says: %s", said)
		}

		w.moveToPool("")
		w.passMinutes(2)
		if said := w.reportedWait(); !strings.Contains(said, "can't run (the guest has left pool lab") {
			t.Errorf("the report says: %s", said)
		}
	})
}

func TestRestartOnlyChecksAGuestThatHasChangedItsPool(t *testing.T) {
	inWeekWorld(t, func(t *testing.T, w *world) {
		w.coverByPool()
		r := w.recycle()
		if n := w.checksDuring(w.restart); n != 0 {
			t.Errorf("a restart has caused %d checks", n)
		}

		w.moveToPool("")
		if n := w.checksDuring(w.restart); n != 1 || w.status(r.Nonce).WillRun {
			t.Errorf("after %d checks, the status is %+v", n, w.status(r.Nonce))
		}
	})
}

func TestDifferenceThatAReaderFindsIsCheckedOnce(t *testing.T) {
	inWeekWorld(t, func(t *testing.T, w *world) {
		r := w.recycle()
		poll := func() {
			for range 3 {
				w.desk.Obstacles(t.Context(), r)
				w.passMinutes(1)
			}
		}
		if n := w.checksDuring(poll); n != 0 {
			t.Errorf("a reader of an unchanged guest has caused %d checks", n)
		}

		// The reader sees a difference that is gone at each check.
		original := w.host.See(105).Config.Fingerprint
		checks := w.checksDuring(func() {
			for range 3 {
				w.host.Change(105, func(g *op.Observed) { g.Config.Fingerprint = "other" })
				w.desk.Obstacles(t.Context(), r)
				w.host.Change(105, func(g *op.Observed) { g.Config.Fingerprint = original })
				w.passMinutes(1)
			}
		})
		if checks != 1 {
			t.Errorf("one difference has caused %d checks", checks)
		}
		w.wantState(bin.StateWaiting, "")

		w.host.Change(105, func(g *op.Observed) { g.Config.Fingerprint = "a third" })
		w.desk.Obstacles(t.Context(), r)
		w.reconcileUntilIdle()
		w.wantState(bin.StateStranded, "its configuration has changed")
	})
}

func TestGuestIsCheckedAfterTheTaskOfACall(t *testing.T) {
	inWeekWorld(t, func(t *testing.T, w *world) {
		w.recycle()
		w.host.Change(105, func(g *op.Observed) { g.Lock = "disk" })
		if n := w.checksDuring(func() { w.desk.NoteCall(105, true) }); n != 0 {
			t.Errorf("got %d checks during the task", n)
		}

		w.host.Change(105, func(g *op.Observed) { g.Lock, g.Config.Fingerprint = "", "other" })
		w.passMinutes(2)
		w.wantState(bin.StateStranded, "its configuration has changed")
	})
}

func TestSignatureOnlyCountsWhileItsRoleCoversTheTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.coverByPool()
		r := w.request()

		w.moveToPool("shop")
		_, err := w.desk.Approve(t.Context(), desk, r.Nonce, sign(t, r, signer("alice")))
		wantRefusal(t, err, string(gate.OutOfScope), `pool "shop" is not in`)
		if s := w.status(r.Nonce); !s.Blocked || len(s.ApprovedBy) > 0 {
			t.Errorf("got %+v", s)
		}

		w.moveToPool("lab")
		w.passMinutes(2)
		if s := w.status(r.Nonce); s.Blocked {
			t.Errorf("the guest is back, and the status is %+v", s)
		}

		w.moveToPool("shop")
		w.host.Do(func(h *hosttest.Host) { h.Unreachable = errors.New("no route") })
		if got := w.approveAs("alice", r); len(got.Approvals) != 1 {
			t.Errorf("without an answer of the host: got %+v", got.Approvals)
		}
	})
}

func TestReadersLearnThatARoleNoLongerCoversItsTarget(t *testing.T) {
	for name, happens := range map[string]func(*world, request.Request){
		"a reader's look": func(w *world, r request.Request) {
			w.moveToPool("shop")
			if found := w.desk.Obstacles(w.t.Context(), r); !found.Has("role") {
				w.t.Errorf("got the obstacles %v", found)
			}
		},
		"a call at the gateway": func(w *world, _ request.Request) {
			w.moveToPool("shop")
			w.desk.NoteCall(105, false)
		},
		"a new policy": func(w *world, _ request.Request) {
			w.policy.Roles["operator"].Allow[0].On.Pools = []string{"shop"}
			w.enforce(w.service)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.coverByPool()
				r := w.request()
				happens(w, r)
				w.reconcile(t)

				page, err := w.desk.List(t.Context(), desk, request.Query{})
				if err != nil || !page.Requests[0].Status.Blocked {
					t.Errorf("the list has %+v, %v", page.Requests, err)
				}
			})
		})
	}
}

func TestRequestOnlyEndsForARoleThatCoversItsTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.coverByPool()
		w.addOtherTeam()
		r := w.request()

		for _, pool := range []string{"attic", "", "shop"} {
			w.moveToPool(pool)
			if err := w.desk.EndIfForOtherRole(t.Context(), r.Nonce); err != nil || w.status(r.Nonce).IsOver() != (pool == "shop") {
				t.Errorf("in pool %q: got %+v, %v", pool, w.status(r.Nonce), err)
			}
		}
	})
}

func TestRepeatOfAnApprovedRequestIsRefused(t *testing.T) {
	type repeat struct {
		by   request.Caller
		spec request.Spec
	}
	for name, c := range map[string]struct {
		change  func(*world, *repeat)
		refused bool
	}{
		"the same":          {func(_ *world, r *repeat) { r.spec.Reason = "the job runs again" }, true},
		"the same validity": {func(_ *world, r *repeat) { r.spec.ValidFor = 7 * aDay }, true},
		"another validity":  {func(_ *world, r *repeat) { r.spec.ValidFor = 8 * aDay }, false},
		"with in":           {func(_ *world, r *repeat) { r.spec.In = 3 * aDay }, false},
		"at once":           {func(w *world, r *repeat) { w.allowAtOnce(); r.spec.AtOnce = true }, false},
		"at the gateway":    {func(_ *world, r *repeat) { r.spec.AtGateway = true }, false},
		"another caller":    {func(_ *world, r *repeat) { r.by = desk }, false},
		"another intent":    {func(_ *world, r *repeat) { r.spec.Intent.Params.Purge = new(true) }, false},
		"another role": {func(w *world, r *repeat) {
			w.policy.Roles["sales"], r.spec.Role = w.policy.Roles["operator"], "sales"
			w.enforce(w.service)
		}, false},
		"an approval has lapsed": {func(w *world, _ *repeat) { w.revokeKeyOfBob(); w.enforce(w.service) }, false},
		"it is blocked":          {func(w *world, _ *repeat) { w.setUndo("20d"); w.enforce(w.service) }, false},
		"it is stranded": {func(w *world, _ *repeat) {
			w.host.Change(105, func(g *op.Observed) { g.Config.Fingerprint = "other" })
		}, false},
		"it has a day of its own": {func(w *world, r *repeat) {
			later := r.spec
			later.In = 5 * aDay
			w.approveBoth(w.make(agent, later))
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			inWeekWorld(t, func(t *testing.T, w *world) {
				first := w.recycle()
				again := repeat{agent, destroy(105)}
				c.change(w, &again)

				_, err := w.desk.Make(t.Context(), again.by, again.spec)
				if !c.refused {
					if err != nil {
						t.Error(err)
					}
					return
				}
				wantRefusal(t, err, "not-now", string(first.Nonce[:8]))
				if s := w.status(first.Nonce); !s.WillRun {
					t.Errorf("the first request is %+v", s)
				}
			})
		})
	}
}
