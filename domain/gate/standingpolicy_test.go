package gate_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

func TestPolicyChangeSaysWhatAStandingOrderGains(t *testing.T) {
	rule := func(u *underOrder) *gate.Rule { return &u.policy.Roles["operator"].Allow[0] }
	keyEnds := func(in time.Duration) func(*underOrder) {
		return func(u *underOrder) { u.policy.People["bob"].Keys[0].NotAfter = now.Add(in).Format(time.RFC3339) }
	}
	for name, c := range map[string]struct {
		tighten func(*underOrder)
		ends    bool
		gain    string // when that is taken back
	}{
		"a longer undo":  {func(u *underOrder) { rule(u).Undo = "15d" }, true, "it had ended"},
		"an ended key":   {keyEnds(-time.Hour), true, "it had ended"},
		"an ending key":  {keyEnds(time.Hour), false, "can remove"},
		"other guests":   {func(u *underOrder) { rule(u).On = gate.On{VMIDs: []string{"900"}} }, true, "it had ended"},
		"fewer guests":   {func(u *underOrder) { rule(u).On = gate.On{VMIDs: []string{"105"}} }, false, "can remove"},
		"a backup":       {func(u *underOrder) { rule(u).Backup = gate.BackupExists }, false, "can remove"},
		"within its own": {func(u *underOrder) { rule(u).Undo = "10d" }, false, ""},
	} {
		u := dueRemoval()
		loose, order := must(gate.Compile(u.policy, serial)), u.record().Order
		c.tighten(u)
		strict := must(gate.Compile(u.policy, serial))
		if got := gate.ChangeOfStandingOrder(now, loose, strict, order); (got != nil) != c.ends || (c.ends && !got.Ends) {
			t.Errorf("%s: got %+v, want an end: %t", name, got, c.ends)
		}
		got := gate.ChangeOfStandingOrder(now, strict, loose, order)
		if (got == nil) != (c.gain == "") || (got != nil && (got.Ends || !strings.Contains(got.What, c.gain))) {
			t.Errorf("%s, taken back: got %+v, want %q", name, got, c.gain)
		}
	}
}

func TestOrderThatLosesOneClassSaysWhatItStillAllows(t *testing.T) {
	u := dueRemoval()
	u.standing.Classes = []op.Class{op.GuestDestroy, op.GuestStop}
	before := must(gate.Compile(u.policy, serial))
	u.policy.Roles["operator"].Allow[0].Classes = []op.Class{op.GuestDestroy}
	got := gate.ChangeOfStandingOrder(now, before, must(gate.Compile(u.policy, serial)), u.record().Order)
	if got == nil || !strings.Contains(got.What, "it still allows guest-destroy") {
		t.Errorf("got %+v", got)
	}
}

func TestRemovingARuleIsWeakerIfALaxerOneTakesOver(t *testing.T) {
	for vmids, want := range map[string]bool{"150-299": true, "200-299": false} {
		was, is := guardedRole(), guardedRole()
		was.Allow = append(was.Allow, gate.Rule{Classes: []op.Class{op.GuestDestroy}, On: gate.On{VMIDs: []string{vmids}}, Undo: "14d"})
		was.Allow[2].StandingUndo = true // any other rule would have waived the backup already
		is.Allow = was.Allow[1:]
		got := gate.Changes(gate.PolicyDocument{Roles: map[string]gate.Role{"a": was}}, gate.PolicyDocument{Roles: map[string]gate.Role{"a": is}})
		if slices.ContainsFunc(got, func(c gate.Change) bool { return c.Weaker }) != want {
			t.Errorf("guests %s: got %v, want weaker: %t", vmids, got, want)
		}
	}
}

func TestOrderForOtherClassesAdvisesAnotherOrder(t *testing.T) {
	u := dueRemoval()
	withoutBin(u)
	u.standing.Classes, u.standing.Undo = []op.Class{op.GuestStop}, ""
	if d := u.decide(); !strings.Contains(d.Detail, "allow that class in another standing order") {
		t.Errorf("got %q", d.Detail)
	}
}
