package gate_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestCountApprovals(t *testing.T) {
	for name, x := range map[string]struct {
		spoil   func(*request)
		signers []signedop.Signer
		faults  []gate.Fault
		enough  bool
		missing string
		maySign []string
	}{
		"no signature": {nil, nil, nil, false, "2 people must sign", []string{"alice", "bob", "carol"}},
		"one of two":   {nil, []signedop.Signer{alice}, []gate.Fault{""}, false, "1 more person must sign", []string{"bob", "carol"}},
		"two of two":   {nil, []signedop.Signer{alice, bob}, []gate.Fault{"", ""}, true, "", nil},
		"one person twice": {
			nil,
			[]signedop.Signer{alice, aliceLaptop},
			[]gate.Fault{"", gate.SignedAlready},
			false, "1 more person must sign",
			[]string{"bob", "carol"},
		},
		"a revoked key": {
			nil,
			[]signedop.Signer{dave, bob},
			[]gate.Fault{gate.Fault(gate.KeyRevoked), ""},
			false, "1 more person must sign",
			[]string{"alice", "carol"},
		},
		"an expired key": {
			nil,
			[]signedop.Signer{erin},
			[]gate.Fault{gate.Fault(gate.KeyExpired)},
			false, "2 people must sign",
			[]string{"alice", "bob", "carol"},
		},
		"a stranger": {
			nil,
			[]signedop.Signer{stranger},
			[]gate.Fault{gate.Fault(gate.UnknownKey)},
			false, "2 people must sign",
			[]string{"alice", "bob", "carol"},
		},
		"who holds no role": {
			nil,
			[]signedop.Signer{frank},
			[]gate.Fault{gate.NotAHolder},
			false,
			"2 people must sign",
			[]string{"alice", "bob", "carol"},
		},
		"the requester": {
			func(r *request) { r.order.RequestedBy = "Alice" },
			[]signedop.Signer{alice},
			[]gate.Fault{gate.SelfApproval},
			false, "2 people must sign",
			[]string{"bob", "carol"},
		},
		"the requester, who counts": {
			func(r *request) { r.order.RequestedBy, r.order.Role = "alice", "solo" },
			[]signedop.Signer{alice},
			[]gate.Fault{""},
			true, "", nil,
		},
		"without a touch": {
			func(r *request) { r.order.Role = "touched" },
			[]signedop.Signer{alice},
			[]gate.Fault{gate.NoTouch},
			false, "1 person must sign",
			[]string{"carol"},
		},
		"without a PIN": {
			func(r *request) { r.order.Role = "verified" },
			[]signedop.Signer{carol},
			[]gate.Fault{gate.NoPIN},
			false, "1 person must sign",
			[]string{"carol"},
		},
		"too few other people can": {
			func(r *request) {
				r.order.RequestedBy = "alice"
				r.policy.Roles["operator"] = gate.Role{
					Holders: []string{"alice", "bob"}, Quorum: 2, MaxLifetime: "1h", Allow: r.policy.Roles["operator"].Allow,
				}
			}, []signedop.Signer{bob}, []gate.Fault{""}, false, "too few other people can", nil,
		},
		"a role that is gone": {
			func(r *request) { r.order.Role = "gone" },
			[]signedop.Signer{alice},
			[]gate.Fault{gate.Fault(gate.RoleNotPermitted)},
			false, "the policy has no role", nil,
		},
	} {
		r := allowed()
		if r.signers = x.signers; x.spoil != nil {
			x.spoil(r)
		}
		got := gate.CountApprovals(r.now, must(gate.Compile(r.policy, serial)), must(signedop.Parse(r.raw())))
		var faults []gate.Fault
		for _, s := range got.Signatures {
			if faults = append(faults, s.Fault); (s.Fault == "") != (s.Why == "") {
				t.Errorf("%s: fault %q is explained by %q", name, s.Fault, s.Why)
			}
		}
		if !slices.Equal(faults, x.faults) || got.Enough != x.enough || !strings.Contains(got.Missing, x.missing) ||
			!slices.Equal(got.MaySign, x.maySign) {
			t.Errorf("%s: got faults %q, enough %t, missing %q, may sign %v;\nwant %q, %t, %q, %v",
				name, faults, got.Enough, got.Missing, got.MaySign, x.faults, x.enough, x.missing, x.maySign)
		}
		if d := r.decide(); d.Allowed() != got.Enough {
			t.Errorf("%s: enough is %t, and the gate says %s: %s", name, got.Enough, d.Reason, d.Detail)
		}
	}
}

func TestApprovalsOffTheWeb(t *testing.T) {
	doc, ofAlice, ofBob := passkeys(t)
	p := must(gate.Compile(doc, serial))
	for name, x := range map[string]struct {
		signers []signedop.Signer
		enough  bool
		missing string
		maySign []string
	}{
		"no signature": {nil, false, "2 people must sign, 1 of them off the web", []string{"alice", "bob", "carol"}},
		"a passkey": {
			[]signedop.Signer{ofAlice}, false, "1 more person must sign off the web", []string{"alice", "bob", "carol"},
		},
		"two passkeys": {
			[]signedop.Signer{ofAlice, ofBob}, false, "1 more person must sign off the web", []string{"alice", "bob", "carol"},
		},
		"two, and a key of one":      {[]signedop.Signer{ofAlice, ofBob, alice}, true, "", nil},
		"a passkey and a key of one": {[]signedop.Signer{ofAlice, alice}, false, "1 more person must sign", []string{"bob", "carol"}},
	} {
		r := allowed()
		r.policy, r.signers = doc, x.signers
		got := gate.CountApprovals(r.now, p, must(signedop.Parse(r.raw())))
		if got.Enough != x.enough || !strings.HasPrefix(got.Missing, x.missing) || !slices.Equal(got.MaySign, x.maySign) {
			t.Errorf("%s: got %+v", name, got)
		}
		for _, s := range got.Signatures {
			if s.Fault != "" {
				t.Errorf("%s: the signature of %s has the fault %s, each of these helps", name, s.Person, s.Fault)
			}
		}
	}
}

// Another signature by a passkey would help, but not suffice.
func TestApprovalsWithTooFewHoldersOffTheWeb(t *testing.T) {
	doc, ofAlice, _ := passkeys(t)
	doc.People["bob"] = gate.Person{Keys: doc.People["bob"].Keys[1:]}
	operator := doc.Roles["operator"]
	operator.Holders = []string{"alice", "bob"}
	doc.Roles["operator"] = operator
	r := allowed()
	r.order.RequestedBy = "terraform"
	for i := range doc.People["alice"].Keys[:2] {
		doc.People["alice"].Keys[i].RevokedAt = "2026-11-01T00:00:00Z"
	}
	r.policy, r.signers = doc, []signedop.Signer{ofAlice}
	got := gate.CountApprovals(r.now, must(gate.Compile(doc, serial)), must(signedop.Parse(r.raw())))
	if !strings.Contains(got.Missing, "too few other people can") || !slices.Equal(got.MaySign, []string{"bob"}) {
		t.Errorf("got %+v, want it to say that too few people can sign off the web", got)
	}
}

func TestRoleFor(t *testing.T) {
	for name, x := range map[string]struct {
		named, requester string
		spoil            func(*request)
		role             string
		refused          gate.Reason
	}{
		"the fewest people":      {"", "ci", nil, "solo", ""},
		"the one that is named":  {"operator", "ci", nil, "operator", ""},
		"the policy has no role": {"gone", "ci", nil, "", gate.RoleNotPermitted},
		"one for something else": {"stopper", "ci", nil, "", gate.RoleNotPermitted},
		"a target of no role":    {"", "ci", func(r *request) { r.intent.Target.Guest.VMID = 300 }, "", gate.OutOfScope},
		"a class of no role":     {"", "ci", func(r *request) { r.intent.Class = op.SnapshotDelete }, "", gate.RoleNotPermitted},
		"writ's own guest":       {"", "ci", func(r *request) { r.intent.Target.Guest.VMID = 150 }, "", gate.Self},
		"one that others can meet": {"", "alice", func(r *request) {
			allow := r.policy.Roles["solo"].Allow
			r.policy.Roles = map[string]gate.Role{
				"alone": {Holders: []string{"alice"}, Quorum: 1, MaxLifetime: "1h", Allow: allow},
				"two":   {Holders: []string{"alice", "bob", "carol"}, Quorum: 2, MaxLifetime: "2h", Allow: allow},
			}
		}, "two", ""},
	} {
		r := allowed()
		if x.spoil != nil {
			x.spoil(r)
		}
		got, d := gate.RoleFor(must(gate.Compile(r.policy, serial)), r.site, r.intent, r.facts, x.named, x.requester, false)
		if got.Role != x.role || d.Reason != x.refused || (got.Role != "") != (got.MaxLifetime > 0) {
			t.Errorf("%s: got %+v, %s (%s), want role %q, %q", name, got, d.Reason, d.Detail, x.role, x.refused)
		}
	}
}
