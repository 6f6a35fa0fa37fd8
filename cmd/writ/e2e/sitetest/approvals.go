package sitetest

import (
	"bytes"
	"crypto/ed25519"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/socketdir"
)

// Claimed returns a persistent volume of Kubernetes.
func Claimed(name string) pvesim.Volume {
	return pvesim.Volume{VolID: "local-lvm:vm-9999-pvc-" + name, Node: "pve1", VMID: 9999, Content: "images", Format: "raw", Size: 1 << 30}
}

// LoadWait returns the state of a guest in the recycle bin.
func LoadWait(t *testing.T, store eventstore.Store, vmid int) bin.Guest {
	t.Helper()
	g, err := bin.Load(t.Context(), store, bin.GuestStream(vmid))
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// OneSignerSimulated configures a service and a simulated cluster with guest 105. bob may approve its destruction alone.
func OneSignerSimulated(t *testing.T, o pvesim.Options, environ ...string) (c *config.Config, bob signedop.Signer, sim *pvesim.Sim) {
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

	dir, err := socketdir.Make() // the service's socket is in there
	NoError(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })

	server := bubbletest.ServeCluster(t, sim, pvesim.Listen{Addr: "127.0.0.1:0", Plain: true})
	c, err = config.Load(New(t, filepath.Join(dir, "w")), append(environ,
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

func Destroy105() request.Spec {
	return request.Spec{
		Intent: op.Intent{Class: op.GuestDestroy, Target: op.Target{Guest: &op.Guest{Type: op.QEMU, VMID: 105}}},
		Reason: "no longer needed",
	}
}

// Approve signs a request and submits the signature.
func Approve(t *testing.T, desk *request.Desk, signer signedop.Signer, r request.Request) request.Request {
	t.Helper()
	if r = Sign(t, desk, signer, r); r.State != request.StateSubmitted {
		t.Fatalf("got %+v, want it submitted", r)
	}
	return r
}

// Sign adds an approval to a request.
func Sign(tb testing.TB, desk *request.Desk, signer signedop.Signer, r request.Request) request.Request {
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
	r, err = desk.Approve(tb.Context(), request.Caller{Name: "bob"}, r.Nonce,
		request.Signature{Key: signer.Key().Fingerprint, Signature: sig})
	if err != nil {
		tb.Fatal(err)
	}
	return r
}
