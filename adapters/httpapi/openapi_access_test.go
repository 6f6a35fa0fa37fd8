package httpapi_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/op"
)

// The service requires exactly the authentication and scopes that the document states.
func TestOpenAPISecurityMatchesService(t *testing.T) {
	s := newSite(t, withToken(route.ScopeRead), func(c *httpapi.Config) {
		c.Record.Backup = func(context.Context, string) (record.BackupMade, error) { return record.BackupMade{}, nil }
	})
	var doc struct {
		Paths map[string]map[string]struct {
			Security []map[string][]string
			Scopes   []route.Scope `json:"x-scopes"`
		}
	}
	if err := json.Unmarshal(servedDocument(t, s.api), &doc); err != nil {
		t.Fatal(err)
	}
	gone, hangUp := context.WithCancel(t.Context())
	hangUp() // authorized calls need no response
	refusal := func(method, path, token string, scopes ...route.Scope) string {
		t.Helper()
		err := s.api.SetTokens([]route.Token{{Name: "controller", SHA256: op.DigestOf([]byte("its token")), Scopes: scopes}})
		if err != nil {
			t.Fatal(err)
		}
		r := httptest.NewRequestWithContext(gone, strings.ToUpper(method), strings.ReplaceAll(path, "{nonce}", string(nonce)), nil)
		if token != "" {
			r.Header.Set("Authorization", "Bearer "+token)
		}
		w := httptest.NewRecorder()
		func() {
			defer func() {
				if why := recover(); why != nil && why != http.ErrAbortHandler { //nolint:errorlint // the value is passed to panic unwrapped
					panic(why)
				}
			}()
			s.api.Handler().ServeHTTP(w, r)
		}()
		var p route.Problem
		_ = json.Unmarshal(w.Body.Bytes(), &p) // authorized calls may return something else
		return p.Reason
	}
	secured := 0
	for path, methods := range doc.Paths {
		for method, o := range methods {
			open := slices.ContainsFunc(o.Security, func(way map[string][]string) bool { return len(way) == 0 })
			// Signing in takes a link instead of a token.
			signsIn := method == "post" && path == "/v1/session"
			if got := refusal(method, path, "", route.ScopeRead); ((got == "unauthorized") == open && !signsIn) ||
				open != (len(o.Scopes) == 0) {
				t.Errorf("%s %s: without a token %q; the document says %v, scopes %v", method, path, got, o.Security, o.Scopes)
			}
			if open {
				continue
			}
			secured++
			for _, scope := range route.Scopes() {
				if got := refusal(method, path, "its token", scope); (got == "scope-missing") == slices.Contains(o.Scopes, scope) {
					t.Errorf("%s %s: with the scope %s %q; the document says %v", method, path, scope, got, o.Scopes)
				}
			}
		}
	}
	if secured < 20 {
		t.Errorf("%d operations need a token", secured)
	}
}
