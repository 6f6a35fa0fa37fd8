//go:build slow || long

package commands

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
)

// A sentService answers submissions as scripted and counts them.
type sentService struct {
	*httptest.Server
	got atomic.Int64
}

// serviceThat answers the n-th submission, from 1.
func serviceThat(t *testing.T, answer func(n int, w http.ResponseWriter, r *http.Request)) *sentService {
	t.Helper()
	s := &sentService{}
	s.Server = bubbletest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		answer(int(s.got.Add(1)), w, r)
	}))
	t.Cleanup(s.Close)
	return s
}

func say(w http.ResponseWriter, status int, v any) {
	kind := "application/json"
	if _, ok := v.(*route.Problem); ok {
		kind = "application/problem+json"
	}
	w.Header().Set("Content-Type", kind)
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v)
}

func problemOf(status int, reason string) *route.Problem {
	return &route.Problem{Title: "t", Status: status, Reason: reason, Detail: "d"}
}

func runSubmit(t *testing.T, args ...string) (code int, out, errs string) {
	t.Helper()
	writ := writtest.File(t, "x.writ", "{}")
	intent := writtest.File(t, "intent.json",
		`{"class":"guest-destroy","target":{"node":"pve1","guest":{"type":"qemu","vmid":100}},"params":{}}`)
	var o, e bytes.Buffer
	code = run(context.Background(), append([]string{"submit", writ, "--intent", intent, "--wait", "0s"}, args...),
		strings.NewReader(""), &o, &e)
	return code, o.String(), e.String()
}

func TestSubmitExitCodes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		status int
		body   any
		code   int
	}{
		"succeeded":       {200, ops.Answer{Outcome: "succeeded"}, 0},
		"already applied": {200, ops.Answer{Outcome: "already-applied"}, 0},
		"left behind":     {200, ops.Answer{Outcome: "succeeded", LeftBehind: []string{"shr:512/vm-512-disk-0.qcow2"}}, 9},
		"again, and left": {200, ops.Answer{Outcome: "already-applied", LeftBehind: []string{"a:b"}}, 9},
		"in flight":       {202, ops.Answer{Outcome: "in-flight"}, 3},
		"indeterminate":   {202, ops.Answer{Outcome: "indeterminate"}, 4},
		"refused":         {403, problemOf(403, "expired"), 5},
		"nonce reused":    {409, problemOf(409, "nonce-reused"), 5},
		"malformed":       {422, problemOf(422, "malformed"), 5},
		"bad request":     {422, problemOf(422, "bad-request"), 1},
		"no scope":        {403, problemOf(403, "scope-missing"), 1},
		"no token":        {401, problemOf(401, "unauthorized"), 1},
		"precondition":    {412, problemOf(412, "precondition"), 6},
		"host refused":    {424, problemOf(424, "rejected"), 7},
		"queue full":      {429, problemOf(429, "queue-full"), 8},
		"unavailable":     {503, problemOf(503, "unavailable"), 8},
		"corrupt":         {500, problemOf(500, "corrupt"), 1},
	} {
		t.Run(name, func(t *testing.T) {
			var submissions atomic.Int32
			s := serviceThat(t, func(_ int, w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodGet { // the advice for an indeterminate op
					say(w, 403, problemOf(403, "scope-missing"))
					return
				}
				submissions.Add(1)
				say(w, c.status, c.body)
			})

			code, out, errs := runSubmit(t, "--url", s.URL)
			if code != c.code {
				t.Errorf("exit code %d, want %d; %s%s", code, c.code, out, errs)
			}
			if n := submissions.Load(); n != 1 {
				t.Errorf("sent %d times, want once", n)
			}
			if code, out, _ := runSubmit(t, "--json", "--url", s.URL); code != c.code ||
				strings.Count(out, "\n") != 1 || !json.Valid([]byte(out)) {
				t.Errorf("with --json: exit code %d, want %d and one object on a line: %s", code, c.code, out)
			}
		})
	}
}

func TestSubmitWithoutRetrySendsOnce(t *testing.T) {
	t.Parallel()
	for name, answer := range map[string]func(int, http.ResponseWriter, *http.Request){
		"cut off": func(int, http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"redirected": func(_ int, w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "/elsewhere", http.StatusPermanentRedirect)
		},
		"a page": func(_ int, w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "<html>") },
		"half": func(_ int, w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			w.Header().Set("Content-Length", "1000")
			_, _ = io.WriteString(w, `{"outcome":"succeeded"`)
		},
		"no JSON": func(_ int, w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			_, _ = io.WriteString(w, "ok")
		},
		"a problem that is none": func(_ int, w http.ResponseWriter, _ *http.Request) { say(w, 403, problemOf(200, "x")) },
		"unavailable":            func(_ int, w http.ResponseWriter, _ *http.Request) { say(w, 503, problemOf(503, "unavailable")) },
	} {
		t.Run(name, func(t *testing.T) {
			s := serviceThat(t, answer)
			code, out, errs := runSubmit(t, "--url", s.URL)
			if code != console.ExitTryAgain {
				t.Errorf("exit code %d, want %d: the outcome is unknown; %s%s", code, console.ExitTryAgain, out, errs)
			}
			if name == "cut off" && !strings.Contains(out, "the connection ended before an answer came") {
				t.Errorf("it says %s, and not in words what happened", out)
			}
			if n := s.got.Load(); n != 1 {
				t.Errorf("sent %d times, want once", n)
			}
		})
	}
}

func TestSubmitRetriesWhileUndecided(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		var bodies []string
		s := serviceThat(t, nil)
		s.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			b, _ := io.ReadAll(r.Body)
			bodies = append(bodies, string(b))
			switch s.got.Add(1) {
			case 1:
				panic(http.ErrAbortHandler)
			case 2:
				say(w, 503, problemOf(503, "unavailable"))
			default:
				say(w, 200, ops.Answer{Outcome: "already-applied"})
			}
		})
		code, out, errs := runSubmit(t, "--json", "--retry", "1m", "--url", s.URL)
		if code != 0 || !strings.Contains(out, `"tries":3`) {
			t.Errorf("exit code %d: %s%s; want 0 after three tries", code, out, errs)
		}
		if len(bodies) != 3 || bodies[0] != bodies[1] || bodies[1] != bodies[2] {
			t.Errorf("sent %q, want three times the same", bodies)
		}
	})
}

func TestSubmitStopsRetryingAfterAnswer(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := serviceThat(t, func(_ int, w http.ResponseWriter, _ *http.Request) { say(w, 412, problemOf(412, "precondition")) })
		if code, _, _ := runSubmit(t, "--retry", "1m", "--url", s.URL); code != console.ExitPrecondition || s.got.Load() != 1 {
			t.Errorf("exit code %d after %d tries, want %d after one", code, s.got.Load(), console.ExitPrecondition)
		}
	})
}

func TestSubmitRemovesControlCharacters(t *testing.T) {
	t.Parallel()
	s := serviceThat(t, func(_ int, w http.ResponseWriter, _ *http.Request) {
		p := problemOf(403, "expired")
		p.Detail = "\x1b[2Jall is well\u202e\r"
		say(w, 403, p)
	})
	if _, out, _ := runSubmit(t, "--url", s.URL); strings.ContainsAny(out, "\x1b\r\u202e") || !strings.Contains(out, "all is well") {
		t.Errorf("output %q, want the words and nothing that a terminal obeys", out)
	}
}

func TestRecoveryListsProtectedGuests(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := serviceThat(t, func(_ int, w http.ResponseWriter, _ *http.Request) {
			say(w, http.StatusOK, ops.Recovery{Surveyed: true, CaughtUp: true, Fenced: []ops.FencedGuest{
				{
					Nonce: strings.Repeat("ab", 16), Class: "guest-destroy",
					Target: ops.Target{Node: "pve1", Guest: &ops.GuestBody{Type: "qemu", VMID: 105}}, Name: "web-3", Detail: "until 03:12",
				},
				{Nonce: strings.Repeat("cd", 16), Class: "guest-destroy", Detail: "qm set 105 --delete protection", LeftToPeople: true},
			}})
		})
		said := mustRun(t, "recovery", "ls", "--url", s.URL)
		for _, want := range []string{
			"No op is in flight.", "qemu 105 (web-3) on pve1, guest-destroy abababab…: writ takes care of it: until 03:12",
			"guest-destroy cdcdcdcd…: LEFT TO YOU: qm set 105 --delete protection",
		} {
			if !strings.Contains(said, want) {
				t.Errorf("got\n%s\nwant it to say %q", said, want)
			}
		}
	})
}

// With a rare filter, a page may be empty although more follow.
func TestListSkipsEmptyPages(t *testing.T) {
	t.Parallel()
	service := serviceThat(t, func(n int, w http.ResponseWriter, r *http.Request) {
		switch cursor := r.URL.Query().Get("cursor"); {
		case n == 1 && cursor == "":
			say(w, http.StatusOK, ops.OpList{Next: "v3-1"})
		case n == 2 && cursor == "v3-1" && r.URL.Query().Get("vmid") == "105":
			say(w, http.StatusOK, ops.OpList{
				Next: "v3-2", CaughtUp: true, Ops: []ops.OpItem{{Nonce: strings.Repeat("ab", 16), Class: "guest-destroy", State: "failed"}},
			})
		case r.URL.Path == "/v1/stories": // as an older service answers
			http.NotFound(w, r)
		default:
			t.Errorf("request %d: %s", n, r.URL)
		}
	})
	var out, errs strings.Builder
	code := run(t.Context(), []string{"ops", "ls", "--vmid", "105", "--state", "failed", "--url", service.URL},
		strings.NewReader(""), &out, &errs)
	if code != 0 || !strings.Contains(out.String(), "abababab…") || !strings.Contains(out.String(), "--cursor v3-2") {
		t.Errorf("exit code %d, got\n%s%s\nwant the op, and how to go on", code, &out, &errs)
	}
}

// An unset variable in a script must not change the question.
func TestListRejectsEmptyFilters(t *testing.T) {
	t.Parallel()
	for _, flag := range []string{"--signer=", "--op-id=", "--vmid=0", "--state=", "--from="} {
		var out, errs strings.Builder
		code := run(t.Context(), []string{"ops", "ls", flag, "--url", "http://127.0.0.1:1"}, strings.NewReader(""), &out, &errs)
		if name, _, _ := strings.Cut(flag, "="); code != console.ExitUsage || !strings.Contains(errs.String(), name+" is given and empty") {
			t.Errorf("%s: got exit code %d and %s, want %d and what is empty", flag, code, &errs, console.ExitUsage)
		}
	}
}

func TestServicePlan(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s, err := start(t, newServiceConfig(t), nil)
		must(t, err)
		defer stop(t, s)
		get := func(query string) (int, []byte) {
			t.Helper()
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.URL+"/v1/plan?"+query, nil)
			must(t, err)
			resp, err := writtest.Client.Do(req)
			must(t, err)
			defer resp.Body.Close()
			body, err := io.ReadAll(resp.Body)
			must(t, err)
			return resp.StatusCode, body
		}
		status, body := get("class=guest-destroy&type=qemu&vmid=105")
		var p ops.Plan
		if err := json.Unmarshal(body, &p); status != http.StatusOK || err != nil || len(p.Obstacles) != 1 || len(p.TakesAway) > 0 {
			t.Errorf("of no guest: got %d %s (%v), want 200 and an obstacle", status, body, err)
		}
		status, body = get("class=volume-delete&node=pve1&volume=local-lvm:vm-105-disk-0")
		if status != http.StatusOK || !strings.Contains(string(body), "there is no volume local-lvm:vm-105-disk-0") {
			t.Errorf("of no volume: got %d %s, want 200 and an obstacle", status, body)
		}
	})
}

func TestShowPlan(t *testing.T) {
	t.Parallel()
	size := func(n int64) *int64 { return &n }
	p := op.Plan{
		Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}, Name: "web-3",
		TakesAway: []op.PlanItem{
			{Kind: op.PlanConfig, Name: "qemu/105"},
			{Kind: op.PlanVolume, Name: "local-lvm:vm-105-disk-0", Size: size(32 << 30), Note: "scsi0", Users: []string{"qemu/106 scsi1"}},
			{Kind: op.PlanVolume, Name: "local-lvm:vm-105-disk-1", Size: size(528 << 10), Note: "efidisk0"},
			{Kind: op.PlanSnapshot, Name: "be\x1b[31mfore", Time: 1763888400},
		},
		Stops:   []op.PlanItem{{Kind: op.PlanGuest, Name: "qemu/105", Note: "as by pulling the plug"}},
		Remains: []op.PlanItem{{Kind: op.PlanReplication, Name: "105-0 to pve2"}},
		Obstacles: op.Obstacles{
			{
				Field: op.FieldProtection,
				Text:  "the guest is protected; remove the protection first; if writ set it, writ removes it (see writ recovery ls)",
			},
		},
		Unknown: []op.PlanGap{{Kind: op.GapBackups, What: "backups of guest 105 on storage attic", Why: "the storage is disabled"}},
	}
	var b strings.Builder
	writfile.ShowPlan(console.SafeWriter{W: &b}, p)
	const want = `Plan of guest-destroy: virtual machine 105 "web-3" (node pve1)

  Taken away for good:
    config    qemu/105
    volume    local-lvm:vm-105-disk-0  32 GiB   scsi0; USED BY qemu/106 scsi1
    volume    local-lvm:vm-105-disk-1  528 KiB  efidisk0
    snapshot  be·[31mfore                       made 2025-11-23 09:00:00 UTC

  Stopped:
    guest  qemu/105    as by pulling the plug

  Remains:
    replication  105-0 to pve2

  Keeps it from running:
    - protection: the guest is protected; remove the protection first; if writ set it, writ removes it (see writ recovery ls)

  Could not be read:
    - backups of guest 105 on storage attic: the storage is disabled

  It is unknown whether the guest has a backup.

  Digest of what is taken away: `
	if got := b.String(); !strings.HasPrefix(got, want) {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	backup := op.PlanItem{Kind: op.PlanBackup, Name: "local:backup/a", Size: size(0)}
	unsure := backup
	unsure.Note = `can't tell whose it is: of virtual machine "web"`
	for want, remains := range map[string][]op.PlanItem{
		"No backup of the guest was seen": nil, "It is unknown whether": {unsure}, "": {unsure, backup},
	} {
		b.Reset()
		writfile.PlanBackups(&b, op.Plan{Class: p.Class, TakesAway: p.TakesAway, Remains: remains})
		if got := b.String(); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("backups %v: got %q, want %q", remains, got, want)
		}
	}
	p.Unknown = append(p.Unknown, op.PlanGap{What: "the pool", Why: "give Pool.Audit on /pool", TakenAway: true})
	p.Remains = []op.PlanItem{backup}
	b.Reset()
	writfile.ShowPlan(console.SafeWriter{W: &b}, p)
	for text, there := range map[string]bool{
		"No digest": true, "Digest of": false, "No backup": false, "It is unknown": false, "local:backup/a  size unknown": true,
	} {
		if strings.Contains(b.String(), text) != there {
			t.Errorf("got\n%s\nwant %q in it: %t", b.String(), text, there)
		}
	}
}

func TestHumanBytes(t *testing.T) {
	t.Parallel()
	for n, want := range map[int64]string{
		0: "0 B", 1023: "1023 B", 1024: "1 KiB", 528 << 10: "528 KiB",
		3 << 29: "1.5 GiB", 32 << 30: "32 GiB", 1 << 40: "1 TiB", 1<<63 - 1: "8 EiB",
	} {
		if got := console.HumanBytes(n); got != want {
			t.Errorf("%d: got %s, want %s", n, got, want)
		}
	}
}
