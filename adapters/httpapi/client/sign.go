package client

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
	"github.com/writ-pve/writ/internal/textfile"
)

// ReadKey reads a private key that has no passphrase. A key from writ keygen or ssh-keygen signs in SSH's format. A key from
// openssl genpkey -algorithm ed25519 signs in the raw format. For a key in an SSH agent, use [signedop.NewSSHSigner].
func ReadKey(path string) (signedop.Signer, error) {
	pem, err := readKeyFile(path)
	if err != nil {
		return nil, err
	}
	key, err := ssh.ParseRawPrivateKey(textfile.FirstPEM(pem))
	if err != nil {
		return nil, fmt.Errorf("read key %s: %w; it must be a private key without a passphrase", path, err)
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

func readKeyFile(path string) ([]byte, error) {
	file, err := os.Open(path) //nolint:gosec // the caller names the file
	if err != nil {
		return nil, err
	}
	defer file.Close()
	data, err := io.ReadAll(io.LimitReader(file, textfile.MaxKey+1))
	if err != nil {
		return nil, err
	}
	if len(data) > textfile.MaxKey {
		return nil, fmt.Errorf("read key %s: more than %d bytes, this can't be the right file", path, textfile.MaxKey)
	}
	pem, err := textfile.DecodePlain(data)
	if err != nil {
		return nil, fmt.Errorf("read key %s: %w", path, err)
	}
	return pem, nil
}

// Sign approves a request that [Client.Request] has made. A signature authorizes whatever the service has written into the document.
// So Sign first checks that the document has the class, target, parameters and guest of want. With [Request.ShutDown], it also checks
// and approves the guest's shutdown. If either document differs, it signs neither. It is safe to repeat.
//
// With [Request.In], the document must wait that long from made.MadeAt, with a tolerance of one minute.
func (c *Client) Sign(ctx context.Context, made *requests.OpRequest, want Request, key signedop.Signer) (*requests.OpRequest, error) {
	unsigned, doc, err := want.check(made)
	if err != nil {
		return nil, err
	}
	var shutdown []byte
	if want.ShutDown && doc.After != "" {
		if shutdown, err = c.shutdownBefore(ctx, doc, want.Intent.Params); err != nil {
			return nil, fmt.Errorf("the guest's shutdown: %w", err)
		}
	}
	// The shutdown comes second, so that the guest keeps running if the service rejects the first signature.
	approved, err := c.cosign(ctx, unsigned, key)
	if err != nil || shutdown == nil {
		return approved, err
	}
	if _, err := c.cosign(ctx, shutdown, key); err != nil {
		return nil, fmt.Errorf("the request is signed, but not the guest's shutdown: %w", err)
	}
	return approved, nil
}

func (c *Client) cosign(ctx context.Context, unsigned []byte, key signedop.Signer) (*requests.OpRequest, error) {
	signed, err := signedop.Cosign(unsigned, key)
	if err != nil {
		return nil, err
	}
	return c.AddSignature(ctx, signed)
}

// shutdownBefore checks the shutdown that a document waits for. It returns its unsigned envelope, or nil if it needs no more approvals.
func (c *Client) shutdownBefore(ctx context.Context, doc signedop.Document, asked op.Params) ([]byte, error) {
	made, err := get[requests.OpRequest](ctx, c, "/v1/requests/"+string(doc.After))
	if err != nil {
		return nil, err
	}
	want := Request{
		Intent: op.Intent{Class: op.GuestShutdown, Target: doc.Target, Params: op.Params{ForceStop: asked.ForceStop, Timeout: asked.Timeout}},
		Expect: &requests.ExpectedGuest{Name: doc.Expect.Name},
	}
	unsigned, shutdown, err := want.check(&made)
	switch {
	case err != nil:
		return nil, err
	case shutdown.Nonce != doc.After:
		return nil, errDiffers("nonce")
	case made.Op != nil: // it has been submitted
		return nil, nil
	}
	return unsigned, nil
}

// check returns the unsigned envelope and the document of a request, unless that orders something else than r.
func (r Request) check(made *requests.OpRequest) (unsigned []byte, doc signedop.Document, err error) {
	if unsigned, err = signedop.Assemble(made.Document); err != nil {
		return nil, doc, err
	}
	parsed, err := signedop.Parse(unsigned)
	if err != nil {
		return nil, doc, err
	}
	doc = parsed.UnverifiedDocument()
	if field := r.differsFrom(doc); field != "" {
		return nil, doc, errDiffers(field)
	}
	return unsigned, doc, r.checkWait(doc, cmp.Or(made.MadeAt, time.Now()))
}

// checkWait rejects a document that would run sooner than r asks. The service drafts the document shortly before it records the request.
func (r Request) checkWait(doc signedop.Document, madeAt time.Time) error {
	if r.In == "" {
		return nil
	}
	wait, err := text.ParseDuration(r.In)
	if err != nil {
		return fmt.Errorf("in: %w", err)
	}
	if doc.NotBefore.Before(madeAt.Add(wait - time.Minute)) {
		return fmt.Errorf("in: the service's document can run at %s, which is less than %s after the request, so nothing was signed",
			doc.NotBefore.Format(time.RFC3339), r.In)
	}
	return nil
}

func errDiffers(field string) error {
	return fmt.Errorf("%s: the service's document differs from the request, so nothing was signed", field)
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
	writ, parsed, err := parseWrit(writ)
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
