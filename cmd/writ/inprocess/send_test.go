//go:build slow || long

package inprocess_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/inprocess"
	"github.com/writ-pve/writ/domain/op"
)

func TestRefusalIsDefiniteOnlyIfExecutorReturnsItWithoutTask(t *testing.T) {
	for name, c := range map[string]struct {
		then func(refusal error) (string, error)
		want op.FailureKind
	}{
		"returned":    {func(err error) (string, error) { return "", err }, op.KindRejected},
		"wrapped":     {func(err error) (string, error) { return "", fmt.Errorf("destroy: %w", err) }, op.KindRejected},
		"as text":     {func(err error) (string, error) { return "", errors.New(err.Error()) }, op.KindNotExecuted},
		"with a task": {func(err error) (string, error) { return "UPID:", err }, op.KindNotExecuted},
		"ignored":     {func(error) (string, error) { return "", nil }, op.KindNotExecuted},
		"as not sent": {func(error) (string, error) { return "", inprocess.ErrNotSent }, op.KindNotExecuted},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
				s.faultInDestroy(cluster.Fault{Kind: cluster.FaultAnswer, Status: http.StatusForbidden, Reason: "Permission check failed"})
				began := time.Now()
				r := opened.RunJob(t.Context(), destroy(100), s.writ, func(ctx context.Context, call inprocess.Call) (string, error) {
					_, err := inprocess.Send(ctx, call)
					return c.then(err)
				})
				if wantError(t, r); r.Answer.Failure.Kind != c.want {
					t.Fatalf("got %q, want %s", r.Err, c.want)
				}
				if c.want == op.KindRejected {
					wantExecuted(t, opened.RunJob(t.Context(), destroy(100), s.writ, inprocess.Send))
					if took := time.Since(began); took > 5*time.Second || !strings.Contains(r.Err.Error(), "403 Permission") {
						t.Errorf("got %q and a retry after %s, want the host's refusal at once", r.Err, took)
					}
				}
			})
		})
	}
}

func TestEarlierRefusalProvesNothingAboutNextAttempt(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		s.faultInDestroy(cluster.Fault{Kind: cluster.FaultAnswer, Status: http.StatusForbidden})
		refusal := opened.RunJob(t.Context(), destroy(100), s.writ, inprocess.Send).Err
		r := opened.RunJob(t.Context(), destroy(100), s.writ, func(context.Context, inprocess.Call) (string, error) { return "", refusal })
		if wantError(t, r); r.Answer.Failure.Kind != op.KindNotExecuted {
			t.Errorf("got %q, want recovery to decide", r.Err)
		}
	})
}

func TestErrNotSentProvesNothingAfterSend(t *testing.T) {
	for _, replyIsLate := range []bool{false, true} {
		withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
			if replyIsLate {
				defer s.faultInDestroy(cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointReply}).Release()
			}
			wantExecuted(t, opened.RunJob(t.Context(), destroy(100), s.writ, func(_ context.Context, call inprocess.Call) (string, error) {
				go func() { _, _ = inprocess.Send(t.Context(), call) }()
				<-within(t, time.Second).Done()
				return "", inprocess.ErrNotSent
			}))
			s.wantDestroys(1)
		})
	}
}

func TestSendOnlySendsAnnouncedCallOnceWhileExecutorRuns(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		wantUnsent := func(call inprocess.Call) {
			t.Helper()
			before := len(s.Sim.Requests())
			if _, err := inprocess.Send(t.Context(), call); err == nil {
				t.Errorf("Send accepted %s", call.URL)
			}
			for _, got := range s.Sim.Requests()[before:] {
				if got.Method == http.MethodDelete {
					t.Errorf("the host got %s", got.Path)
				}
			}
		}
		var saved inprocess.Call
		opened.RunJob(t.Context(), destroy(100), s.writ, func(_ context.Context, call inprocess.Call) (string, error) {
			saved = call
			return "", inprocess.ErrNotSent
		})
		wantUnsent(saved)
		wantExecuted(t, opened.RunJob(t.Context(), destroy(100), s.writ, func(ctx context.Context, call inprocess.Call) (string, error) {
			changed := call
			changed.URL = strings.Replace(call.URL, "/qemu/100", "/qemu/101", 1)
			wantUnsent(changed)
			wantUnsent(inprocess.Call{Method: call.Method, URL: call.URL, TokenID: call.TokenID, Secret: call.Secret})
			defer wantUnsent(call)
			return inprocess.Send(ctx, call)
		}))
		s.wantDestroys(1)
	})
}
