package httpapi_test

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/signedop/passkeytest"
)

// The service keeps a new passkey for the people who maintain the policy, and never adds it.
func TestNewPasskeysAreShownAndNeverAdded(t *testing.T) {
	const page = "http://localhost:7420"
	policy, reloads := gate.PolicyDocument{Version: 1, People: map[string]gate.Person{}, Roles: map[string]gate.Role{}}, 0
	s := newSite(t, func(c *httpapi.Config) {
		c.Passkeys.Reload = func(_ context.Context, file op.Digest) (*gate.Policy, error) {
			if file != op.DigestOf([]byte("the file")) {
				return nil, errors.New("another file")
			}
			reloads++
			return gate.Compile(policy, 1)
		}
	})
	var body []byte // the last one sent
	add := func(namespace string) (requests.NewPasskey, int) {
		t.Helper()
		p, err := passkeytest.New("localhost", page)
		if err != nil {
			t.Fatal(err)
		}
		signature, err := p.SignAs(namespace, []byte(signedop.NewPasskeyMessage))
		if err != nil {
			t.Fatal(err)
		}
		body, err = json.Marshal(map[string]any{
			"person": "carol", "key": p.Line(), "credential": "abc_-", "origin": page, "signature": signature,
		})
		if err != nil {
			t.Fatal(err)
		}
		w := s.do(call{method: http.MethodPost, path: "/v1/passkeys", body: string(body)})
		var made requests.NewPasskey
		if w.Code == http.StatusOK {
			if err := json.Unmarshal(w.Body.Bytes(), &made); err != nil {
				t.Fatal(err)
			}
		}
		return made, w.Code
	}
	if _, status := add(signedop.SSHNamespace); status != http.StatusUnprocessableEntity {
		t.Errorf("signed in the namespace of orders: got %d", status)
	}
	first, _ := add(signedop.NewPasskeySSHNamespace)
	again := decode[requests.NewPasskey](t, s.do(call{method: http.MethodPost, path: "/v1/passkeys", body: string(body)}))
	if again.Number != first.Number {
		t.Errorf("sent again, the passkey has the number %s, want %s", again.Number, first.Number)
	}
	// The number is random: another service returns a different one for the same passkey.
	other := decode[requests.NewPasskey](t, newSite(t).do(call{method: http.MethodPost, path: "/v1/passkeys", body: string(body)}))
	if other.Number == first.Number || len(other.Number) != 9 {
		t.Errorf("two services gave the numbers %s and %s", first.Number, other.Number)
	}
	confirm := func(file string) int {
		return s.do(call{
			method: http.MethodPost, path: "/v1/passkeys/carol/" + first.Number + "/confirm",
			body: `{"policy_sha256":"` + op.DigestOf([]byte(file)).String() + `"}`,
		}).Code
	}
	path := "/v1/passkeys/carol/" + first.Number
	if w := s.do(call{method: http.MethodGet, path: strings.ReplaceAll(path, "-", "")}); w.Code != http.StatusOK ||
		!strings.Contains(w.Body.String(), first.Key) {
		t.Errorf("by its number: %d %s", w.Code, w.Body)
	}
	if status := confirm("a file that is being edited"); status != http.StatusConflict || reloads != 0 {
		t.Errorf("confirmed with another file: %d, after %d reloads", status, reloads)
	}
	if status := confirm("the file"); status != http.StatusConflict || reloads != 1 {
		t.Errorf("confirmed without being in the policy: %d, after %d reloads", status, reloads)
	}
	policy.People["carol"] = gate.Person{Keys: []gate.Key{{Key: first.Key, Format: "webauthn", Origins: []string{page}}}}
	if status := confirm("the file"); status != http.StatusOK {
		t.Errorf("confirmed: %d", status)
	}
	if w := s.do(call{method: http.MethodGet, path: path}); w.Code != http.StatusNotFound {
		t.Errorf("a confirmed passkey is still waiting: %d", w.Code)
	}

	// Otherwise a caller could make passkeys until one has a number that carol has read aloud.
	second, _ := add(signedop.NewPasskeySSHNamespace)
	for range 9 {
		if _, status := add(signedop.NewPasskeySSHNamespace); status != http.StatusOK {
			t.Fatalf("one of ten passkeys: %d", status)
		}
	}
	if _, status := add(signedop.NewPasskeySSHNamespace); status != http.StatusTooManyRequests {
		t.Errorf("an eleventh passkey of one person: %d", status)
	}
	if w := s.do(call{method: http.MethodGet, path: "/v1/passkeys/carol/" + second.Number}); w.Code != http.StatusOK {
		t.Errorf("later passkeys have pushed out an earlier one: %d", w.Code)
	}
}

func TestNewPasskeysAreOnlyShownHereWithoutToken(t *testing.T) {
	s := newSite(t, withToken(route.ScopeSubmit))
	for _, c := range []struct {
		from, token, proxy string
		want               int
	}{
		{"192.0.2.1:5000", "", "", http.StatusUnauthorized},
		{"192.0.2.1:5000", token, "", http.StatusNotFound},
		{"127.0.0.1:5000", "", "", http.StatusNotFound},
		{"[::1]:5000", "", "", http.StatusNotFound},
		{"192.0.2.9:5000", "", "", http.StatusNotFound}, // the service's own address
		{"127.0.0.1:5000", "", "X-Forwarded-For", http.StatusUnauthorized},
		{"127.0.0.1:5000", "", "Forwarded", http.StatusUnauthorized},
		{"127.0.0.1:5000", token, "Via", http.StatusNotFound},
	} {
		r := newRequest(t, http.MethodGet, "/v1/passkeys/carol/4719-0362")
		r = r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, &net.TCPAddr{IP: net.IPv4(192, 0, 2, 9), Port: 7420}))
		r.RemoteAddr = c.from
		if c.proxy != "" {
			r.Header.Set(c.proxy, "for=192.0.2.1")
		}
		if c.token != "" {
			r.Header.Set("Authorization", "Bearer "+c.token)
		}
		if w := s.serve(r); w.Code != c.want {
			t.Errorf("from %s with token %q, proxy header %q: %d, want %d", c.from, c.token, c.proxy, w.Code, c.want)
		}
	}
}
