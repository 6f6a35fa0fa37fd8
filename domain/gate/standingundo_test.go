package gate_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

const twoWeeks = 14 * 24 * time.Hour

// dueRemoval returns a removal whose guest has just spent its two weeks in the recycle bin. Its standing order has expired since.
func dueRemoval() *underOrder {
	u := coveredOp()
	rule := &u.policy.Roles["operator"].Allow[0]
	rule.Standing, rule.StandingUndo, rule.Undo = false, true, "7d"
	u.standing.Undo = "14d"
	u.order.SetAside = "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"
	u.order.NotBefore, u.order.ExpiresAt = now.Add(twoWeeks), now.Add(twoWeeks+signedop.UndoWindow)
	u.request.record = &op.SetAside{SetAside: u.order.SetAside, Guest: *u.order.Target.Guest, At: now.Add(time.Hour)}
	u.now = now.Add(time.Hour + twoWeeks)
	return u
}

// withoutBin turns a removal into an op that runs right after its count.
func withoutBin(u *underOrder) {
	u.order.SetAside, u.request.record, u.now = "", nil, now
	u.order.NotBefore, u.order.ExpiresAt = now, now.Add(gate.LaunchWithin)
}

func TestRemovalsUnderStandingOrdersWithUndo(t *testing.T) {
	rule := func(u *underOrder) *gate.Rule { return &u.policy.Roles["operator"].Allow[0] }
	for _, c := range []struct {
		name   string
		want   gate.Reason
		detail string
		spoil  func(*underOrder)
	}{
		{"on its day, after the order's expiry", gate.Standing, "", func(*underOrder) {}},
		{"a second early", gate.NotYetValid, "14 days after that", func(u *underOrder) { u.now = u.now.Add(-time.Second) }},
		{"after the rule's days only", gate.NotYetValid, "14 days after that", func(u *underOrder) {
			u.now = now.Add(twoWeeks - time.Hour)
			u.order.NotBefore = now
		}},
		{"before the document's day", gate.NotYetValid, "not_before", func(u *underOrder) { u.order.NotBefore = u.now.Add(time.Hour) }},
		{"never in the recycle bin", gate.NotYetValid, "set_aside", func(u *underOrder) { u.request.record = nil }},
		{"the stay of another guest", gate.NotYetValid, "set_aside", func(u *underOrder) { u.request.record.Guest.VMID++ }},
		{"another stay", gate.NotYetValid, "set_aside", func(u *underOrder) { u.request.record.SetAside = u.order.Nonce }},
		{"a destroy that skips the recycle bin", gate.NotCovered, "set_aside: missing", withoutBin},
		{"a stop, which doesn't wait", gate.Standing, "", func(u *underOrder) {
			withoutBin(u)
			rule(u).Classes = []op.Class{op.GuestDestroy, op.GuestStop}
			u.order.Class, u.order.Params = op.GuestStop, op.Params{}
			u.intent = u.order.Intent()
		}},
		{"without the rule's backup", gate.NotYetValid, "backup", func(u *underOrder) { rule(u).Backup = gate.BackupExists }},
		{"more than a week after its day", gate.Expired, "", func(u *underOrder) { u.now = u.order.ExpiresAt }},
		{"valid for more than a week", gate.NotCovered, "valid for longer", func(u *underOrder) {
			u.order.ExpiresAt = u.order.ExpiresAt.Add(time.Second)
		}},
		{"counted after the order's expiry", gate.Expired, "standing order", func(u *underOrder) { u.use.At = u.standing.ExpiresAt }},
		{"counted beyond the limit", gate.LimitReached, "", func(u *underOrder) { u.before = used(2*time.Minute, time.Minute) }},
		{"voided since", gate.StandingVoid, "", func(u *underOrder) { u.voided = "by alice" }},
		{"frozen since", gate.StandingFrozen, "", func(u *underOrder) { u.frozen = "by alice" }},
		{"a key was retired since", gate.KeyRevoked, "", func(u *underOrder) {
			u.policy.People["bob"].Keys[0].RevokedAt = now.Add(time.Hour).Format(time.RFC3339)
		}},
		{"less undo than the rule", gate.RoleNotPermitted, "at least 15d", func(u *underOrder) { rule(u).Undo = "15d" }},
		{"a rule for orders without undo", gate.RoleNotPermitted, "standing_undo: true", func(u *underOrder) {
			rule(u).Standing, rule(u).StandingUndo = true, false
		}},
		{"an order without undo", gate.RoleNotPermitted, "sign one with undo: 7d", func(u *underOrder) {
			withoutBin(u)
			u.standing.Undo = ""
		}},
		{"an order without undo, for a guest in the recycle bin", gate.NotCovered, "has no undo", func(u *underOrder) {
			rule(u).Standing, u.standing.Undo = true, ""
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			u := dueRemoval()
			c.spoil(u)
			if d := u.decide(); d.Reason != c.want || d.Allowed() != (c.want == gate.Standing) || !strings.Contains(d.Detail, c.detail) {
				t.Errorf("got %s: %s; want %s: %s", d.Reason, d.Detail, c.want, c.detail)
			}
		})
	}
}

func TestStandingUndoNeedsUndo(t *testing.T) {
	policy := allowed().policy
	policy.Roles["operator"].Allow[0].StandingUndo = true
	if _, err := gate.Compile(policy, serial); err == nil || !strings.Contains(err.Error(), "standing_undo: the rule has no recycle bin") {
		t.Errorf("got %v", err)
	}
}
