//go:build slow || long

package inprocess_test

import (
	"context"
	"crypto/x509"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/inprocess"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

func TestExampleAgentBacksOffUntilResultIsFinal(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		s.Sim.PowerGuest(100, true)
		time.AfterFunc(time.Minute, func() { s.Sim.PowerGuest(100, false) })
		must(s.Sim.Inject(cluster.Fault{Kind: cluster.TaskFail, VMID: 100, Stage: "zombie", Text: "no quorum"}))
		ctx := within(t, 5*time.Minute)
		r := deliver(ctx, opened, destroy(100), s.writ)
		if s.wantSpent(opened, r, op.EffectPartial); r.Answer.Attempt != 5 || ctx.Err() != nil {
			t.Errorf("got %d attempts and %v, want the loop to end by itself after 5", r.Answer.Attempt, ctx.Err())
		}
	})
}

func TestExampleAgentReloadsPolicy(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		hangups := make(chan os.Signal)
		go reloadOn(t.Context(), hangups, opened)
		s.edit("policy.yaml", "callers: [inprocess]", "callers: [ci]")
		hangups <- syscall.SIGHUP
		clocktest.Pass(time.Millisecond)
		wantRefused(t, opened.RunJob(t.Context(), snapshot("nightly"), nil, forbidden(t)), gate.NotPermitted)
	})
}

func TestExampleExecutorReportsUntrustedCertificateAsNotSent(t *testing.T) {
	node := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
	defer node.Close()
	call, roots := inprocess.Call{Method: http.MethodDelete, URL: node.URL, TokenID: "id", Secret: "secret"}, x509.NewCertPool()
	if _, err := ownExecutor(roots)(t.Context(), call); !errors.Is(err, inprocess.ErrNotSent) {
		t.Errorf("untrusted: got %v, want ErrNotSent", err)
	}
	roots.AddCert(node.Certificate())
	if _, err := ownExecutor(roots)(t.Context(), call); err == nil || errors.Is(err, inprocess.ErrNotSent) {
		t.Errorf("lost reply: got %v, want another error", err)
	}
}

func TestRecordDoesNotBlameHostForErrNotSent(t *testing.T) {
	withService(t, func(t *testing.T, s *site, opened *inprocess.Service) {
		r := opened.RunJob(t.Context(), destroy(100), s.writ, func(context.Context, inprocess.Call) (string, error) {
			return "", inprocess.ErrNotSent
		})
		if wantNoEffect(t, r, op.KindInterrupted, "executor"); strings.Contains(r.Answer.Failure.Message, "host") {
			t.Errorf("got %q", r.Answer.Failure.Message)
		}
	})
}
