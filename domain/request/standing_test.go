package request_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/internal/slowtest"
	"github.com/writ-pve/writ/projections/audit"
)

var cleaner = request.Caller{Name: "carol@pve!cleaner", HostUser: "carol@pve", Tool: true}

// inUndoWorld runs a test in which the policy demands 6 hours in the recycle bin, and allows both kinds of standing orders. The
// ledger must be sound afterwards.
func inUndoWorld(t *testing.T, test func(*testing.T, *world)) {
	t.Helper()
	inBinWorld(t, func(t *testing.T, w *world) {
		role := w.policy.Roles["operator"]
		role.MaxStandingLifetime, role.Unfreeze = "366d", true
		role.Allow[0].Undo, role.Allow[0].Standing, role.Allow[0].StandingUndo = "6h", true, true
		w.policy.Roles["operator"] = role
		w.enforce(w.service)
		test(t, w)
		report, err := audit.Verify(t.Context(), audit.NewStoreReader(w.memory), audit.Options{})
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range report.Findings {
			if f.Kind != audit.RequestDiffers { // the fake host's requests aren't those of Proxmox VE
				t.Errorf("audit: %+v", f)
			}
		}
	})
}

// addOrder adds a standing order for the cleaner: two removals a day, with 12 hours in the recycle bin.
func (w *world) addOrder(changes ...func(*signedop.StandingOrder)) signedop.StandingOrder {
	w.t.Helper()
	now := time.Now().UTC().Truncate(time.Second)
	s := signedop.StandingOrder{
		Version: 1, Nonce: op.NonceOf(w.draw()), Audience: "lab/" + string(ledgerID), Client: cleaner.Name,
		Classes: []op.Class{op.GuestDestroy}, On: signedop.On{VMIDs: []string{"100-199"}}, Undo: "12h",
		Limits: []signedop.Limit{{Ops: 2, Per: "1d"}}, Role: "operator", RequestedBy: "carol",
		NotBefore: now, ExpiresAt: now.Add(30 * aDay), Reason: "nightly cleanup",
	}
	for _, change := range changes {
		change(&s)
	}
	raw, err := signedop.SealStandingOrder(s, signer("alice"), signer("bob"))
	if err == nil {
		_, err = w.standing.Add(w.t.Context(), "desk", "", raw)
	}
	if err != nil {
		w.t.Fatalf("add a standing order: %v", err)
	}
	return s
}

func (w *world) renew(old signedop.StandingOrder) signedop.StandingOrder {
	w.t.Helper()
	return w.addOrder(func(s *signedop.StandingOrder) { *s = old.Renewal(s.Nonce, s.NotBefore, s.ExpiresAt) })
}

// tryRemove removes a guest as the gateway does. It returns no request if the guest was destroyed at once.
func (w *world) tryRemove(ctx context.Context, by request.Caller, vmid int, n op.Nonce) (request.Request, error) {
	spec := destroy(vmid)
	spec.Nonce, spec.Intent.Target.Node = n, "pve1"
	_, err := w.standing.Order(ctx, standing.ClientOp{Client: by.Name, Nonce: n, Intent: spec.Intent, Seen: w.host.See(vmid)})
	undo, waits := errors.AsType[*standing.UndoError](err)
	if !waits {
		return request.Request{}, err
	}
	spec.Cover = func(ctx context.Context, r request.Removal) (request.Coverage, error) {
		c, err := undo.Cover(ctx, r)
		if errors.Is(err, standing.ErrNotCovered) {
			return request.Coverage{WhyNot: err.Error()}, nil
		}
		return c, err
	}
	return w.desk.Make(ctx, by, spec)
}

func (w *world) remove(vmid int) request.Request {
	w.t.Helper()
	r, err := w.tryRemove(w.t.Context(), cleaner, vmid, op.NonceOf(w.draw()))
	if err != nil {
		w.t.Fatalf("remove guest %d: %v", vmid, err)
	}
	return r
}

// wantOrdinary checks that a removal needs approvals, and says why.
func (w *world) wantOrdinary(r request.Request, why string) {
	w.t.Helper()
	if r.StandingOrder != "" || r.Missing == "" || r.SetAside == "" || !strings.Contains(string(r.Document), why) {
		w.t.Errorf("got %s, missing %q; want an ordinary request: %s", r.Document, r.Missing, why)
	}
}

func (w *world) shownOrder(n op.Nonce) standing.Shown {
	w.t.Helper()
	s, err := w.standing.Get(w.t.Context(), n)
	if err != nil {
		w.t.Fatal(err)
	}
	return s
}

// freeze freezes all standing orders. Unless the keeper notices, only the gate does.
func (w *world) freeze(keeperNotices bool) (end func()) {
	w.t.Helper()
	f, err := w.standing.Freeze(w.t.Context(), "desk", "an incident")
	if err != nil {
		w.t.Fatal(err)
	}
	if keeperNotices {
		w.frozen = errors.New("frozen")
	}
	return func() {
		now := time.Now().UTC().Truncate(time.Second)
		raw, err := signedop.SealUnfreeze(signedop.Unfreeze{
			Version: 1, Nonce: op.NonceOf(w.draw()), Audience: "lab/" + string(ledgerID), Freeze: f.Number, Role: "operator",
			RequestedBy: "carol", NotBefore: now, ExpiresAt: now.Add(time.Hour), Reason: "all is well",
		}, signer("alice"), signer("bob"))
		if err == nil {
			_, err = w.standing.Unfreeze(w.t.Context(), "desk", raw)
		}
		if err != nil {
			w.t.Fatal(err)
		}
		w.frozen = nil
	}
}

func TestRemovalUnderStandingOrderIsDestroyedOnItsDay(t *testing.T) {
	inUndoWorld(t, func(t *testing.T, w *world) {
		order := w.addOrder()
		r := w.remove(105)
		if r.StandingOrder != order.Nonce || r.Missing != "" || len(r.MaySign)+len(r.Approvals) > 0 || r.AskedBy != cleaner.Name ||
			!strings.Contains(r.Why, "under alice and bob's standing order") {
			t.Errorf("got %+v, want it under the order, with no approval missing", r)
		}
		if used := w.shownOrder(order.Nonce).Used; used != 1 || !w.host.See(105).Protection {
			t.Errorf("%d uses, want the removal counted and the guest protected", used)
		}
		_, err := w.desk.Approve(t.Context(), desk, r.Nonce, request.Signature{Key: "SHA256:x", Signature: []byte("x")})
		if err == nil || !strings.Contains(err.Error(), "takes no approval") {
			t.Errorf("approve: got %v", err)
		}
		w.wantDestroyedIn(12) // the order's undo, not the rule's
		if h := w.history(r.Nonce); h.State != request.StateSubmitted || w.host.Launched(r.Nonce) != 1 {
			t.Errorf("the request is %s, and was launched %d times", h.State, w.host.Launched(r.Nonce))
		}
		w.wantNoRefusals()
	})
}

func TestRemovalsBeyondTheLimitNeedApproval(t *testing.T) {
	inUndoWorld(t, func(t *testing.T, w *world) {
		w.addOrder()
		// It is newer, and has room. But the guest would be lost at once.
		w.addOrder(func(s *signedop.StandingOrder) { s.Undo = "" })
		w.remove(106)
		w.remove(107)
		w.wantOrdinary(w.remove(105), "…: the standing order allows 2 ops in 1 day")
		w.passHours(15)
		if w.host.See(106).Found || w.host.See(107).Found || !w.host.See(105).Found {
			t.Error("want only the counted guests destroyed")
		}
	})
}

func TestOrderWithoutUndoStillDestroysItsOwnTargetsAtOnce(t *testing.T) {
	inUndoWorld(t, func(t *testing.T, w *world) {
		w.addOrder(func(s *signedop.StandingOrder) { s.Undo = "" })
		w.addOrder(func(s *signedop.StandingOrder) { s.On.VMIDs = []string{"150-199"} })
		r := w.remove(105)
		if w.reconcileUntilIdle(); r.Nonce != "" || w.host.See(105).Found {
			t.Errorf("got request %q, want the guest gone without one", r.Nonce)
		}
	})
}

func TestExpiryOfStandingOrderDoesNotEndTheWait(t *testing.T) {
	inUndoWorld(t, func(_ *testing.T, w *world) {
		w.addOrder(func(s *signedop.StandingOrder) { s.ExpiresAt = s.NotBefore.Add(time.Minute) })
		w.remove(105)
		clocktest.Pass(2 * time.Minute)
		w.wantOrdinary(w.remove(106), "it expired at")
		w.wantDestroyedIn(12)
	})
}

func TestGuestIsStrandedWithoutItsStandingOrder(t *testing.T) {
	for name, c := range map[string]struct {
		end func(*world, op.Nonce)
		why string
	}{
		"voided": {func(w *world, n op.Nonce) {
			if _, err := w.standing.Void(w.t.Context(), "desk", n, "it ran wild"); err != nil {
				w.t.Fatal(err)
			}
		}, "it ran wild"},
		"key retired": {func(w *world, _ op.Nonce) {
			w.policy.People["bob"].Keys[0].RevokedAt = time.Now().UTC().Format(time.RFC3339)
		}, "revoked"},
		"rule removed":       {func(w *world, _ op.Nonce) { w.policy.Roles["operator"].Allow[0].StandingUndo = false }, "standing_undo"},
		"rule's undo raised": {func(w *world, _ op.Nonce) { w.setUndo("13h") }, "at least 13h"},
	} {
		t.Run(name, func(t *testing.T) {
			inUndoWorld(t, func(_ *testing.T, w *world) {
				order := w.addOrder(func(s *signedop.StandingOrder) { s.ExpiresAt = s.NotBefore.Add(time.Hour) })
				w.remove(105)
				w.passHours(3) // which is after the order's expiry
				c.end(w, order.Nonce)
				w.enforce(w.service)
				w.reconcileUntilIdle()
				w.wantState(bin.StateStranded, c.why)
				w.passHours(12)
				w.wantState(bin.StateStranded, c.why)
				// An old copy of the ledger still has the order, and would destroy the guest.
				if want := fmt.Sprintf("guest-105@%d", w.guest().Events-1); !slices.Contains(w.witnessed, want) {
					w.t.Errorf("the host has the entries %q, want %s", w.witnessed, want)
				}
			})
		})
	}
}

func TestFreezeHoldsGuestsUnderStandingOrder(t *testing.T) {
	for _, keeperNotices := range []bool{true, false} {
		t.Run(fmt.Sprint("the keeper notices: ", keeperNotices), func(t *testing.T) {
			inUndoWorld(t, func(t *testing.T, w *world) {
				w.addOrder(func(s *signedop.StandingOrder) { s.Limits = []signedop.Limit{{Ops: 1, Per: "1h"}} })
				w.remove(106)
				w.passHours(3)
				w.remove(105)
				end := w.freeze(keeperNotices)
				w.passHours(15)
				w.wantState(bin.StateDue, "frozen")
				w.wantOrdinary(w.remove(107), "frozen")
				end()
				w.reconcileUntilIdle()
				w.passHours(9)
				w.wantState(bin.StateWaiting, "the freeze has just ended")
				w.passHours(3) // both are launched within the hour, which the audit must accept
				if w.wantState(bin.StateGone, ""); w.host.See(106).Found {
					t.Error("guest 106 is still there")
				}
			})
		})
	}
}

func TestFreezeRightBeforeTheLaunchOnlyHoldsTheGuest(t *testing.T) {
	inUndoWorld(t, func(t *testing.T, w *world) {
		w.addOrder()
		r := w.remove(105)
		var end func()
		w.store.Change(func(f *storetest.Faulty) {
			f.After = func(c storetest.AppendCall, _ eventstore.Appended, _ error) {
				if end == nil && string(c.Stream) == r.Nonce.Stream() {
					end = w.freeze(false)
				}
			}
		})
		w.passHours(15)
		if w.wantState(bin.StateDue, "frozen"); end == nil || w.host.Launched(r.Nonce) > 0 {
			t.Fatal("want an attempt that sends nothing")
		}
		end()
		w.passHours(15)
		w.wantState(bin.StateGone, "")
	})
}

func TestClickUnderStandingOrderIsStrandedIfItsDocumentExpires(t *testing.T) {
	slowtest.OnlyInCI(t)
	inUndoWorld(t, func(t *testing.T, w *world) {
		w.addOrder(func(s *signedop.StandingOrder) { s.Client = "carol@pve" })
		if _, err := w.tryRemove(t.Context(), request.Caller{Name: "carol@pve", HostUser: "carol@pve"}, 105, op.NonceOf(w.draw())); err != nil {
			t.Fatal(err)
		}
		w.freeze(true)
		w.passHours(8 * 24)
		w.wantState(bin.StateStranded, "expired") // an unapproved click would be kept, and start at the next boot
	})
}

func TestKeptGuestNeedsPeopleUnderStandingOrder(t *testing.T) {
	inUndoWorld(t, func(t *testing.T, w *world) {
		order := w.addOrder(func(s *signedop.StandingOrder) { s.Limits[0].Ops = 9 })
		first := w.remove(105)
		// The tool's owner needs no scope void, as for any request of her tool.
		if _, err := w.desk.Keep(t.Context(), request.Caller{Name: "carol"}, guest105, "we need it"); err != nil {
			t.Fatal(err)
		}
		w.wantKept(first.Nonce, "we need it")
		w.wantOrdinary(w.remove(105), "the guest was kept")
		if used := w.shownOrder(order.Nonce).Used; used != 1 || w.host.See(105).Protection {
			t.Errorf("%d uses, want only the first, and the guest left alone", used)
		}

		clocktest.Pass(time.Minute)
		id, err := signedop.IdentityOf(w.host.See(105))
		if err != nil {
			t.Fatal(err)
		}
		lifts := func(s *signedop.StandingOrder) {
			s.Kept, s.SignedAt, s.Limits[0].Ops = []signedop.GuestIdentity{id}, s.NotBefore, 9
		}
		w.renew(w.addOrder(lifts))
		w.wantOrdinary(w.remove(105), "the guest was kept")
		w.addOrder(lifts)
		w.remove(105)
		w.wantDestroyedIn(12)
	})
}

func TestOnlyTheUseThatBeganTheWaitDestroysTheGuest(t *testing.T) {
	inUndoWorld(t, func(t *testing.T, w *world) {
		order := w.addOrder()
		r := w.remove(105)
		w.wantOrdinary(w.remove(105), "is in the recycle bin")
		if used := w.shownOrder(order.Nonce).Used; used != 1 {
			t.Errorf("%d uses, want 1", used)
		}
		doc, g := w.history(r.Nonce).Order, w.guest()
		g.Request = doc.Nonce // as if it had replaced the order that began the wait
		if held, err := g.HoldsAgainst(t.Context(), w.memory, doc); !held || err != nil {
			t.Errorf("got %t, %v; want it held", held, err)
		}
	})
}

func TestRemovalUnderStandingOrderDoesNotReplaceARequestThatWasFaster(t *testing.T) {
	inUndoWorld(t, func(t *testing.T, w *world) {
		order := w.addOrder()
		w.setUndo("12h")
		var faster request.Request
		w.store.Change(func(f *storetest.Faulty) {
			f.After = func(c storetest.AppendCall, _ eventstore.Appended, _ error) {
				if string(c.Stream) == standing.Stream(order.Nonce) {
					faster = w.make(agent, destroy(105))
				}
			}
		})
		late := w.remove(105)
		if w.passHours(15); w.guest().Request != faster.Nonce || w.history(late.Nonce).State != request.StateWithdrawn || !w.host.See(105).Found {
			t.Errorf("the removal is %s, want it withdrawn", w.history(late.Nonce).State)
		}
	})
}

func TestCountedDocumentDoesNotRunOutsideTheBin(t *testing.T) {
	inUndoWorld(t, func(t *testing.T, w *world) {
		w.addOrder()
		r := w.remove(105)
		h := w.history(r.Nonce)
		raw, err := h.Envelope()
		if err != nil {
			t.Fatal(err)
		}
		for _, fromProgram := range []bool{true, false} {
			w.run(job.Submission{Intent: h.Order.Intent(), Envelope: raw, SubmittedBy: cleaner.Name, Standing: fromProgram})
		}
		if w.host.Launched(r.Nonce) > 0 {
			t.Error("it was launched before its day")
		}
	})
}

func TestStandingOrderWaitsForTheBackupOfItsRule(t *testing.T) {
	inUndoWorld(t, func(_ *testing.T, w *world) {
		role := w.policy.Roles["operator"]
		forPeople := gate.Rule{Classes: role.Allow[0].Classes, On: role.Allow[0].On, Undo: "6h"}
		role.Allow[0].Backup = gate.BackupExists
		role.Allow = append(role.Allow, forPeople)
		w.policy.Roles["operator"] = role
		w.enforce(w.service)
		w.addOrder()
		w.remove(105)
		w.passHours(15)
		w.wantState(bin.StateDue, "backed up")
		w.backUp(false)
		w.passHours(6)
		w.wantState(bin.StateGone, "")
	})
}

func TestStandingOrderIgnoresTheBackupOfAnotherRole(t *testing.T) {
	inUndoWorld(t, func(_ *testing.T, w *world) {
		rule := w.policy.Roles["operator"].Allow[0]
		rule.Standing, rule.StandingUndo, rule.Backup = false, false, gate.BackupExists
		w.policy.Roles["owner"] = gate.Role{Holders: []string{"alice"}, Quorum: 1, MaxLifetime: "24h", Allow: []gate.Rule{rule}}
		w.enforce(w.service)
		w.addOrder()
		w.remove(105)
		w.wantDestroyedIn(12)
	})
}

// A policy can't name a tool's own guests, so the rule for a CI system's short undo also matches other guests.
func TestShortUndoForStandingOrdersDoesNotShortenOtherRemovals(t *testing.T) {
	for _, role := range []string{"operator", "ci"} {
		for _, everydayHasOrders := range []bool{true, false} {
			t.Run(fmt.Sprint(role, ", ", everydayHasOrders), func(t *testing.T) {
				inUndoWorld(t, func(t *testing.T, w *world) {
					ci := w.policy.Roles["operator"]
					short := gate.Rule{Classes: []op.Class{op.GuestDestroy}, On: ci.Allow[0].On, Undo: "1h", StandingUndo: true}
					ci.Allow[0].StandingUndo = everydayHasOrders
					if role == "ci" {
						ci.Allow, ci.Quorum = nil, 1
					}
					ci.Allow = append(ci.Allow, short)
					w.policy.Roles[role] = ci
					w.enforce(w.service)
					w.addOrder(func(s *signedop.StandingOrder) { s.Role, s.Undo, s.Limits[0].Ops = role, "1h", 1 })
					w.remove(105)
					for _, r := range []request.Request{w.remove(106), w.make(agent, destroy(107))} {
						doc := w.history(r.Nonce).Order
						if wait := doc.NotBefore.Sub(r.MadeAt); doc.Role != "operator" || wait < 6*time.Hour-time.Second {
							t.Errorf("%s waits for %s in role %s, want the 6 hours of operator", doc.Target, wait, doc.Role)
						}
					}
					w.passHours(3)
					w.wantState(bin.StateGone, "")
				})
			})
		}
	}
}

func TestShortUndoForStandingOrdersDoesNotWaiveTheBackupOfOtherRemovals(t *testing.T) {
	inUndoWorld(t, func(t *testing.T, w *world) {
		role := w.policy.Roles["operator"]
		role.Allow[0].Backup = gate.BackupExists
		role.Allow = append(role.Allow, gate.Rule{Classes: []op.Class{op.GuestDestroy}, On: role.Allow[0].On, Undo: "1h", StandingUndo: true})
		w.policy.Roles["operator"] = role
		w.enforce(w.service)
		w.addOrder(func(s *signedop.StandingOrder) { s.On.VMIDs = []string{"150-199"} })
		w.remove(105)
		if got := w.guest().Terms.Backup; got != gate.BackupExists {
			t.Errorf("it waits for the backup %q, want %q", got, gate.BackupExists)
		}
	})
}

func TestRenewalStrandsNoGuestAndDoublesNoLimit(t *testing.T) {
	for _, per := range []string{"1d", ""} {
		t.Run("per "+per, func(t *testing.T) {
			inUndoWorld(t, func(t *testing.T, w *world) {
				old := w.addOrder(func(s *signedop.StandingOrder) { s.Limits[0].Per = per })
				w.remove(105)
				renewed := w.renew(old)
				if s := w.shownOrder(old.Nonce); s.State != standing.StateExpired || s.RenewedBy != renewed.Nonce {
					t.Errorf("the old order is %s, renewed by %q", s.State, s.RenewedBy)
				}
				if left := w.shownOrder(renewed.Nonce).Limits[0].Left; left != 1 || w.remove(106).StandingOrder != renewed.Nonce {
					t.Errorf("%d left, want one removal under the new order", left)
				}
				w.wantOrdinary(w.remove(107), "counting those under the standing order that it renews")
				// The old order has room, but must not come back.
				if _, err := w.standing.Void(t.Context(), "desk", renewed.Nonce, "stop"); err != nil {
					t.Fatal(err)
				}
				w.wantOrdinary(w.remove(108), "it was revoked")
				w.wantDestroyedIn(12)
			})
		})
	}
}

func TestRemovalIsCountedOnceAfterACrash(t *testing.T) {
	const appends = 3 // the use, the draft and the request
	for n := 1; n <= appends; n++ {
		for _, fault := range []storetest.Fault{storetest.Lost, storetest.DoneButFailed} {
			t.Run(fmt.Sprintf("append %d, fault %d", n, fault), func(t *testing.T) {
				inUndoWorld(t, func(t *testing.T, w *world) {
					order, nonce := w.addOrder(), op.NonceOf(w.draw())
					w.crashAtAppend(n, fault)
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					defer cancel()
					_, _ = w.tryRemove(ctx, cleaner, 105, nonce)
					synctest.Wait()
					w.restart()
					r, err := w.tryRemove(t.Context(), cleaner, 105, nonce)
					if used := w.shownOrder(order.Nonce).Used; err != nil || used != 1 || r.StandingOrder != order.Nonce {
						t.Fatalf("got %s, %v, and %d uses", r.Document, err, used)
					}
					w.passHours(15)
					w.wantState(bin.StateGone, "")
				})
			})
		}
	}
}

func TestRemovalsCountAsWaitingRequests(t *testing.T) {
	inUndoWorld(t, func(t *testing.T, w *world) {
		w.mostWaiting = 1
		w.restart()
		order := w.addOrder()
		w.remove(106)
		_, err := w.tryRemove(t.Context(), cleaner, 105, op.NonceOf(w.draw()))
		if err == nil || !strings.Contains(err.Error(), "waiting_requests_per_caller") || w.shownOrder(order.Nonce).Used != 1 {
			t.Errorf("got %v, want a refusal before the removal is counted", err)
		}
	})
}
