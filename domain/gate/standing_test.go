package gate_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// ofStandingOrders are the reasons that only ops under standing orders have.
var ofStandingOrders = []gate.Reason{gate.Standing, gate.StandingVoid, gate.StandingFrozen, gate.NotCovered, gate.LimitReached}

// An underOrder is an op under a standing order, with all that the gate decides by. Tests begin
// with one that is allowed and spoil it.
type underOrder struct {
	*request

	standing     signedop.StandingOrder
	signedBy     []signedop.Signer // the standing order
	before       []gate.StandingUse
	use          gate.StandingUse
	uncounted    bool
	away         bool // the standing order is not on record
	voided       string
	frozen       string
	otherPayload bool // another document was counted
}

func coveredOp() *underOrder {
	r := allowed()
	r.signers = nil
	r.policy.Roles["operator"].Allow[0].Standing = true
	r.order.StandingOrder = "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
	r.order.NotBefore, r.order.ExpiresAt = now, now.Add(gate.LaunchWithin)
	id := must(r.order.IdentityExpected())
	return &underOrder{
		request: r, signedBy: []signedop.Signer{alice, bob},
		standing: signedop.StandingOrder{
			Version: 1, Nonce: r.order.StandingOrder, Audience: r.order.Audience, Client: "terraform", Role: "operator",
			RequestedBy: "frank", Classes: []op.Class{op.GuestDestroy, op.GuestStop}, On: signedop.On{VMIDs: []string{"100-120"}},
			Only: signedop.Only{Own: true}, Limits: []signedop.Limit{{Ops: 2, Per: "1h"}, {Ops: 5}},
			NotBefore: at("2026-11-23T09:00:00Z"), ExpiresAt: at("2026-11-24T08:00:00Z"), Reason: "nightly CI",
		},
		use: gate.StandingUse{At: now, Destroys: &id, Made: &id},
	}
}

func (u *underOrder) record() gate.StandingRecord {
	u.use.Nonce = u.order.Nonce
	if p := must(signedop.Parse(u.raw())); !u.otherPayload {
		u.use.Document = p.Digest()
	}
	r := gate.StandingRecord{Uses: slices.Clone(u.before), Voided: u.voided, Frozen: u.frozen}
	if !u.uncounted {
		r = r.With(u.use)
	}
	if !u.away {
		r.Order = must(signedop.ParseStandingOrder(must(signedop.SealStandingOrder(u.standing, u.signedBy...))))
	}
	return r
}

func (u *underOrder) decide() gate.Decision {
	p, r := must(gate.Compile(u.policy, serial)), u.record()
	s := u.submission()
	s.Standing = &r
	a, d := gate.Authenticate(u.now, p, u.site, s)
	if a == nil {
		return d
	}
	return gate.Permit(u.now, p, u.site, a, u.facts)
}

// otherGuest had the same VMID before.
func otherGuest() *signedop.GuestIdentity {
	return &signedop.GuestIdentity{Type: op.QEMU, VMID: 105, SMBIOSUUID: "00000000-0000-4000-8000-000000000001"}
}

func used(ago ...time.Duration) (uses []gate.StandingUse) {
	for i, d := range ago {
		uses = append(uses, gate.StandingUse{Nonce: op.Nonce(fmt.Sprintf("%032x", i+1)), At: now.Add(-d)})
	}
	return uses
}

func TestOpsUnderStandingOrders(t *testing.T) {
	const hour = time.Hour + gate.LaunchWithin
	seen := make(map[gate.Reason]bool)
	for _, c := range []struct {
		name  string
		want  gate.Reason
		spoil func(*underOrder)
	}{
		{"its own guest, within all limits", gate.Standing, func(*underOrder) {}},
		{"the last one that the limits allow", gate.Standing, func(u *underOrder) { u.before = used(5*hour, 4*hour, hour, time.Minute) }},
		{"a guest that the order lists", gate.Standing, func(u *underOrder) {
			u.standing.Guests, u.use.Made = []signedop.GuestIdentity{*u.use.Made}, nil
		}},
		{"own guests wherever they are", gate.Standing, func(u *underOrder) { u.standing.On = signedop.On{} }},
		{
			"any guest in the scope of an order that says so", gate.Standing,
			func(u *underOrder) { u.standing.Only.Own, u.use.Made = false, nil },
		},
		{"the same guest again, whose first destroy did nothing", gate.Standing, func(u *underOrder) {
			u.before = used(time.Minute)
			u.before[0].Destroys = u.use.Destroys
		}},
		{"another guest under the number, long ago", gate.Standing, func(u *underOrder) { u.use.DestroyedHere = now.Add(-time.Hour) }},

		{"taken back", gate.StandingVoid, func(u *underOrder) { u.voided = "by dave" }},
		{"frozen", gate.StandingFrozen, func(u *underOrder) { u.frozen = "by dave" }},
		{"not on record", gate.Unsigned, func(u *underOrder) { u.away = true }},
		{
			"another order than the document names", gate.Unsigned,
			func(u *underOrder) { u.standing.Nonce = "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb" },
		},
		{"the order is unsigned", gate.Unsigned, func(u *underOrder) { u.signedBy = nil }},
		{"one signature too few", gate.QuorumNotMet, func(u *underOrder) { u.signedBy = u.signedBy[:1] }},
		{"a signer's key is revoked by now", gate.KeyRevoked, func(u *underOrder) { u.signedBy = []signedop.Signer{dave, alice} }},
		{
			"the rule says nothing of standing orders any more", gate.RoleNotPermitted,
			func(u *underOrder) { u.policy.Roles["operator"].Allow[0].Standing = false },
		},
		{"the order has expired", gate.Expired, func(u *underOrder) {
			u.standing.NotBefore, u.standing.ExpiresAt, u.order.ExpiresAt = now.Add(-time.Hour), now, now.Add(time.Second)
		}},
		{"the order does not count yet", gate.NotYetValid, func(u *underOrder) { u.standing.NotBefore = now.Add(time.Hour) }},
		{
			"the order counts for longer than the role lets it", gate.LifetimeTooLong,
			func(u *underOrder) { u.standing.ExpiresAt = u.standing.ExpiresAt.Add(48 * time.Hour) },
		},
		{"of another ledger", gate.WrongAudience, func(u *underOrder) { u.standing.Audience = "lab/0000000000000000" }},

		{"one too many in an hour", gate.LimitReached, func(u *underOrder) { u.before = used(hour-1, time.Minute) }},
		{"one too many in all", gate.LimitReached, func(u *underOrder) { u.before = used(9*hour, 8*hour, 7*hour, 6*hour, 5*hour) }},
		{"not counted", gate.NotCovered, func(u *underOrder) { u.uncounted = true }},
		{"counted with another document", gate.NotCovered, func(u *underOrder) { u.otherPayload = true }},
		{"another client", gate.NotCovered, func(u *underOrder) { u.order.RequestedBy = "ansible" }},
		{"a class that the order does not name", gate.NotCovered, func(u *underOrder) { u.standing.Classes = u.standing.Classes[1:] }},
		{
			"a document that is valid for too long", gate.NotCovered,
			func(u *underOrder) { u.order.ExpiresAt = u.order.ExpiresAt.Add(time.Second) },
		},
		{"a document that outlives the order", gate.NotCovered, func(u *underOrder) { u.standing.ExpiresAt = now.Add(time.Minute) }},
		{"a guest that the client has not made", gate.NotCovered, func(u *underOrder) { u.use.Made = nil }},
		{"a guest that took the place of the client's own", gate.NotCovered, func(u *underOrder) { u.use.Made = otherGuest() }},
		{"another guest than was counted", gate.NotCovered, func(u *underOrder) { u.use.Destroys = otherGuest() }},
		{
			"the number had another guest of the client within the hour", gate.NotCovered,
			func(u *underOrder) { u.use.DestroyedHere = now.Add(-time.Hour + 1) },
		},
		{"another guest of the number was counted within the hour", gate.NotCovered, func(u *underOrder) {
			u.before = used(time.Hour)
			u.before[0].Destroys = otherGuest()
		}},
		{"too late to begin", gate.Expired, func(u *underOrder) { u.now = u.now.Add(gate.LaunchWithin) }},

		{"another guest than the document's", gate.IntentMismatch, func(u *underOrder) { u.intent.Target.Guest = guest(106) }},
		{"out of the order's scope", gate.OutOfScope, func(u *underOrder) { u.standing.On.VMIDs = []string{"106-120"} }},
		{
			"out of the scope of the rules for standing orders", gate.OutOfScope,
			func(u *underOrder) { u.policy.Roles["operator"].Allow[0].On.VMIDs = []string{"200-300"} },
		},
		{"a name that the order does not let through", gate.OutOfScope, func(u *underOrder) { u.standing.Only.Names = []string{"ci-*"} }},
		{"writ's own guest", gate.Self, func(u *underOrder) { u.site.Self = append(u.site.Self, *guest(105)) }},
		{"signed all the same", gate.Malformed, func(u *underOrder) {
			// Put together by hand: no signer signs it.
			u.mangle = func(raw []byte) []byte {
				signed := must(signedop.Seal(allowed().order, alice))
				i := slices.Index(signed, '[')
				j := slices.Index(raw, '[')
				return append(slices.Clone(raw[:j]), signed[i:]...)
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			u := coveredOp()
			c.spoil(u)
			d := u.decide()
			seen[d.Reason] = true
			if d.Reason != c.want || d.Allowed() != (c.want == gate.Standing) {
				t.Errorf("%s, allowed %t (%s), want %s", d.Reason, d.Allowed(), d.Detail, c.want)
			}
			if d.Allowed() && (d.StandingOrder != u.standing.Nonce || len(d.Signers) != 2 || d.Verified != nil) {
				t.Errorf("allowed with %+v, want the standing order and its signers", d)
			}
		})
	}
	for _, r := range ofStandingOrders {
		if !seen[r] {
			t.Errorf("no case has the reason %s", r)
		}
	}
}

// A standing record does not help a writ that people must sign, and a writ under a standing order
// needs its record.
func TestStandingRecordAndWritMustBelongTogether(t *testing.T) {
	p, u := must(gate.Compile(coveredOp().policy, serial)), coveredOp()
	record := u.record()
	bare := allowed()
	bare.signers = nil
	for name, s := range map[string]gate.Submission{
		"a writ without signatures beside a standing order": {Intent: bare.intent, Envelope: bare.raw(), Standing: &record},
		"a signed writ beside a standing order":             {Intent: bare.intent, Envelope: allowed().raw(), Standing: &record},
		"an op under a standing order, submitted as a writ": {Intent: u.intent, Envelope: u.raw()},
	} {
		if a, d := gate.Authenticate(now, p, site, s); a != nil || d.Allowed() {
			t.Errorf("%s is let in", name)
		}
	}
}

// A revocation, a freeze or a reached limit stops an op that Authenticate has passed.
func TestPermitChecksTheNewestStandingRecord(t *testing.T) {
	u := coveredOp()
	p, record := must(gate.Compile(u.policy, serial)), u.record()
	s := u.submission()
	s.Standing = &record
	a, _ := gate.Authenticate(now, p, site, s)
	voided, frozen := record, record
	voided.Voided, frozen.Frozen = "by dave", "by dave"
	for want, r := range map[gate.Reason]gate.StandingRecord{
		gate.Standing: record, gate.StandingVoid: voided, gate.StandingFrozen: frozen,
	} {
		if d := gate.Permit(now, p, site, a.Again(r), u.facts); d.Reason != want {
			t.Errorf("got %s, want %s", d.Reason, want)
		}
	}
}

func TestAcceptStandingOrder(t *testing.T) {
	for _, c := range []struct {
		name  string
		want  gate.Reason
		spoil func(*underOrder)
	}{
		{"signed by enough", gate.Signed, func(*underOrder) {}},
		{"that will count later", gate.Signed, func(u *underOrder) { u.standing.NotBefore = now.Add(time.Hour) }},
		{"for longer than one writ, where the role says so", gate.Signed, func(u *underOrder) {
			r := u.policy.Roles["operator"]
			r.MaxStandingLifetime = "90d"
			u.policy.Roles["operator"] = r
			u.standing.ExpiresAt = u.standing.NotBefore.Add(90 * 24 * time.Hour)
		}},
		{
			"for a class that the role lets no program order", gate.RoleNotPermitted,
			func(u *underOrder) { u.standing.Classes = append(u.standing.Classes, op.SnapshotRollback) },
		},
		{"that lifts keeps", gate.Signed, func(u *underOrder) {
			u.standing.Kept, u.standing.SignedAt = []signedop.GuestIdentity{*otherGuest()}, now
		}},
		{"that lifts keeps in the future", gate.NotYetValid, func(u *underOrder) {
			u.standing.Kept, u.standing.SignedAt = []signedop.GuestIdentity{*otherGuest()}, now.Add(time.Hour)
		}},
		{"too few have signed", gate.QuorumNotMet, func(u *underOrder) { u.signedBy = u.signedBy[1:] }},
		{"a range of numbers that is none", gate.Malformed, func(u *underOrder) { u.standing.On.VMIDs = []string{"120-100"} }},
	} {
		u := coveredOp()
		c.spoil(u)
		a := gate.AcceptStandingOrder(now, must(gate.Compile(u.policy, serial)), u.site, u.record().Order)
		if a.Reason != c.want || a.Accepted() != (c.want == gate.Signed) {
			t.Errorf("%s: %s (%s), want %s", c.name, a.Reason, a.Detail, c.want)
		}
	}
}

func TestEndFreeze(t *testing.T) {
	doc := document()
	doc.Roles["chief"] = gate.Role{Holders: []string{"alice", "bob"}, Quorum: 1, MaxLifetime: "1h", Unfreeze: true}
	p := must(gate.Compile(doc, serial))
	order := signedop.Unfreeze{
		Version: 1, Nonce: "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", Audience: site.Audience(), Freeze: 1, Role: "chief", RequestedBy: "carol",
		NotBefore: now, ExpiresAt: now.Add(time.Hour), Reason: "all is well",
	}
	for role, want := range map[string]gate.Reason{"chief": gate.Signed, "operator": gate.RoleNotPermitted} {
		order.Role = role
		u := must(signedop.ParseUnfreeze(must(signedop.SealUnfreeze(order, alice, bob))))
		if a := gate.EndFreeze(now, p, site, u); a.Reason != want {
			t.Errorf("as %s: %s (%s), want %s", role, a.Reason, a.Detail, want)
		}
	}
}
