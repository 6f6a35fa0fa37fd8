package gate_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/signedop/passkeytest"
)

const page = "https://writ.example.org:7420"

// passkeys returns a policy in which alice and bob have a passkey each beside their other
// keys, and two people must sign, one of them off the web.
func passkeys(t *testing.T) (doc gate.PolicyDocument, ofAlice, ofBob signedop.Signer) {
	t.Helper()
	doc = document()
	enrol := func(person string) signedop.Signer {
		p, err := passkeytest.New("writ.example.org", page)
		if err != nil {
			t.Fatal(err)
		}
		k := key(p)
		k.Origins = []string{page}
		doc.People[person] = gate.Person{Keys: append(doc.People[person].Keys, k)}
		return p
	}
	ofAlice, ofBob = enrol("alice"), enrol("bob")
	operator := doc.Roles["operator"]
	operator.OffWeb = 1
	doc.Roles["operator"] = operator
	return doc, ofAlice, ofBob
}

func TestOffWebQuorum(t *testing.T) {
	doc, ofAlice, ofBob := passkeys(t)
	for name, x := range map[string]struct {
		signers []signedop.Signer
		want    gate.Reason
	}{
		"two passkeys":                       {[]signedop.Signer{ofAlice, ofBob}, gate.QuorumNotMet},
		"a passkey and a key":                {[]signedop.Signer{ofAlice, bob}, gate.Signed},
		"two keys":                           {[]signedop.Signer{alice, bob}, gate.Signed},
		"two passkeys, and a key of alice's": {[]signedop.Signer{ofAlice, ofBob, alice}, gate.Signed},
		"two passkeys, and a revoked key":    {[]signedop.Signer{ofAlice, ofBob, dave}, gate.QuorumNotMet},
		"two passkeys, and a stranger's key": {[]signedop.Signer{ofAlice, ofBob, frank}, gate.QuorumNotMet},
	} {
		r := allowed()
		r.policy, r.signers = doc, x.signers
		d := r.decide()
		if d.Reason != x.want {
			t.Errorf("%s: got %s (%s), want %s", name, d.Reason, d.Detail, x.want)
		}
		if x.want != gate.Signed && !strings.Contains(d.Detail, "off the web") {
			t.Errorf("%s: got %q, want it to say what is missing", name, d.Detail)
		}
	}
}

// Other pages of the host's domain can use the same credential.
func TestPasskeyOrigins(t *testing.T) {
	doc, ofAlice, _ := passkeys(t)
	for _, k := range doc.People["alice"].Keys {
		if k.Format == signedop.WebAuthn.String() {
			k.Origins[0] = "https://other.writ.example.org"
		}
	}
	r := allowed()
	r.policy, r.signers = doc, []signedop.Signer{ofAlice, bob}
	if d := r.decide(); d.Reason == gate.Signed || !strings.Contains(d.Detail, page) {
		t.Errorf("got %s (%s), want it refused with the page's name", d.Reason, d.Detail)
	}
}

func TestPasskeysInAPolicy(t *testing.T) {
	for name, x := range map[string]struct {
		spoil func(*gate.PolicyDocument)
		want  string
	}{
		"origins of another key": {
			func(d *gate.PolicyDocument) { d.People["frank"].Keys[0].Origins = []string{page} }, "people.frank.keys[0].origins: ",
		},
		"another site": {func(d *gate.PolicyDocument) {
			d.People["bob"].Keys[1].Origins = []string{"https://example.org"}
		}, "people.bob.keys[1].origins: "},
		"more than the quorum": {func(d *gate.PolicyDocument) {
			r := d.Roles["operator"]
			r.OffWeb = 3
			d.Roles["operator"] = r
		}, "roles.operator.off_web: 3 is not from 0 to the quorum, 2"},
		"no holder can": {func(d *gate.PolicyDocument) {
			for _, p := range []string{"alice", "bob"} {
				keys := d.People[p].Keys
				d.People[p] = gate.Person{Keys: keys[len(keys)-1:]}
			}
			r := d.Roles["stopper"]
			r.OffWeb = 1
			d.Roles["stopper"] = r
		}, "roles.stopper.off_web: 1 must sign off the web, but none"},
		"no origins at all": {
			func(d *gate.PolicyDocument) { d.People["bob"].Keys[1].Origins = []string{} }, "people.bob.keys[1].origins: given but empty",
		},
		// The touch by a passkey, and off the web a key without one: neither signature has both.
		"no holder can prove a touch off the web": {func(d *gate.PolicyDocument) {
			d.Roles["touched"] = gate.Role{
				Holders: []string{"alice", "bob"}, Quorum: 2, MaxLifetime: "1h", OffWeb: 1,
				FIDO: gate.FIDO{Touch: true}, Allow: d.Roles["touched"].Allow,
			}
		}, "roles.touched.off_web: 1 must sign off the web, but none"},
	} {
		doc, _, _ := passkeys(t)
		if _, err := gate.Compile(doc, 1); err != nil {
			t.Fatal(err)
		}
		x.spoil(&doc)
		if _, err := gate.Compile(doc, 1); err == nil || !strings.Contains(err.Error(), x.want) {
			t.Errorf("%s: got %v, want %q", name, err, x.want)
		}
	}
}

// The only holder who can sign off the web can't approve their own request.
func TestRequesterDoesNotCountOffTheWeb(t *testing.T) {
	doc, _, _ := passkeys(t)
	doc.People["bob"] = gate.Person{Keys: doc.People["bob"].Keys[1:]} // the passkey
	erin := doc.People["erin"].Keys[0]
	third, err := passkeytest.New("writ.example.org", page)
	if err != nil {
		t.Fatal(err)
	}
	erin.Key, erin.Format, erin.Origins = third.Line(), "webauthn", []string{page}
	doc.People["erin"] = gate.Person{Keys: []gate.Key{erin}}
	two := gate.Role{Holders: []string{"alice", "bob", "erin"}, Quorum: 2, OffWeb: 1, MaxLifetime: "1h", Allow: doc.Roles["solo"].Allow}
	three := two
	three.Holders, three.Quorum = []string{"alice", "bob", "carol", "frank"}, 3
	doc.Roles = map[string]gate.Role{"two": two, "three": three}
	p := must(gate.Compile(doc, serial))
	w := strings.Join(p.Warnings(), "\n")
	if !strings.Contains(w, "roles.two.off_web: every holder") || strings.Contains(w, "roles.three") {
		t.Errorf("got the warnings %q, want one of role two", w)
	}
	r := allowed()
	for requester, want := range map[string]string{"alice": "three", "bob": "two"} {
		if got, d := gate.RoleFor(p, r.site, r.intent, r.facts, "", requester, false); got.Role != want {
			t.Errorf("requested by %s: got role %q (%s), want %q", requester, got.Role, d.Detail, want)
		}
	}
}

// The record must show that the role's requirement was met.
func TestSignersShowWhoSignedOffTheWeb(t *testing.T) {
	doc, ofAlice, ofBob := passkeys(t)
	r := allowed()
	r.policy, r.signers = doc, []signedop.Signer{ofAlice, ofBob, alice}
	d := r.decide()
	if !d.Allowed() || len(d.Signers) != 2 || d.Signers[0].Key != alice.Key().Fingerprint || d.Signers[1].Key != ofBob.Key().Fingerprint {
		t.Errorf("got %s, signers %v, want alice with her key off the web, and bob", d.Reason, d.Signers)
	}
}

func TestShortages(t *testing.T) {
	for name, x := range map[string]struct {
		spoil func(*gate.PolicyDocument)
		want  string // empty if each role can be met
	}{
		"none": {func(*gate.PolicyDocument) {}, ""},
		"off the web all are revoked": {func(d *gate.PolicyDocument) {
			for _, p := range []string{"alice", "bob", "carol"} {
				for i := range d.People[p].Keys {
					if k := &d.People[p].Keys[i]; k.Format != "webauthn" {
						k.RevokedAt = "2026-11-01T00:00:00Z"
					}
				}
			}
		}, "role operator: 1 must sign off the web, but none"},
		"but two are revoked": {func(d *gate.PolicyDocument) {
			for _, p := range []string{"alice", "bob", "carol"} {
				for i := range d.People[p].Keys {
					if k := &d.People[p].Keys[i]; p != "bob" || k.Format != "webauthn" {
						k.RevokedAt = "2026-11-01T00:00:00Z"
					}
				}
			}
		}, "role operator requires 2 people, but only 1"},
	} {
		doc, _, _ := passkeys(t)
		doc.Roles = map[string]gate.Role{"operator": doc.Roles["operator"]}
		x.spoil(&doc)
		got := must(gate.Compile(doc, serial)).Shortages(now)
		if (len(got) > 0) != (x.want != "") || (x.want != "" && !strings.HasPrefix(got[0], x.want)) {
			t.Errorf("%s: got %q, want %q", name, got, x.want)
		}
	}
}

// Recorded policies must stay readable, and policies without passkeys keep their old bytes.
func TestPasskeysOnRecord(t *testing.T) {
	before := must(op.Marshal(document()))
	if strings.Contains(string(before), "origins") || strings.Contains(string(before), "off_web") {
		t.Errorf("a policy without passkeys is recorded with their members: %s", before)
	}
	doc, ofAlice, ofBob := passkeys(t)
	var again gate.PolicyDocument
	if err := op.Unmarshal(must(op.Marshal(doc)), &again); err != nil {
		t.Fatal(err)
	}
	for _, signers := range [][]signedop.Signer{{ofAlice, ofBob}, {ofAlice, bob}, {ofAlice, ofBob, alice}} {
		first, later := allowed(), allowed()
		first.policy, first.signers = doc, signers
		raw := first.raw()
		later.policy, later.mangle = again, func([]byte) []byte { return raw }
		if a, b := first.decide(), later.decide(); a.Reason != b.Reason || a.Detail != b.Detail {
			t.Errorf("decided %s (%s), and later %s (%s)", a.Reason, a.Detail, b.Reason, b.Detail)
		}
	}
}

// Resolutions need the same signatures off the web as writs.
func TestResolutionsOffTheWeb(t *testing.T) {
	doc, ofAlice, ofBob := passkeys(t)
	resolver := resolverPolicy().Roles["resolver"]
	resolver.OffWeb = 1
	doc.Roles["resolver"] = resolver
	p := must(gate.Compile(doc, serial))
	for name, x := range map[string]struct {
		signers []signedop.Signer
		want    bool
	}{
		"two passkeys":         {[]signedop.Signer{ofAlice, ofBob}, false},
		"a passkey and a key":  {[]signedop.Signer{ofAlice, bob}, true},
		"and a key of alice's": {[]signedop.Signer{ofAlice, ofBob, alice}, true},
	} {
		s := settled()
		s.policy, s.signers = doc, x.signers
		if d := s.decide(); d.Allowed() != x.want {
			t.Errorf("%s: allowed %t (%s: %s), want %t", name, d.Allowed(), d.Reason, d.Detail, x.want)
		}
		if a := gate.CountResolutionApprovals(now, p, must(signedop.ParseResolution(s.raw()))); a.Enough != x.want {
			t.Errorf("%s: counted as enough %t (%+v), want %t", name, a.Enough, a, x.want)
		}
	}
}
