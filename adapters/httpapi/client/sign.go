package client

import (
	"context"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// ReadKey reads a private key that has no passphrase. A key from writ keygen or ssh-keygen signs in SSH's format. A key from
// openssl genpkey -algorithm ed25519 signs in the raw format. For a key in an SSH agent, use [signedop.NewSSHSigner].
func ReadKey(path string) (signedop.Signer, error) {
	text, err := os.ReadFile(path) //nolint:gosec // the caller names the file
	if err != nil {
		return nil, err
	}
	key, err := ssh.ParseRawPrivateKey(withoutBOM(text))
	if err != nil {
		return nil, fmt.Errorf("read key %s: %w; it must be a private key without a passphrase, in ASCII or UTF-8", path, err)
	}
	if raw, isPKCS8 := key.(ed25519.PrivateKey); isPKCS8 { // OpenSSH's format yields a pointer
		return signedop.NewRawSigner(raw)
	}
	signer, err := ssh.NewSignerFromKey(key)
	if err != nil {
		return nil, fmt.Errorf("read key %s: %w", path, err)
	}
	return signedop.NewSSHSigner(signer)
}

// Sign approves a request that [Client.Request] has made. A signature authorizes whatever the service has written into the document.
// So Sign first checks that the document has the class, target, parameters and guest of want. It is safe to repeat.
func (c *Client) Sign(ctx context.Context, made *requests.OpRequest, want Request, key signedop.Signer) (*requests.OpRequest, error) {
	unsigned, err := signedop.Assemble(made.Document)
	if err != nil {
		return nil, err
	}
	parsed, err := signedop.Parse(unsigned)
	if err != nil {
		return nil, err
	}
	if field := want.differsFrom(parsed.UnverifiedDocument()); field != "" {
		return nil, fmt.Errorf("%s: the service's document differs from the request, so nothing was signed", field)
	}
	signed, err := signedop.Cosign(unsigned, key)
	if err != nil {
		return nil, err
	}
	return c.AddSignature(ctx, signed)
}

// differsFrom names the first field in which a document orders something else than the request. It returns "" if there is none.
func (r Request) differsFrom(doc signedop.Document) string {
	want := r.Intent
	if want.Target.Guest != nil || want.Target.Node == "" {
		want.Target.Node = doc.Target.Node // the service finds the node
	}
	if r.ShutDown {
		want.Params.ForceStop, want.Params.Timeout = nil, nil // they go into the shutdown's request
	}
	switch {
	case doc.Class != want.Class:
		return "class"
	case !doc.Target.Equal(want.Target):
		return "target"
	case !doc.Params.Equal(want.Params):
		return "params"
	case r.Expect != nil && !isExpected(*r.Expect, doc.Expect):
		return "expect"
	case doc.AtOnce && !r.AtOnce:
		return "at_once"
	}
	return ""
}

func isExpected(want requests.ExpectedGuest, signed signedop.Expect) bool {
	if len(signed.MACs) == 0 {
		want.MAC = "" // a document may identify a virtual machine by its UUID instead
	}
	return want.Mismatch(op.Observed{Name: signed.Name, MACs: signed.MACs}) == ""
}

// AddSignature approves a request with the last signature of a writ. It is for callers that review and sign the request's document
// themselves, with [signedop.Assemble] and [signedop.Cosign]. It is safe to repeat.
func (c *Client) AddSignature(ctx context.Context, writ []byte) (*requests.OpRequest, error) {
	parsed, err := signedop.Parse(writ)
	if err != nil {
		return nil, err
	}
	var envelope struct {
		Signatures []struct{ KeyID, Sig, Batch string }
	}
	if err := json.Unmarshal(writ, &envelope); err != nil {
		return nil, err
	}
	if len(envelope.Signatures) == 0 {
		return nil, errors.New("the writ has no signature")
	}
	last := envelope.Signatures[len(envelope.Signatures)-1]
	body := map[string]string{"key": last.KeyID, "signature": last.Sig}
	if last.Batch != "" {
		body["batch"] = last.Batch
	}
	return post[requests.OpRequest](ctx, c, "/v1/requests/"+string(parsed.Nonce())+"/signatures", http.Header{}, body)
}
