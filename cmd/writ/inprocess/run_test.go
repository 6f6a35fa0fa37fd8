//go:build slow || long

package inprocess_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/inprocess"
	"github.com/writ-pve/writ/cmd/writ/inprocess/inprocesstest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

var errOwn = errors.New("the agent's own error")

func wantExecuted(t *testing.T, r inprocess.JobResult) {
	t.Helper()
	if !r.Executed || r.AlreadyApplied || !r.Decision.Allowed || r.Err != nil {
		t.Fatalf("got %+v, want it executed", r)
	}
}

func wantRefused(t *testing.T, r inprocess.JobResult, reason gate.Reason) {
	t.Helper()
	wantError(t, r)
	if r.Decision != (inprocess.Decision{Reason: reason}) {
		t.Errorf("got %+v, want the refusal %s", r, reason)
	}
}

// wantError checks that a job has failed with these errors, and with no other one that programs look for.
func wantError(t *testing.T, r inprocess.JobResult, causes ...error) {
	t.Helper()
	if r.Executed || r.AlreadyApplied || r.Err == nil {
		t.Fatalf("got %+v, want an error", r)
	}
	for _, err := range append(causes, errOwn, inprocess.ErrUnknown, inprocess.ErrNoExecutor) {
		if want := errors.Is(errors.Join(causes...), err); errors.Is(r.Err, err) != want {
			t.Errorf("got %q; want it to wrap %q: %v", r.Err, err, want)
		}
	}
}

func snapshot(name string) op.Intent {
	return op.Intent{Class: op.SnapshotCreate, Target: destroy(100).Target, Params: op.Params{Snapshot: name}}
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func fail(context.Context, inprocess.Call) (string, error) { return "", errOwn }

func TestRunJobBindsIntentBeforeAndAfterSuccess(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		refuseOthers := func() {
			stop, purge := destroy(100), destroy(100)
			stop.Class, purge.Params.Purge = op.GuestStop, new(true)
			for _, other := range []op.Intent{destroy(101), stop, purge} {
				wantRefused(t, opened.RunJob(t.Context(), other, s.writ, forbidden(t)), gate.IntentMismatch)
			}
		}
		refuseOthers()
		wantRefused(t, opened.RunJob(t.Context(), destroy(100), nil, forbidden(t)), gate.Unsigned)
		wantRefused(t, opened.RunJob(t.Context(), destroy(100), []byte("{}"), forbidden(t)), gate.Malformed)
		anyNode, elsewhere := destroy(100), destroy(100)
		anyNode.Target.Node, elsewhere.Target.Node = "", "pve2"
		_, err := opened.Client(inprocesstest.Person).SubmitIntent(t.Context(), elsewhere, s.writ, 0)
		if p, ok := errors.AsType[*route.Problem](err); !ok || p.Reason != string(gate.IntentMismatch) {
			t.Errorf("got %v, want HTTP to compare the node", err)
		}
		wantExecuted(t, opened.RunJob(t.Context(), elsewhere, s.writ, inprocess.Send))
		refuseOthers()
		if r := opened.RunJob(t.Context(), anyNode, s.writ, forbidden(t)); !r.AlreadyApplied || r.Executed || r.Err != nil {
			t.Errorf("got %+v, want it already applied", r)
		}
		s.wantDestroys(1)
	})
}

func TestOnlyOneOfConcurrentCallsIsExecuted(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		var results [2]inprocess.JobResult
		var all sync.WaitGroup
		for i := range results {
			all.Go(func() { results[i] = opened.RunJob(t.Context(), destroy(100), s.writ, inprocess.Send) })
		}
		all.Wait()
		if a, b := results[0], results[1]; a.Executed == b.Executed || a.AlreadyApplied == b.AlreadyApplied {
			t.Errorf("got %+v, want one executed and one already applied", results)
		}
	})
}

func TestBenignOpNeedsRuleForCaller(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		var calls []inprocess.Call
		record := func(ctx context.Context, call inprocess.Call) (string, error) {
			calls = append(calls, call)
			return inprocess.Send(ctx, call)
		}
		for range 2 {
			wantExecuted(t, opened.RunJob(t.Context(), snapshot("nightly"), nil, record))
			s.Sim.DropSnapshot(100, "nightly")
		}
		if len(calls) != 2 || calls[0].OpID == calls[1].OpID || calls[0].Intent.Params.Snapshot != "nightly" {
			t.Errorf("got the calls %+v, want two ops with their intent", calls)
		}
		s.edit("policy.yaml", "callers: [inprocess]", "callers: []")
		if opened.ReloadPolicy(t.Context()) == nil {
			t.Error("an invalid policy was reloaded")
		}
		s.edit("policy.yaml", "callers: []", "callers: [ci]")
		sitetest.NoError(t, opened.ReloadPolicy(t.Context()))
		wantRefused(t, opened.RunJob(t.Context(), snapshot("nightly"), nil, forbidden(t)), gate.NotPermitted)
	})
}

func TestRefusalAtSecondLookIsNotAllowed(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		queued := make(chan inprocess.JobResult)
		wantExecuted(t, opened.RunJob(t.Context(), snapshot("first"), nil, func(ctx context.Context, call inprocess.Call) (string, error) {
			go func() { queued <- opened.RunJob(t.Context(), snapshot("second"), nil, forbidden(t)) }()
			<-within(t, time.Second).Done()
			s.edit("policy.yaml", "callers: [inprocess]", "callers: [ci]")
			sitetest.NoError(t, opened.ReloadPolicy(ctx))
			return inprocess.Send(ctx, call)
		}))
		r := <-queued
		if wantRefused(t, r, gate.NotPermitted); r.Answer.Outcome != job.Failed {
			t.Errorf("got %s, want a claimed op that has failed", r.Answer.Outcome)
		}
	})
}

func TestNilExecutorOnlyAuthorizes(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		sitetest.NoError(t, s.Sim.AddDisk(proxmoxtest.OldDisk))
		for _, intent := range []op.Intent{snapshot("nightly"), proxmoxtest.WipeDisk(), destroy(100)} {
			var writ []byte
			if !intent.Class.Benign() {
				writ = s.Sign(intent)
			}
			before := len(s.Sim.Requests())
			r := opened.RunJob(t.Context(), intent, writ, nil)
			if wantError(t, r, inprocess.ErrNoExecutor); !r.Decision.Allowed {
				t.Errorf("%s: got %+v, want it allowed", intent.Class, r)
			}
			for _, call := range s.Sim.Requests()[before:] {
				if call.Method != http.MethodGet && (strings.Contains(call.Path, "/nodes/") || strings.Contains(call.Path, "/token/w-")) {
					t.Errorf("%s: the host got %s %s", intent.Class, call.Method, call.Path)
				}
			}
			wantExecuted(t, opened.RunJob(t.Context(), intent, writ, inprocess.Send))
		}
	})
}

func TestOnlyRunSignedJobWipesDiskWithoutExecutor(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		sitetest.NoError(t, s.Sim.AddDisk(proxmoxtest.OldDisk))
		s.writ = s.Sign(proxmoxtest.WipeDisk())
		r := opened.RunJob(t.Context(), proxmoxtest.WipeDisk(), s.writ, func(_ context.Context, call inprocess.Call) (string, error) {
			if call.TokenID != "" || call.Secret != "" {
				t.Errorf("the executor got the credential of %s", call.TokenID)
			}
			return "", inprocess.ErrNotSent
		})
		wantError(t, r, inprocess.ErrNotSent)
		s.run(opened, job.Succeeded)
	})
}

func TestErrorNamesExecutorsErrorButNotToken(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		var secret string
		r := opened.RunJob(t.Context(), destroy(100), s.writ, func(_ context.Context, call inprocess.Call) (string, error) {
			secret = call.Secret
			return secret, fmt.Errorf("%w with %s", errOwn, secret)
		})
		wantError(t, r, errOwn)
		if text := fmt.Sprintf("%+v", r); strings.Contains(text, secret) || !strings.Contains(text, errOwn.Error()) {
			t.Errorf("got %s, want the executor's error without the token", text)
		}
	})
}

func TestErrorNamesForeignTask(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		const foreign = "UPID:pve1:00003D1E:00057E71:6B341C4C:qmdestroy:100:agent@pve!own:"
		r := opened.RunJob(t.Context(), destroy(100), s.writ, func(context.Context, inprocess.Call) (string, error) { return foreign, nil })
		if wantError(t, r); !strings.Contains(r.Err.Error(), foreign) {
			t.Errorf("got %q, want it to name the task", r.Err)
		}
	})
}

func TestFailedTaskIsKnownFailure(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		must(s.Sim.Inject(cluster.Fault{Kind: cluster.TaskFail, VMID: 100, Stage: "lock", Text: "can't lock file"}))
		r := opened.RunJob(t.Context(), destroy(100), s.writ, inprocess.Send)
		if wantError(t, r); !r.Decision.Allowed || r.Answer.Failure.Kind != op.KindTaskFailed {
			t.Errorf("got %+v, want an allowed op whose task has failed", r)
		}
	})
}

func TestLostCallWithoutFenceIsUnknown(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		s.Sim.PowerGuest(100, true)
		stop := op.Intent{Class: op.GuestStop, Target: destroy(100).Target}
		wantError(t, opened.RunJob(t.Context(), stop, s.Sign(stop), fail), errOwn, inprocess.ErrUnknown)
	})
}

func TestEndedContextIsUnknownOnceJobIsSubmitted(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		wantError(t, opened.RunJob(within(t, 0), snapshot("late"), nil, forbidden(t)), context.DeadlineExceeded)
		must(s.Sim.Inject(cluster.Fault{Kind: cluster.TaskDelay, VMID: 100, Stage: "lock", Delay: 5 * time.Second}))
		r := opened.RunJob(within(t, time.Second), destroy(100), s.writ, inprocess.Send)
		wantError(t, r, context.DeadlineExceeded, inprocess.ErrUnknown)
		if r := opened.RunJob(t.Context(), destroy(100), s.writ, forbidden(t)); !r.AlreadyApplied {
			t.Errorf("got %+v, want the first call's op to go on", r)
		}
	})
}

func TestEndedContextIsUnknownBeforeClaimIsCertain(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		silence := must(s.Sim.Inject(cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointReply, Path: "/nodes/*/qemu/100/config", Times: -1}))
		defer silence.Release()
		r := opened.RunJob(within(t, time.Second), snapshot("nightly"), nil, forbidden(t))
		if wantError(t, r, context.DeadlineExceeded, inprocess.ErrUnknown); r.Decision != (inprocess.Decision{}) {
			t.Errorf("got %+v, want no decision yet", r)
		}
	})
}

func TestRepeatStaysUnknownIfItIsNotSubmitted(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		must(s.Sim.Inject(cluster.Fault{Kind: cluster.TaskDelay, VMID: 100, Stage: "lock", Delay: 5 * time.Second}))
		ctx := within(t, time.Second)
		for range 2 {
			wantError(t, opened.RunJob(ctx, destroy(100), s.writ, inprocess.Send), context.DeadlineExceeded, inprocess.ErrUnknown)
		}
		sitetest.NoError(t, opened.Close())
		wantError(t, opened.RunJob(t.Context(), destroy(100), s.writ, forbidden(t)), inprocess.ErrUnknown)
		s.wantDestroys(1)
	})
}

func TestShortProgramWaitsOutFence(t *testing.T) {
	for _, sameWrit := range []bool{true, false} {
		bubbletest.Run(t, func(t *testing.T) {
			s := newSite(t)
			runOnce := func(ctx context.Context, writ []byte, exec inprocess.Executor) inprocess.JobResult {
				opened := s.open(inprocess.Options{})
				defer opened.Close()
				return opened.RunJob(ctx, destroy(100), writ, exec)
			}
			second := s.Sign(destroy(100))
			if sameWrit {
				second = s.writ
			}
			wantError(t, runOnce(t.Context(), s.writ, fail), errOwn)
			wantError(t, runOnce(within(t, 61*time.Second), second, forbidden(t)), context.DeadlineExceeded)
			began := time.Now()
			wantExecuted(t, runOnce(t.Context(), second, inprocess.Send))
			if waited := time.Since(began); waited < 5*time.Minute {
				t.Errorf("the fence stood for only %s after the start", waited)
			}
			s.wantDestroys(1)
		})
	}
}

func TestExecutorCannotRunJobOnItsOwnTarget(t *testing.T) {
	withService(t, func(t *testing.T, _ *site, opened *inprocess.Service) {
		var later func() inprocess.JobResult
		wantExecuted(t, opened.RunJob(t.Context(), snapshot("outer"), nil, func(ctx context.Context, call inprocess.Call) (string, error) {
			inner := snapshot("inner")
			r := opened.RunJob(ctx, inner, nil, forbidden(t))
			if wantError(t, r); !strings.Contains(r.Err.Error(), "run this job before") {
				t.Errorf("got %q, want advice", r.Err)
			}
			inner.Target = destroy(101).Target
			wantExecuted(t, opened.RunJob(ctx, inner, nil, inprocess.Send))
			later = func() inprocess.JobResult {
				return opened.RunJob(context.WithoutCancel(ctx), snapshot("later"), nil, inprocess.Send)
			}
			return inprocess.Send(ctx, call)
		}))
		wantExecuted(t, later())
	})
}
