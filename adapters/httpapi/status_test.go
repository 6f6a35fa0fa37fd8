package httpapi_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/attention"
)

func TestStatusShowsWhatCallerMaySee(t *testing.T) {
	list := func(c *httpapi.Config) {
		c.Attention = func(context.Context) []attention.Entry {
			return []attention.Entry{{Kind: attention.Host}, {Kind: attention.Token}, {Kind: attention.Stuck, Requesters: []string{"controller"}}}
		}
	}
	for scope, want := range map[route.Scope]string{
		route.ScopeRead: "false [host token stuck]", route.ScopeRequest: "true [host stuck]", route.ScopeAgent: "true [host]",
	} {
		s := newSite(t, withToken(scope), list)
		got := decode[httpapi.ServiceStatus](t, s.do(call{method: "GET", path: "/v1/status", header: map[string]string{"Authorization": "Bearer " + token}}))
		var kinds []string
		for _, e := range got.Attention {
			kinds = append(kinds, e.Kind)
		}
		if got.OK || fmt.Sprint(got.Partial, kinds) != want {
			t.Errorf("%s: got %+v, want %s", scope, got, want)
		}
	}
}

func TestHangingLedgerDoesNotFailCheckOfHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, func(c *httpapi.Config) {
			c.Ready = []httpapi.Check{
				{Name: "ledger", Test: func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }},
				{Name: "host", Test: func(ctx context.Context) error { return ctx.Err() }},
			}
		})
		if failed := s.api.Checks(t.Context()); !failed["ledger"] || failed["host"] {
			t.Errorf("got %v, want only the ledger to fail", failed)
		}
	})
}
