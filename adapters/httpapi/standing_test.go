package httpapi_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
)

// A fakeStanding returns the answer it holds, and records its calls.
type fakeStanding struct {
	answer standing.Shown
	freeze standing.Freeze
	err    error

	calls []string
}

func (d *fakeStanding) called(what ...string) (standing.Shown, error) {
	d.calls = append(d.calls, strings.Join(what, " "))
	return d.answer, d.err
}

func (d *fakeStanding) Add(_ context.Context, by, _ string, envelope []byte) (standing.Shown, error) {
	return d.called("add", by, string(envelope))
}

func (d *fakeStanding) Get(_ context.Context, order op.Nonce) (standing.Shown, error) {
	return d.called("get", order.Short())
}

func (d *fakeStanding) List(context.Context) ([]standing.Shown, standing.Freeze, error) {
	s, err := d.called("list")
	return []standing.Shown{s}, d.freeze, err
}

func (d *fakeStanding) ListRecent(context.Context) ([]standing.Shown, int, standing.Freeze, error) {
	s, err := d.called("list recent")
	return []standing.Shown{s}, 0, d.freeze, err
}

func (*fakeStanding) StoppedByKeep(context.Context, int) ([]signedop.StandingOrder, error) {
	return nil, nil
}

func (*fakeStanding) SuspendedByKeep(context.Context, op.Target) ([]signedop.StandingOrder, error) {
	return nil, nil
}

func (*fakeStanding) RemoverOf(context.Context, int) (standing.Remover, error) {
	return standing.Remover{}, nil
}

func (d *fakeStanding) Void(_ context.Context, by string, order op.Nonce, reason string) (standing.Shown, error) {
	return d.called("void", by, order.Short(), reason)
}

func (d *fakeStanding) Freeze(_ context.Context, by, reason string) (standing.Freeze, error) {
	_, err := d.called("freeze", by, reason)
	return d.freeze, err
}

func (d *fakeStanding) Unfreeze(_ context.Context, by string, envelope []byte) (standing.Freeze, error) {
	_, err := d.called("end", by, string(envelope))
	return d.freeze, err
}

func shownStanding() standing.Shown {
	return standing.Shown{
		Nonce: nonce, State: standing.StateActive, Envelope: []byte("{}"),
		Signers: []op.Signer{{Person: "alice", Key: "SHA256:x"}}, AddedAt: since, AddedBy: "laptop",
		Order: signedop.StandingOrder{
			Client: "terraform", Classes: []op.Class{op.GuestDestroy}, Role: "operator",
			RequestedBy: "bob", Reason: "CI", NotBefore: since, ExpiresAt: since.Add(time.Hour),
		},
		Used: 3, LastUsed: since, Limits: []standing.LimitLeft{{Limit: signedop.Limit{Ops: 10, Per: "1h"}, Left: 7}},
	}
}

func TestStandingOrdersOverHTTP(t *testing.T) {
	const one = "/v1/standing/" + string(nonce)
	calls := map[string]struct {
		call

		scope route.Scope
		asked string
	}{
		"add":  {call{method: "POST", path: "/v1/standing", body: `{"envelope":"e30="}`}, route.ScopeSubmit, "add controller {}"},
		"get":  {get(one), route.ScopeRead, "get " + nonce.Short()},
		"list": {get("/v1/standing"), route.ScopeRead, "list"},
		"void": {
			call{method: "POST", path: one + "/void", body: `{"reason":"no"}`}, route.ScopeVoid, "void controller " + nonce.Short() + " no",
		},
		"freeze": {
			call{method: "POST", path: "/v1/freeze", body: `{"reason":"an incident"}`}, route.ScopeVoid, "freeze controller an incident",
		},
		"end": {call{method: "POST", path: "/v1/freeze/end", body: `{"envelope":"e30="}`}, route.ScopeSubmit, "end controller {}"},
	}
	for _, has := range route.Scopes() {
		s := newSite(t, withToken(has))
		s.standing.answer, s.standing.freeze = shownStanding(), standing.Freeze{
			Frozen: true, Number: 2, By: "desk", Reason: "no", At: since,
		}
		for name, c := range calls {
			s.standing.calls = nil
			c.header = map[string]string{"Authorization": "Bearer " + token}
			w := s.do(c.call)
			if allowed := has == c.scope; (w.Code == 200) != allowed || slices.Equal(s.standing.calls, []string{c.asked}) != allowed {
				t.Errorf("%s with scope %s: got %d %s, and the desk was asked for %q; want it let in: %t",
					name, has, w.Code, w.Body, s.standing.calls, allowed)
			}
		}
	}
	s := newSite(t)
	s.standing.answer = shownStanding()
	got := decode[requests.StandingOrder](t, s.do(get(one)))
	if got.Client != "terraform" || got.Limits[0].Left != 7 || got.SignedBy[0] != "alice" || string(got.Envelope) != "{}" {
		t.Errorf("got %+v", got)
	}
	list := decode[requests.StandingList](t, s.do(get("/v1/standing")))
	if list.Freeze.Frozen || len(list.StandingOrders) != 1 || list.StandingOrders[0].Envelope != nil {
		t.Errorf("got %+v", list)
	}
	for _, c := range []struct {
		call string
		err  error
		want int
	}{
		{"get", standing.ErrNotFound, 404},
		{"add", &standing.RefusedError{Reason: "quorum-not-met", Why: "one more"}, 403},
		{"add", &standing.RefusedError{Reason: "malformed", Why: "no"}, 422},
		{"add", &standing.RefusedError{Reason: standing.ReasonVoided, Why: "taken back"}, 409},
		{"end", &standing.RefusedError{Reason: standing.ReasonNotFrozen, Why: "another"}, 409},
		{"void", &standing.UnavailableError{Why: "the ledger is away"}, 503},
		{"freeze", &standing.UnavailableError{Why: "the ledger is away"}, 503},
		{"list", &standing.UnavailableError{Why: "the ledger is away"}, 503},
	} {
		s.standing.err = c.err
		if w := s.do(calls[c.call].call); w.Code != c.want {
			t.Errorf("%s: %v: got %d, want %d", c.call, c.err, w.Code, c.want)
		}
	}
}

func TestProblemsSayWhyARetryDoesNotHelp(t *testing.T) {
	s := newSite(t)
	for _, err := range []*standing.UnavailableError{{}, {Halted: true}, {Damaged: true}} {
		err.Why = "the ledger is away"
		s.desk.err, s.standing.err = err, err
		for _, c := range []call{requestCalls()["withdraw"], get("/v1/standing")} {
			if p := problemOf(t, s.do(c)); p.Halted != err.Halted || p.Damaged != err.Damaged {
				t.Errorf("%s: got %#v for %#v", c.path, p, err)
			}
		}
	}
}
