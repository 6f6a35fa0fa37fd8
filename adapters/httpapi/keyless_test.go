package httpapi_test

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/enginetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit"
)

// A helpfulHost shows its guest in the state that each class requires.
type helpfulHost struct{ *hosttest.Host }

func (h helpfulHost) Observe(ctx context.Context, a host.Attempt) (op.Observed, error) {
	seen, err := h.Host.Observe(ctx, a)
	if status := enginetest.StatusFor(a.Intent.Class); status != "stopped" {
		seen.Status = status
	}
	return seen, err
}

// newHelpful is the service with a rule that lets the caller controller ask for
// every benign class on guests from 100 to 199.
func newHelpful(t *testing.T, change ...func(*gate.PolicyDocument)) *whole {
	t.Helper()
	return newWhole(t, func(p *gate.PolicyDocument, c *engine.Config) {
		h := helpfulHost{c.Host.(*hosttest.Host)}
		for _, class := range op.Orderable() {
			c.Executors[class] = h
		}
		rule := gate.BenignRule{Callers: []string{"controller"}, On: gate.On{VMIDs: []string{"100-199"}}}
		for _, class := range op.Orderable() {
			if class.Benign() {
				rule.Classes = append(rule.Classes, class)
			}
		}
		p.Benign = []gate.BenignRule{rule}
		for _, f := range change {
			f(p)
		}
	})
}

// asked are the bodies of requests for a benign op of each class.
var asked = func() map[op.Class]string {
	bodies := make(map[op.Class]string)
	values := map[string]string{"snapshot": "before", "storage": "backups"}
	for _, c := range op.Orderable() {
		about := class.Find(string(c), class.VM)
		if !about.Benign {
			continue
		}
		var params []string
		for _, p := range about.Params {
			if p.Required {
				params = append(params, fmt.Sprintf("%q:%q", p.Name, values[p.Name]))
			}
		}
		bodies[c] = fmt.Sprintf(`{"intent":{"class":%q,"target":{"node":"pve1","guest":{"type":"qemu","vmid":105}},"params":{%s}}}`,
			c, strings.Join(params, ","))
	}
	return bodies
}()

// The response to a keyless op holds its nonce. Callers can query and follow the op with it, but it
// authorizes nothing.
func TestKeylessOpEndToEnd(t *testing.T) {
	for class, body := range asked {
		t.Run(string(class), func(t *testing.T) {
			w := newHelpful(t)
			close(w.host.Hold)
			seen := w.follow("?streams=op-")
			var a ops.Answer
			if code := w.ask("POST", "/v1/ops?wait=1m", body, &a); code != 200 || a.Outcome != "succeeded" ||
				!strings.HasPrefix(a.Nonce, strings.TrimSuffix(a.NonceShort, "…")) {
				t.Fatalf("submit: %d %+v, want it succeeded, and its nonce", code, a)
			}
			var o ops.Op
			if code := w.ask("GET", "/v1/ops/"+a.Nonce, "", &o); code != 200 || !o.Keyless || o.Applied ||
				o.State != "succeeded" || o.Class != string(class) || len(o.Events) != 4 {
				t.Errorf("op: %d %+v, want it keyless, succeeded with four events, and not applied", code, o)
			}
			var started op.Started
			err := op.Unmarshal(o.Events[0].Data, &started)
			if err != nil || !started.Keyless || started.SubmittedBy != "controller" || len(started.Signers) != 0 || !started.Facts.Found {
				t.Errorf("the claim is %+v (%v), want it keyless, by controller, unsigned, with the gate's facts", started, err)
			}
			var applied ops.Applied
			if code := w.ask("GET", "/v1/applied/"+a.Nonce, "", &applied); code != 200 || applied.Applied || applied.State != "succeeded" {
				t.Errorf("applied: %d %+v, want false of what is no key", code, applied)
			}
			var types []string
			for range 4 {
				types = append(types, seen.event().Type)
			}
			if got, want := strings.Join(types, " "), "OpStarted OpLaunching OpTaskRunning OpSucceeded"; got != want {
				t.Errorf("events: got %s, want %s", got, want)
			}
			w.listed(a.Nonce)
			w.auditSound(1)
		})
	}
}

// follow listens to the service's events.
func (w *whole) follow(query string) *listener {
	w.t.Helper()
	r, err := http.NewRequestWithContext(w.t.Context(), "GET", w.url+"/v1/events"+query, nil)
	if err != nil {
		w.t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+token)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		w.t.Fatal(err)
	}
	w.t.Cleanup(func() { _ = resp.Body.Close() })
	sub := &listener{t: w.t, body: bufio.NewReader(resp.Body)}
	sub.caughtUp()
	return sub
}

// listed waits until the list has the op, and checks that it is keyless.
func (w *whole) listed(nonce string) {
	w.t.Helper()
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); {
		var list ops.OpList
		if code := w.ask("GET", "/v1/ops?state=succeeded", "", &list); code != 200 {
			w.t.Fatalf("list: %d", code)
		}
		for _, it := range list.Ops {
			if it.Nonce != nonce {
				continue
			}
			if !it.Keyless || len(it.Signers) != 0 || it.Role != "" {
				w.t.Errorf("in the list it is %+v, want it keyless and unsigned", it)
			}
			return
		}
	}
	w.t.Error("the op isn't listed after a minute")
}

// auditSound checks that an audit has no findings, and counts the expected number of succeeded ops.
func (w *whole) auditSound(ops uint64) {
	w.t.Helper()
	var r audit.Report
	code := w.ask("GET", "/v1/audit/report", "", &r)
	if code != 200 || !r.Sound || r.Counts.Ops.Succeeded != ops || r.Counts.Claims != ops || r.Counts.LaunchDecisions != ops {
		w.t.Errorf("audit: %d sound %t, %+v, %+v; want %d ops, all decided again", code, r.Sound, r.Counts, r.Findings, ops)
	}
}

// Without a writ, the service can't distinguish a retry from a second submission.
func TestKeylessOpSubmittedTwiceRunsTwice(t *testing.T) {
	w := newHelpful(t)
	close(w.host.Hold)
	nonces := make(map[string]bool)
	for range 3 {
		var a ops.Answer
		if code := w.ask("POST", "/v1/ops?wait=1m", asked[op.BackupCreate], &a); code != 200 || a.Outcome != "succeeded" {
			t.Fatalf("submit: %d %+v", code, a)
		}
		nonces[a.Nonce] = true
	}
	if n := len(w.host.Launches()); len(nonces) != 3 || n != 3 {
		t.Errorf("got %d nonces and %d requests, want 3 of each", len(nonces), n)
	}
	w.auditSound(3)
}

// A claimed op can be looked up before it has ended.
func TestKeylessOpCanBeReadInFlight(t *testing.T) {
	w := newHelpful(t)
	var a ops.Answer
	if code := w.ask("POST", "/v1/ops", asked[op.GuestStart], &a); code != 202 || a.Nonce == "" {
		t.Fatalf("submit: %d %+v, want 202 and the nonce", code, a)
	}
	var o ops.Op
	if code := w.ask("GET", "/v1/ops/"+a.Nonce, "", &o); code != 200 || !o.Keyless || o.Applied || o.Spent {
		t.Errorf("op: %d %+v, want it keyless and in flight", code, o)
	}
	close(w.host.Hold)
	w.listed(a.Nonce)
}

// Every reader can see the nonce of a keyless op. So a writ with that nonce must not run, and the op can't be voided.
func TestKeylessNonceAuthorizesNothing(t *testing.T) {
	w := newHelpful(t)
	close(w.host.Hold)
	var a ops.Answer
	if code := w.ask("POST", "/v1/ops?wait=1m", asked[op.GuestStart], &a); code != 200 {
		t.Fatalf("submit: %d %+v", code, a)
	}
	launches := len(w.host.Launches())
	var p route.Problem
	raw := w.order(func(d *signedop.Document) { d.Nonce = op.Nonce(a.Nonce) })
	if code := w.submit(raw, "?wait=1m", &p); code != 409 || p.Reason != "nonce-reused" {
		t.Errorf("a writ with its nonce: %d %+v, want 409 nonce-reused", code, p)
	}
	p = route.Problem{}
	if code := w.ask("POST", "/v1/ops/"+a.Nonce+"/void", `{"reason":"x"}`, &p); code != 409 {
		t.Errorf("taken back: %d %+v, want 409", code, p)
	}
	if n := len(w.host.Launches()); n != launches {
		t.Errorf("the host got %d requests more, want none", n-launches)
	}
}

// The gate refuses what the policy doesn't allow. It also refuses an op that would destroy data, even if a rule allows its
// class.
func TestKeylessOpRefusals(t *testing.T) {
	start := asked[op.GuestStart]
	replace := func(class op.Class, old, new string) string {
		body := strings.Replace(asked[class], old, new, 1)
		if body == asked[class] {
			t.Fatalf("%s is not in %s", old, body)
		}
		return body
	}
	withParams := func(class op.Class, params string) string {
		var body struct {
			Intent struct {
				Class  string         `json:"class"`
				Target map[string]any `json:"target"`
				Params map[string]any `json:"params"`
			} `json:"intent"`
		}
		if err := json.Unmarshal([]byte(asked[class]), &body); err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal([]byte(params), &body.Intent.Params); err != nil {
			t.Fatal(err)
		}
		data, err := json.Marshal(body)
		if err != nil {
			t.Fatal(err)
		}
		return string(data)
	}
	tests := map[string]struct {
		policy func(*gate.PolicyDocument)
		body   string
		status int
		reason string
		says   string
	}{
		"no section benign": {
			func(p *gate.PolicyDocument) { p.Benign = nil }, start, 403, "not-permitted",
			`no rule under benign allows "controller" to call guest-start`,
		},
		"no rule for the caller": {
			func(p *gate.PolicyDocument) { p.Benign[0].Callers = []string{"terraform"} }, start,
			403, "not-permitted", `no rule under benign allows "controller" to call guest-start`,
		},
		"no rule for the class": {
			func(p *gate.PolicyDocument) { p.Benign[0].Classes = []op.Class{op.BackupCreate} },
			start, 403, "not-permitted", "no rule under benign allows",
		},
		"no rule for the target": {
			nil, replace(op.GuestStart, "105", "205"), 403, "not-permitted", "vmid 205 is not in [100-199]",
		},
		"a rule for another name": {
			func(p *gate.PolicyDocument) { p.Benign[0].Only.Names = []string{"test-*"} },
			start, 403, "not-permitted", `only.names: its name "ci" matches none`,
		},
		"a class that takes something away": {nil, strings.Replace(start, "guest-start", "guest-stop", 1), 403, "unsigned", ""},
		"an unknown class":                  {nil, strings.Replace(start, "guest-start", "guest-paint", 1), 403, "unknown-class", ""},
		"with an envelope": {
			nil, strings.Replace(start, `{"intent"`, `{"envelope":"e30=","intent"`, 1),
			403, "not-permitted", "submit it without an envelope",
		},
		"a backup without a storage": {nil, replace(op.BackupCreate, `"storage":"backups"`, ""), 422, "malformed", "params.storage"},
		"a snapshot without a name": {
			nil, replace(op.SnapshotCreate, `"snapshot":"before"`, ""), 422, "malformed", "params.snapshot",
		},
		"a backup of another mode": {
			nil, withParams(op.BackupCreate, `{"storage":"backups","mode":"stop"}`), 422, "bad-request", "body.intent.params.mode",
		},
		"a backup that removes earlier": {
			nil, withParams(op.BackupCreate, `{"storage":"backups","remove":true}`), 422, "bad-request", "body.intent.params.remove",
		},
		"a snapshot with the memory": {
			nil, withParams(op.SnapshotCreate, `{"snapshot":"before","vmstate":true}`), 422, "bad-request", "body.intent.params.vmstate",
		},
		"a start with force":     {nil, withParams(op.GuestStart, `{"force":true}`), 422, "malformed", "params.force"},
		"a start with a timeout": {nil, withParams(op.GuestStart, `{"timeout":5}`), 422, "malformed", "params.timeout"},
		"a backup with purge": {
			nil, withParams(op.BackupCreate, `{"storage":"backups","purge":true}`), 422, "malformed", "params.purge",
		},
		"a backup over an archive": {
			nil, withParams(op.BackupCreate, `{"storage":"backups","archive":"backups:backup/x.tar"}`), 422, "malformed", "params.archive",
		},
		"a storage that leads elsewhere": {nil, withParams(op.BackupCreate, `{"storage":"../x"}`), 422, "malformed", "params.storage"},
		"on no guest": {
			nil, `{"intent":{"class":"guest-start","target":{"node":"pve1"}}}`, 422, "malformed", "target.guest",
		},
		"on a volume": {
			nil, `{"intent":{"class":"backup-create","target":{"node":"pve1","volume":"tank:x"},"params":{"storage":"backups"}}}`,
			422, "malformed", "target.",
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			var change []func(*gate.PolicyDocument)
			if tt.policy != nil {
				change = append(change, tt.policy)
			}
			w := newHelpful(t, change...)
			var p route.Problem
			code := w.ask("POST", "/v1/ops?wait=1m", tt.body, &p)
			text := p.Detail + fmt.Sprint(p.Errors)
			if code != tt.status || p.Reason != tt.reason || !strings.Contains(text, tt.says) || p.Nonce != "" {
				t.Errorf("%d %+v, want %d %s that says %q, and no nonce", code, p, tt.status, tt.reason, tt.says)
			}
			if n := len(w.host.Launches()); n != 0 {
				t.Errorf("the host got %d requests, want none", n)
			}
			var list ops.OpList
			if w.ask("GET", "/v1/ops", "", &list); len(list.Ops) != 0 {
				t.Errorf("on record are %+v, want no op", list.Ops)
			}
			w.auditSound(0)
		})
	}
}

// A keyless op fails like any other before or during its launch. The problem includes the nonce, so that the caller can look the
// op up.
func TestKeylessOpFailures(t *testing.T) {
	locked := func(g *op.Observed) { g.Lock = "backup" }
	tests := map[string]struct {
		class  op.Class
		change func(*op.Observed)
		status int
		reason string
		effect string
		says   string
	}{
		"a start of a running guest": {
			op.GuestStart, func(g *op.Observed) { g.Status = "running" }, 412, "precondition", "none", "the guest is running",
		},
		"a start of a template": {
			op.GuestStart, func(g *op.Observed) { g.Template = true }, 412, "precondition", "none", "it can't be started",
		},
		"a start under HA": {
			op.GuestStart, func(g *op.Observed) { g.HAManaged = true }, 412, "precondition", "none", "take it out of HA first",
		},
		"a start of a locked guest":  {op.GuestStart, locked, 412, "precondition", "none", "locked (backup)"},
		"a snapshot of a locked one": {op.SnapshotCreate, locked, 412, "precondition", "none", "locked (backup)"},
		"a backup of a locked one":   {op.BackupCreate, locked, 412, "precondition", "none", "locked (backup)"},
		"a snapshot that is there": {
			op.SnapshotCreate, func(g *op.Observed) { g.Snapshot = &op.SnapshotSeen{Name: "before", Time: 1} },
			412, "precondition", "none", "choose another name",
		},
		"another guest with the VMID": {
			op.BackupCreate, func(g *op.Observed) { g.Type = op.LXC }, 412, "precondition", "none", "lxc guest 105",
		},
		"without quorum": {
			op.BackupCreate, func(g *op.Observed) { g.Quorate = false }, 503, "interrupted", "none", "has no quorum",
		},
		"a node that is down": {
			op.SnapshotCreate, func(g *op.Observed) { g.NodeOnline = false }, 503, "interrupted", "none", "not online",
		},
		"a task that fails at once": {op.SnapshotCreate, nil, 424, "task-failed", "none", "locked"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			w := newHelpful(t)
			close(w.host.Hold)
			if tt.change != nil {
				w.host.Change(105, tt.change)
			} else {
				w.host.Exit = "VM is locked (backup)"
			}
			var p route.Problem
			if code := w.ask("POST", "/v1/ops?wait=1m", asked[tt.class], &p); code != tt.status || p.Reason != tt.reason ||
				p.Effect != tt.effect || !strings.Contains(p.Detail, tt.says) {
				t.Fatalf("%d %+v, want %d %s, effect %s, that says %q", code, p, tt.status, tt.reason, tt.effect, tt.says)
			}
			var o ops.Op
			if code := w.ask("GET", "/v1/ops/"+p.Nonce, "", &o); code != 200 || !o.Keyless || o.State != "failed" || o.Effect != tt.effect {
				t.Errorf("op %s: %d %+v, want it failed", p.Nonce, code, o)
			}
			var r audit.Report
			if code := w.ask("GET", "/v1/audit/report", "", &r); code != 200 || !r.Sound || r.Counts.Ops.FailedClean != 1 {
				t.Errorf("audit: %d %+v, want it sound with an op without effect", code, r)
			}
		})
	}
}

// The gate's rules name callers, so the engine must learn that this one has no token.
func TestKeylessOpWithoutToken(t *testing.T) {
	s := newSite(t)
	w := s.do(call{method: "POST", path: "/v1/ops", body: asked[op.GuestStart]})
	wantStatus(t, w, 202)
	if got := s.engine.submissions(); len(got) != 1 || got[0].SubmittedBy != gate.Tokenless || len(got[0].Envelope) != 0 {
		t.Errorf("the engine got %+v, want it from %s, without an envelope", got, gate.Tokenless)
	}
	if a := decode[ops.Answer](t, w); a.Nonce != string(nonce) {
		t.Errorf("the answer's nonce is %q, want it whole", a.Nonce)
	}
	// The holder of a writ already knows its nonce, and the response must not reveal it to others.
	w = s.submit("")
	if strings.Contains(w.Body.String(), string(nonce)) {
		t.Errorf("the answer to a writ holds its nonce: %s", w.Body)
	}
}
