package httpapi_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/status"
	"github.com/writ-pve/writ/projections/viewtest"
)

// A fakeStatus returns the page it holds, and records the query.
type fakeStatus struct {
	page   status.Page
	counts status.Counts
	err    error
	asked  []status.Query

	rebuilt []string
}

func (f *fakeStatus) List(_ context.Context, q status.Query) (status.Page, error) {
	f.asked = append(f.asked, q)
	return f.page, f.err
}

func (f *fakeStatus) Count(_ context.Context, q status.Query) (status.Counts, error) {
	f.asked = append(f.asked, q)
	return f.counts, f.err
}

func (f *fakeStatus) Decisions(context.Context, status.Query) (status.DecisionPage, error) {
	return status.DecisionPage{}, nil
}

func (*fakeStatus) StoredLateCalls(context.Context) ([]outside.LateCall, error) { return nil, nil }

func (*fakeStatus) WithPrefix(context.Context, string) ([]op.Nonce, error) { return nil, nil }

func (f *fakeStatus) Lag() projections.Lag { return f.page.Lag }

// runStatus keeps a view of all ops until the test ends.
func runStatus(t *testing.T, store eventstore.Store) *status.Ops {
	t.Helper()
	view := projections.New(store, "memory", viewtest.NewMemory(), status.View{}, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- view.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		<-ended
	})
	return status.New(view)
}

func TestListReportsItsPosition(t *testing.T) {
	s := newSite(t)
	w := s.do(get("/v1/ops"))
	wantStatus(t, w, 200)
	if l := decode[ops.OpList](t, w); l.AsOf != "" || l.CaughtUp || l.Ops == nil || len(l.Ops) != 0 || l.Next != "" {
		t.Errorf("list %+v, want an empty one of the beginning", l)
	}
	s.status.page = status.Page{Lag: projections.Lag{Applied: eventstore.After(41), CaughtUp: true}, Ops: []status.Op{{
		Stream: eventstore.StreamID(nonce.Stream()), Nonce: nonce, State: status.TaskRunning,
		Outcome: status.Running, Last: op.StateTaskRunning, OpID: "0a1b", Attempt: 1,
		Began: since, Since: since, Class: op.GuestDestroy,
		Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}, UPID: "UPID:x",
		Signers: []string{"alice"},
	}, {
		Stream: "op-?", Began: since, State: status.Corrupt, Outcome: status.Unknown,
		Last: op.Absent, Corrupt: "revision 0: the stream's name holds no nonce",
	}}}
	w = s.do(get("/v1/ops"))
	wantStatus(t, w, 200)
	l := decode[ops.OpList](t, w)
	if l.AsOf != "3f9c2ab41d6e4a70:memory:41" || !l.CaughtUp || len(l.Ops) != 2 {
		t.Fatalf("list %+v, want two ops as of 3f9c2ab41d6e4a70:memory:41", l)
	}
	if o := l.Ops[0]; o.Nonce != string(nonce) || o.State != "task-running" || o.Class != "guest-destroy" ||
		o.Target.Guest.VMID != 105 || !o.Since.Equal(since) || o.Signers[0] != "alice" || o.Detail == "" {
		t.Errorf("op %+v", o)
	}
	if o := l.Ops[1]; o.Corrupt == "" || o.State != "absent" || o.Nonce != "" {
		t.Errorf("op %+v, want it corrupt", o)
	}
}

func TestListPassesFiltersToView(t *testing.T) {
	tests := []struct {
		name, query string
		want        status.Query
	}{
		{"nothing", "", status.Query{Limit: 100}},
		{
			"in flight", "?state=in-flight",
			status.Query{Limit: 100, States: []status.State{status.Started, status.Launching, status.TaskRunning}},
		},
		{
			"failed in any way, or corrupt", "?state=failed,corrupt",
			status.Query{Limit: 100, States: []status.State{status.Failed, status.FailedClean, status.Corrupt}},
		},
		{
			"names with spaces around them, as they are copied", "?node=pve1%20&signer=%20alice&op_id=0a1b%0a",
			status.Query{Limit: 100, Node: "pve1", Signer: "alice", OpID: "0a1b"},
		},
		{
			"all that can be asked",
			"?state=succeeded&class=guest-destroy&vmid=105&node=pve1&signer=alice@example.com@oidc&op_id=0a1b&outcome=done,blocked&person=carol&search=Shop&identity=AB-1&from=2026-11-23T09:00:00Z&until=2026-11-23T10:00:00.5Z&limit=7",
			status.Query{
				States: []status.State{status.Succeeded}, Class: op.GuestDestroy, VMID: 105,
				Node: "pve1", Signer: "alice@example.com@oidc", OpID: "0a1b", Limit: 7,
				Outcomes: []status.Outcome{status.Done, status.Blocked}, Person: "carol", Search: "Shop", Identity: "ab-1",
				From: since, Until: since.Add(time.Hour + 500*time.Millisecond),
			},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newSite(t)
			wantStatus(t, s.do(get("/v1/ops"+tt.query)), 200)
			if len(s.status.asked) != 1 || !reflect.DeepEqual(s.status.asked[0], tt.want) {
				t.Errorf("got %+v, want %+v", s.status.asked, tt.want)
			}
		})
	}
}

func TestCountsUseListFilters(t *testing.T) {
	s := newSite(t)
	s.status.counts = status.Counts{
		Groups: []status.Group{{Day: since, Class: op.GuestStop, Outcome: status.Done, Ops: 3}}, People: []string{"alice"}, Complete: true,
	}
	w := s.do(get("/v1/ops/counts?search=shop&from=2026-11-23T09:00:00Z"))
	wantStatus(t, w, 200)
	want := ops.OpCounts{
		Complete: true, Groups: []ops.OpGroup{{Day: since, Class: "guest-stop", Outcome: "done", Ops: 3}}, People: []string{"alice"},
	}
	if got := decode[ops.OpCounts](t, w); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if want := (status.Query{Search: "shop", From: since}); len(s.status.asked) != 1 || !reflect.DeepEqual(s.status.asked[0], want) {
		t.Errorf("the view was asked %+v, want %+v", s.status.asked, want)
	}
	wantStatus(t, s.do(get("/v1/ops/counts?limit=7")), 422)
	wantStatus(t, s.do(get("/v1/ops?from=2026-11-23T09:00:00Z&until=2026-11-16T09:00:00Z")), 200) // unlike the counts, for compatibility
}

func TestListRejectsInvalidQueries(t *testing.T) {
	shared := newSite(t)
	viewtest.NewStory(t, shared.store, nonce).Started()
	cursor := "v1-" + strings.Repeat("7f", 16)
	tests := []struct {
		name, query string
		status      int
		reason      string
	}{
		{"a state there is not", "?state=paused", 422, "bad-request"},
		{"no op was on record as absent", "?state=absent", 422, "bad-request"},
		{"a time that is none", "?from=recently", 422, "bad-request"},
		{"a limit beyond the bound", "?limit=501", 422, "bad-request"},
		{"no limit", "?limit=0", 422, "bad-request"},
		{"no guest", "?vmid=0", 422, "bad-request"},
		{"a filter there is not", "?tag=x", 422, "bad-request"},
		{"a class there is not", "?class=guest-removal", 422, "bad-request"},
		{"a signer that is too long", "?signer=" + strings.Repeat("a", 256), 422, "bad-request"},
		{"no cursor", "?cursor=x", 422, "bad-request"},
		{"a cursor of the ledger", "?cursor=3f9c2ab41d6e4a70:memory:1", 422, "bad-request"},
		{"half a cursor", "?cursor=3f9c2ab41d6e4a70:memory:ops-v1-00", 422, "bad-request"},
		{"a cursor of another ledger", "?cursor=0000000000000000:memory:ops-" + cursor, 412, "foreign-cursor"},
		{"a cursor of another store", "?cursor=3f9c2ab41d6e4a70:esdb:ops-" + cursor, 412, "foreign-cursor"},
		{"at least a page's cursor", "?at_least=3f9c2ab41d6e4a70:memory:ops-" + cursor, 422, "bad-request"},
		{"at least a place of another ledger", "?at_least=0000000000000000:memory:1", 412, "foreign-cursor"},
		{"at least a place beyond the end", "?at_least=3f9c2ab41d6e4a70:memory:999999", 412, "cursor-ahead"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := shared.in(t)
			w := s.do(get("/v1/ops" + tt.query))
			wantStatus(t, w, tt.status)
			if p := problemOf(t, w); p.Reason != tt.reason {
				t.Errorf("problem %+v, want reason %s", p, tt.reason)
			}
			if len(s.status.asked) != 0 {
				t.Errorf("the view was asked %+v", s.status.asked)
			}
		})
	}
	s := newSite(t)
	s.status.err = &status.ForeignCursorError{Have: 1, Want: 2}
	w := s.do(get("/v1/ops?cursor=3f9c2ab41d6e4a70:memory:ops-" + cursor))
	wantStatus(t, w, 412)
	if p := problemOf(t, w); p.Reason != "foreign-cursor" {
		t.Errorf("a cursor of another format: problem %+v, want reason foreign-cursor", p)
	}
}

func TestListResumesFromCursor(t *testing.T) {
	s := newSite(t)
	view := runStatus(t, s.store)
	s.cfg.Ops.Status = view
	api, err := httpapi.New(s.cfg)
	if err != nil {
		t.Fatal(err)
	}
	s.api = api
	var last eventstore.Recorded
	for n := range uint64(5) {
		last = viewtest.NewStory(t, s.store, viewtest.Nonce(n)).Voided()
	}
	if err := view.WaitFor(t.Context(), last.Position); err != nil {
		t.Fatal(err)
	}
	var got []string
	for path := "/v1/ops?limit=2"; ; {
		w := s.do(get(path))
		wantStatus(t, w, 200)
		l := decode[ops.OpList](t, w)
		for _, o := range l.Ops {
			got = append(got, o.Nonce)
		}
		if l.Next == "" {
			break
		}
		path = "/v1/ops?limit=2&cursor=" + url.QueryEscape(l.Next)
	}
	var want []string
	for n := uint64(5); n > 0; n-- {
		want = append(want, string(viewtest.Nonce(n-1)))
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAtLeastReadsCurrentListIfStoredOneIsOlder(t *testing.T) {
	s := newSite(t)
	began := viewtest.NewStory(t, s.store, nonce).Started()
	for i, applied := range []eventstore.Position{began.Position - 1, began.Position} {
		s.status.page.Lag.Applied = eventstore.After(applied)
		wantStatus(t, s.do(get("/v1/ops?at_least="+at(began.Position))), 200)
		if got := s.status.asked[i].Current; got != (i == 0) {
			t.Errorf("with the list at %d of %d: got Current %t", applied, began.Position, got)
		}
	}
}

func TestAtLeastFailsIfListCannotCatchUp(t *testing.T) {
	s := newSite(t)
	began := viewtest.NewStory(t, s.store, nonce).Started()
	for err, want := range map[error]string{
		&projections.BehindError{}: "view-behind", context.DeadlineExceeded: "view-behind", errors.New("disk on fire"): "unavailable",
	} {
		s.status.err = err
		w := s.do(get("/v1/ops?at_least=" + at(began.Position)))
		wantStatus(t, w, 503)
		if p := problemOf(t, w); p.Reason != want || w.Header().Get("Retry-After") == "" {
			t.Errorf("%v: got %+v, want %s with Retry-After", err, p, want)
		}
	}
}

// at returns the cursor after a position, for use in a query.
func at(p eventstore.Position) string {
	return url.QueryEscape(fmt.Sprintf("%s:memory:%d", ledgerID, p))
}

func TestListIsDisabledWithoutView(t *testing.T) {
	s := newSite(t, func(c *httpapi.Config) { c.Ops.Status = nil })
	s.doc = document(t, s.api)
	wantStatus(t, s.do(get("/v1/ops")), 405)
}

func TestRebuildView(t *testing.T) {
	tests := []struct {
		name, body string
		scope      route.Scope
		status     int
		view       string // built again
	}{
		{"the view of all ops", `{"view":"status"}`, route.ScopeBackup, 202, "status"},
		{"another one", `{"view":"attempts"}`, route.ScopeBackup, 202, "attempts"},
		{"a view that there is not", `{"view":"everything"}`, route.ScopeBackup, 422, ""},
		{"no view", `{}`, route.ScopeBackup, 422, ""},
		{"no body", "", route.ScopeBackup, 400, ""},
		{"a caller who may only read", `{"view":"status"}`, route.ScopeRead, 403, ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newSite(t, withToken(tt.scope))
			w := s.do(call{
				method: "POST", path: "/v1/store/rebuild-view", body: tt.body,
				header: map[string]string{"Authorization": "Bearer " + token},
			})
			wantStatus(t, w, tt.status)
			if got := strings.Join(s.status.rebuilt, " "); got != tt.view {
				t.Errorf("built again: got %q, want %q", got, tt.view)
			}
		})
	}
}

func TestListedHostCallHasItsValues(t *testing.T) {
	s, values := newSite(t), []string{`enabled: "0" becomes "1"`}
	s.status.page.Ops = []status.Op{{Nonce: nonce, Class: op.HostCall, Last: op.StateSucceeded, Outcome: status.Done, Values: values}}
	if got := decode[ops.OpList](t, s.do(get("/v1/ops"))).Ops; len(got) != 1 || !slices.Equal(got[0].Values, values) {
		t.Errorf("got %+v, want the values %q", got, values)
	}
}
