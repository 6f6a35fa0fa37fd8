//go:build slow || long

package gateway

import (
	"bytes"
	"crypto/ed25519"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// replaceInPolicy replaces pairs of texts in the policy of a running service, and loads it.
func replaceInPolicy(w *servicetest.World, pairs ...string) {
	w.T.Helper()
	editPolicy(w, strings.NewReplacer(pairs...).Replace)
	_, err := w.Service.ReloadPolicy(w.T.Context())
	sitetest.NoError(w.T, err)
}

// letBobWorkAlone lets bob approve what root@pam asks for. The service must not be started yet.
func letBobWorkAlone(w *servicetest.World) {
	w.T.Helper()
	editPolicy(w, strings.NewReplacer("quorum: 1,", "quorum: 1, requester_counts: true,").Replace)
}

// addCarol gives the role a second holder.
func addCarol(w *servicetest.World) signedop.Signer {
	w.T.Helper()
	carol, err := signedop.NewRawSigner(ed25519.NewKeyFromSeed(bytes.Repeat([]byte{1}, ed25519.SeedSize)))
	sitetest.NoError(w.T, err)

	key := bytes.TrimSpace(ssh.MarshalAuthorizedKey(carol.Key().Public))
	replaceInPolicy(w, "people: {", fmt.Sprintf("people: {carol: {keys: [{key: %q, format: raw}]}, ", key), "[bob]", "[bob, carol]")
	return carol
}

func rootsPage(w *servicetest.World) page {
	w.T.Helper()
	w.Sim.SetPassword("root@pam", "secret")
	p := page{w: w, at: w.Gateway}

	var signedIn struct{ Ticket, CSRFPreventionToken string }
	sitetest.NoError(w.T, json.Unmarshal(p.call("POST", "/access/ticket", "username=root@pam&password=secret").Data, &signedIn))
	p.ticket, p.csrf = signedIn.Ticket, signedIn.CSRFPreventionToken
	return p
}

func TestClickAsRootNeedsTwoSigners(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		rootsPage(w).call("DELETE", "/nodes/pve1/qemu/911", "")
		clocktest.Pass(time.Second)
		r := sitetest.Sign(t, w.Service.Desk, w.Bob, w.Requests()[0])
		if r.State != request.StateOpen || !strings.Contains(r.Missing, "personal login") {
			t.Fatalf("with one holder: got %s, and %q is missing", r.State, r.Missing)
		}

		carol := addCarol(w)
		replaceInPolicy(w, "quorum: 1", "quorum: 2")
		if r = w.Requests()[0]; r.Needed != 2 {
			t.Errorf("with a quorum of 2, %d people must sign", r.Needed)
		}

		replaceInPolicy(w, "quorum: 2", "quorum: 1")
		clocktest.Pass(time.Minute)
		sitetest.Approve(t, w.Service.Desk, carol, r)
		if o := endedOp(w, r.Nonce); o.Succeeded == nil || len(o.Started.Signers) != 2 {
			t.Errorf("the op is %s: %+v", o.State, o.Started)
		}
		w.WantSound()
	})
}

func TestOneSignerRunsNeitherRemovalNorCallOfRoot(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		w.Sim.EditGuest(100, map[string]string{"protection": "1"})
		w.Start()
		addCarol(w)
		root := rootsPage(w)

		const template = "/nodes/pve1/qemu/100/config"
		call := root.asks("PUT", template, "delete=protection")
		sitetest.Sign(t, w.Service.Desk, w.Bob, call)
		if again := root.asks("PUT", template, "delete=protection"); again.Nonce != call.Nonce {
			t.Errorf("the repeated call has made another request")
		}

		removal, _ := root.clickRemove(911)
		if r := sitetest.Sign(t, w.Service.Desk, w.Bob, removal); r.Status.WillRun || r.Needed != 2 || len(r.MaySign) != 1 {
			t.Errorf("got %+v, want it to wait for carol", r.Status)
		}
	})
}

func TestOtherUnknownRequestersNeedOneSigner(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		_, err := w.Sim.AddToken("root@pam!ci", pvesim.Token{Secret: "secret"})
		sitetest.NoError(t, err)
		w.CallAs("root@pam!ci", w.Gateway, "DELETE", "/nodes/pve1/qemu/911")
		pageOf(w, "helpdesk").call("DELETE", "/nodes/pve1/qemu/105", "")
		clocktest.Pass(time.Second)

		open := w.Requests()
		if len(open) != 2 || open[0].Needed != 1 || open[1].Needed != 1 {
			t.Errorf("got %+v, want two requests that need one signer", open)
		}
	})
}

func TestRenamedPersonCannotApproveOwnRequest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		carol := addCarol(w)
		r, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "bob"}, sitetest.Destroy105())
		sitetest.NoError(t, err)
		replaceInPolicy(w, "bob", "robert")

		raw, err := signedop.Assemble(r.Document)
		sitetest.NoError(t, err)
		pae, err := signedop.PAEOf(raw)
		sitetest.NoError(t, err)
		signature, err := w.Bob.Sign(pae)
		sitetest.NoError(t, err)

		own := request.Signature{Key: w.Bob.Key().Fingerprint, Signature: signature}
		if _, err = w.Service.Desk.Approve(t.Context(), request.Caller{Name: "robert"}, r.Nonce, own); err == nil ||
			!strings.Contains(err.Error(), "under the name bob") {
			t.Fatalf("got %v, want a refusal", err)
		}
		sitetest.Approve(t, w.Service.Desk, carol, r)
	})
}
