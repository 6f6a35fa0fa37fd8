package httpapi_test

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// A fakeDesk returns the answer it holds, and records its calls.
type fakeDesk struct {
	answer request.Request
	err    error
	next   string

	calls     []string
	by        request.Caller
	asked     request.Spec
	signature request.Signature
	reason    string
	query     request.Query
}

func (d *fakeDesk) called(what string, by request.Caller) (request.Request, error) {
	d.calls, d.by = append(d.calls, what), by
	return d.answer, d.err
}

func (d *fakeDesk) Make(_ context.Context, by request.Caller, a request.Spec) (request.Request, error) {
	d.asked = a
	return d.called("make", by)
}

func (d *fakeDesk) Approve(_ context.Context, by request.Caller, n op.Nonce, s request.Signature) (request.Request, error) {
	d.signature = s
	return d.called("approve "+n.Short(), by)
}

func (d *fakeDesk) Withdraw(_ context.Context, by request.Caller, n op.Nonce, reason string) (request.Request, error) {
	d.reason = reason
	return d.called("withdraw "+n.Short(), by)
}

func (d *fakeDesk) Keep(_ context.Context, by request.Caller, g op.Guest, reason string) (request.Request, error) {
	d.reason = reason
	return d.called(fmt.Sprint("keep ", g.Type, " ", g.VMID), by)
}

func (d *fakeDesk) KeepGuestOf(ctx context.Context, by request.Caller, _ op.Nonce, g op.Guest, reason string) (request.Request, error) {
	return d.Keep(ctx, by, g, reason)
}

func (d *fakeDesk) Get(_ context.Context, by request.Caller, n op.Nonce) (request.Request, error) {
	return d.called("get "+n.Short(), by)
}

func (d *fakeDesk) List(_ context.Context, by request.Caller, q request.Query) (request.Page, error) {
	d.query = q
	r, err := d.called("list", by)
	return request.Page{Requests: []request.Request{r}, Next: d.next}, err
}

func (d *fakeDesk) UpdateAndListBin(_ context.Context, by request.Caller) ([]request.Recycled, int, error) {
	r, err := d.called("bin", by)
	r.Since = since.Add(time.Second)
	var all []request.Recycled
	for i, state := range []bin.State{bin.StateWaiting, bin.StateStranded, bin.StateLeaving} {
		r.Wait, r.Status = &request.Wait{State: state}, &request.Status{Phase: request.PhaseWaiting, Guest: state}
		all = append(all, request.Recycled{
			Request: r, Guest: op.Guest{Type: op.LXC, VMID: 110 + i}, Node: "pve1", Name: "old-shop", Cause: "the new shop is live",
			Size: 1 << 30, Sizes: map[string]int64{"zfs": 1 << 28, "ceph": 3 << 28},
		})
	}
	return all, 2, err
}

func (*fakeDesk) ListComing(context.Context, request.Caller) ([]request.Coming, error) {
	return nil, nil
}

func (*fakeDesk) LastBackupWarning(context.Context, request.Request) *op.Warning { return nil }

func (*fakeDesk) Objections(context.Context, request.Caller, request.Request) ([]*request.No, error) {
	return nil, nil
}

func (d *fakeDesk) UsesBin(context.Context) bool { return d.answer.SetAside != "" }

func (d *fakeDesk) Obstacles(context.Context, request.Request) op.Obstacles {
	return op.DecodeObstacles([]string{"run: the guest was restarted since"})
}

// lostPlan has an item of each form.
func lostPlan() op.Plan {
	size := int64(8 << 30)
	return op.Plan{
		Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}},
		TakesAway: []op.PlanItem{
			{Kind: op.PlanVolume, Name: "local-lvm:vm-105-disk-0", Size: &size, Users: []string{"qemu/106 scsi1"}},
			{Kind: op.PlanSnapshot, Name: "before", Time: 1_700_000_000, Note: "with memory"},
		},
		Remains:   []op.PlanItem{{Kind: op.PlanBackup, Name: "backups:105"}},
		Obstacles: op.Obstacles{{Text: "it runs"}}, Unknown: []op.PlanGap{{Kind: op.GapOther, What: "a", Why: "b"}},
	}
}

func openRequest(t *testing.T) request.Request {
	t.Helper()
	doc := signedop.Document{
		Version: 1, Nonce: nonce, Audience: "lab/" + string(ledgerID), Class: op.GuestDestroy, Target: lostPlan().Target,
		Expect: signedop.Expect{SMBIOSUUID: "5c6f0a1e-7b2d-4c3f-8a4e-9d0b1c2f3a5e", Volumes: []string{}},
		Role:   "operator", RequestedBy: "alice", NotBefore: since, ExpiresAt: since.Add(time.Hour), Reason: "no longer needed",
	}
	payload, err := doc.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return request.Request{
		Nonce: nonce, State: request.StateOpen, RequestedBy: "alice", AskedBy: "bot", MadeAt: since, ExpiresAt: since.Add(time.Hour),
		Document: payload, Plan: lostPlan(), Needed: 2, Missing: "1 more person must sign", MaySign: []string{"carol"},
		Approvals: []request.Approval{{Person: "bob", Key: "SHA256:x", OffWeb: true, At: since, By: "desk"}},
	}
}

const (
	oneRequest = "/v1/requests/" + string(nonce)
	asking     = `{"intent":{"class":"guest-destroy","target":{"guest":{"type":"qemu","vmid":105}},"params":{"purge":true}},"reason":"OPS-1","role":"operator","valid_for":"2d","strict":true,"at_once":true}`
	signing    = `{"key":"SHA256:x","signature":"c2ln"}`
)

func requestCalls() map[string]call {
	return map[string]call{
		"make":     {method: "POST", path: "/v1/requests", body: asking},
		"approve":  {method: "POST", path: oneRequest + "/signatures", body: signing},
		"withdraw": {method: "POST", path: oneRequest + "/withdraw", body: `{"reason":"changed my mind"}`},
		"keep":     {method: "POST", path: "/v1/bin/lxc/110/keep", body: `{"reason":"it is needed"}`},
		"bin":      {method: "GET", path: "/v1/bin"},
		"get":      get(oneRequest),
		"list":     get("/v1/requests"),
	}
}

func TestRequestScopes(t *testing.T) {
	all := map[route.Scope][]string{
		route.ScopeRequest: {"bin", "get", "keep", "list", "make", "withdraw"}, route.ScopeRead: {"bin", "get", "list"},
		route.ScopeSubmit: {"approve", "withdraw"}, route.ScopeVoid: {"keep", "withdraw"},
		route.ScopeAgent: {"get", "list", "make", "withdraw"},
	}
	for _, has := range route.Scopes() {
		s := newSite(t, withToken(has), func(c *httpapi.Config) { c.Callers.Tokens[0].Owner = "alice" })
		s.desk.answer = openRequest(t)
		for name, c := range requestCalls() {
			s.desk.calls = nil
			c.header = map[string]string{"Authorization": "Bearer " + token}
			w := s.do(c)
			allowed := slices.Contains(all[has], name)
			if (w.Code < 300) != allowed || (len(s.desk.calls) == 1) != allowed || (!allowed && problemOf(t, w).Reason != "scope-missing") {
				t.Errorf("%s with scope %s: got %d %s and the desk was asked for %q, want it let in: %t",
					name, has, w.Code, w.Body, s.desk.calls, allowed)
			}
			want := (request.Caller{
				Name: "controller", Owner: "alice", ReadsAll: has == route.ScopeRead, Voids: has == route.ScopeVoid,
				Approves: has == route.ScopeSubmit, Agent: has == route.ScopeAgent,
			})
			if allowed && s.desk.by != want {
				t.Errorf("%s with scope %s: the desk knows %+v, want %+v", name, has, s.desk.by, want)
			}
		}
	}
}

func TestRequestOverHTTP(t *testing.T) {
	s := newSite(t)
	s.desk.answer, s.desk.next = openRequest(t), "further"
	calls := requestCalls()
	w := s.do(calls["make"])
	wantStatus(t, w, 201)
	yes := true
	want := request.Spec{
		Intent: op.Intent{
			Class: op.GuestDestroy, Target: op.Target{Guest: &op.Guest{Type: op.QEMU, VMID: 105}}, Params: op.Params{Purge: &yes},
		},
		Reason: "OPS-1", Role: "operator", ValidFor: 48 * time.Hour, Strict: true, AtOnce: true,
	}
	if !reflect.DeepEqual(s.desk.asked, want) {
		t.Errorf("asked for %+v, want %+v", s.desk.asked, want)
	}
	got := decode[requests.OpRequest](t, w)
	if string(got.Document) != string(s.desk.answer.Document) || got.Target.Guest.VMID != 105 ||
		got.Reason != "no longer needed" || got.Role != "operator" || got.Approvals[0].Person != "bob" {
		t.Errorf("got %+v", got)
	}
	if !slices.Equal(got.Obstacles, []string{"it runs"}) {
		t.Errorf("just made: got obstacles %q, want those of the plan", got.Obstacles)
	}
	now := decode[requests.OpRequest](t, s.do(calls["get"])).Obstacles
	if !slices.Equal(now, []string{"run: the guest was restarted since"}) {
		t.Errorf("read: got obstacles %q, want those of now", now)
	}
	// A client can verify the plan against the digest in the document.
	a, _ := lostPlan().Digest()
	if b, err := got.Plan.Op().Digest(); err != nil || a != b || !reflect.DeepEqual(got.Plan.Op(), lostPlan()) {
		t.Errorf("the plan read back: got %+v with digest %s (%v), want %+v with %s", got.Plan.Op(), b, err, lostPlan(), a)
	}

	wantStatus(t, s.do(calls["approve"]), 200)
	if s.desk.signature.Key != "SHA256:x" || string(s.desk.signature.Signature) != "sig" {
		t.Errorf("submitted %+v", s.desk.signature)
	}
	wantStatus(t, s.do(calls["withdraw"]), 200)
	if s.desk.reason != "changed my mind" {
		t.Errorf("withdrawn because %q", s.desk.reason)
	}
	w = s.do(get("/v1/requests?state=open&limit=7&cursor=c"))
	list := decode[requests.OpRequestList](t, w)
	if list.Next != "further" || len(list.Requests) != 1 || list.Requests[0].Document != nil ||
		list.Requests[0].Plan != nil || list.Requests[0].Class != "guest-destroy" {
		t.Errorf("got %+v, want one request without document and plan", list)
	}
	if s.desk.query != (request.Query{State: request.StateOpen, After: "c", Limit: 7}) {
		t.Errorf("asked for %+v", s.desk.query)
	}
}

func TestIdempotencyKey(t *testing.T) {
	s := newSite(t, withToken(route.ScopeRequest), func(c *httpapi.Config) {
		c.Callers.Tokens = append(c.Callers.Tokens,
			route.Token{Name: "other", SHA256: op.DigestOf([]byte("other")), Scopes: []route.Scope{route.ScopeRequest}})
	})
	s.desk.answer = openRequest(t)
	asked := func(secret, key, body string) request.Spec {
		t.Helper()
		wantStatus(t, s.do(call{
			method: "POST", path: "/v1/requests", body: body, header: map[string]string{
				"Authorization": "Bearer " + secret, "Idempotency-Key": key,
			},
		}), 201)
		return s.desk.asked
	}
	const key, reason = `"retire"`, `"reason":"OPS-1",`
	first := asked(token, key, asking)
	if _, err := op.ParseNonce(string(first.Nonce)); err != nil || first.Call == (op.Digest{}) {
		t.Fatalf("got nonce %q and digest %s", first.Nonce, first.Call)
	}
	for name, x := range map[string]struct {
		got                 request.Spec
		sameNonce, sameCall bool
	}{
		"the same":                  {asked(token, key, asking), true, true},
		"without quotes":            {asked(token, "retire", asking), true, true},
		"members in another order":  {asked(token, key, "{ "+reason+strings.Replace(asking, reason, "", 1)[1:]), true, true},
		"another reason":            {asked(token, key, strings.Replace(asking, "OPS-1", "OPS-2", 1)), true, false},
		"another key":               {asked(token, `"other"`, asking), false, true},
		"another caller's same key": {asked("other", key, asking), false, true},
	} {
		if (x.got.Nonce == first.Nonce) != x.sameNonce || (x.got.Call == first.Call) != x.sameCall {
			t.Errorf("%s: got nonce %s and digest %s, at first %s and %s", name, x.got.Nonce, x.got.Call, first.Nonce, first.Call)
		}
	}
	s.desk.calls = nil
	for _, key := range []string{`""`, `"a b"`, `"a"b"`, strings.Repeat("k", 129)} {
		w := s.do(call{
			method: "POST", path: "/v1/requests", body: asking,
			header: map[string]string{"Authorization": "Bearer " + token, "Idempotency-Key": key},
		})
		wantStatus(t, w, 422)
	}
	if len(s.desk.calls) > 0 {
		t.Errorf("the desk was asked for %q", s.desk.calls)
	}
}

func TestSubmittedRequestIncludesOp(t *testing.T) {
	s := newSite(t)
	s.desk.answer = openRequest(t)
	s.desk.answer.State = request.StateSubmitted
	s.engine.wait = func(ctx context.Context, n op.Nonce) job.Answer {
		if ctx.Err() == nil || n != nonce {
			t.Errorf("waited for %s", n)
		}
		return answered(job.Succeeded, op.StateSucceeded)
	}
	if o := decode[requests.OpRequest](t, s.do(get(oneRequest))).Op; o == nil || o.Problem != nil || o.Answer.Outcome != "succeeded" {
		t.Errorf("got %+v", o)
	}
	s.engine.wait = func(context.Context, op.Nonce) job.Answer {
		return failedAs(op.KindTaskFailed, op.EffectPartial, "half")
	}
	if o := decode[requests.OpRequest](t, s.do(get(oneRequest))).Op; o == nil || o.Answer != nil ||
		o.Problem.Reason != "task-failed" || o.Problem.Effect != "partial" {
		t.Errorf("got %+v", o)
	}
}

func TestRequestRefusals(t *testing.T) {
	s := newSite(t)
	calls := requestCalls()
	for _, c := range []struct {
		call   string
		err    error
		status int
		reason string
		at     string
		detail string
	}{
		{"get", request.ErrNotFound, 404, "not-found", "", "no such request"},
		{
			"make", &request.RefusedError{Reason: "not-found", Field: "target.guest.vmid", Why: "105: no such guest"},
			412, "not-found", "body.intent.target.guest.vmid", "target.guest.vmid: 105: no such guest",
		},
		{
			"make", &request.RefusedError{Reason: "lifetime-too-long", Field: "valid_for", Why: "too long"},
			422, "lifetime-too-long", "body.valid_for", "valid_for: too long",
		},
		{"make", &request.RefusedError{Reason: "too-many-requests", Why: "100 wait"}, 429, "too-many-requests", "", "100 wait"},
		{"make", &request.RefusedError{Reason: "key-used", Why: "another"}, 422, "key-used", "", "another"},
		{"make", &request.RefusedError{Reason: "role-not-permitted", Why: "none"}, 403, "role-not-permitted", "", "none"},
		{
			"approve", &request.RefusedError{Reason: "self-approval", Field: "signature", Why: "alice has asked for it"},
			403, "self-approval", "body.signature", "alice has asked",
		},
		{
			"approve", &request.RefusedError{Reason: "malformed", Field: "signatures[2].keyid", Why: "no fingerprint"},
			422, "malformed", "body.key", "key: no fingerprint",
		},
		{"approve", &request.RefusedError{Reason: "not-open", Why: "withdrawn"}, 409, "not-open", "", "withdrawn"},
		{"withdraw", &request.RefusedError{Reason: "in-flight", Why: "too late"}, 409, "in-flight", "", "too late"},
		{"withdraw", &request.UnavailableError{Why: "is not the leader"}, 503, "unavailable", "", "is not the leader"},
		{
			"list", &request.RefusedError{Reason: "malformed", Field: "cursor", Why: "of no list"},
			422, "malformed", "query.cursor", "of no list",
		},
		{"list", errors.New("a secret of the store"), 503, "unavailable", "", "temporarily unavailable"},
	} {
		s.desk.err = c.err
		w := s.do(calls[c.call])
		wantStatus(t, w, c.status)
		p, at := problemOf(t, w), ""
		if len(p.Errors) > 0 {
			at = p.Errors[0].Location
		}
		if p.Reason != c.reason || at != c.at || !strings.Contains(p.Detail, c.detail) {
			t.Errorf("%s, %v: got %+v", c.call, c.err, p)
		}
	}
}

func TestInvalidRequestsAreRejected(t *testing.T) {
	s := newSite(t)
	for at, c := range map[string]call{
		"body.reason":    {method: "POST", path: "/v1/requests", body: strings.Replace(asking, "OPS-1", "", 1)},
		"body.valid_for": {method: "POST", path: "/v1/requests", body: strings.Replace(asking, "2d", "soon", 1)},
		"body.signature": {method: "POST", path: oneRequest + "/signatures", body: `{"key":"SHA256:x","signature":"c2*n"}`},
		"path.nonce":     {method: "POST", path: "/v1/requests/6f1c/withdraw", body: `{"reason":"r"}`},
		"query.state":    get("/v1/requests?state=done"),
		"query.cursor":   get("/v1/requests?cursor="),
	} {
		w := s.do(c)
		wantStatus(t, w, 422)
		if p := problemOf(t, w); len(p.Errors) == 0 || p.Errors[0].Location != at {
			t.Errorf("got %+v, want it to name %s", p, at)
		}
	}
	s.api.Drain()
	if w := s.do(requestCalls()["make"]); w.Code != 503 || problemOf(t, w).Reason != "stopping" {
		t.Errorf("while it stops: got %d %s", w.Code, w.Body)
	}
	if len(s.desk.calls) > 0 {
		t.Errorf("the desk was asked for %q", s.desk.calls)
	}
}

// A destroyingDesk has one guest in the recycle bin, whose destroy was sent.
type destroyingDesk struct{ *fakeDesk }

func (d destroyingDesk) UpdateAndListBin(ctx context.Context, by request.Caller) ([]request.Recycled, int, error) {
	all, _, err := d.fakeDesk.UpdateAndListBin(ctx, by)
	all[0].Wait.State, all[0].Status.Guest = bin.StateDestroying, bin.StateDestroying
	return all[:1], 0, err
}

func TestBinSaysThatOutcomeIsUnknown(t *testing.T) {
	s := newSite(t, func(c *httpapi.Config) { c.Requests = destroyingDesk{c.Requests.(*fakeDesk)} })
	s.desk.answer = openRequest(t)
	for _, unknown := range []bool{false, true} {
		if unknown {
			s.engine.left = []job.Answer{{Nonce: nonce, Outcome: job.Indeterminate}}
		}
		if got := decode[requests.RecycledList](t, s.do(get("/v1/bin"))).Guests; got[0].OutcomeUnknown != unknown {
			t.Errorf("got %+v, want an unknown outcome: %t", got, unknown)
		}
	}
}

func TestListBin(t *testing.T) {
	s := newSite(t)
	s.desk.answer = openRequest(t)
	s.desk.answer.RunsAt = since.Add(100 * time.Hour)
	w := s.do(get("/v1/bin"))
	wantStatus(t, w, 200)
	list := decode[requests.RecycledList](t, w)
	want := []requests.StorageSpace{{Storage: "ceph", Size: 6 << 28}, {Storage: "zfs", Size: 2 << 28}}
	if !slices.Equal(list.Storages, want) {
		t.Errorf("got the space %v, want %v: a kept guest frees none", list.Storages, want)
	}
	if list.Unreadable != 2 {
		t.Errorf("got %d unreadable guests, want 2", list.Unreadable)
	}
	got := list.Guests
	if len(got) != 3 || got[1].Wait.State != "stranded" || !got[0].DestroyedAt.Equal(s.desk.answer.RunsAt) || len(got[0].Storages) != 2 ||
		got[0].Nonce != string(nonce) || got[0].Target.Guest.VMID != 110 || got[0].Name != "old-shop" || got[0].Size != 1<<30 ||
		got[0].Reason != "the new shop is live" || got[0].Since.IsZero() || got[0].State != "open" ||
		got[0].AskedBy != "bot" || got[0].Signed != 1 || got[0].Needed != 2 {
		t.Errorf("got %+v", got)
	}
	// Clients show the recycle bin only where it is used.
	for _, stay := range []op.Nonce{"", "1f2e3d4c5b6a79880716253443526170"} {
		s.desk.answer.SetAside = stay
		if got := decode[httpapi.Session](t, s.do(get("/v1/session"))); got.RecycleBin != (stay != "") {
			t.Errorf("in use: %t, got the session %+v", stay != "", got)
		}
		if got := decode[requests.OpRequest](t, s.do(get(oneRequest))); got.SetAside != string(stay) {
			t.Errorf("got the stay %q, want %q", got.SetAside, stay)
		}
	}
}

func TestKeepReturnsRecordedState(t *testing.T) {
	s := newSite(t)
	s.desk.answer = openRequest(t)
	s.desk.answer.Wait = &request.Wait{State: bin.StateLeaving, Cause: bin.KeptByPerson, ProtectedUntil: since}
	w := s.do(requestCalls()["keep"])
	wantStatus(t, w, 200)
	got := decode[requests.OpRequest](t, w).Wait
	if !slices.Equal(s.desk.calls, []string{"keep lxc 110"}) || s.desk.reason != "it is needed" ||
		got.State != "leaving" || got.Cause != "person" || !got.ProtectedUntil.Equal(since) {
		t.Errorf("got %+v after the calls %q", got, s.desk.calls)
	}
	s.desk.err = request.ErrNotFound
	w = s.do(requestCalls()["keep"])
	if wantStatus(t, w, 404); !strings.HasPrefix(problemOf(t, w).Detail, "lxc 110 isn't in the recycle bin") {
		t.Errorf("got %s", w.Body)
	}
}

func TestAPIDeclaresEveryStateOfAWait(t *testing.T) {
	field, _ := reflect.TypeFor[requests.GuestWait]().FieldByName("State")
	if got, want := "[none "+strings.ReplaceAll(field.Tag.Get("enum"), ",", " ")+"]", fmt.Sprint(bin.States()); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
