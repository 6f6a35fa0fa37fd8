//go:build slow || long

package inprocess_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/inprocess"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestRecoveryDecidesAfterExecutorMisbehaves(t *testing.T) {
	for name, c := range map[string]struct {
		sends bool
		then  func(upid, secret string) (string, error)
	}{
		"error before sending":    {false, func(_, secret string) (string, error) { return "", errors.New("header " + secret) }},
		"panic before sending":    {false, func(_, secret string) (string, error) { panic(secret) }},
		"success without sending": {false, func(_, _ string) (string, error) { return "", nil }},
		"error after sending":     {true, func(_, _ string) (string, error) { return "", host.Definite(io.EOF) }},
		"panic after sending":     {true, func(_, _ string) (string, error) { panic(inprocess.ErrNotSent) }},
		"another task":            {true, func(upid, _ string) (string, error) { return strings.Replace(upid, ":100:", ":101:", 1), nil }},
		"not sent, yet a task":    {true, func(upid, _ string) (string, error) { return upid, inprocess.ErrNotSent }},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				s, log := newSite(t), new(strings.Builder)
				var calls []inprocess.Call
				opened := s.open(inprocess.Options{Log: log, Executor: func(ctx context.Context, call inprocess.Call) (upid string, _ error) {
					calls = append(calls, call)
					if c.sends {
						upid = must(send(ctx, call))
					}
					return c.then(upid, call.Secret)
				}})
				if c.sends {
					s.run(opened, job.Succeeded)
					s.run(opened, job.AlreadyApplied)
					s.wantDestroys(1)
				} else {
					if got := s.run(opened, job.Failed).Failure.Kind; got != op.KindNotExecuted {
						t.Errorf("got %s, want recovery to prove that nothing ran", got)
					}
					if queue := must(opened.RecoveryQueue(t.Context())); len(queue) != 1 {
						t.Errorf("got the queue %+v, want the fenced op", queue)
					}
					s.wantDestroys(0)
				}
				s.wantSound(opened)
				if len(calls) != 1 || strings.Contains(log.String(), calls[0].Secret) {
					t.Errorf("got %d calls, want one, and no secret in the log:\n%s", len(calls), log)
				}
			})
		})
	}
}

func TestFenceStopsExecutorThatIgnoresItsDeadline(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s, late := newSite(t), make(chan inprocess.Call)
		opened := s.open(inprocess.Options{Executor: func(_ context.Context, call inprocess.Call) (string, error) {
			late <- call
			return "", nil
		}})
		if got := s.run(opened, job.Failed).Failure.Kind; got != op.KindNotExecuted {
			t.Fatalf("got %s, want recovery to prove that nothing ran", got)
		}
		if _, err := send(t.Context(), <-late); err == nil {
			t.Error("the host accepted the late call")
		}
		s.wantDestroys(0)
	})
}

func TestWritRunsAgainAfterErrNotSent(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newSite(t)
		var first *inprocess.Call
		opened := s.open(inprocess.Options{Executor: func(ctx context.Context, call inprocess.Call) (string, error) {
			if first == nil {
				first = &call
				return "", fmt.Errorf("no connection: %w", inprocess.ErrNotSent)
			}
			return send(ctx, call)
		}})
		if got, err := opened.RunSignedJob(t.Context(), s.writ); got.Outcome != job.Failed || !errors.Is(err, inprocess.ErrNotSent) {
			t.Fatalf("got %s and %v, want a failure with the executor's error", got.Outcome, err)
		}
		if _, err := send(t.Context(), *first); err == nil {
			t.Error("the unused token still works")
		}
		if got := s.run(opened, job.Succeeded).Attempt; got != 2 {
			t.Errorf("got attempt %d, want 2", got)
		}
		s.wantDestroys(1)
		s.wantSound(opened)
	})
}

func forbidden(t *testing.T) inprocess.Executor {
	return func(_ context.Context, call inprocess.Call) (string, error) {
		t.Errorf("the executor got %s %s", call.Method, call.URL)
		return "", inprocess.ErrNotSent
	}
}

func TestExecutorGetsOnlyVerifiedOps(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newSite(t)
		opened, signed := s.open(inprocess.Options{Executor: forbidden(t)}), s.writ
		unsigned := must(signedop.Assemble(must(must(signedop.Parse(signed)).UnverifiedDocument().Encode())))
		for _, s.writ = range [][]byte{nil, []byte("{}"), unsigned} {
			s.run(opened, job.RefusedByGate)
		}
		s.writ = signed
		s.Sim.EditGuest(100, map[string]string{"name": "another"})
		s.run(opened, job.Failed)
		s.wantDestroys(0)
	})
}

func TestExecutorDoesNotServeOtherCallers(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		s := newSite(t)
		c := client.Client{URL: s.open(inprocess.Options{Executor: forbidden(t), Listen: true}).URL(), HTTP: writtest.Client}
		must(c.Submit(t.Context(), s.writ, time.Minute))
		s.wantDestroys(1)
	})
}
