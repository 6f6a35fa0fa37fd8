package httpapi_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop/passkeytest"
)

// What the page needs to sign with a passkey, and to say whose signature is still missing.
func TestPolicyListsRolesAndKeys(t *testing.T) {
	var lines []string
	for range 3 {
		p, err := passkeytest.New("writ.example.org", "https://writ.example.org")
		if err != nil {
			t.Fatal(err)
		}
		lines = append(lines, strings.TrimSpace(p.Line()))
	}
	bare := func(line string) string { return strings.Join(strings.Fields(line)[:2], " ") }
	hourAgo := time.Now().Add(-time.Hour).UTC().Truncate(time.Second).Format(time.RFC3339)
	s := newSite(t, withToken(route.ScopeSubmit))
	s.policy = gate.PolicyDocument{
		Version: 1,
		People: map[string]gate.Person{
			"alice": {Keys: []gate.Key{{Key: bare(lines[0]) + " alice credential:AQID_-4", Format: "webauthn"}}},
			"bob": {Keys: []gate.Key{
				{Key: bare(lines[1]), Format: "webauthn", Origins: []string{"https://writ.example.org:7420"}, RevokedAt: hourAgo},
				{Key: bare(lines[2]), Format: "webauthn", Comment: "credential:BBBB", NotBefore: hourAgo},
			}},
		},
		Roles: map[string]gate.Role{"operator": {
			Holders: []string{"alice", "bob"}, Quorum: 2, MaxLifetime: "24h", FIDO: gate.FIDO{PIN: true},
			Allow: []gate.Rule{{Classes: []op.Class{op.GuestDestroy}, On: gate.On{VMIDs: []string{"100-199"}}}},
		}},
	}
	ask := call{method: "GET", path: "/v1/policy", header: map[string]string{"Authorization": "Bearer " + token}}
	w := s.do(ask)
	wantStatus(t, w, 200)
	got := decode[httpapi.PolicySummary](t, w)
	if got.Serial != 7 || len(got.Roles) != 1 || got.Roles[0].Quorum != 2 || !got.Roles[0].PIN || len(got.Keys) != 3 {
		t.Fatalf("got %+v", got)
	}
	for i, want := range []httpapi.PolicyKey{
		{Person: "alice", Key: bare(lines[0]), Counts: true, Origins: []string{"https://writ.example.org"}, Credential: "AQID_-4"},
		{Person: "bob", Key: bare(lines[1]), Counts: false, Origins: []string{"https://writ.example.org:7420"}},
		{Person: "bob", Key: bare(lines[2]), Counts: true, Origins: []string{"https://writ.example.org"}, Credential: "BBBB"},
	} {
		k := got.Keys[i]
		if k.Person != want.Person || k.Key != want.Key || k.Counts != want.Counts ||
			!slices.Equal(k.Origins, want.Origins) || k.Credential != want.Credential ||
			k.Format != "webauthn" || !strings.HasPrefix(k.Fingerprint, "SHA256:") {
			t.Errorf("key %d: got %+v, want %+v", i, k, want)
		}
	}
	// A caller who may only request ops can't list the approvers.
	newSite(t, withToken(route.ScopeRequest)).wantRefused(ask, 403, "scope-missing")
}
