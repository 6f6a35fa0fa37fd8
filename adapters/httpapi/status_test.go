package httpapi_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/appliedkeys"
	"github.com/writ-pve/writ/projections/viewtest"
)

func TestStatusShowsWhatCallerMaySee(t *testing.T) {
	list := func(c *httpapi.Config) {
		c.Attention = func(context.Context) []attention.Entry {
			return []attention.Entry{
				{Kind: attention.Host}, {Kind: attention.Token}, {Kind: attention.Stuck, Requesters: []string{"controller"}},
			}
		}
	}
	for scope, want := range map[route.Scope]string{
		route.ScopeRead: "false [host token stuck]", route.ScopeRequest: "true [host stuck]", route.ScopeAgent: "true [host]",
	} {
		s := newSite(t, withToken(scope), list)
		got := decode[httpapi.ServiceStatus](t,
			s.do(call{method: "GET", path: "/v1/status", header: map[string]string{"Authorization": "Bearer " + token}}))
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

// A silentLedger is down, and its views haven't noticed.
type silentLedger struct{ route.Ledger }

func (silentLedger) Head(context.Context, eventstore.StreamID) (eventstore.Recorded, error) {
	return eventstore.Recorded{}, errors.New("connection refused")
}

type emptyDesk struct{ requests.Desk }

func (emptyDesk) List(context.Context, request.Caller, request.Query) (request.Page, error) {
	return request.Page{}, nil
}

func TestRequestsAreNotEmptyButUnknownWithoutLedger(t *testing.T) {
	s := newSite(t, func(c *httpapi.Config) { c.Ledger, c.Requests = silentLedger{c.Ledger}, emptyDesk{c.Requests} })
	wantStatus(t, s.do(get("/v1/requests?state=open")), 503)
}

// oneKey lists one spent nonce.
type oneKey struct{}

func (oneKey) List(context.Context, string, eventstore.Position, int) (appliedkeys.Page, error) {
	spent := appliedkeys.Entry{Nonce: viewtest.Nonce(1), State: op.StateSucceeded}
	return appliedkeys.Page{Entries: []appliedkeys.Entry{spent}, Lag: projections.Lag{CaughtUp: true}}, nil
}

// A slowDesk takes a minute to read a status.
type slowDesk struct{ requests.Desk }

func (slowDesk) Status(ctx context.Context, _ request.Caller, n op.Nonce) (request.Status, error) {
	clocktest.Pass(time.Minute)
	return request.Status{Nonce: n, Phase: request.PhaseEnded}, ctx.Err()
}

// An auditor's answer must not depend on the speed of the machine.
func TestListsOfReplayedLedgerWaitForEveryStatus(t *testing.T) {
	for _, replayed := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite(t, func(c *httpapi.Config) {
				c.Ops.Applied, c.Requests, c.Ops.Replayed = oneKey{}, slowDesk{c.Requests}, replayed
			})
			body := s.do(get("/v1/applied")).Body.String()
			if strings.Contains(body, route.LacksStatus) == replayed || strings.Contains(body, `"incomplete":true`) == replayed {
				t.Errorf("replayed %t: got %s", replayed, body)
			}
		})
	}
}
