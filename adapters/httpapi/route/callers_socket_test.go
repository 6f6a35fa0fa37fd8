package route_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
)

func TestSocketRequestsNameAPerson(t *testing.T) {
	people := func(context.Context) ([]string, error) { return []string{"Anna", "Ben", "ben", "carol"}, nil }
	a, err := route.NewAuthenticator(route.AuthConfig{People: people}, "3f9c2ab41d6e4a70", slog.New(slog.DiscardHandler), time.Now)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ header, value, want string }{
		{route.UserHeader, "Anna", "Anna"},
		{route.UserHeader, "Ben", "Ben"},
		{route.UserHeader, "ben", "ben"},
		{route.UserHeader, "Carol", "carol"},
		{route.UserHeader, "root", ""},
		{route.PersonHeader, "local", ""},
		{"Authorization", "Bearer none", ""}, // this service has no tokens, so the token is ignored
	} {
		r := httptest.NewRequestWithContext(route.OnSocket(t.Context()), http.MethodPost, "http://localhost/v1/requests", nil)
		r.Header.Set(c.header, c.value)
		caller, p := a.Authorize(r, route.ScopeRequest)
		if p == nil {
			p = caller.CheckRequester()
		}
		if caller.Owner != c.want || (p != nil) != (c.want == "") {
			t.Errorf("%s: %s: got %q and the refusal %v, want %q", c.header, c.value, caller.Owner, p, c.want)
		}
	}
}
