package signedop_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// Files of vectors, by the kind of document.
const (
	standingVectorsFile = "testdata/standing-vectors.json"
	unfreezeVectorsFile = "testdata/unfreeze-vectors.json"
)

func standingOrder() signedop.StandingOrder {
	return signedop.StandingOrder{
		Version: 1, Nonce: testNonce, Audience: "lab/3f9c2ab41d6e4a70", Client: "terraform@pve!ci",
		Classes: []op.Class{op.GuestDestroy, op.GuestStop},
		On:      signedop.On{Pools: []string{"ci"}}, Only: signedop.Only{Own: true},
		Guests: []signedop.GuestIdentity{
			{Type: op.QEMU, VMID: 105, SMBIOSUUID: "5c6f0a1e-7b2d-4c3f-8a4e-9d0b1c2f3a5e"},
			{Type: op.LXC, VMID: 106, Name: "cache", MACs: []string{"BC:24:11:0A:1B:2C"}},
		},
		Limits: []signedop.Limit{{Ops: 10, Per: "1h"}, {Ops: 100}}, Role: "operator", RequestedBy: "alice",
		NotBefore: time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC),
		ExpiresAt: time.Date(2026, 12, 23, 9, 0, 0, 0, time.UTC), Reason: "nightly CI",
	}
}

func unfreeze() signedop.Unfreeze {
	return signedop.Unfreeze{
		Version: 1, Nonce: testNonce, Audience: "lab/3f9c2ab41d6e4a70", Freeze: 3, Role: "chief", RequestedBy: "alice",
		NotBefore: time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC),
		ExpiresAt: time.Date(2026, 11, 23, 10, 0, 0, 0, time.UTC), Reason: "all is well",
	}
}

// An unprovenView is what a kind of Unproven shows beside the envelope.
type unprovenView[T any] interface {
	envelopeView
	Unverified() T
	Verify(trusted []signedop.Key) ([]signedop.VerifiedKey, []signedop.Outcome)
}

type verifiedKeys struct {
	digest op.Digest
	keys   []signedop.VerifiedKey
}

func (v verifiedKeys) Digest() op.Digest            { return v.digest }
func (v verifiedKeys) Keys() []signedop.VerifiedKey { return v.keys }

// unprovenKind is a kind of document that is read as an Unproven.
func unprovenKind[T interface{ Encode() ([]byte, error) }, U unprovenView[T]](
	k docKind, sample T, seal func(T, ...signedop.Signer) ([]byte, error), parse func([]byte) (U, error),
) docKind {
	k.sample = func(tb testing.TB, signers ...signedop.Signer) []byte {
		tb.Helper()
		raw, err := seal(sample, signers...)
		if err != nil {
			tb.Fatal(err)
		}
		return raw
	}
	k.parse = func(raw []byte) (envelopeView, error) {
		u, err := parse(raw)
		if err != nil {
			return nil, err // not a nil of a type
		}
		return u, nil
	}
	as := func(u envelopeView) U {
		v, ok := u.(U)
		if !ok {
			panic("not a " + k.name)
		}
		return v
	}
	k.payload = func(tb testing.TB, u envelopeView) []byte {
		tb.Helper()
		payload, err := as(u).Unverified().Encode()
		if err != nil {
			tb.Fatal(err)
		}
		return payload
	}
	k.verify = func(u envelopeView, trusted []signedop.Key) (verifiedView, []signedop.Outcome) {
		keys, outcomes := as(u).Verify(trusted)
		if len(keys) == 0 {
			return nil, outcomes
		}
		return verifiedKeys{u.Digest(), keys}, outcomes
	}
	return k
}

func standingOrders() docKind {
	return unprovenKind(docKind{
		name: "standing order", payloadType: "application/vnd.writ.standing.v1+json",
		namespace: "writ-standing@v1", vectors: standingVectorsFile,
	}, standingOrder(), signedop.SealStandingOrder, signedop.ParseStandingOrder)
}

func unfreezes() docKind {
	return unprovenKind(docKind{
		name: "unfreeze", payloadType: "application/vnd.writ.unfreeze.v1+json", namespace: "writ-unfreeze@v1", vectors: unfreezeVectorsFile,
	}, unfreeze(), signedop.SealUnfreeze, signedop.ParseUnfreeze)
}

func standingOrderCases() []malformedCase {
	const limits = `"limits":[{"ops":10,"per":"1h"},{"ops":100}]`
	const kept = `"kept":[{"smbios_uuid":"5c6f0a1e-7b2d-4c3f-8a4e-9d0b1c2f3a5e","type":"qemu","vmid":105}],`
	return []malformedCase{
		{"an unknown member", `{"audience"`, `{"also":1,"audience"`, "also", "no such member"},
		{"an unknown member within", `{"own":true}`, `{"mine":true,"own":true}`, "only.mine", "no such member"},
		{"no limits", limits + ",", ``, "limits", "missing"},
		{"limits of none", limits, `"limits":[]`, "limits", "give 1 to 8"},
		{"a limit of no ops", `"ops":100`, `"ops":0`, "limits[1].ops", "not from 1"},
		{"two limits for one time", `{"ops":100}`, `{"ops":100,"per":"1h"}`, "limits[1].per", "another limit"},
		{"a time with a leading zero", `"1h"`, `"01h"`, "limits[0].per", "not a time"},
		{"a time in seconds", `"1h"`, `"3600s"`, "limits[0].per", "not a time"},
		{"a time that is too short", `"1h"`, `"9m"`, "limits[0].per", "10m"},
		{"a time that is too long", `"1h"`, `"999999d"`, "limits[0].per", "366d"},
		{"a class that takes no signature", `"guest-stop"`, `"guest-start"`, "classes[1]", "not a class that is ordered by signature"},
		{"a class of the recycle bin", `"guest-stop"`, `"guest-set-aside"`, "classes[1]", "not a class that is ordered by signature"},
		{"a class twice", `"guest-stop"`, `"guest-destroy"`, "classes[1]", "twice"},
		{"no class", `["guest-destroy","guest-stop"]`, `[]`, "classes", "name those"},
		{"no target", `"on":{"pools":["ci"]},"only":{"own":true}`, `"only":{"tags":["ci"]}`, "on", "missing"},
		{"an empty list of pools", `{"pools":["ci"]}`, `{"pools":[]}`, "on.pools", "given but empty"},
		{"listed guests, and any others", `"only":{"own":true},`, ``, "guests", "only with only.own"},
		{"a machine without its UUID", `"smbios_uuid":"5c6f0a1e-7b2d-4c3f-8a4e-9d0b1c2f3a5e",`, ``, "guests[0]", "smbios_uuid"},
		{"a container without an address", `"macs":["BC:24:11:0A:1B:2C"],`, ``, "guests[1]", "at least one"},
		{"a VMID twice", `"vmid":106`, `"vmid":105`, "guests[1].vmid", "twice"},
		{"kept guests without a time", limits, kept + limits, "signed_at", "missing"},
		{
			"a time without kept guests", `"version"`, `"signed_at":"2026-11-23T09:00:00Z","version"`,
			"signed_at", "only a standing order with kept",
		},
		{"a client that is none", `terraform@pve!ci`, `terraform@pve!`, "client", "not the name of a program"},
		{"a token as the person who asks", `"requested_by":"alice"`, `"requested_by":"ci@pve!x"`, "requested_by", "not a name"},
		{"a change of direction", `nightly`, "nightly\u202e", "reason", "U+202E"},
		{"version 2", `"version":1`, `"version":2`, "version", "knows only 1"},
	}
}

func unfreezeCases() []malformedCase {
	return []malformedCase{
		{"an unknown member", `{"audience"`, `{"also":1,"audience"`, "also", "no such member"},
		{"no freeze", `"freeze":3,`, ``, "freeze", "missing"},
		{"freeze 0", `"freeze":3`, `"freeze":0`, "freeze", "count from 1"},
		{"a freeze in quotes", `"freeze":3`, `"freeze":"3"`, "freeze", "a string does not fit"},
		{"version 2", `"version":1`, `"version":2`, "version", "knows only 1"},
	}
}

func TestParseStandingOrderRejectsInvalidOnes(t *testing.T) {
	for _, k := range []struct {
		kind  docKind
		cases []malformedCase
	}{{standingOrders(), standingOrderCases()}, {unfreezes(), unfreezeCases()}} {
		u, err := k.kind.parse(k.kind.sample(t))
		if err != nil {
			t.Fatal(err)
		}
		payload := k.kind.payload(t, u)
		for _, c := range k.cases {
			t.Run(k.kind.name+"/"+c.name, func(t *testing.T) {
				c.checkWith(t, k.kind, rawEnvelopeOf(k.kind.payloadType, c.bend(t, payload)))
			})
		}
	}
}

// makeVectorsOf states each case of a kind with the verdict it must get.
func makeVectorsOf(t *testing.T, k docKind, cases []malformedCase) []vector {
	t.Helper()
	alice, bob, mallory := rawSigner(t, "alice"), sshSigner(t, "bob"), rawSigner(t, "mallory")
	u, err := k.parse(k.sample(t))
	if err != nil {
		t.Fatal(err)
	}
	payload := k.payload(t, u)
	m, asOrder := paeOf(k.payloadType, payload), pae(payload)
	wellFormed := func(name string, outcomes []vectorOutcome, sigs ...[]byte) vector {
		v := wellFormedVector(name, k.payloadType, payload, outcomes, sigs...)
		v.Trusted, v.Nonce = trustedVectorKeys(t), testNonce
		return v
	}
	vs := []vector{
		wellFormed("no signature yet", nil),
		wellFormed("two people", outs(out(alice, valid), out(bob, valid)), must(t, alice, m), must(t, bob, m)),
		wellFormed("a stranger's signature", outs(out(mallory, unknown)), must(t, mallory, m)),
		wellFormed("over the same bytes as an order", outs(out(alice, bad)), must(t, alice, asOrder)),
		wellFormed("ssh, the namespace of orders", outs(out(bob, bad)), sshBlob("bob", signedop.SSHNamespace, "", "sha512", m)),
	}
	for _, c := range cases {
		bent := c.bend(t, payload)
		raw := rawEnvelopeOf(k.payloadType, bent, sigOf(alice.Key(), must(t, alice, paeOf(k.payloadType, bent))))
		vs = append(vs, vector{Name: k.name + ": " + c.name, Envelope: raw, Result: vectorMalformed, Field: c.field})
	}
	return append(vs, vector{Name: "a signed order", Envelope: seal(t, order(), alice), Result: vectorMalformed, Field: "payloadType"})
}

// A signature on a document under a standing order would have no effect.
func TestOpsUnderStandingOrdersAreNotSigned(t *testing.T) {
	d := order()
	d.StandingOrder, d.RequestedBy = testNonce, "terraform@pve!ci"
	raw := seal(t, d)
	if u, err := signedop.Parse(raw); err != nil || u.StandingOrder() != testNonce {
		t.Fatalf("parse: %v, %v", u, err)
	}
	alice := rawSigner(t, "alice")
	_, sealed := signedop.Seal(d, alice)
	_, cosigned := signedop.Cosign(raw, alice)
	_, toSign := signedop.PAEOf(raw)
	for what, err := range map[string]error{"seal with a signer": sealed, "cosign": cosigned, "the bytes to sign": toSign} {
		if err == nil || !strings.Contains(err.Error(), "nothing to sign") {
			t.Errorf("%s: got %v, want it refused", what, err)
		}
	}
	d.StandingOrder = ""
	if _, err := signedop.Seal(d); err == nil {
		t.Error("a token was taken for the person who asks for an order that people sign")
	}
}

func TestGuestIdentities(t *testing.T) {
	vm := op.Observed{
		Type: op.QEMU, VMID: 105, Name: "web-3", SMBIOSUUID: "5c6f0a1e-7b2d-4c3f-8a4e-9d0b1c2f3a5e", MACs: []string{"BC:24:11:0A:1B:2C"},
	}
	ct := op.Observed{Type: op.LXC, VMID: 105, Name: "web-3", MACs: []string{"BC:24:11:0A:1B:2D", "BC:24:11:0A:1B:2C"}}
	with := func(seen op.Observed, change func(*op.Observed)) op.Observed { change(&seen); return seen }
	for _, c := range []struct {
		name        string
		made, later op.Observed
		same        bool
	}{
		{"a machine with another name and card", vm, with(vm, func(o *op.Observed) { o.Name, o.MACs = "old", nil }), true},
		{
			"another machine under the number", vm,
			with(vm, func(o *op.Observed) { o.SMBIOSUUID = "00000000-0000-4000-8000-000000000001" }), false,
		},
		{"the same UUID under another number", vm, with(vm, func(o *op.Observed) { o.VMID++ }), false},
		{"a container in place of a machine", vm, ct, false},
		{"a container's cards in another order", ct, with(ct, func(o *op.Observed) { o.MACs = []string{o.MACs[1], o.MACs[0]} }), true},
		{"another container of the name", ct, with(ct, func(o *op.Observed) { o.MACs = []string{"BC:24:11:00:00:01"} }), false},
	} {
		made, err := signedop.IdentityOf(c.made)
		if err != nil {
			t.Fatal(err)
		}
		later, err := signedop.IdentityOf(c.later)
		if err != nil {
			t.Fatal(err)
		}
		if made.Same(later) != c.same {
			t.Errorf("%s: same %t, want %t", c.name, !c.same, c.same)
		}
	}
	for name, seen := range map[string]op.Observed{
		"a machine without UUID":       with(vm, func(o *op.Observed) { o.SMBIOSUUID = "" }),
		"a container without any card": with(ct, func(o *op.Observed) { o.MACs = nil }),
		"nothing":                      {},
	} {
		if id, err := signedop.IdentityOf(seen); err == nil {
			t.Errorf("%s has the identity %+v, want none", name, id)
		}
	}
}

func TestStandingOrderListsKeptGuestsByIdentity(t *testing.T) {
	s := standingOrder()
	s.Kept, s.SignedAt = s.Guests, s.NotBefore
	raw, err := signedop.SealStandingOrder(s)
	if err != nil {
		t.Fatal(err)
	}
	u, err := signedop.ParseStandingOrder(raw)
	if err != nil {
		t.Fatal(err)
	}
	if got := u.Unverified(); len(got.Kept) != 2 || !got.Kept[1].Same(s.Kept[1]) || !got.SignedAt.Equal(s.SignedAt) {
		t.Errorf("got %+v at %s", got.Kept, got.SignedAt)
	}
	for field, kept := range map[string][]signedop.GuestIdentity{
		"kept":         {},
		"kept[0]":      {{Type: op.QEMU, VMID: 105}},
		"kept[1].vmid": {s.Guests[0], s.Guests[0]},
	} {
		s.Kept = kept
		if bad, ok := errors.AsType[*signedop.MalformedError](s.Check()); !ok || bad.Field != field {
			t.Errorf("got %v, want an error about %s", bad, field)
		}
	}
}
