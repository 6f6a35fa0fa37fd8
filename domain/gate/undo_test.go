package gate_test

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

const inBin = op.Nonce("1f2e3d4c5b6a79880716253443526170")

// withUndo returns a request for a guest that has been in the recycle bin for as long as its rule demands.
func withUndo() *request {
	r := allowed()
	r.policy.Roles["operator"].Allow[0].Undo = "14d"
	r.order.SetAside = inBin
	r.record = &op.SetAside{SetAside: inBin, Guest: *guest(105), At: r.now.Add(-14 * 24 * time.Hour)}
	return r
}

// grant adds a rule by which guest 105 may be destroyed.
func (r *request) grant(rule gate.Rule) {
	rule.Classes, rule.On = []op.Class{op.GuestDestroy}, gate.On{VMIDs: []string{"105"}}
	o := r.policy.Roles["operator"]
	o.Allow = append(o.Allow, rule)
	r.policy.Roles["operator"] = o
}

// stop makes the request one to stop the guest.
func (r *request) stop() {
	r.order.SetAside, r.order.Class, r.order.Params = "", op.GuestStop, op.Params{}
	r.intent = r.order.Intent()
}

func wantReasons(t *testing.T, of func() *request, cases []reasonCase) {
	t.Helper()
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			r := of()
			c.spoil(r)
			if d := r.decide(); d.Reason != c.want || d.Allowed() != (c.want == gate.Signed) {
				t.Errorf("got %s (%s), want %s", d.Reason, d.Detail, c.want)
			}
		})
	}
}

func TestUndoDelaysDestroys(t *testing.T) {
	wantReasons(t, withUndo, []reasonCase{
		{"after its days in the bin", gate.Signed, func(*request) {}},
		{"a moment before", gate.NotYetValid, func(r *request) { r.record.At = r.record.At.Add(1) }},
		{"longer since the policy was changed", gate.NotYetValid, func(r *request) { r.policy.Roles["operator"].Allow[0].Undo = "15d" }},
		{"shorter since the policy was changed", gate.Signed, func(r *request) { r.policy.Roles["operator"].Allow[0].Undo = "1d" }},
		{"without undo in the policy any more", gate.Signed, func(r *request) { r.policy.Roles["operator"].Allow[0].Undo = "" }},
		{"without a record", gate.NotYetValid, func(r *request) { r.record = nil }},
		{"without a record and without undo", gate.NotYetValid, func(r *request) {
			r.record, r.policy.Roles["operator"].Allow[0].Undo = nil, ""
		}},
		{"with the record of another guest", gate.NotYetValid, func(r *request) { r.record.Guest.VMID++ }},
		{"with another record", gate.NotYetValid, func(r *request) { r.record.SetAside = r.order.Nonce }},
		{"never put into the bin", gate.OutOfScope, func(r *request) { r.order.SetAside = "" }},
		{"never put into the bin, but another rule allows that", gate.Signed, func(r *request) {
			r.order.SetAside = ""
			r.grant(gate.Rule{})
		}},
		{"in the bin although another rule would allow it at once", gate.NotYetValid, func(r *request) {
			r.record.At = r.now
			r.grant(gate.Rule{})
		}},
		{"a stop doesn't wait", gate.Signed, (*request).stop},
	})
}

func TestRoleForPrefersTheRecycleBin(t *testing.T) {
	r := allowed()
	p := r.policy
	p.Roles["operator"].Allow[0].Undo = "14d" // "solo" has a smaller quorum, and no undo
	for _, c := range []struct {
		name, role, want string
		atOnce           bool
		undo             time.Duration
		refused          gate.Reason
	}{
		{"any role", "", "operator", false, 14 * 24 * time.Hour, ""},
		{"a named role", "solo", "solo", false, 0, ""},
		{"at once", "", "solo", true, 0, ""},
		{"at once, in a role that may not", "operator", "", true, 0, gate.OutOfScope},
	} {
		got, d := gate.RoleFor(must(gate.Compile(p, serial)), r.site, r.intent, r.facts, c.role, "frank", c.atOnce)
		if got.Role != c.want || got.Undo != c.undo || d.Reason != c.refused {
			t.Errorf("%s: got %q with undo %s (%s: %s), want %q with %s", c.name, got.Role, got.Undo, d.Reason, d.Detail, c.want, c.undo)
		}
		if c.refused != "" && !strings.Contains(d.Detail, "only after 14 days in the recycle bin") {
			t.Errorf("%s: refused with %q, want the days", c.name, d.Detail)
		}
	}
}

func TestUndoIsForDestroys(t *testing.T) {
	for undo, problem := range map[string]string{"14d": "", "367d": "roles.operator.allow[0].undo", "0s": "roles.operator.allow[0].undo"} {
		p := document()
		p.Roles["operator"].Allow[0].Undo = undo
		wantProblem(t, p, problem)
	}
	p := document()
	p.Roles["stopper"].Allow[0].Undo = "14d"
	wantProblem(t, p, "roles.stopper.allow[0].undo")
}

func wantProblem(t *testing.T, p gate.PolicyDocument, path string) {
	t.Helper()
	got := ""
	if _, err := gate.Compile(p, serial); err != nil {
		got = err.(*gate.PolicyError).Problems[0].Path //nolint:errorlint // Compile returns no other
	}
	if got != path {
		t.Errorf("got a problem at %q, want it at %q", got, path)
	}
}

// Lists call a guest-set-aside that was refused as not permitted withdrawn. So the policy must refuse it for other reasons.
func TestPolicyRefusalOfSetAsideIsNoWithdrawal(t *testing.T) {
	for _, c := range []reasonCase{
		{"allowed", gate.Benign, func(*request) {}},
		{"the role is gone", gate.RoleNotPermitted, func(r *request) { delete(r.policy.Roles, "operator") }},
		{"no recycle bin any more", gate.OutOfScope, func(r *request) { r.policy.Roles["operator"].Allow[0].Undo = "" }},
		{"the guest is writ's own", gate.Self, func(r *request) { r.site.Self = []op.Guest{*guest(105)} }},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := withUndo()
			r.ask("terraform", op.GuestSetAside)
			sub := r.submission()
			sub.Recycling = &r.order
			a, d := gate.Authenticate(r.now, must(gate.Compile(r.policy, serial)), r.site, sub)
			if a == nil {
				t.Fatalf("refused before it began: %+v", d)
			}
			c.spoil(r)
			if d := gate.Permit(r.now, must(gate.Compile(r.policy, serial+1)), r.site, a, r.facts); d.Reason != c.want {
				t.Errorf("got %s (%s), want %s", d.Reason, d.Detail, c.want)
			}
		})
	}
}

func TestRefusalForTheRecycleBinNamesTheWaysOut(t *testing.T) {
	r := withUndo()
	r.order.SetAside = ""
	maps.DeleteFunc(r.policy.Roles, func(name string, _ gate.Role) bool { return name != "operator" })
	if d := r.decide(); !strings.Contains(d.Detail, "writ request") || strings.Contains(d.Detail, "--role") {
		t.Errorf("without a role that destroys at once: got %q", d.Detail)
	}
	owner := r.policy.Roles["operator"]
	owner.Allow = []gate.Rule{{Classes: []op.Class{op.GuestDestroy}, On: gate.On{VMIDs: []string{"105"}}}}
	r.policy.Roles["owner"] = owner
	if d := r.decide(); !strings.Contains(d.Detail, "writ request") || !strings.Contains(d.Detail, "--role owner") {
		t.Errorf("with such a role: got %q", d.Detail)
	}
	r.order.Role = "owner"
	if d := r.decide(); !d.Allowed() {
		t.Errorf("in that role: got %s (%s)", d.Reason, d.Detail)
	}
}
