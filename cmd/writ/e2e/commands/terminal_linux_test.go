//go:build slow || long

package commands

import (
	"bytes"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestApproveFollowsOperationOnTerminal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	mustRun(t, "keygen", "--out", filepath.Join(dir, "key"), "--person", "bob", "--no-passphrase")
	fingerprint := keyFingerprint(t, filepath.Join(dir, "key.pub"))
	order := writtest.Order()
	digest, err := op.Plan{Class: order.Class, Target: order.Target}.Digest()
	must(t, err)
	order.Expect.Plan = digest.String()
	order.NotBefore = time.Now().UTC().Truncate(time.Second)
	order.ExpiresAt = order.NotBefore.Add(time.Hour)
	r := requests.OpRequest{
		Nonce: string(order.Nonce), State: "open", Class: string(order.Class), Document: encode(t, order),
		Needed: 1, MaySign: []string{"bob"}, Approvals: []requests.Approval{}, Status: &request.Status{Phase: request.PhaseWaiting},
	}
	asked := 0
	service := serviceThat(t, func(_ int, w http.ResponseWriter, req *http.Request) {
		switch {
		case req.URL.Path == "/v1/policy":
			say(w, http.StatusOK, httpapi.PolicySummary{Keys: []httpapi.PolicyKey{{Fingerprint: fingerprint, Counts: true}}})
			return
		case req.Method == http.MethodPost:
			r.State, r.Status.Phase = "submitted", request.PhaseRunning
		case r.State == "submitted":
			if asked++; asked == 2 {
				r.Op = &requests.RequestedOp{Answer: &ops.Answer{Outcome: "succeeded", Detail: "the guest is gone"}}
				r.Status.Phase, r.Status.Outcome = request.PhaseEnded, request.OutcomeSucceeded
			}
		}
		say(w, http.StatusOK, r)
	})
	screen, code := atTerminal(t, dir, []question{{"Add your signature?", []string{"yes"}}},
		"approve", string(order.Nonce), "--key", "key", "--url", service.URL)
	if code != 0 || !strings.Contains(screen, "Waiting for its end") || !strings.Contains(screen, "succeeded: the guest is gone") {
		t.Errorf("exit code %d\n%s", code, screen)
	}
}

func keyFingerprint(t *testing.T, file string) string {
	t.Helper()
	key, err := signedop.ParseKey(strings.TrimSpace(read(t, file)), signedop.SSH)
	must(t, err)
	return key.Fingerprint
}

// The README redirects the log to a file.
func TestServeReportsUsedPortOnTerminal(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer taken.Close()
	path := sitetest.New(t, filepath.Join(t.TempDir(), "w"))
	dir := filepath.Dir(path)
	must(t, os.WriteFile(filepath.Join(dir, "token-secret"), []byte("s\n"), 0o600))
	var log bytes.Buffer
	serve := writCommand(t, "serve")
	serve.Dir, serve.Stderr = dir, &log
	serve.Env = []string{"WRIT_LISTEN=" + taken.Addr().String(), "WRIT_INSTANCE=test"}
	screen, code := runAtTerminal(t, serve, nil)
	if code == 0 || !strings.Contains(screen, "writ serve has not started: ") || !strings.Contains(screen, "address already in use") {
		t.Errorf("exit code %d, on the terminal:\n%s\nin the log:\n%s", code, screen, log.String())
	}
}
