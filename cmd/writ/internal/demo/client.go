package demo

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// An answer is the service's response to a submission.
type answer struct {
	Status  int    `json:"-"`
	Outcome string `json:"outcome"` // of a success
	Reason  string `json:"reason"`  // of a refusal
	UPID    string `json:"upid"`
	Detail  string `json:"detail"`
}

func (a answer) word() string { return cmp.Or(a.Outcome, a.Reason) }

// deliver submits an intent with a writ, and waits for the op's end.
func (w *world) deliver(ctx context.Context, intent op.Intent, writ []byte) (answer, error) {
	type body struct {
		Intent   op.Intent `json:"intent"`
		Envelope []byte    `json:"envelope,omitempty"` // base64 of the exact bytes
	}
	var got answer
	status, err := w.call(ctx, http.MethodPost, "/v1/ops?wait=30s", w.token, body{intent, writ}, &got)
	got.Status = status
	return got, err
}

// call sends a request to the service and decodes the response.
func (w *world) call(ctx context.Context, method, path, token string, body, got any) (status int, err error) {
	data, err := json.Marshal(body)
	if err != nil {
		return 0, err
	}
	req, err := http.NewRequestWithContext(ctx, method, w.base+path, bytes.NewReader(data))
	if err != nil {
		return 0, err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Authorization", "Bearer "+token)

	resp, err := w.client.Do(req)
	if err != nil {
		return 0, err
	}
	defer resp.Body.Close()

	reply, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if err == nil {
		err = json.Unmarshal(reply, got)
	}
	if err != nil {
		return 0, fmt.Errorf("%s %s: status %d with an answer that can't be read: %w", method, path, resp.StatusCode, err)
	}
	return resp.StatusCode, nil
}

// order fills in a document to destroy a machine, as writ sign does.
func (w *world) order(ctx context.Context, vmid int, reason string) (signedop.Document, error) {
	target, ok, err := w.host.FindGuest(ctx, vmid)
	if err != nil || !ok {
		return signedop.Document{}, fmt.Errorf("order for VM %d: found %t: %w", vmid, ok, err)
	}
	return w.document(ctx, op.Intent{Class: op.GuestDestroy, Target: target}, reason)
}

// document reads the target of an intent, and fills in its document.
func (w *world) document(ctx context.Context, in op.Intent, reason string) (signedop.Document, error) {
	seen, err := request.ReadTarget(ctx, w.host, in)
	if err != nil {
		return signedop.Document{}, err
	}
	now := w.show.now().UTC().Truncate(time.Second)
	return signedop.Document{
		Version: signedop.Version, Nonce: writfile.NewNonce(), Audience: w.site.Audience(),
		Class: in.Class, Target: in.Target, Params: in.Params,
		Expect:      signedop.ExpectSeen(in, seen, false),
		Role:        "engineer",
		RequestedBy: "alice",
		NotBefore:   now, ExpiresAt: now.Add(time.Hour), Reason: reason,
	}, nil
}

// seal signs as the named people.
func (w *world) seal(d signedop.Document, names ...string) ([]byte, error) {
	return signedop.Seal(d, w.signers(names...)...)
}

// signers returns the signers with these names.
func (w *world) signers(names ...string) []signedop.Signer {
	var signers []signedop.Signer
	for _, name := range names {
		for _, p := range w.people {
			if p.name == name {
				signers = append(signers, p.signer)
			}
		}
	}
	return signers
}

// follow shows an op's events until its attempt ends. The channel delivers nil, or the error.
func (w *world) follow(ctx context.Context, n op.Nonce) <-chan error {
	done := make(chan error, 1)
	service := client.Client{URL: w.base, Token: w.token}
	go func() {
		for got, err := range service.Events(ctx, client.EventQuery{Streams: []string{n.Stream()}}) {
			if err != nil {
				done <- err
				return
			}
			e, ok := got.Value.(op.Event)
			if !ok {
				continue
			}
			w.show.event(e)
			switch e.(type) {
			case *op.Succeeded, *op.Failed, *op.Voided:
				done <- nil
				return
			}
		}
		done <- ctx.Err()
	}()
	return done
}
