package request_test

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestEndOfStandingOrderHandsNoGuestToAnOlderOne(t *testing.T) {
	for name, weaker := range map[string]func(*signedop.StandingOrder){
		"no undo":        func(s *signedop.StandingOrder) { s.Undo = "" },
		"a shorter undo": func(s *signedop.StandingOrder) { s.Undo = "6h" },
		"a higher limit": func(s *signedop.StandingOrder) { s.Limits[0].Ops = 99 },
	} {
		for _, end := range []string{"revoked", "expired"} {
			t.Run(name+", "+end, func(t *testing.T) {
				inUndoWorld(t, func(t *testing.T, w *world) {
					w.addOrder(weaker)
					newer := w.addOrder(func(s *signedop.StandingOrder) {
						s.On.VMIDs, s.ExpiresAt = []string{"105-107"}, s.NotBefore.Add(time.Minute)
					})
					if end == "expired" {
						clocktest.Pass(time.Minute)
					} else if _, err := w.standing.Void(t.Context(), "desk", newer.Nonce, "it ran wild"); err != nil {
						t.Fatal(err)
					}
					w.wantOrdinary(w.remove(105), end)
					w.passHours(3) // after which the book skips most orders that have ended
					w.wantOrdinary(w.remove(106), end)
					if r := w.remove(108); r.Missing != "" {
						t.Errorf("the older order has lost a guest that only it names: %s", r.Document)
					}
					w.addOrder(weaker)
					if r := w.remove(107); r.Missing != "" {
						t.Errorf("an order that people signed afterwards doesn't apply: %s", r.Document)
					}
				})
			})
		}
	}
}

func TestRuleForAToolWaivesNoBackupOfOtherRemovals(t *testing.T) {
	for _, c := range []struct{ role, undo string }{
		{"operator", "1h"}, {"operator", "6h"}, {"operator", "9h"}, {"ci", "1h"}, {"ci", "6h"}, {"ci", "9h"},
	} {
		for _, by := range []string{"a request", "another standing order"} {
			t.Run(c.role+", "+c.undo+", "+by, func(t *testing.T) {
				inUndoWorld(t, func(t *testing.T, w *world) {
					role := w.policy.Roles["operator"]
					role.Allow[0].Backup = gate.BackupExists
					forTool := gate.Rule{Classes: []op.Class{op.GuestDestroy}, On: role.Allow[0].On, Undo: c.undo, StandingUndo: true}
					if c.role == "ci" {
						role.Allow, role.Quorum = nil, 1
					}
					role.Allow = append(role.Allow, forTool)
					w.policy.Roles[c.role] = role
					w.enforce(w.service)
					if by == "a request" {
						w.make(agent, destroy(105))
					} else {
						w.addOrder()
						w.remove(105)
					}
					if got := w.guest().Terms.Backup; got != gate.BackupExists {
						t.Errorf("it waits for the backup %q, want %q", got, gate.BackupExists)
					}
				})
			})
		}
	}
}

func TestShortOrderNeedsNoBackupOfALongerRule(t *testing.T) {
	inUndoWorld(t, func(t *testing.T, w *world) {
		role := w.policy.Roles["operator"]
		role.Allow[0].Backup = gate.BackupExists
		role.Allow = append(role.Allow, gate.Rule{Classes: []op.Class{op.GuestDestroy}, On: role.Allow[0].On, Undo: "1h", StandingUndo: true})
		w.policy.Roles["operator"] = role
		w.enforce(w.service)
		w.addOrder(func(s *signedop.StandingOrder) { s.Undo = "1h" })
		w.remove(105)
		if w.passHours(3); w.host.See(105).Found {
			t.Error("the guest is still there")
		}
	})
}

func TestRuleForAToolWaivesNoBackupThatIsDemandedLater(t *testing.T) {
	inUndoWorld(t, func(_ *testing.T, w *world) {
		w.addOrder()
		w.remove(105)
		role := w.policy.Roles["operator"]
		role.Allow[0].Backup = gate.BackupExists
		role.Allow = append(role.Allow, gate.Rule{Classes: []op.Class{op.GuestDestroy}, On: role.Allow[0].On, Undo: "1h", StandingUndo: true})
		w.policy.Roles["operator"] = role
		w.enforce(w.service)
		w.passHours(15)
		w.wantState(bin.StateDue, "backed up")
	})
}
