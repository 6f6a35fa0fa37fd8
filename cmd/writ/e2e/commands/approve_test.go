//go:build slow || long

package commands

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"encoding/pem"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// The service may show another loss than the request is bound to, or the document of another
// request.
func TestApproveRejectsInconsistentRequests(t *testing.T) {
	size := int64(32 << 30)
	target := op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}
	plan := op.Plan{Class: op.GuestDestroy, Target: target, TakesAway: []op.PlanItem{
		{
			Kind: op.PlanVolume, Name: "local-lvm:vm-105-disk-0", Size: &size,
		}, {Kind: op.PlanSnapshot, Name: "before-upgrade", Time: 1766000000},
	}}
	digest, err := plan.Digest()
	must(t, err)
	now := bubbletest.Start
	order := signedop.Document{
		Version: signedop.Version, Nonce: op.Nonce(strings.Repeat("6f1c9a0e", 4)),
		Audience: "lab/3f9c2ab41d6e4a70", Class: op.GuestDestroy, Target: target,
		Expect: signedop.Expect{
			SMBIOSUUID: "5c6f0a1e-7b2d-4c3f-8a4e-9d0b1c2f3a5e", Volumes: []string{"local-lvm:vm-105-disk-0"}, Plan: digest.String(),
		},
		Role: "operator", RequestedBy: "alice", NotBefore: now, ExpiresAt: now.Add(time.Hour), Reason: "retire web-3",
	}
	key, fingerprint := newKeyFile(t)
	for name, x := range map[string]struct {
		spoil  func(*requests.OpRequest)
		signed bool
		say    string
	}{
		"as it is":            {func(*requests.OpRequest) {}, true, "before-upgrade"},
		"a loss is hidden":    {func(r *requests.OpRequest) { r.Plan.TakesAway = r.Plan.TakesAway[:1] }, false, "DON'T SIGN"},
		"a loss is made less": {func(r *requests.OpRequest) { small := int64(1); r.Plan.TakesAway[0].Size = &small }, false, "DON'T SIGN"},
		"no list":             {func(r *requests.OpRequest) { r.Plan = nil }, false, "DON'T SIGN"},
		"bound to no list": {func(r *requests.OpRequest) {
			d := order
			d.Expect.Plan = ""
			r.Document = encode(t, d)
		}, false, "DON'T SIGN"},
		"another request": {func(r *requests.OpRequest) {
			d := order
			d.Nonce = op.Nonce(strings.Repeat("ab", 16))
			r.Document = encode(t, d)
		}, false, "sign nothing"},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				shown := ops.PlanOf(plan)
				r := requests.OpRequest{
					Nonce: string(order.Nonce), State: "open", RequestedBy: "alice", AskedBy: "alice", MadeAt: now, ExpiresAt: order.ExpiresAt,
					Document: encode(t, order), Plan: &shown, Needed: 2, Approvals: []requests.Approval{}, MaySign: []string{"bob"},
					Status: &request.Status{Phase: request.PhaseWaiting},
				}
				x.spoil(&r)
				var handedIn atomic.Int32
				service := bubbletest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
					if req.Method == http.MethodPost {
						handedIn.Add(1)
					}
					if req.URL.Path == "/v1/policy" {
						say(w, http.StatusOK, httpapi.PolicySummary{Keys: []httpapi.PolicyKey{{Fingerprint: fingerprint, Counts: true}}})
						return
					}
					say(w, http.StatusOK, r)
				}))
				var out bytes.Buffer
				code := run(context.Background(), []string{
					"approve", string(order.Nonce), "--url", service.URL, "--key", key, "--yes",
				}, strings.NewReader(""), &out, &out)
				if signed := handedIn.Load() == 1; signed != x.signed || (code == 0) != x.signed || !strings.Contains(out.String(), x.say) {
					t.Errorf("got exit code %d, signed: %t, want %t, and %q in\n%s", code, signed, x.signed, x.say, out.String())
				}
			})
		})
	}
}

func encode(t *testing.T, d signedop.Document) []byte {
	t.Helper()
	payload, err := d.Encode()
	must(t, err)
	return payload
}

// newKeyFile makes a key without a passphrase.
func newKeyFile(t *testing.T) (file, fingerprint string) {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil)
	must(t, err)
	block, err := ssh.MarshalPrivateKey(private, "")
	must(t, err)
	key, err := ssh.NewPublicKey(public)
	must(t, err)
	return writtest.File(t, "key", string(pem.EncodeToMemory(block))), ssh.FingerprintSHA256(key)
}

// A guest must not be shut down for a destroy that isn't approved.
func TestApproveSubmitsShutdownLast(t *testing.T) {
	destroy, stop := op.Nonce(strings.Repeat("ab", 16)), op.Nonce(strings.Repeat("cd", 16))
	key, _ := newKeyFile(t)
	for name, tt := range map[string]struct {
		status int // of the answer for the destroy
		want   []op.Nonce
	}{
		"approved": {http.StatusOK, []op.Nonce{destroy, stop}}, "refused": {http.StatusForbidden, []op.Nonce{destroy}},
		"unavailable": {http.StatusServiceUnavailable, []op.Nonce{destroy}},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				var signed []op.Nonce
				service := bubbletest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					parts := strings.Split(r.URL.Path, "/")
					if parts[2] != "requests" {
						http.NotFound(w, r)
						return
					}
					n, status := op.Nonce(parts[3]), http.StatusOK
					var answer any = requestOf(t, n, map[op.Nonce]op.Nonce{destroy: stop}[n])
					if r.Method == http.MethodPost {
						signed = append(signed, n)
						if n == destroy && tt.status != http.StatusOK {
							status, answer = tt.status, route.NewProblem(tt.status, "self-approval", "it does not count")
						}
					}
					say(w, status, answer)
				}))
				said, code := runs(t, "approve", string(stop), string(destroy), "--url", service.URL, "--key", key, "--yes")
				if !slices.Equal(signed, tt.want) || (code == 0) != (tt.status == http.StatusOK) {
					t.Errorf("got exit code %d and signatures on %v, want %v:\n%s", code, signed, tt.want, said)
				}
			})
		})
	}
}

// requestOf returns an open request to destroy a guest after an op, or to shut it down.
func requestOf(t *testing.T, n, after op.Nonce) requests.OpRequest {
	t.Helper()
	plan := op.Plan{Class: op.GuestShutdown, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}}
	if after != "" {
		plan.Class = op.GuestDestroy
	}
	digest, err := plan.Digest()
	must(t, err)
	now := time.Now().UTC().Truncate(time.Hour)
	document := encode(t, signedop.Document{
		Version: signedop.Version, Nonce: n, Audience: "lab/3f9c2ab41d6e4a70", Class: plan.Class, Target: plan.Target, After: after,
		Expect: signedop.Expect{SMBIOSUUID: "5c6f0a1e-7b2d-4c3f-8a4e-9d0b1c2f3a5e", Volumes: []string{}, Plan: digest.String()},
		Role:   "operator", RequestedBy: "alice", NotBefore: now, ExpiresAt: now.Add(24 * time.Hour), Reason: "retire web-3",
	})
	shown := ops.PlanOf(plan)
	return requests.OpRequest{
		Nonce: string(n), State: "open", Document: document, Plan: &shown,
		After: string(after), Needed: 2, Approvals: []requests.Approval{}, Status: &request.Status{Phase: request.PhaseWaiting},
	}
}
