package httpapi_test

import (
	"crypto/ed25519"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// The intent comes from the writ, and the engine gets the file's exact bytes.
func TestSubmitAcceptsWritFile(t *testing.T) {
	s := newSite(t, withToken(route.ScopeSubmit))
	from := time.Date(2026, 12, 22, 8, 0, 0, 0, time.UTC)
	yes := true
	doc := signedop.Document{
		Version: signedop.Version, Nonce: "0123456789abcdef0123456789abcdef", Audience: "lab/3f9c2ab41d6e4a70", Class: op.GuestDestroy,
		Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}, Params: op.Params{Purge: &yes},
		Expect: signedop.Expect{SMBIOSUUID: "5c6f0a1e-0000-4000-8000-0000000077d2", Volumes: []string{}},
		Role:   "operator", RequestedBy: "alice", NotBefore: from, ExpiresAt: from.Add(time.Hour), Reason: "retired",
	}
	_, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := signedop.NewRawSigner(private)
	if err != nil {
		t.Fatal(err)
	}
	writ, err := signedop.Seal(doc, signer)
	if err != nil {
		t.Fatal(err)
	}
	file := call{
		method: "POST", path: "/v1/ops", body: string(writ),
		header: map[string]string{"Authorization": "Bearer " + token, "Content-Type": "application/vnd.writ+json"},
	}
	wantStatus(t, s.do(file), 202)
	got := s.engine.submissions()[0]
	if string(got.Envelope) != string(writ) || got.Intent.Class != doc.Class ||
		!got.Intent.Target.Equal(doc.Target) || !got.Intent.Params.Equal(doc.Params) {
		t.Errorf("the engine got %+v", got)
	}

	file.body = "{}"
	wantStatus(t, s.do(file), 422)
	if all := s.engine.submissions(); len(all) != 2 || all[1].Intent.Class != "" || string(all[1].Envelope) != "{}" {
		t.Errorf("got %+v, want the unreadable file submitted without an intent", all)
	}

	file.header["Content-Type"] = "application/x-www-form-urlencoded" // curl's default
	if p := problemOf(t, s.do(file)); p.Status != 415 || !strings.Contains(p.Detail, "application/vnd.writ+json") {
		t.Errorf("got %d and %q, want 415 and the media type of a writ", p.Status, p.Detail)
	}

	file.header["Content-Type"] = "application/json"
	file.body = `{"payloadType":"a writ","payload":"","signatures":[]}`
	if p := problemOf(t, s.do(file)); p.Status != 422 || len(p.Errors) != 1 || !strings.Contains(p.Errors[0].Message, "vnd.writ+json") {
		t.Errorf("got %+v, want 422 and the media type of a writ", p)
	}
}
