package gateway

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/gateway/call"
	"github.com/writ-pve/writ/domain/op"
)

// nodeLog is a transport that notes the node of each request, and fails.
type nodeLog []string

func (l *nodeLog) RoundTrip(r *http.Request) (*http.Response, error) {
	*l = append(*l, r.URL.Host)
	return nil, errors.New("no answer")
}

func TestAllRequestsOfCallGoToOneNode(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ method, path, want string }{
		{"PUT", "/nodes/pve1/config", "fallback-1"},
		{"GET", "/nodes/localhost/config", "fallback-1"},
		{"PUT", "/nodes/localhost/config", "usual"},
		{"PUT", "/nodes/localhost2/config", "fallback-1"},
		{"PUT", "/pools/nodes/localhost/x", "fallback-1"},
	} {
		var got nodeLog
		choices := 0
		front := func(context.Context) *url.URL {
			choices++
			return &url.URL{Scheme: "https", Host: fmt.Sprint("fallback-", choices)}
		}
		usual := &url.URL{Scheme: "https", Host: "usual"}
		relay := NewRelay(RelayConfig{Host: usual, Front: front, Transport: &got, Log: slog.New(slog.DiscardHandler)})
		callers := NewCallers(CallersConfig{Host: usual, Front: front, Transport: &got, Now: time.Now})

		r := httptest.NewRequestWithContext(t.Context(), c.method, apiRoot+c.path, nil)
		r.Header.Set("Authorization", "PVEAPIToken=tool@pve!ci=secret")
		r = relay.withNode(r, call.Call{Method: c.method, Path: c.path})

		_, _ = callers.Identify(r.Context(), r)
		relay.Pass(&discardedResponse{header: make(http.Header)}, r, nil)
		session, err := callers.SessionOf(r)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = session.Do(t.Context(), op.Request{Method: c.method, Path: c.path})

		if want := slices.Repeat([]string{c.want}, 3); !slices.Equal(got, want) {
			t.Errorf("%s %s: got %q, want %q", c.method, c.path, got, want)
		}
	}
}
