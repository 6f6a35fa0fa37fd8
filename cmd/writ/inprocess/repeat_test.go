//go:build slow || long

package inprocess_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/inprocess"
	"github.com/writ-pve/writ/cmd/writ/inprocess/inprocesstest"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func (s *site) post(opened *inprocess.Service, path string, body map[string]any) {
	c := opened.Client(inprocesstest.Person)
	req := must(http.NewRequestWithContext(s.t.Context(), http.MethodPost, c.URL+path, bytes.NewReader(must(json.Marshal(body)))))
	req.Header.Set("Content-Type", "application/json")
	resp := must(c.HTTP.Do(req))
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		s.t.Errorf("POST %s: %s", path, must(io.ReadAll(resp.Body)))
	}
}

// settle records what people say about the effect of an op.
func (s *site) settle(opened *inprocess.Service, o op.Op, effect op.Effect) {
	now := time.Now().UTC().Truncate(time.Second)
	r := signedop.Resolution{
		Version: 1, Nonce: o.Nonce, Audience: "lab/" + string(s.ledgerID()), Attempt: o.Attempt, Revision: o.Tail.Next - 1,
		Verdict: signedop.VerdictFailed, Effect: effect,
		Role: "operator", RequestedBy: inprocesstest.Person, NotBefore: now, ExpiresAt: now.Add(time.Hour), Reason: "a test",
	}
	if effect == op.EffectDone {
		r.Verdict = signedop.VerdictSucceeded
	}
	s.post(opened, "/v1/recovery/"+string(o.Nonce)+"/resolve", map[string]any{"envelope": must(signedop.SealResolution(r, s.Key))})
}

func TestRepeatReportsEveryEndOfOp(t *testing.T) {
	for name, c := range map[string]struct {
		failsAt         string    // a stage of the host's task
		effect          op.Effect // of the first attempt; empty if there is none
		settled, voided bool
	}{
		"succeeded":              {effect: op.EffectDone},
		"failed without effect":  {effect: op.EffectNone, failsAt: "lock"},
		"partial":                {effect: op.EffectPartial, failsAt: "zombie"},
		"settled as done":        {effect: op.EffectDone, settled: true},
		"settled without effect": {effect: op.EffectNone, settled: true},
		"settled as partial":     {effect: op.EffectPartial, settled: true},
		"settled as unknown":     {effect: op.EffectUnknown, settled: true},
		"voided":                 {voided: true},
		"voided after a failure": {effect: op.EffectNone, failsAt: "lock", voided: true},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				s := newSite(t)
				s.edit("policy.yaml", "quorum: 1", "quorum: 1\n    resolve: true")
				store := s.watchLedger(nil)
				opened := s.open(inprocess.Options{})
				intent, exec := destroy(100), inprocess.Send
				if c.settled {
					exec = fail
				}
				nonce := must(signedop.Parse(s.writ)).Nonce()
				if c.failsAt != "" {
					must(s.Sim.Inject(cluster.Fault{Kind: cluster.TaskFail, VMID: 100, Stage: c.failsAt, Text: "can't lock file"}))
				}
				if c.effect != "" {
					first := make(chan inprocess.JobResult)
					go func() { first <- opened.RunJob(t.Context(), intent, s.writ, exec) }()
					if c.settled {
						clocktest.Pass(time.Second) // recovery takes longer
						if c.effect == op.EffectDone {
							s.Sim.DestroyGuest(100)
						}
						s.settle(opened, must(journal.LoadOp(t.Context(), store, s.ledgerID(), nonce)), c.effect)
					}
					if r := <-first; errors.Is(r.Err, inprocess.ErrUnknown) != (c.effect == op.EffectUnknown) {
						t.Errorf("got %v, want ErrUnknown exactly if the effect is unknown", r.Err)
					}
				}
				if c.voided {
					s.post(opened, "/v1/ops/"+string(nonce)+"/void", map[string]any{"reason": "a test"})
				}
				const untilExpired = 25 * time.Hour
				for _, downtime := range []time.Duration{0, time.Second, untilExpired} {
					if downtime > 0 {
						sitetest.NoError(t, opened.Close())
						clocktest.Pass(downtime)
						opened = s.open(inprocess.Options{})
					}
					switch r := opened.RunJob(t.Context(), intent, s.writ, nil); {
					case c.voided:
						s.wantSpent(opened, r, "")
					case c.effect == op.EffectDone:
						if !r.AlreadyApplied || r.Err != nil {
							t.Errorf("after %s: got %+v, want it already applied", downtime, r)
						}
					case c.effect != op.EffectNone:
						s.wantSpent(opened, r, c.effect)
					case downtime == untilExpired:
						wantRefused(t, r, gate.Expired)
					default:
						wantError(t, r, inprocess.ErrNoExecutor) // a new attempt has passed all checks
					}
				}
			})
		})
	}
}

// wantSpent checks the refusal of a spent writ, and that HTTP agrees with it.
func (s *site) wantSpent(opened *inprocess.Service, r inprocess.JobResult, want op.Effect) {
	s.t.Helper()
	wantRefused(s.t, r, gate.NonceSpent)
	if got := cmp.Or(r.Answer.Failure, new(op.Failed)).Effect; got != want || r.Answer.Outcome != job.RefusedByGate {
		s.t.Errorf("got %s with the effect %q, want a refusal with %q", r.Answer.Outcome, got, want)
	}
	_, err := opened.Client(inprocesstest.Person).Submit(s.t.Context(), s.writ, time.Minute)
	p, ok := errors.AsType[*route.Problem](err)
	if !ok || p.Status != http.StatusConflict || p.Reason != string(gate.NonceSpent) || p.Effect != string(want) {
		s.t.Fatalf("over HTTP: got %#v", err)
	}
	if got := apiclient.ExitCodeOfProblem(p); got != console.ExitRefused {
		s.t.Errorf("got the exit code %d", got)
	}
}

func TestOnlyActivityListsDestroyAtItsLastAttempt(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		wantError(t, opened.RunJob(t.Context(), destroy(100), s.writ, nil), inprocess.ErrNoExecutor)
		clocktest.Pass(2 * time.Minute)
		wantExecuted(t, opened.RunJob(t.Context(), destroy(100), s.writ, inprocess.Send))
		clocktest.Pass(5 * time.Second)
		c := opened.Client(inprocesstest.Person)
		for path, want := range map[string]int{"activity?from=1m": 1, "activity?until=1m": 0, "ops?from=1m": 0, "ops?until=1m": 1} {
			resp := must(c.HTTP.Do(must(http.NewRequestWithContext(t.Context(), http.MethodGet, c.URL+"/v1/"+path, nil))))
			if body := string(must(io.ReadAll(resp.Body))); strings.Count(body, `"retried"`) != want {
				t.Errorf("%s: got %s, want %d retried ops", path, body, want)
			}
			sitetest.NoError(t, resp.Body.Close())
		}
	})
}

func TestRepeatedFailureOnlyNotifiesPrograms(t *testing.T) {
	for recipient, want := range map[string]int{"type: ntfy": 6, "type: webhook, secret_file: hook": 11} {
		bubbletest.Run(t, func(t *testing.T) {
			s := newSite(t)
			notices := s.addPhone(http.StatusOK)
			secret := "whsec_" + strings.Repeat("abcd", 8)
			sitetest.NoError(t, os.WriteFile(filepath.Join(s.dir, "hook"), []byte(secret), 0o600))
			s.configure("type: ntfy", recipient)
			opened := s.open(inprocess.Options{})
			failAt := func(stage string) {
				must(s.Sim.Inject(cluster.Fault{Kind: cluster.TaskFail, VMID: 100, Stage: stage, Text: "can't lock file"}))
				s.run(opened, job.Failed)
			}
			for _, name := range []string{"web-2", "web-2", "web-3", "web-3", "web-2", "web-2"} { // three causes
				s.Sim.EditGuest(100, map[string]string{"name": name})
				s.run(opened, job.Failed)
			}
			s.Sim.EditGuest(100, map[string]string{"name": "web-1"})
			for range 2 { // each message names another token
				s.faultInDestroy(cluster.Fault{Kind: cluster.FaultAnswer, Status: http.StatusForbidden})
				s.run(opened, job.Failed)
			}
			failAt("lock")
			failAt("lock")
			failAt("zombie") // the same error, but with an effect
			clocktest.Pass(time.Minute)
			var got []string
			for len(notices) > 0 {
				if text := <-notices; strings.Contains(text, "was not destroyed") || strings.Contains(text, "was only partly") {
					got = append(got, text)
				}
			}
			if len(got) != want {
				t.Errorf("%s: got %d notices, want %d: %q", recipient, len(got), want, got)
			}
		})
	}
}
