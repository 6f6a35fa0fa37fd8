package engine_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestWritRunsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		d := order(web3())
		got := w.runToEnd(signed(t, d))
		w.wantOutcome(got, job.Succeeded)
		w.wantTypes(d.Nonce, op.TypeStarted, op.TypeLaunching, op.TypeTaskRunning, op.TypeSucceeded)

		o := w.op(d.Nonce)
		if !o.Applied() || o.Attempt != 1 || o.Started.Signers[0].Person != "alice" || o.Started.PolicySerial != 1 {
			t.Errorf("op: got %+v", o.Started)
		}
		if o.Launching.Request.Path != "/nodes/pve1/qemu/105" || o.Launching.Observed.SMBIOSUUID != web3().SMBIOSUUID {
			t.Errorf("announcement: got %+v", o.Launching)
		}

		again := w.runToEnd(signed(t, d))
		w.wantOutcome(again, job.AlreadyApplied)
		if n := w.host.LaunchCount(); n != 1 {
			t.Errorf("launches: got %d, want 1", n)
		}
	})
}

// How an attempt ends, for each thing that can go wrong.
func TestAttemptEnds(t *testing.T) {
	type want struct {
		outcome job.Outcome
		kind    op.FailureKind
		effect  op.Effect
		events  string
		detail  string
		effects int
	}
	refusedLate := want{job.Failed, op.KindPrecondition, op.EffectNone, "OpStarted OpFailed", "", 0}
	away := want{job.Failed, op.KindInterrupted, op.EffectNone, "OpStarted OpFailed", "", 0}
	with := func(w want, detail string) want { w.detail = detail; return w }
	guest := func(change func(*op.Observed)) func(*world) {
		return func(w *world) {
			g := web3()
			change(&g)
			w.host.Put(g)
		}
	}
	tests := map[string]struct {
		prepare func(w *world)
		want    want
	}{
		"another guest has the VMID": {
			guest(func(g *op.Observed) { g.SMBIOSUUID = "ffffffff-7a3b-4d1c-9e2f-0a1b2c3d4e5f" }),
			with(refusedLate, "expect.smbios_uuid"),
		},
		"another disk is attached": {
			guest(func(g *op.Observed) { g.Volumes = append(g.Volumes, "local-lvm:vm-105-disk-1") }),
			with(refusedLate, "expect.volumes"),
		},
		"the guest is of another type": {guest(func(g *op.Observed) { g.Type = op.LXC }), with(refusedLate, "target")},
		"renamed":                      {guest(func(g *op.Observed) { g.Name = "db-1" }), with(refusedLate, "expect.name")},
		"restored or cloned":           {guest(func(g *op.Observed) { g.VMGenID = "" }), with(refusedLate, "expect.vmgenid")},
		"running":                      {guest(func(g *op.Observed) { g.Status = "running" }), with(refusedLate, "stop it first")},
		"protected":                    {guest(func(g *op.Observed) { g.Protection = true }), with(refusedLate, "protection")},
		"locked":                       {guest(func(g *op.Observed) { g.Lock = "backup" }), with(refusedLate, "backup")},
		"managed by HA":                {guest(func(g *op.Observed) { g.HAManaged = true }), with(refusedLate, "HA")},
		"no quorum":                    {guest(func(g *op.Observed) { g.Quorate = false }), with(away, "has no quorum")},
		"node offline":                 {guest(func(g *op.Observed) { g.NodeOnline = false }), with(away, "online")},
		"node offline, and renamed": {
			guest(func(g *op.Observed) { g.NodeOnline, g.Name = false, "db-1" }), with(refusedLate, "expect.name"),
		},
		"gone": {func(w *world) { delete(w.host.Guests, 105) }, with(refusedLate, "there is no qemu guest 105")},
		"the host can't be read": {
			func(w *world) { w.host.Failures["Observe"] = 99 }, with(away, "tried 4 times"),
		},
		"the host can be looked at again": {
			func(w *world) { w.host.Failures["Observe"] = 3 },
			want{job.Succeeded, "", "", "OpStarted OpLaunching OpTaskRunning OpSucceeded", "", 1},
		},
		"the request does not get to the host": {
			func(w *world) {
				w.host.Launcher = func(*hosttest.Host, *op.Launching) (string, error) {
					return "", host.Unreached(errors.New("595 Connection refused"))
				}
			},
			want{job.Failed, op.KindInterrupted, op.EffectNone, "OpStarted OpLaunching OpFailed", "Deliver the writ again", 0},
		},
		"definite refusal": {
			func(w *world) {
				w.host.Launcher = func(*hosttest.Host, *op.Launching) (string, error) {
					return "", host.Definite(errors.New("can't remove VM 105 - protection mode enabled"))
				}
			},
			want{job.Failed, op.KindRejected, op.EffectNone, "OpStarted OpLaunching OpFailed", "protection mode", 0},
		},
		"the host's words are endless and not UTF-8": {
			func(w *world) {
				w.host.Launcher = func(*hosttest.Host, *op.Launching) (string, error) {
					return "", host.Definite(errors.New("caf\xe9 " + strings.Repeat("no ", 1<<20)))
				}
			},
			want{job.Failed, op.KindRejected, op.EffectNone, "OpStarted OpLaunching OpFailed", "caf\uFFFD", 0},
		},
		"ambiguous, nothing happened": {
			func(w *world) {
				w.host.Launcher = timeout
			},
			want{job.Indeterminate, "", "", "OpStarted OpLaunching", "timeout", 0},
		},
		"ambiguous, it happened": {
			func(w *world) {
				w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
					h.CarryOut(l, "OK")
					return "", context.DeadlineExceeded
				}
			},
			want{job.Indeterminate, "", "", "OpStarted OpLaunching", "deadline", 1},
		},
		"warnings": {
			func(w *world) {
				w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) { return h.CarryOut(l, "WARNINGS: 1"), nil }
			},
			want{job.Succeeded, "", "", "OpStarted OpLaunching OpTaskRunning OpSucceeded", "", 1},
		},
		"task fails before any effect": {
			task("VM is locked (backup)", false),
			want{job.Failed, op.KindTaskFailed, op.EffectNone, "OpStarted OpLaunching OpTaskRunning OpFailed", "locked", 0},
		},
		"task fails with another text, target untouched": {
			task("unable to remove", false),
			want{job.Failed, op.KindTaskFailed, op.EffectNone, "OpStarted OpLaunching OpTaskRunning OpFailed", "untouched", 0},
		},
		"task dies, target gone": {
			task("unexpected status", true),
			want{job.Succeeded, "", "", "OpStarted OpLaunching OpTaskRunning OpSucceeded", "", 1},
		},
		"task dies, target untouched": {
			task("unexpected status", false),
			want{job.Failed, op.KindTaskFailed, op.EffectNone, "OpStarted OpLaunching OpTaskRunning OpFailed", "untouched", 0},
		},
		"task claims success, target untouched": {
			task("OK", false),
			want{job.Indeterminate, "", "", "OpStarted OpLaunching OpTaskRunning", "does not decide", 0},
		},
		"task leaves the target half done": {
			func(w *world) {
				task("unexpected status", false)(w)
				w.host.Finding = found(op.EffectPartial, "lock: destroyed")
			},
			want{job.Failed, op.KindTaskFailed, op.EffectPartial, "OpStarted OpLaunching OpTaskRunning OpFailed", "lock: destroyed", 0},
		},
		"the state does not decide": {
			func(w *world) {
				task("unexpected status", false)(w)
				w.host.Finding = found(op.EffectUnknown, "storage offline")
			},
			want{job.Indeterminate, "", "", "OpStarted OpLaunching OpTaskRunning", "storage offline", 0},
		},
		"task forgotten, target gone": {
			func(w *world) {
				w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
					h.CarryOut(l, "OK")
					return "UPID:pve1:0000BEEF:00000007:00000008:qmdestroy:105:writ@pve!launch:", nil
				}
			},
			want{job.Succeeded, "", "", "OpStarted OpLaunching OpTaskRunning OpSucceeded", "", 1},
		},
		"task forgotten, target untouched": {
			func(w *world) {
				w.host.Launcher = func(*hosttest.Host, *op.Launching) (string, error) {
					return "UPID:pve1:0000BEEF:00000007:00000008:qmdestroy:105:writ@pve!launch:", nil
				}
			},
			want{job.Indeterminate, "", "", "OpStarted OpLaunching OpTaskRunning", "no longer knows", 0},
		},
		"questions fail for a while": {
			func(w *world) { w.host.Failures["Task"], w.host.Failures["Probe"] = 15, 15 },
			want{job.Succeeded, "", "", "OpStarted OpLaunching OpTaskRunning OpSucceeded", "", 1},
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				d := order(web3())
				tt.prepare(w)
				got := w.runToEnd(signed(t, d))
				w.wantOutcome(got, tt.want.outcome)
				w.wantTypes(d.Nonce, strings.Fields(tt.want.events)...)
				if !strings.Contains(got.Detail, tt.want.detail) {
					t.Errorf("detail: got %q, want it to say %q", got.Detail, tt.want.detail)
				}
				if tt.want.outcome == job.Failed {
					if got.Failure.Kind != tt.want.kind || got.Failure.Effect != tt.want.effect {
						t.Errorf("failure: got %s, effect %s; want %s, effect %s",
							got.Failure.Kind, got.Failure.Effect, tt.want.kind, tt.want.effect)
					}
				}
				if n := w.host.Effects[d.Nonce]; n != tt.want.effects {
					t.Errorf("effects on the host: got %d, want %d", n, tt.want.effects)
				}
			})
		})
	}
}

// task makes the host start a task that ends with a text, with or without an effect.
func task(exit string, effect bool) func(*world) {
	return func(w *world) {
		w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
			if effect {
				return h.CarryOut(l, exit), nil
			}
			return h.StartTask(l, host.Task{Phase: host.TaskEnded, ExitStatus: exit, Log: []string{"TASK ERROR: " + exit}}), nil
		}
	}
}

// A message says at its end what to do.
func TestLongListsKeepTheRemedy(t *testing.T) {
	many := func(form string) (all []string) {
		for i := range 256 {
			all = append(all, fmt.Sprintf(form, i))
		}
		return all
	}
	disks, cards := many("local-lvm:vm-105-disk-%03d"), many("BC:24:11:2E:C5:%02X")
	for name, x := range map[string]struct{ signed, seen func(*op.Observed) }{
		"new disks":     {func(*op.Observed) {}, func(g *op.Observed) { g.Volumes = disks }},
		"missing disks": {func(g *op.Observed) { g.Volumes = disks }, func(*op.Observed) {}},
		"other cards":   {func(g *op.Observed) { g.MACs = cards }, func(g *op.Observed) { g.MACs = cards[1:] }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				before, now := web3(), web3()
				x.signed(&before)
				x.seen(&now)
				w.host.Put(now)
				d := order(before, func(d *signedop.Document) { d.Expect.MACs = before.MACs })
				got := w.runToEnd(signed(t, d))
				w.wantOutcome(got, job.Failed)
				if !strings.HasPrefix(got.Detail, "expect.") || !strings.HasSuffix(got.Detail, "look at it before you order this again") {
					t.Errorf("got %q, which lacks its beginning or its end", got.Detail)
				}
			})
		})
	}
}

func TestReusedNonceIsRefused(t *testing.T) {
	anotherDocument := func(t *testing.T) job.Submission {
		t.Helper()
		return signed(t, order(web3(), func(d *signedop.Document) { d.Reason = "something else" }))
	}
	anotherIntent := func(t *testing.T) job.Submission {
		t.Helper()
		sub := signed(t, order(web3()))
		sub.Intent.Target.Guest = &op.Guest{Type: op.QEMU, VMID: 106}
		return sub
	}
	anotherClass := func(t *testing.T) job.Submission {
		t.Helper()
		sub := signed(t, order(web3()))
		sub.Intent.Class = op.SnapshotRollback
		return sub
	}
	tests := map[string]struct {
		later time.Duration
		sub   func(*testing.T) job.Submission // nil: the very same
		want  job.Outcome
		why   gate.Reason
	}{
		"applied":                             {0, nil, job.AlreadyApplied, ""},
		"applied, and expired since":          {2 * time.Hour, nil, job.AlreadyApplied, ""},
		"another document under the nonce":    {0, anotherDocument, job.RefusedByGate, gate.NonceReused},
		"another intent under the same writ":  {0, anotherIntent, job.RefusedByGate, gate.IntentMismatch},
		"another class under the same writ":   {0, anotherClass, job.RefusedByGate, gate.IntentMismatch},
		"another intent, long after it ended": {2 * time.Hour, anotherIntent, job.RefusedByGate, gate.IntentMismatch},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				same := signed(t, order(web3()))
				w.wantOutcome(w.runToEnd(same), job.Succeeded)
				again := same
				if tt.sub != nil {
					again = tt.sub(t)
				}
				pass(tt.later)
				got := w.runToEnd(again)
				w.wantOutcome(got, tt.want)
				if got.Reason != tt.why {
					t.Errorf("reason: got %q, want %q", got.Reason, tt.why)
				}
				if n := w.host.LaunchCount(); n != 1 {
					t.Errorf("launches: got %d, want 1", n)
				}
			})
		})
	}
}

func TestWritIsSpentAfterPartialEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		task("unexpected status", false)(w)
		w.host.Finding = found(op.EffectPartial, "lock: destroyed")
		d := order(web3())
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Failed)
		got := w.runToEnd(signed(t, d))
		w.wantOutcome(got, job.RefusedByGate)
		if got.Reason != gate.NonceSpent {
			t.Errorf("reason: got %s, want %s", got.Reason, gate.NonceSpent)
		}
		if n := w.host.LaunchCount(); n != 1 {
			t.Errorf("launches: got %d, want 1", n)
		}
	})
}

func TestWritRunsAgainAfterFailureWithoutEffect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		g := web3()
		g.Status = "running"
		w.host.Put(g)
		d := order(web3())
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Failed)
		w.host.Put(web3())
		got := w.runToEnd(signed(t, d))
		w.wantOutcome(got, job.Succeeded)
		if got.Attempt != 2 {
			t.Errorf("attempt: got %d, want 2", got.Attempt)
		}
	})
}

func TestRefusalIsOnlyRecordedInGateStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		d := order(web3())
		unsigned := signed(t, d)
		unsigned.Envelope = nil
		got := w.runToEnd(unsigned)
		w.wantOutcome(got, job.RefusedByGate)
		if got.Reason != gate.Unsigned {
			t.Errorf("reason: got %s, want %s", got.Reason, gate.Unsigned)
		}
		late := order(web3(), func(d *signedop.Document) {
			d.NotBefore, d.ExpiresAt = d.NotBefore.Add(-2*time.Hour), d.NotBefore.Add(-time.Hour)
		})
		w.wantOutcome(w.runToEnd(signed(t, late)), job.RefusedByGate)
		w.wantTypes(late.Nonce)
		if got := w.refusals(); len(got) != 2 || got[0] != string(gate.Unsigned) || got[1] != string(gate.Expired) {
			t.Errorf("refusals on record: got %v", got)
		}
	})
}

func TestUnsignedOpNeedsRuleAndExecutor(t *testing.T) {
	for name, tt := range map[string]struct {
		caller string
		want   job.Outcome
	}{
		"a rule names the caller": {"ci", job.Failed},
		"no rule does":            {"mallory", job.RefusedByGate},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				p := policy()
				p.Benign = []gate.BenignRule{{
					Callers: []string{"ci"}, Classes: []op.Class{op.GuestStart}, On: gate.On{VMIDs: []string{"105"}},
				}}
				if _, err := w.book.Enforce(context.Background(), p, op.Digest{}); err != nil {
					t.Fatalf("enforce: %v", err)
				}
				intent := op.Intent{Class: op.GuestStart, Target: order(web3()).Target}
				got := w.runToEnd(job.Submission{Intent: intent, SubmittedBy: tt.caller})
				w.wantOutcome(got, tt.want)
				if tt.want == job.Failed && (got.Failure.Kind != op.KindNoExecutor || got.Failure.Effect != op.EffectNone) {
					t.Errorf("failure: got %s, effect %s; want %s, effect %s",
						got.Failure.Kind, got.Failure.Effect, op.KindNoExecutor, op.EffectNone)
				}
				if tt.want == job.RefusedByGate && got.Reason != gate.NotPermitted {
					t.Errorf("reason: got %s, want %s", got.Reason, gate.NotPermitted)
				}
				if w.host.LaunchCount() != 0 {
					t.Errorf("launches: got %d, want none", w.host.LaunchCount())
				}
			})
		})
	}
}

func TestNothingIsRecordedIfHostIsDownAtGate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.host.Failures["Facts"] = 1
		d := order(web3())
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Unavailable)
		w.wantTypes(d.Nonce)
		if got := w.refusals(); len(got) != 0 {
			t.Errorf("refusals on record: got %v, want none", got)
		}
	})
}

func revokeAlicesKey(w *world) {
	w.t.Helper()
	p := policy()
	p.People["alice"].Keys[0].RevokedAt = time.Now().UTC().Truncate(time.Second).Format(time.RFC3339)
	if _, err := w.book.Enforce(context.Background(), p, op.Digest{}); err != nil {
		w.t.Errorf("enforce: %v", err)
	}
}

// Policy, time and target are checked again when it is the op's turn.
func TestSecondLook(t *testing.T) {
	enforce := func(w *world, book *engine.PolicyBook, change func(*gate.PolicyDocument)) {
		w.t.Helper()
		p := policy()
		change(&p)
		if _, err := book.Enforce(context.Background(), p, op.Digest{}); err != nil {
			w.t.Fatalf("enforce: %v", err)
		}
	}
	tests := map[string]struct {
		change func(w *world)
		kind   op.FailureKind
		says   string
	}{
		"key revoked": {revokeAlicesKey, op.KindRefused, "key-revoked"},
		"expired":     {func(*world) { time.Sleep(2 * time.Hour) }, op.KindRefused, "expired"},
		"newer policy on record than this instance holds": {func(w *world) {
			enforce(w, engine.NewPolicyBook(w.memory, w.who, systemClock{}), func(p *gate.PolicyDocument) { p.ClockSkew = "10s" })
		}, op.KindInterrupted, "not the newest"},
		"VMID reused": {func(w *world) {
			g := web3()
			g.SMBIOSUUID = "ffffffff-7a3b-4d1c-9e2f-0a1b2c3d4e5f"
			w.host.Put(g)
		}, op.KindPrecondition, "expect.smbios_uuid"},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				looks := 0
				w.host.OnFacts = func() {
					if looks++; looks > 20 { // an op that never takes the new policy would look forever
						w.host.Do(func(h *hosttest.Host) { h.Failures["Facts"] = 1 })
					}
				}

				// Another op has the target meanwhile.
				hold := make(chan struct{})
				w.host.Launcher = func(*hosttest.Host, *op.Launching) (string, error) {
					<-hold
					return "", host.Definite(errors.New("no"))
				}
				ahead := another("ahead")
				w.wantOutcome(w.engine.RunSignedJob(context.Background(), signed(t, ahead)), job.InFlight)
				d := order(web3())
				synctest.Wait()
				w.wantOutcome(w.engine.RunSignedJob(context.Background(), signed(t, d)), job.InFlight)
				synctest.Wait()
				tt.change(w)
				close(hold)

				got := w.engine.Wait(context.Background(), d.Nonce)
				w.wantOutcome(got, job.Failed)
				if got.Failure.Kind != tt.kind || got.Failure.Effect != op.EffectNone ||
					!strings.Contains(got.Failure.Reason+got.Detail, tt.says) {
					t.Errorf("failure: got %s (%s), effect %s: %s", got.Failure.Kind, got.Failure.Reason, got.Failure.Effect, got.Detail)
				}
				w.wantTypes(d.Nonce, op.TypeStarted, op.TypeFailed)
				if w.host.LaunchCount() != 1 {
					t.Errorf("launches: got %d, want only the one ahead", w.host.LaunchCount())
				}
			})
		})
	}
}

func TestKeyRevokedDuringSecondLookStopsOp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		looks := 0
		w.host.OnFacts = func() {
			if looks++; looks != 2 { // the first is the gate's
				return
			}
			revokeAlicesKey(w)
		}

		got := w.runToEnd(signed(t, order(web3())))
		if got.Failure == nil || got.Failure.Reason != string(gate.KeyRevoked) || w.host.LaunchCount() != 0 {
			t.Errorf("got %+v and %d launches, want %s and none", got.Failure, w.host.LaunchCount(), gate.KeyRevoked)
		}
	})
}

func TestSecondLookReadsPolicyAgainAfterHostFailure(t *testing.T) {
	for _, silent := range []string{"Facts", "Observe"} {
		t.Run(silent, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				looks := 0
				w.host.OnFacts = func() {
					if looks++; looks != 2 { // the first is the gate's
						return
					}
					w.host.Do(func(h *hosttest.Host) { h.Failures[silent] = 1 })
					revokeAlicesKey(w)
				}
				d := order(web3())
				got := w.runToEnd(signed(t, d))
				w.wantOutcome(got, job.Failed)
				if got.Failure == nil || got.Failure.Reason != string(gate.KeyRevoked) || got.Failure.Effect != op.EffectNone {
					t.Errorf("failure: got %+v, want %s with effect none", got.Failure, gate.KeyRevoked)
				}
				w.wantTypes(d.Nonce, op.TypeStarted, op.TypeFailed)
				if w.host.LaunchCount() != 0 {
					t.Errorf("launches: got %d, want 0", w.host.LaunchCount())
				}
			})
		})
	}
}

// The answer comes from the record, even if the writ has expired or the host is down.
func TestResubmittedWritIsAlreadyApplied(t *testing.T) {
	for name, later := range map[string]struct {
		wait     time.Duration
		hostDown bool
		restart  bool
	}{
		"at once": {}, "after it has expired": {wait: 2 * time.Hour},
		"while the host is down": {hostDown: true}, "to a restarted service": {restart: true, hostDown: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				sub := signed(t, order(web3()))
				w.wantOutcome(w.runToEnd(sub), job.Succeeded)
				if later.restart {
					w.stop()
					w.start()
					<-w.engine.Ready()
				}
				pass(later.wait)
				if later.hostDown {
					w.host.Do(func(h *hosttest.Host) { h.Failures["Facts"] = 1 << 30 })
				}
				w.wantOutcome(w.engine.RunSignedJob(context.Background(), sub), job.AlreadyApplied)
				if n := w.host.LaunchCount(); n != 1 {
					t.Errorf("got %d requests, want 1", n)
				}
				if refusals := w.refusals(); len(refusals) > 0 {
					t.Errorf("got refusals %v on record, want none", refusals)
				}
			})
		})
	}
}
