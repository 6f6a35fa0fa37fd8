package service

import (
	"bytes"
	"crypto/ed25519"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections/audit"
)

// oneSignerSite configures a service and a simulated cluster with guest 105. bob may approve its destruction
// alone.
func oneSignerSite(t *testing.T, environ ...string) (c *config.Config, bob signedop.Signer) {
	t.Helper()
	c, bob, _ = oneSignerSimulated(t, pvesim.Options{}, environ...)
	return c, bob
}

// oneSignerSimulated is oneSignerSite with options for the simulated cluster.
func oneSignerSimulated(t *testing.T, o pvesim.Options, environ ...string) (c *config.Config, bob signedop.Signer, sim *pvesim.Sim) {
	t.Helper()
	o.AuthDelay = -1
	sim, err := pvesim.New(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(sim.Close)
	sim.AddUser("writ@pve", "")
	sim.Grant("/", "writ@pve", "Administrator", true)
	if _, err := sim.AddToken("writ@pve!writ", pvesim.Token{Secret: "secret"}); err != nil {
		t.Fatal(err)
	}
	if _, err := sim.AddGuest(pvesim.Guest{
		Kind: pvesim.QEMU, VMID: 105, Name: "web-3", Disks: []string{"local-lvm:1"}, MACs: []string{""},
	}); err != nil {
		t.Fatal(err)
	}
	server, err := sim.Start(pvesim.Listen{Addr: "127.0.0.1:0", Plain: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Close() })
	c, err = config.Load(sitetest.New(t, filepath.Join(t.TempDir(), "w")), append(environ,
		"WRIT_HOST_PROXMOX_URL="+server.URL, "WRIT_HOST_PROXMOX_TOKEN_SECRET_FILE="+writtest.File(t, "secret", "secret\n"),
		"WRIT_LISTEN=127.0.0.1:0", "WRIT_INSTANCE=test",
	))
	if err != nil {
		t.Fatal(err)
	}
	bob, err = signedop.NewRawSigner(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	if err != nil {
		t.Fatal(err)
	}
	policy := fmt.Sprintf("version: 1\npeople: {bob: {keys: [{key: %q, format: raw}]}}\n"+
		"roles: {operator: {holders: [bob], quorum: 1, max_lifetime: 1h, allow: [{classes: [guest-destroy], on: {vmids: [100-199]}}]}}\n",
		bytes.TrimSpace(ssh.MarshalAuthorizedKey(bob.Key().Public)))
	if err := os.WriteFile(c.Policy.Path, []byte(policy), 0o600); err != nil {
		t.Fatal(err)
	}
	return c, bob, sim
}

func destroy105() request.Spec {
	return request.Spec{
		Intent: op.Intent{Class: op.GuestDestroy, Target: op.Target{Guest: &op.Guest{Type: op.QEMU, VMID: 105}}},
		Reason: "no longer needed",
	}
}

// approve signs a request and submits the signature.
func approve(t *testing.T, s *Service, signer signedop.Signer, r request.Request) request.Request {
	t.Helper()
	if r = sign(t, s, signer, r); r.State != request.StateSubmitted {
		t.Fatalf("got %+v, want it submitted", r)
	}
	return r
}

// sign adds an approval to a request.
func sign(tb testing.TB, s *Service, signer signedop.Signer, r request.Request) request.Request {
	tb.Helper()
	raw, err := signedop.Assemble(r.Document)
	if err != nil {
		tb.Fatal(err)
	}
	pae, err := signedop.PAEOf(raw)
	if err != nil {
		tb.Fatal(err)
	}
	sig, err := signer.Sign(pae)
	if err != nil {
		tb.Fatal(err)
	}
	r, err = s.desk.Approve(tb.Context(), request.Caller{Name: "bob"}, r.Nonce,
		request.Signature{Key: signer.Key().Fingerprint, Signature: sig})
	if err != nil {
		tb.Fatal(err)
	}
	return r
}

func TestServiceRunsApprovedRequest(t *testing.T) {
	t.Parallel()
	c, bob := oneSignerSite(t)
	s, err := startTest(t, c)
	if err != nil {
		t.Fatal(err)
	}
	agent := request.Caller{Name: "agent"}
	open, err := s.desk.Make(t.Context(), agent, destroy105())
	if err != nil {
		t.Fatal(err)
	}
	r, err := s.desk.Make(t.Context(), agent, destroy105())
	if err != nil {
		t.Fatal(err)
	}
	r = approve(t, s, bob, r)
	if a := s.engine.Wait(t.Context(), r.Nonce); a.Outcome != job.Succeeded {
		t.Errorf("the op: got %s (%s)", a.Outcome, a.Detail)
	}
	stopTest(t, s)

	if s, err = startTest(t, c); err != nil {
		t.Fatal(err)
	}
	defer stopTest(t, s)
	page, err := s.desk.List(t.Context(), agent, request.Query{})
	if err != nil || len(page.Requests) != 2 || page.Requests[0].Nonce != open.Nonce || page.Requests[1].Nonce != r.Nonce {
		t.Errorf("got %+v, %v", page, err)
	}
	rep, err := audit.Verify(t.Context(), audit.NewStoreReader(s.Store), audit.Options{})
	if err != nil || !rep.Sound || rep.Counts.Requests != 2 || rep.Counts.ApprovalsConfirmed != 1 {
		t.Errorf("the audit: got %+v and findings %+v, %v", rep.Counts, rep.Findings, err)
	}
}
