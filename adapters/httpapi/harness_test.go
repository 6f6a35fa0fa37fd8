package httpapi_test

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/hostversion"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/leftover"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/settlement"
	"github.com/writ-pve/writ/domain/signin"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/appliedkeys"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/recoveryqueue"
	"github.com/writ-pve/writ/projections/viewtest"
)

const (
	ledgerID = eventstore.LedgerID("3f9c2ab41d6e4a70")
	nonce    = op.Nonce("6f1c9a0e5d7b4c2f8a3e1d0c9b8a7f6e")
	token    = "t0ken-of-the-controller"
)

// since is the fixed time of tests that need no running clock.
var since = time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC)

// A fakeEngine answers with the functions that a test sets.
type fakeEngine struct {
	mu    sync.Mutex
	run   func(ctx context.Context, sub job.Submission) job.Answer
	wait  func(ctx context.Context, n op.Nonce) job.Answer
	taken []job.Submission

	settle  func(raw []byte, caller string) job.Answer
	void    func(n op.Nonce, by, reason string) job.Answer
	left    []job.Answer
	waiting map[op.Nonce]string
	halted  error
	// surveyed is closed in a new site.
	surveyed chan struct{}
}

func (f *fakeEngine) RunSignedJob(ctx context.Context, sub job.Submission) job.Answer {
	f.mu.Lock()
	f.taken = append(f.taken, sub)
	f.mu.Unlock()
	return f.run(ctx, sub)
}

func (f *fakeEngine) Wait(ctx context.Context, n op.Nonce) job.Answer { return f.wait(ctx, n) }

func (f *fakeEngine) Resolve(_ context.Context, raw []byte, caller string) job.Answer {
	return f.settle(raw, caller)
}

func (f *fakeEngine) Void(_ context.Context, n op.Nonce, no op.No) job.Answer {
	return f.void(n, no.By, no.Reason)
}

func (f *fakeEngine) Unresolved() []job.Answer     { return f.left }
func (f *fakeEngine) Waiting() map[op.Nonce]string { return f.waiting }
func (f *fakeEngine) Advise(*op.Op) *job.Advice    { return nil }
func (f *fakeEngine) Suspended() error             { return f.halted }
func (f *fakeEngine) Ready() <-chan struct{}       { return f.surveyed }

func (f *fakeEngine) submissions() []job.Submission {
	f.mu.Lock()
	defer f.mu.Unlock()
	return append([]job.Submission(nil), f.taken...)
}

// inFlight is the answer that comes right after the claim.
func inFlight() job.Answer {
	return job.Answer{
		Outcome: job.InFlight, Nonce: nonce, OpID: "0a1b", Attempt: 1, State: op.StateStarted, Since: since,
		Detail: "claimed and on record as started",
	}
}

// The document is the same for every site, and slow to read.
var (
	readOnce    sync.Once
	theDocument *huma.OpenAPI
)

// A site is an API under test with its dependencies.
type site struct {
	t      *testing.T
	engine *fakeEngine
	store  *storetest.Faulty
	queue  fakeQueue
	lag    projections.Lag
	status fakeStatus
	desk   fakeDesk

	standing fakeStanding
	policy   gate.PolicyDocument
	cfg      httpapi.Config
	api      *httpapi.API
	doc      *huma.OpenAPI // as served
	log      *safeBuffer
	away     error  // why the guests can't be listed
	changes  string // recorded by the gateway, as lines
}

type fakeQueue struct {
	items, left []recoveryqueue.Item
	err         error
}

func (q *fakeQueue) LeftProtected(context.Context) ([]recoveryqueue.Item, error) {
	return q.left, q.err
}

func (q *fakeQueue) List(context.Context) ([]recoveryqueue.Item, error) { return q.items, q.err }

// noKeys is the view of a ledger in which nothing has run.
type noKeys struct{}

func (noKeys) List(context.Context, string, eventstore.Position, int) (appliedkeys.Page, error) {
	return appliedkeys.Page{}, nil
}

func newSite(t *testing.T, opts ...func(*httpapi.Config)) *site {
	t.Helper()
	s := &site{
		t: t, store: storetest.NewFaulty(storetest.NewMemory(ledgerID)), log: &safeBuffer{},
		engine: &fakeEngine{
			run:  func(context.Context, job.Submission) job.Answer { return inFlight() },
			wait: func(context.Context, op.Nonce) job.Answer { return inFlight() },
			settle: func([]byte, string) job.Answer {
				t.Error("the engine got a resolution")
				return job.Answer{}
			},
			void: func(op.Nonce, string, string) job.Answer {
				t.Error("the engine was asked to void")
				return job.Answer{}
			},
			surveyed: make(chan struct{}),
		},
	}
	close(s.engine.surveyed)
	s.cfg = httpapi.Config{
		Attention: func(context.Context) []attention.Entry { return nil },
		Engine:    s.engine, Ledger: s.store, StoreName: "memory", Queue: &s.queue, QueueLag: func() projections.Lag { return s.lag },
		Leftovers:      &leftover.Book{List: func(context.Context) ([]leftover.Disk, error) { return nil, nil }},
		StandingOrders: &s.standing, Requests: &s.desk, Audience: "lab/" + string(ledgerID),
		Policy:    func(context.Context) (*gate.Policy, error) { return gate.Compile(s.policy, 7) },
		Situation: func(_ context.Context, p *gate.Policy) (gate.Situation, error) { return gate.Situation{Policy: p}, nil },
		Settlements: settlement.NewBook(settlement.Config{
			Store: s.store, Clock: clocktest.Clock{}, Identity: journal.Identity{
				Site: gate.Site{Agent: "lab", Ledger: string(ledgerID)}, Instance: "i-1",
			},
			Policy: func(context.Context) (*gate.Policy, error) { return gate.Compile(s.policy, 7) },
		}),
		Passkeys: requests.PasskeyConfig{
			Reload: func(context.Context, op.Digest) (*gate.Policy, error) { return gate.Compile(s.policy, 7) },
		},
		Releases: hostversion.NewBook(s.store, clocktest.Clock{}),
		Leads:    func() bool { return true },
		Callers: route.AuthConfig{
			SignIns:  signin.NewBook(s.store, clocktest.Clock{}, "i-1"),
			Passkeys: signin.NewPasskeys(s.store, clocktest.Clock{}, "i-1", "lab/"+string(ledgerID)),
		},
		LastUses: func(context.Context) (map[string]time.Time, error) { return nil, s.away },
		Ops: ops.Config{
			Status: &s.status, Changes: manyChanges{}, Applied: noKeys{},
			Refusals: func(context.Context, ops.RefusalQuery) (ops.RefusalList, error) { return ops.RefusalList{}, nil },
			FindGuests: func(_ context.Context, q audit.GuestQuery) (*audit.GuestRecord, error) {
				return audit.NewGuestRecord(q.Guest), nil
			},
			Guests: func(context.Context) ([]ops.Guest, error) {
				return []ops.Guest{
					{Type: "qemu", VMID: 105, Name: "web-3", Node: "pve1", State: "running", Uptime: 60, Tags: []string{"shop"}},
				}, s.away
			},
			DescribeGuest: func(context.Context, int) (*ops.GuestDetail, error) {
				t.Error("a guest was asked for")
				return nil, nil
			},
			ReadTaskLog: func(context.Context, string) ([]string, error) {
				t.Error("a task's log was asked for")
				return nil, nil
			},
			Storages: func(_ context.Context, node string) ([]ops.NodeStorage, error) {
				return []ops.NodeStorage{{Name: "on-" + node, Content: []string{"images"}}}, s.away
			},
			GuestsByPool: func(context.Context) (map[string]int, error) { return map[string]int{"w27/s01": 2, "w27": 0}, s.away },
			PlanBackups: func(context.Context, int) (op.Plan, error) {
				t.Error("a guest's backups were asked for")
				return op.Plan{}, nil
			},
			Plan: func(context.Context, op.Intent) (op.Plan, error) {
				t.Error("a plan was asked for")
				return op.Plan{}, nil
			},
		},
		Record: record.Config{
			Changes: func(_ context.Context, w io.Writer) error {
				_, err := io.WriteString(w, `{"kind":"start"}`+"\n"+s.changes)
				return err
			},
			Views:   func() []record.View { return nil },
			Rebuild: func(view string) { s.status.rebuilt = append(s.status.rebuilt, view) },
			Backup: func(context.Context, string) (record.BackupMade, error) {
				t.Error("a backup was asked for")
				return record.BackupMade{}, nil
			},
		},
		Log: slog.New(slog.NewTextHandler(s.log, &slog.HandlerOptions{Level: slog.LevelDebug})),
		Now: clocktest.Clock{}.Now, Version: "test",
	}
	for _, o := range opts {
		o(&s.cfg)
	}
	api, err := httpapi.New(s.cfg)
	if err != nil {
		t.Fatalf("new api: %v", err)
	}
	s.api = api
	readOnce.Do(func() { theDocument = document(t, api) })
	s.doc = theDocument
	return s
}

// in lends the site to a subtest. A new site for each row of a table would spend most of its time on the API's schemas.
func (s *site) in(t *testing.T) *site {
	whole := s.t
	s.t = t
	t.Cleanup(func() { s.t = whole })
	return s
}

func withToken(scopes ...route.Scope) func(*httpapi.Config) {
	return func(c *httpapi.Config) {
		c.Callers.Tokens = append(c.Callers.Tokens, route.Token{Name: "controller", SHA256: op.DigestOf([]byte(token)), Scopes: scopes})
	}
}

// A call is a request to the API's handler; body may be a string.
type call struct {
	method, path, body string
	header             map[string]string
	host               string
}

// do makes a call and checks the response against the OpenAPI document.
func (s *site) do(c call) *httptest.ResponseRecorder {
	s.t.Helper()
	var body io.Reader
	if c.body != "" {
		body = strings.NewReader(c.body)
	}
	r := httptest.NewRequestWithContext(s.t.Context(), c.method, c.path, body)
	r.Host = "127.0.0.1:7420"
	if c.host != "" {
		r.Host = c.host
	}
	if c.method == http.MethodPost {
		r.Header.Set("Content-Type", "application/json")
	}
	for k, v := range c.header {
		if v == "" {
			r.Header.Del(k)
			continue
		}
		r.Header.Set(k, v)
	}
	return s.serve(r)
}

func newRequest(t *testing.T, method, path string) *http.Request {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), method, path, nil)
	r.Host = "127.0.0.1:7420"
	return r
}

func (s *site) serve(r *http.Request) *httptest.ResponseRecorder {
	s.t.Helper()
	w := httptest.NewRecorder()
	s.api.Handler().ServeHTTP(w, r)
	s.conforms(r, w)
	return w
}

const submission = `{"intent":{"class":"guest-destroy","target":{"node":"pve1","guest":{"type":"qemu","vmid":105}}},"envelope":"e30="}`

func (s *site) submit(query string) *httptest.ResponseRecorder {
	s.t.Helper()
	return s.do(call{method: "POST", path: "/v1/ops" + query, body: submission})
}

// conforms checks a response against the OpenAPI document that the API serves.
func (s *site) conforms(r *http.Request, w *httptest.ResponseRecorder) {
	s.t.Helper()
	problems := conformance(s.doc, r.Method, r.URL.Path, w.Code, w.Header().Get("Content-Type"), w.Body.Bytes())
	for _, p := range problems {
		s.t.Errorf("%s %s: answer %d does not conform: %s\n%s", r.Method, r.URL.Path, w.Code, p, w.Body)
	}
}

// problemOf reads a problem.
func problemOf(t *testing.T, w *httptest.ResponseRecorder) route.Problem {
	t.Helper()
	if got, want := w.Header().Get("Content-Type"), "application/problem+json"; got != want {
		t.Fatalf("content type %q, want %q; body: %s", got, want, w.Body)
	}
	var p route.Problem
	if err := json.Unmarshal(w.Body.Bytes(), &p); err != nil {
		t.Fatalf("read problem: %v\n%s", err, w.Body)
	}
	if p.Status != w.Code || p.Title == "" || p.Reason == "" || p.Detail == "" {
		t.Errorf("problem %+v with status %d: want the same status, and title, reason and detail", p, w.Code)
	}
	return p
}

func decode[T any](t *testing.T, w *httptest.ResponseRecorder) T {
	t.Helper()
	var v T
	dec := json.NewDecoder(bytes.NewReader(w.Body.Bytes()))
	dec.DisallowUnknownFields()
	if err := dec.Decode(&v); err != nil {
		t.Fatalf("read answer %d: %v\n%s", w.Code, err, w.Body)
	}
	return v
}

func wantStatus(t *testing.T, w *httptest.ResponseRecorder, want int) {
	t.Helper()
	if w.Code != want {
		t.Fatalf("status %d, want %d; body: %s", w.Code, want, w.Body)
	}
}

// A safeBuffer collects log output from many goroutines.
type safeBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (b *safeBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

func (b *safeBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}

// runQueue feeds a queue from a store until the test ends.
func runQueue(t *testing.T, store eventstore.Store) (*recoveryqueue.Queue, *projections.Runner) {
	t.Helper()
	view := viewtest.NewMemory()
	q := recoveryqueue.New(view)
	r := projections.New(store, "memory", view, q, slog.New(slog.DiscardHandler))
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = r.Run(ctx)
	}()
	t.Cleanup(func() { cancel(); <-ended })
	return q, r
}

func statusKey(status int) string { return strconv.Itoa(status) }

func newRecorder() *httptest.ResponseRecorder { return httptest.NewRecorder() }

// untilCaughtUp records an event stream until it has caught up.
type untilCaughtUp struct {
	*httptest.ResponseRecorder
	cancel context.CancelFunc
}

// Write implements http.ResponseWriter.
func (u *untilCaughtUp) Write(b []byte) (int, error) {
	n, err := u.ResponseRecorder.Write(b)
	if bytes.Contains(u.Body.Bytes(), []byte("event: caught-up")) {
		u.cancel()
	}
	return n, err
}
