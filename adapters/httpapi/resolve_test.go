package httpapi_test

import (
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/viewtest"
)

// resolution returns a resolution for the nonce, signed by alice.
func resolution(t *testing.T, n op.Nonce, change ...func(*signedop.Resolution)) []byte {
	t.Helper()
	seed := sha256.Sum256([]byte("alice"))
	signer, err := signedop.NewRawSigner(ed25519.NewKeyFromSeed(seed[:]))
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now().UTC().Truncate(time.Second)
	r := signedop.Resolution{
		Version: 1, Nonce: n, Audience: "lab/" + string(ledgerID), Attempt: 1, Revision: 1,
		Verdict: signedop.VerdictFailed, Effect: op.EffectUnknown,
		Role: "resolver", RequestedBy: "alice", NotBefore: now, ExpiresAt: now.Add(time.Hour), Reason: "node pve1 burned down",
	}
	for _, c := range change {
		c(&r)
	}
	raw, err := signedop.SealResolution(r, signer)
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

func resolve(n op.Nonce, raw []byte) call {
	return call{
		method: "POST", path: "/v1/recovery/" + string(n) + "/resolve",
		body: fmt.Sprintf(`{"envelope":%q}`, base64.StdEncoding.EncodeToString(raw)),
	}
}

func TestResolveStatusCodes(t *testing.T) {
	refused := func(r gate.Reason) job.Answer {
		return job.Answer{Outcome: job.RefusedByGate, Reason: r, Detail: "because"}
	}
	for name, c := range map[string]struct {
		answer job.Answer
		status int
		reason string // of a problem
		want   ops.Settled
	}{
		"succeeded": {answered(job.Succeeded, op.StateSucceeded), 200, "", ops.Settled{State: "succeeded", Effect: "done", Spent: true}},
		"failed": {
			failedAs(op.KindResolved, op.EffectUnknown, "what happened"), 200,
			"",
			ops.Settled{State: "failed", Effect: "unknown", Spent: true},
		},
		"failed clean": {failedAs(op.KindResolved, op.EffectNone, "what happened"), 200, "", ops.Settled{State: "failed", Effect: "none"}},
		"conflict":     {answered(job.Conflict, op.StateLaunching), 409, "conflict", ops.Settled{}},
		"held":         {job.Answer{Outcome: job.Conflict, Nonce: nonce, Detail: "being worked on"}, 409, "held", ops.Settled{}},
		"unsigned":     {refused(gate.Unsigned), 403, "unsigned", ops.Settled{}},
		"role":         {refused(gate.RoleNotPermitted), 403, "role-not-permitted", ops.Settled{}},
		"malformed":    {refused(gate.Malformed), 422, "malformed", ops.Settled{}},
		"unavailable":  {job.Answer{Outcome: job.Unavailable, Nonce: nonce, Detail: "down"}, 503, "unavailable", ops.Settled{}},
		"corrupt":      {job.Answer{Outcome: job.Corrupt, Nonce: nonce, Detail: "broken chain"}, 500, "corrupt", ops.Settled{}},
		"no outcome":   {job.Answer{}, 500, "corrupt", ops.Settled{}},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, withToken(route.ScopeResolve))
			raw := resolution(t, nonce)
			s.engine.settle = func(got []byte, caller string) job.Answer {
				if string(got) != string(raw) || caller != "controller" {
					t.Errorf("the engine got %q of %q, want exactly what was sent", got, caller)
				}
				return c.answer
			}
			r := resolve(nonce, raw)
			r.header = map[string]string{"Authorization": "Bearer " + token}
			w := s.do(r)
			wantStatus(t, w, c.status)
			if strings.Contains(w.Body.String(), string(nonce)) {
				t.Errorf("the answer holds the whole nonce: %s", w.Body)
			}
			if c.status != 200 {
				if p := problemOf(t, w); p.Reason != c.reason {
					t.Errorf("reason %q, want %q", p.Reason, c.reason)
				}
				if again := w.Header().Get("Retry-After") != ""; again != (c.reason == "held" || c.status == 503) {
					t.Errorf("Retry-After given: %t", again)
				}
				return
			}
			c.want.NonceShort, c.want.OpID, c.want.Attempt, c.want.Detail, c.want.Since = "6f1c9a0e…", "0a1b", 2, "what happened", since
			if got := decode[ops.Settled](t, w); got != c.want {
				t.Errorf("got %+v, want %+v", got, c.want)
			}
		})
	}
}

func TestVoidStatusCodes(t *testing.T) {
	for name, c := range map[string]struct {
		answer job.Answer
		status int
		reason string
	}{
		"voided": {answered(job.Voided, op.StateVoided), 200, ""},
		"never seen and voided": {
			job.Answer{Outcome: job.Voided, Nonce: nonce, State: op.StateVoided, Since: since, Detail: "taken back"}, 200, "",
		},
		"started":               {answered(job.InFlight, op.StateStarted), 409, "in-flight"},
		"launching":             {answered(job.InFlight, op.StateLaunching), 409, "in-flight"},
		"succeeded":             {answered(job.Succeeded, op.StateSucceeded), 409, "nonce-spent"},
		"failed with an effect": {failedAs(op.KindTaskFailed, op.EffectPartial, "lvremove failed"), 409, "nonce-spent"},
		"unavailable":           {job.Answer{Outcome: job.Unavailable, Nonce: nonce, Detail: "down"}, 503, "unavailable"},
		"corrupt":               {job.Answer{Outcome: job.Corrupt, Nonce: nonce, Detail: "broken chain"}, 500, "corrupt"},
		"no outcome":            {job.Answer{}, 500, "corrupt"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			s.engine.void = func(n op.Nonce, by, reason string) job.Answer {
				if n != nonce || by != "local" || reason != "wrong guest" {
					t.Errorf("the engine got %q, %q, %q", string(n), by, reason)
				}
				return c.answer
			}
			w := s.do(call{method: "POST", path: "/v1/ops/" + string(nonce) + "/void", body: `{"reason":"wrong guest"}`})
			wantStatus(t, w, c.status)
			if c.status != 200 {
				p := problemOf(t, w)
				if p.Reason != c.reason {
					t.Errorf("reason %q, want %q", p.Reason, c.reason)
				}
				if f := c.answer.Failure; f != nil && p.Effect != string(f.Effect) {
					t.Errorf("effect %q, want %q", p.Effect, f.Effect)
				}
				return
			}
			if got := decode[ops.Settled](t, w); got.State != "voided" || !got.Spent || got.NonceShort != "6f1c9a0e…" {
				t.Errorf("got %+v, want it voided and spent", got)
			}
		})
	}
}

// The site's engine fails the test if it is called.
func TestBadResolutionsAndVoidsNeverReachTheEngine(t *testing.T) {
	path := "/v1/recovery/" + string(nonce) + "/resolve"
	void := "/v1/ops/" + string(nonce) + "/void"
	post := func(path, body string) call { return call{method: "POST", path: path, body: body} }
	for name, c := range map[string]struct {
		call   call
		status int
		says   string
	}{
		"of another op":         {resolve(viewtest.Nonce(7), resolution(t, nonce)), 409, "about op 6f1c9a0e…"},
		"no nonce":              {resolve("xyz", resolution(t, nonce)), 422, "path.nonce"},
		"a nonce in capitals":   {resolve(op.Nonce(strings.ToUpper(string(nonce))), resolution(t, nonce)), 422, "path.nonce"},
		"no body":               {post(path, ""), 400, "body"},
		"no envelope":           {post(path, `{}`), 422, "envelope"},
		"an empty envelope":     {post(path, `{"envelope":""}`), 422, "envelope"},
		"no base64":             {post(path, `{"envelope":"e30!"}`), 422, "body.envelope"},
		"an unknown member":     {post(path, `{"envelope":"e30=","force":true}`), 422, "body.force"},
		"an unknown parameter":  {post(path+"?force=1", `{"envelope":"e30="}`), 422, "query.force"},
		"10 MB":                 {post(path, `{"envelope":"`+strings.Repeat("A", 10<<20)+`"}`), 413, "262144"},
		"GET":                   {get(path), 405, "POST"},
		"void of no nonce":      {post("/v1/ops/xyz/void", `{"reason":"r"}`), 422, "path.nonce"},
		"void without body":     {post(void, ""), 400, "body"},
		"void without reason":   {post(void, `{}`), 422, "reason"},
		"void, an empty reason": {post(void, `{"reason":""}`), 422, "body.reason"},
		"void, a long reason":   {post(void, `{"reason":"`+strings.Repeat("x", 1025)+`"}`), 422, "body.reason"},
		"void, unknown member":  {post(void, `{"reason":"r","force":true}`), 422, "body.force"},
		"void, another type": {
			call{
				method: "POST", path: void, body: `{"reason":"r"}`, header: map[string]string{"Content-Type": "text/plain"},
			}, 415, "application/json",
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newSite(t).do(c.call)
			wantStatus(t, w, c.status)
			problemOf(t, w)
			if !strings.Contains(w.Body.String(), c.says) || strings.Contains(w.Body.String(), string(nonce)) {
				t.Errorf("answer %s, want it to say %q and not the whole nonce", w.Body, c.says)
			}
		})
	}
}

// The gate rejects malformed resolutions, and records the refusal.
func TestMalformedResolutionReachesGate(t *testing.T) {
	s := newSite(t)
	for _, raw := range []string{"{}", "\x00\xff"} {
		var got string
		s.engine.settle = func(raw []byte, _ string) job.Answer {
			got = string(raw)
			return job.Answer{Outcome: job.RefusedByGate, Reason: gate.Malformed, Detail: "no envelope"}
		}
		wantStatus(t, s.do(resolve(nonce, []byte(raw))), 422)
		if got != raw {
			t.Errorf("the engine got %q, want %q", got, raw)
		}
	}
}
