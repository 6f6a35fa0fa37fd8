// Package apiclient calls a running service over HTTP.
package apiclient

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

// MaxReplyBytes bounds the size of replies.
const MaxReplyBytes = 16 << 20

// A Client calls a service. It sends each request once, unless it is [Client.Insisting] or [Client.Pacing]: only the caller knows
// whether retrying is safe.
type Client struct {
	Base   string
	token  []byte
	HTTP   *http.Client
	socket *socket // tried first, unless it is nil
	// fallback is tried if the port refuses the connection: a program that runs the service in its own process has no port.
	fallback *socket
	// packaged means that the service is this machine's, and that systemd runs it.
	packaged bool
	canActAs bool // see CanActAs

	// Options. Each has a method that returns a copy of the client.
	urgent     bool
	insistence *insistence // nil: no call is repeated
	recordOnly bool
	reads      *sync.Map // of *sharedRead by path; nil: no read is shared
}

func newHTTP(t *http.Transport) *http.Client {
	t.DisableKeepAlives = true // net/http may resend requests on a stale connection
	return &http.Client{Transport: t, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// A Reply is a service's answer: a problem or a body.
type Reply struct {
	Status  int
	Body    []byte
	Problem *route.Problem
}

// Do sends a request. After an error it is unknown whether the service received it.
func (c *Client) Do(ctx context.Context, method, path string, body any) (r Reply, err error) {
	c.insistence.repeat(ctx, func() *route.Problem {
		r, err = c.DoWith(ctx, http.Header{}, method, path, body)
		return r.Problem
	})
	return r, err
}

// DoWith is Do with more headers, such as Idempotency-Key. It never repeats the request.
func (c *Client) DoWith(ctx context.Context, header http.Header, method, path string, body any) (Reply, error) {
	var send io.Reader
	if body != nil {
		data, err := json.Marshal(body)
		if err != nil {
			return Reply{}, err
		}
		send = bytes.NewReader(data)
		header.Set("Content-Type", "application/json")
	}
	resp, err := c.send(ctx, method, path, header, send)
	if err != nil {
		return Reply{}, err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(io.LimitReader(resp.Body, MaxReplyBytes))
	if err != nil {
		return Reply{}, fmt.Errorf("ask %s: read the answer: %w", c.Base, err)
	}
	return c.readReply(path, resp, data)
}

// send sends a request with the caller's token.
func (c *Client) send(ctx context.Context, method, path string, header http.Header, body io.Reader) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, c.Base+path, body)
	if err != nil {
		return nil, err
	}
	req.Header = header
	if c.urgent {
		req.Header.Set(route.UrgentHeader, "true")
	}
	if c.recordOnly {
		req.Header.Set("Prefer", route.RespondAsync)
	}
	if c.token != nil {
		req.Header.Set("Authorization", "Bearer "+string(c.token))
	}
	resp, err := c.roundTrip(req)
	if c.packaged && errors.Is(err, syscall.ECONNREFUSED) {
		return nil, stoppedError{}
	}
	if err != nil {
		return nil, fmt.Errorf("ask %s: %w", c.Base, explainAddress(causeWithoutURL(ctx, err)))
	}
	return resp, nil
}

// roundTrip uses the network only if the socket can't be opened, so the request is sent at most once. Other users than
// root need the network.
func (c *Client) roundTrip(req *http.Request) (*http.Response, error) {
	if c.socket == nil {
		return c.overNetwork(req)
	}
	resp, err := c.socket.Do(req.Clone(req.Context()))
	closed, unsent := errors.AsType[*closedSocketError](err)
	switch {
	case !unsent:
		return resp, err
	case c.socket.person != "":
		return nil, &AddressError{closed, "--as needs that socket"}
	}
	if resp, err = c.HTTP.Do(req); err != nil && errors.Is(closed.err, fs.ErrPermission) {
		err = fmt.Errorf("%v, or use writ login URL. Over the network: %w", closed, causeWithoutURL(req.Context(), err))
	}
	return resp, err
}

// overNetwork sends the request at most once, because nothing was sent over a refused connection.
func (c *Client) overNetwork(req *http.Request) (*http.Response, error) {
	resp, networkErr := c.HTTP.Do(req)
	if c.fallback == nil || !errors.Is(networkErr, syscall.ECONNREFUSED) {
		return resp, networkErr
	}
	resp, err := c.fallback.Do(req.Clone(req.Context()))
	if _, unsent := errors.AsType[*closedSocketError](err); unsent {
		return nil, networkErr
	}
	return resp, err
}

func (c *Client) readReply(path string, resp *http.Response, data []byte) (Reply, error) {
	r := Reply{Status: resp.StatusCode, Body: data}
	kind, _, _ := strings.Cut(resp.Header.Get("Content-Type"), ";")
	switch {
	case kind == "application/problem+json":
		r.Problem = new(route.Problem)
		if err := json.Unmarshal(data, r.Problem); err != nil || r.Problem.Status != resp.StatusCode {
			return Reply{}, fmt.Errorf("ask %s: %w (%s)", c.Base, errForeignAnswer, resp.Status)
		}
		r.Problem.RetryAfter(int(route.RetryAfterIn(resp.Header).Seconds()))
		renameIfTooOld(r.Problem)

		_, encoded, _ := strings.Cut(path, "?")
		query, _ := url.ParseQuery(encoded) // only used to quote a wrong value
		for i, e := range r.Problem.Errors {
			if name, ok := strings.CutPrefix(e.Location, "query."); ok { // query parameters are flags here
				name, _, _ = strings.Cut(name, "[")
				r.Problem.Errors[i].Location = "--" + strings.ReplaceAll(name, "_", "-")
				if given := strconv.Quote(query.Get(name)); query.Has(name) && !strings.Contains(e.Message, given) {
					r.Problem.Errors[i].Message += " (got " + given + ")"
				}
			}
		}

		switch {
		case resp.StatusCode == http.StatusUnauthorized && c.token == nil:
			r.Problem.Detail = "sign-in required: on the service's machine use sudo, elsewhere run writ login URL, " +
				"or name the file that holds your token with --token-file or $" + config.TokenFileVariable +
				". $" + config.TokenVariable + " only goes to the service of $" + config.URLVariable +
				". The service's administrator creates a token: writ token create"
		case r.Problem.Reason == "scope-missing":
			r.Problem.Detail += ". The service's administrator creates a token that has it: writ token create NAME --scope"
		}
	case resp.StatusCode == http.StatusBadRequest && bytes.HasPrefix(data, []byte("Client sent an HTTP request to an HTTPS server")):
		return Reply{}, fmt.Errorf("ask %s: %w", c.Base, &AddressError{errors.New("it speaks TLS"), "--url must begin with https://"})
	case strings.HasPrefix(resp.Header.Get("Server"), "pve-api-daemon"):
		return Reply{}, fmt.Errorf("ask %s: %w: %w", c.Base, errForeignAnswer, client.ErrHostsAddress)
	case resp.StatusCode < 200 || resp.StatusCode > 299 || kind != "application/json":
		return Reply{}, fmt.Errorf("ask %s: %w (%s, %s): is there something else in between?", c.Base, errForeignAnswer, resp.Status, kind)
	}
	return r, nil
}

// errForeignAnswer means that another server has answered, such as a proxy whose service is down.
var errForeignAnswer = errors.New("the answer is not one of writ's")

// WarnIfUnavailable adds a warning to an error if the service wasn't reached, has failed, or is too old.
func WarnIfUnavailable(err error, warning string) error {
	p, answered := errors.AsType[*route.Problem](err)
	unreached := errors.As(err, new(net.Error)) || errors.Is(err, errForeignAnswer)
	if unreached || IsTooOld(err) || (answered && p.Status >= http.StatusInternalServerError) {
		return fmt.Errorf("%w\n%s", err, warning)
	}
	return err
}

// A stoppedError means that a package's service doesn't listen.
type stoppedError struct{}

func (stoppedError) Error() string {
	return "the service isn't running. To start it: sudo systemctl start writ. To see why it stopped: sudo journalctl -u writ -e"
}

func (stoppedError) Unwrap() error { return syscall.ECONNREFUSED }

// An AddressError is a permanent error in how the flags address a service. Nothing was sent.
type AddressError struct {
	err    error
	remedy string
}

func (e *AddressError) Error() string { return e.err.Error() + "; " + e.remedy }

func (e *AddressError) Unwrap() error { return e.err }

// explainAddress returns permanent errors as AddressErrors. Expired certificates and refused
// connections are temporary: the service may soon renew its certificate, or start.
func explainAddress(err error) error {
	var untrusted *tls.CertificateVerificationError
	var invalid x509.CertificateInvalidError
	var host x509.HostnameError
	var alert *net.OpError
	remedy := ""
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return fmt.Errorf("%w; does writ serve run there? --url names another place, and writ login URL stores one", err)
	case errors.Is(err, io.EOF):
		return fmt.Errorf("the connection ended before an answer came (%w)", err)
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
	case errors.As(err, &host):
		remedy = "--url must name the service as its certificate does"
	case errors.As(err, &untrusted):
		remedy = "name the file with the authority that signed the service's certificate with --service-ca-file"
	case errors.Is(err, http.ErrSchemeMismatch):
		remedy = "--url must begin with http://"
	case errors.As(err, &alert) && alert.Op == "remote error" && strings.Contains(alert.Error(), "certificate"):
		remedy = "use a certificate that the service accepts, with --client-cert-file and --client-key-file"
	}

	if remedy == "" {
		return err
	}
	return &AddressError{err, remedy}
}

// Get reads a resource into out.
func (c *Client) Get(ctx context.Context, path string, out any) error {
	return c.call(ctx, http.MethodGet, path, nil, out)
}

func get[T any](ctx context.Context, c *Client, path string) (T, error) {
	var out T
	err := c.Get(ctx, path, &out)
	return out, err
}

// Post asks for a change, and returns a problem as an error. It reads the answer into out, unless that is nil.
func (c *Client) Post(ctx context.Context, path string, body, out any) error {
	return c.call(ctx, http.MethodPost, path, body, out)
}

func (c *Client) call(ctx context.Context, method, path string, body, out any) error {
	r, err := c.doOnce(ctx, method, path, body)
	if err != nil {
		return err
	}
	if r.Problem != nil {
		return r.Problem
	}
	if out == nil {
		return nil
	}
	if err := json.Unmarshal(r.Body, out); err != nil {
		return fmt.Errorf("ask %s: the answer can't be read: %w", c.Base, err)
	}
	return nil
}

// Policy returns the people, keys and roles in force.
func (c *Client) Policy(ctx context.Context) (httpapi.PolicySummary, error) {
	return get[httpapi.PolicySummary](ctx, c, "/v1/policy")
}

// Session returns the caller's identity and the service's own.
func (c *Client) Session(ctx context.Context) (httpapi.Session, error) {
	return get[httpapi.Session](ctx, c, "/v1/session")
}

// Readiness returns whether the service can act on the host, and why not.
func (c *Client) Readiness(ctx context.Context) (httpapi.Readiness, error) {
	var ready httpapi.Readiness
	resp, err := c.send(ctx, http.MethodGet, "/readyz", http.Header{}, nil)
	if err != nil {
		return ready, err
	}
	defer resp.Body.Close()
	// The status is 503 if the service isn't ready.
	if err := json.NewDecoder(io.LimitReader(resp.Body, MaxReplyBytes)).Decode(&ready); err != nil || len(ready.Checks) == 0 {
		return ready, fmt.Errorf("ask %s: %w (%s)", c.Base, errForeignAnswer, resp.Status)
	}
	return ready, nil
}
