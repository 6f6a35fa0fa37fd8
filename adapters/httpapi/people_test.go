package httpapi_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/gate"
)

func TestPeopleListSaysWhenUsesAreUnknown(t *testing.T) {
	s := newSite(t)
	s.policy = gate.PolicyDocument{Version: 1}
	for _, s.away = range []error{nil, errors.New("the ledger is away")} {
		got := decode[httpapi.PeopleList](t, s.do(call{method: "GET", path: "/v1/people"}))
		if got.UsesKnown != (s.away == nil) {
			t.Errorf("after %v: got %+v", s.away, got)
		}
	}
}

func TestNoTokenReloadsThePolicy(t *testing.T) {
	s := newSite(t, withToken(route.Scopes()...))
	s.wantRefused(call{
		method: "POST", path: "/v1/policy/reload", body: `{"policy_sha256":"` + strings.Repeat("0", 64) + `"}`,
		header: map[string]string{"Authorization": "Bearer " + token},
	}, http.StatusForbidden, route.ScopeMissing)
}

func TestPasskeySignInNeedsOwnPage(t *testing.T) {
	s := newSite(t, withLink(0, route.ScopeRead))
	made := decode[httpapi.SignInChallenge](t, s.do(call{method: "GET", path: "/v1/session/challenge"}))
	from := func(origin string) call {
		body := `{"challenge":"` + made.Challenge + `","credential":"abc","signature":"AAAA"}`
		return call{method: "POST", path: "/v1/session/passkey", body: body, header: map[string]string{"Origin": origin}}
	}
	s.wantRefused(from("https://other.example.org"), http.StatusForbidden, route.WrongOrigin)
	s.wantRefused(from(ownPage), http.StatusUnauthorized, route.Unauthorized)
}
