package httpapi_test

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/record"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/enginetest"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A whole is the real service, with a fake host and an in-memory ledger.
type whole struct {
	t      *testing.T
	host   *hosttest.Host
	guest  op.Observed
	url    string
	signer signedop.Signer
	api    *httpapi.API
	began  time.Time // of all writs, so that order returns the same one again
}

// newWhole accepts changes to the policy and to the engine's configuration.
func newWhole(t *testing.T, change ...func(*gate.PolicyDocument, *engine.Config)) *whole {
	t.Helper()
	seed := sha256.Sum256([]byte("alice"))
	signer, err := signedop.NewRawSigner(ed25519.NewKeyFromSeed(seed[:]))
	if err != nil {
		t.Fatal(err)
	}
	w := &whole{t: t, signer: signer, host: hosttest.New(), began: time.Now().UTC().Truncate(time.Second)}
	w.guest = w.host.Make(105)
	w.host.Hold = make(chan struct{})
	store := storetest.NewMemory(ledgerID)
	log := slog.New(slog.DiscardHandler)
	who := journal.Identity{Site: gate.Site{Agent: "lab", Ledger: string(ledgerID)}, Instance: "a"}
	book := engine.NewPolicyBook(store, who, clocktest.Clock{})
	policy := gate.PolicyDocument{
		Version: 1,
		People: map[string]gate.Person{
			"alice": {Keys: []gate.Key{{Key: string(bytes.TrimSpace(ssh.MarshalAuthorizedKey(signer.Key().Public))), Format: "raw"}}},
		},
		Roles: map[string]gate.Role{"operator": {
			Holders: []string{"alice"}, Quorum: 1, MaxLifetime: "24h", RequesterCounts: true,
			Allow: []gate.Rule{{Classes: []op.Class{op.GuestDestroy}, On: gate.On{VMIDs: []string{"100-199"}}}},
		}, "resolver": {
			Holders: []string{"alice"}, Quorum: 1, MaxLifetime: "1h", RequesterCounts: true, Resolve: true,
		}},
	}
	pace := journal.DefaultIntervals()
	pace.Poll, pace.PollMax, pace.HostRetry, pace.FindTries = time.Millisecond, time.Millisecond, time.Millisecond, 1
	queue, runner := runQueue(t, store)
	pending := func(ctx context.Context) ([]op.Nonce, error) {
		if err := runner.WaitCaughtUp(ctx); err != nil {
			return nil, err
		}
		items, err := queue.List(ctx)
		var nonces []op.Nonce
		for _, it := range items {
			nonces = append(nonces, it.Nonce)
		}
		return nonces, err
	}
	made := engine.Config{
		Identity: who, Store: store, Policies: book, Host: w.host, Executors: map[op.Class]host.Executor{op.GuestDestroy: w.host},
		Clock: clocktest.Clock{}, Log: log, Timing: pace,
		Random: func() (c op.Claim) { _, _ = rand.Read(c[:]); return c },
	}
	for _, c := range change {
		c(&policy, &made)
	}
	if _, err := book.Enforce(t.Context(), policy, op.Digest{}); err != nil {
		t.Fatal(err)
	}
	e, err := engine.New(context.Background(), made, pending, enginetest.NoRequests{}, w.host, enginetest.NoStandingOrders{})
	if err != nil {
		t.Fatal(err)
	}
	w.api, err = httpapi.New(httpapi.Config{
		Engine: e, Ledger: store, StoreName: "memory", Queue: queue,
		QueueLag: runner.Lag, Log: log, Now: clocktest.Clock{}.Now, Version: "test",
		Ops:     ops.Config{Status: runStatus(t, store)},
		Record:  record.Config{Changes: func(context.Context, io.Writer) error { return nil }},
		Callers: route.AuthConfig{Tokens: []route.Token{{Name: "controller", SHA256: op.DigestOf([]byte(token)), Scopes: route.Scopes()}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv := w.api.Server(nil)
	ended := make(chan error, 1)
	go func() { ended <- w.api.Serve(srv, l) }()
	w.url = "http://" + l.Addr().String()
	t.Cleanup(func() {
		w.api.Drain()
		ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
		defer cancel()
		if err := srv.Shutdown(ctx); err != nil {
			t.Errorf("shutdown: %v", err)
		}
		if err := <-ended; err != nil {
			t.Errorf("serve: %v", err)
		}
		if err := e.Stop(ctx); err != nil {
			t.Errorf("stop: %v", err)
		}
	})
	return w
}

func (w *whole) order(change ...func(*signedop.Document)) []byte {
	w.t.Helper()
	d := signedop.Document{
		Version: 1, Nonce: nonce, Audience: "lab/" + string(ledgerID), Class: op.GuestDestroy,
		Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}},
		Expect: signedop.Expect{SMBIOSUUID: w.guest.SMBIOSUUID, Volumes: w.guest.Volumes},
		Role:   "operator", RequestedBy: "alice", NotBefore: w.began, ExpiresAt: w.began.Add(time.Hour), Reason: "retire web-3",
	}
	for _, c := range change {
		c(&d)
	}
	raw, err := signedop.Seal(d, w.signer)
	if err != nil {
		w.t.Fatal(err)
	}
	return raw
}

func (w *whole) ask(method, path, body string, out any) int {
	w.t.Helper()
	r, err := http.NewRequestWithContext(w.t.Context(), method, w.url+path, bytes.NewReader([]byte(body)))
	if err != nil {
		w.t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+token)
	r.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		w.t.Error(err)
		return 0
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		w.t.Error(err)
	}
	if err := json.Unmarshal(text, out); err != nil {
		w.t.Errorf("%s %s: %v in %s", method, path, err, text)
	}
	return resp.StatusCode
}

func (w *whole) submit(raw []byte, query string, out any) int {
	w.t.Helper()
	body := fmt.Sprintf(`{"intent":{"class":"guest-destroy","target":{"node":"pve1","guest":{"type":"qemu","vmid":105}}},"envelope":%q}`,
		base64.StdEncoding.EncodeToString(raw))
	return w.ask("POST", "/v1/ops"+query, body, out)
}

func TestWritSubmittedManyTimesRunsOnce(t *testing.T) {
	w := newWhole(t)
	raw := w.order()
	const times = 30
	codes := make(chan int, times)
	for range times {
		go func() {
			var a ops.Answer
			codes <- w.submit(raw, "?wait=1m", &a)
		}()
	}
	// The list shows the op while it is in flight.
	var list ops.OpList
	for deadline := time.Now().Add(time.Minute); len(list.Ops) == 0; {
		if w.ask("GET", "/v1/ops?state=in-flight", "", &list) != 200 {
			t.Fatalf("list: %+v", list)
		}
		if time.Now().After(deadline) {
			t.Fatal("the op isn't listed after a minute")
		}
	}
	if got := list.Ops[0]; got.Nonce != string(nonce) || got.Target.Guest.VMID != 105 {
		t.Errorf("in flight is %+v, want the op", got)
	}
	close(w.host.Hold)
	for range times {
		if code := <-codes; code != 200 {
			t.Errorf("status %d, want 200 for each delivery", code)
		}
	}
	if n := len(w.host.Launches()); n != 1 {
		t.Errorf("the host got %d requests, want 1", n)
	}
	var again ops.Answer
	if code := w.submit(raw, "", &again); code != 200 || again.Outcome != "already-applied" {
		t.Errorf("later: %d %+v, want 200 already-applied", code, again)
	}
	var o ops.Op
	if code := w.ask("GET", "/v1/ops/"+string(nonce), "", &o); code != 200 || !o.Applied || len(o.Events) != 4 ||
		o.Events[0].Type != "OpStarted" {
		t.Errorf("op: %d %+v, want it applied with four events", code, o)
	}
	var started op.Started
	if err := op.Unmarshal(o.Events[0].Data, &started); err != nil || started.SubmittedBy != "controller" || len(started.Envelope) != 0 {
		t.Errorf("the claim is %+v (%v), want it submitted by controller and shown without envelope", started, err)
	}
	var applied ops.Applied
	if code := w.ask("GET", "/v1/applied/"+string(nonce), "", &applied); code != 200 || !applied.Applied {
		t.Errorf("applied: %d %+v, want true", code, applied)
	}
	var p route.Problem
	other := w.order(func(d *signedop.Document) { d.Reason = "another document" })
	if code := w.submit(other, "", &p); code != 409 || p.Reason != "nonce-reused" {
		t.Errorf("another document under the nonce: %d %+v, want 409 nonce-reused", code, p)
	}
}

func TestRefusalsEndToEnd(t *testing.T) {
	w := newWhole(t)
	fresh := func(change func(*signedop.Document)) []byte {
		return w.order(func(d *signedop.Document) {
			var b [16]byte
			_, _ = rand.Read(b[:])
			d.Nonce = op.Nonce(fmt.Sprintf("%x", b))
			change(d)
		})
	}
	for name, c := range map[string]struct {
		raw    []byte
		status int
		reason string
	}{
		"unsigned":       {nil, 403, "unsigned"},
		"no envelope":    {[]byte("{}"), 422, "malformed"},
		"not JSON":       {[]byte("\x00\x01"), 422, "malformed"},
		"wrong audience": {fresh(func(d *signedop.Document) { d.Audience = "lab/0000000000000000" }), 403, "wrong-audience"},
		"another guest":  {fresh(func(d *signedop.Document) { d.Target.Guest.VMID = 106 }), 403, "intent-mismatch"},
		"too long":       {fresh(func(d *signedop.Document) { d.ExpiresAt = d.NotBefore.Add(48 * time.Hour) }), 403, "lifetime-too-long"},
		"another machine": {
			fresh(func(d *signedop.Document) { d.Expect.SMBIOSUUID = "00000000-0000-4000-8000-000000000000" }), 412, "precondition",
		},
	} {
		t.Run(name, func(t *testing.T) {
			var p route.Problem
			if code := w.submit(c.raw, "?wait=30s", &p); code != c.status || p.Reason != c.reason {
				t.Errorf("%d %+v, want %d %s", code, p, c.status, c.reason)
			}
		})
	}
	if n := len(w.host.Launches()); n != 0 {
		t.Errorf("the host got %d requests, want none", n)
	}
}
