package engine_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// settling returns a signed resolution of an op as it is now.
func settling(w *world, n op.Nonce, change func(*signedop.Resolution), signers ...signedop.Signer) []byte {
	w.t.Helper()
	o := w.op(n)
	now := time.Now().UTC().Truncate(time.Second)
	r := signedop.Resolution{
		Version: 1, Nonce: n, Audience: audience, Attempt: o.Attempt, Revision: o.Tail.Next - 1,
		Verdict: signedop.VerdictFailed, Effect: op.EffectUnknown,
		Role: "resolver", RequestedBy: "alice", NotBefore: now, ExpiresAt: now.Add(time.Hour), Reason: "node pve1 burned down",
	}
	change(&r)
	raw, err := signedop.SealResolution(r, signers...)
	if err != nil {
		w.t.Fatalf("seal: %v", err)
	}
	return raw
}

func evidenceOf(w *world, n op.Nonce) string { return w.engine.Advise(new(w.op(n))).Evidence }

func as(verdict signedop.Verdict, effect op.Effect) func(*signedop.Resolution) {
	return func(r *signedop.Resolution) { r.Verdict, r.Effect = verdict, effect }
}

func TestResolve(t *testing.T) {
	alice := person("alice")
	cutOff := func(w *world) {
		w.host.Launcher = timeout
		w.host.Fencer = unfenced("node pve1 does not answer")
	}
	reachable := func(w *world) {
		w.host.Launcher = timeout
	}
	forgotten := func(w *world) {
		w.host.Launcher = func(*hosttest.Host, *op.Launching) (string, error) { return "UPID:gone:", nil }
	}
	tests := map[string]struct {
		host    func(w *world)
		change  func(*signedop.Resolution)
		signers []signedop.Signer
		want    job.Outcome
		reason  gate.Reason
		says    string
		events  string
	}{
		"launching, failed, effect unknown": {
			cutOff, as("failed", op.EffectUnknown), []signedop.Signer{alice}, job.Failed, "", "", "OpStarted OpLaunching OpFailed",
		},
		"launching, succeeded": {
			cutOff, as("succeeded", op.EffectDone),
			[]signedop.Signer{alice},
			job.Succeeded, "", "",
			"OpStarted OpLaunching OpTaskRunning OpSucceeded",
		},
		"launching, effect none, and nothing can act any more": {
			reachable, as("failed", op.EffectNone), []signedop.Signer{alice}, job.Failed, "", "", "OpStarted OpLaunching OpFailed",
		},
		"launching, effect none, but the request may still act": {
			cutOff, as("failed", op.EffectNone),
			[]signedop.Signer{alice},
			job.Conflict, "", "pve1 does not answer", "OpStarted OpLaunching",
		},
		"running, partial": {
			forgotten, as("failed", op.EffectPartial),
			[]signedop.Signer{alice},
			job.Failed, "", "", "OpStarted OpLaunching OpTaskRunning OpFailed",
		},
		"running, effect none, but the task may run": {
			forgotten, as("failed", op.EffectNone),
			[]signedop.Signer{alice},
			job.Conflict, "", "confirm that its task has ended",
			"OpStarted OpLaunching OpTaskRunning",
		},
		"unsigned": {
			cutOff, as("failed", op.EffectUnknown), nil, job.RefusedByGate, gate.Unsigned, "", "OpStarted OpLaunching",
		},
		"signed by a stranger": {
			cutOff, as("failed", op.EffectUnknown),
			[]signedop.Signer{person("mallory")},
			job.RefusedByGate, gate.UnknownKey, "", "OpStarted OpLaunching",
		},
		"in a role that may not resolve": {
			cutOff, func(r *signedop.Resolution) { r.Role = "operator" },
			[]signedop.Signer{alice},
			job.RefusedByGate, gate.RoleNotPermitted, "", "OpStarted OpLaunching",
		},
		"for another attempt": {
			cutOff, func(r *signedop.Resolution) { r.Attempt = 2 },
			[]signedop.Signer{alice},
			job.Conflict, "", "attempt 2", "OpStarted OpLaunching",
		},
		"signed over an older state": {
			forgotten, func(r *signedop.Resolution) { r.Revision = 1 },
			[]signedop.Signer{alice},
			job.Conflict, "", "sign another resolution",
			"OpStarted OpLaunching OpTaskRunning",
		},
		"expired": {
			cutOff, func(r *signedop.Resolution) {
				r.NotBefore, r.ExpiresAt = r.NotBefore.Add(-2*time.Hour), r.NotBefore.Add(-90*time.Minute)
			}, []signedop.Signer{alice}, job.RefusedByGate, gate.Expired, "", "OpStarted OpLaunching",
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				tt.host(w)
				d := order(web3())
				w.wantOutcome(w.runToEnd(signed(t, d)), job.Indeterminate)
				raw := settling(w, d.Nonce, tt.change, tt.signers...)
				got := w.engine.Resolve(context.Background(), raw, "test")
				w.wantOutcome(got, tt.want)
				if got.Reason != tt.reason || !strings.Contains(got.Detail+evidenceOf(w, d.Nonce), tt.says) {
					t.Errorf("got %q: %q, want %q and that it says %q", got.Reason, got.Detail, tt.reason, tt.says)
				}
				w.wantTypes(d.Nonce, strings.Fields(tt.events)...)
				o := w.op(d.Nonce)
				var kept *op.Resolved
				if o.Failed != nil {
					kept = o.Failed.Resolution
				} else if o.Succeeded != nil {
					kept = o.Succeeded.Resolution
				}
				settled := tt.want == job.Failed || tt.want == job.Succeeded
				if settled != (kept != nil && slices.Equal(kept.Envelope, raw)) {
					t.Errorf("resolution on record: got %+v", kept)
				}
				r := w.refused()
				if tt.want == job.RefusedByGate &&
					(len(r) != 1 || r[0].Reason != string(tt.reason) || !r[0].Resolution || r[0].NonceShort != d.Nonce.Short()) {
					t.Errorf("refusals on record: got %+v", r)
				}
				if left := len(w.engine.Unresolved()); (left == 0) != (kept != nil) {
					t.Errorf("left in flight: got %d", left)
				}
			})
		})
	}
}

// Only "no effect" lets the writ run again.
func TestResolvedOpCannotBeResolvedAgain(t *testing.T) {
	for effect, want := range map[op.Effect]job.Outcome{op.EffectUnknown: job.RefusedByGate, op.EffectNone: job.Succeeded} {
		t.Run(string(effect), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.host.Launcher = timeout
				d := order(web3())
				w.wantOutcome(w.runToEnd(signed(t, d)), job.Indeterminate)
				raw := settling(w, d.Nonce, as("failed", effect), person("bob"))
				w.wantOutcome(w.engine.Resolve(context.Background(), raw, "test"), job.Failed)
				w.wantOutcome(w.engine.Resolve(context.Background(), raw, "test"), job.Conflict)
				w.host.Launcher = nil
				w.wantOutcome(w.runToEnd(signed(t, d)), want)
			})
		})
	}
}

// The first try has recorded a fence.
func TestResolveAgainAfterHostFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.host.Launcher = timeout
		w.host.Fencer = unfenced("busy")
		d := order(web3())
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Indeterminate)
		raw := settling(w, d.Nonce, as("failed", op.EffectNone), person("alice"))
		w.host.Fencer = func(h *hosttest.Host, _ *op.Launching) host.Fence {
			h.Fencer = unfenced("busy")
			return host.Fence{Protection: op.PlanProtection("plain", "rest", "")}
		}
		w.wantOutcome(w.engine.Resolve(context.Background(), raw, "test"), job.Conflict)
		w.wantTypes(d.Nonce, op.TypeStarted, op.TypeLaunching, op.TypeFenced)
		w.host.Fencer = nil
		w.wantOutcome(w.engine.Resolve(context.Background(), raw, "test"), job.Failed)
	})
}

func TestResolveConflictsWithConcurrentChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.host.Launcher = timeout
		d := order(web3())
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Indeterminate)
		raw := settling(w, d.Nonce, as("failed", op.EffectUnknown), person("alice"))
		w.store.Before = func(c storetest.AppendCall) {
			w.store.Before = nil
			o := w.op(d.Nonce)
			h := o.Started.Header
			h.At = o.Since
			appendEvent(w, &o, &op.TaskRunning{Header: h, UPID: "UPID:x", Adopted: true})
		}
		w.wantOutcome(w.engine.Resolve(context.Background(), raw, "test"), job.Conflict)
		w.wantTypes(d.Nonce, op.TypeStarted, op.TypeLaunching, op.TypeTaskRunning)
	})
}

// Even an untouched target doesn't prove that no child of a killed worker is running.
func TestNoEffectNeedsCompleteTaskHistory(t *testing.T) {
	for _, effect := range []op.Effect{op.EffectNone, op.EffectPartial, op.EffectDone, op.EffectUnknown} {
		t.Run(string(effect), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.host.Launcher = timeout
				w.host.Searcher = finds(host.TaskSearch{Exact: true, Reasons: []string{"the list begins later"}})
				d := order(web3())
				w.wantOutcome(w.runToEnd(signed(t, d)), job.Indeterminate)
				w.host.Finding = found(effect, "as it is now")
				got := w.engine.Resolve(context.Background(), settling(w, d.Nonce, as("failed", op.EffectNone), person("alice")), "test")
				w.wantOutcome(got, job.Conflict)
				if known := evidenceOf(w, d.Nonce); !strings.Contains(known, "the list begins later") {
					t.Errorf("evidence: got %q, want the reason of the search in it", known)
				}
				w.wantOutcome(w.engine.Resolve(context.Background(),
					settling(w, d.Nonce, as("failed", op.EffectUnknown), person("alice")), "test"), job.Failed)
			})
		})
	}
}

func TestResolveKnowsExitOfForgottenTask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		task("unexpected status", false)(w)
		w.host.OnProbe = func(exit string) {
			w.host.Finding = &host.Finding{
				MayStillAct: exit == "unexpected status",
				Evidence:    op.Evidence{Effect: op.EffectUnknown, Reasons: []string{"a child may be at work"}},
			}
		}
		d := order(web3())
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Indeterminate)
		w.host.Do(func(h *hosttest.Host) { h.ForgetsTasks = true })
		got := w.engine.Resolve(context.Background(), settling(w, d.Nonce, as("failed", op.EffectNone), person("alice")), "test")
		w.wantOutcome(got, job.Conflict)
		if known := evidenceOf(w, d.Nonce); !strings.Contains(known, "a child may be at work") {
			t.Errorf("evidence: got %q", known)
		}
	})
}

// The fence goes with the guest.
func TestNoEffectNeedsFencedGuest(t *testing.T) {
	for effect, want := range map[op.Effect]job.Outcome{
		op.EffectNone: job.Failed, op.EffectDone: job.Conflict, op.EffectPartial: job.Conflict, op.EffectUnknown: job.Failed,
	} {
		t.Run("found "+string(effect), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.host.Launcher = timeout
				d := order(web3())
				w.wantOutcome(w.runToEnd(signed(t, d)), job.Indeterminate)
				w.host.Finding = found(effect, "as it is now")
				got := w.engine.Resolve(context.Background(), settling(w, d.Nonce, as("failed", op.EffectNone), person("alice")), "test")
				w.wantOutcome(got, want)
				if known := evidenceOf(w, d.Nonce); effect == op.EffectDone && !strings.Contains(known, "removed outside writ after a late call was blocked: as it is now") {
					t.Errorf("evidence: got %q", known)
				}
			})
		})
	}
}

func TestResolveConflictsWithRunningTask(t *testing.T) {
	for _, effect := range []op.Effect{op.EffectNone, op.EffectPartial, op.EffectUnknown} {
		t.Run(string(effect), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
					h.StartTask(l, host.Task{Phase: host.TaskActive})
					return "", errors.New("timeout")
				}
				d := order(web3())
				w.wantOutcome(w.runToEnd(signed(t, d)), job.Indeterminate)
				raw := settling(w, d.Nonce, as("failed", effect), person("alice"))
				got := w.engine.Resolve(context.Background(), raw, "test")
				w.wantOutcome(got, job.Conflict)
				if known := evidenceOf(w, d.Nonce); !strings.Contains(known, "its task is running") {
					t.Errorf("evidence: got %q", known)
				}
				w.wantTypes(d.Nonce, op.TypeStarted, op.TypeLaunching)
			})
		})
	}
}
