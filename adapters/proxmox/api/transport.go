package api

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// MaxReply limits the answer to a read, in bytes. A list of ten thousand guests has about five megabytes.
const MaxReply = 32 << 20

// Limits for other answers.
const (
	maxLaunchReply = 1 << 20
	maxErrorReply  = 64 << 10
)

// Timeouts for dial and handshake. A launch has little time, as a VMID can be reused within seconds: a late request might
// meet another guest. Without a connection, nothing was sent.
const (
	readConnect   = 30 * time.Second
	launchConnect = 4 * time.Second
)

// keptConnections is how many idle connections to a host are kept. After a crash many ops are checked at once, and a
// TLS handshake costs more than a request.
const keptConnections = 32

// newTransport ignores the environment and uses only HTTP/1.1, like Proxmox VE. (Over HTTP/2, net/http may repeat
// requests.)
func newTransport(tlsConf *tls.Config, dial dialFunc, connect time.Duration) *http.Transport {
	protocols := new(http.Protocols)
	protocols.SetHTTP1(true)
	if dial == nil {
		dial = (&net.Dialer{KeepAlive: 15 * time.Second}).DialContext
	}
	return &http.Transport{
		Proxy:                  nil,
		DialContext:            within(connect, dial),
		TLSClientConfig:        tlsConf,
		TLSHandshakeTimeout:    connect,
		Protocols:              protocols,
		DisableCompression:     true,
		MaxIdleConnsPerHost:    keptConnections,
		IdleConnTimeout:        4 * time.Second, // the host closes idle connections after 5 seconds
		MaxResponseHeaderBytes: 64 << 10,
	}
}

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

func within(d time.Duration, dial dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, d)
		defer cancel()
		return dial(ctx, network, address)
	}
}

// noRedirect keeps http.Client from following redirects. Anything in between may send one, and a 308 would repeat a
// DELETE.
func noRedirect(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }

// call permits exactly one request and stores its answer. Without one, no request leaves the process.
type call struct {
	host string // allowed host and port
	as   *Credential
	want op.Request // for reads only the method is set
	// change is nil for reads.
	change *Mutation
	form   url.Values // its body; nil if there is none

	used atomic.Bool
	// connected is set after the TLS handshake. Before that, no byte of the request can have been sent.
	connected atomic.Bool
	body      []byte // of an answer with status 200
}

type callKey struct{}

func withCall(ctx context.Context, x *call) context.Context {
	return context.WithValue(ctx, callKey{}, x)
}

// guardedTransport sends one request per call and turns every answer except 200 into a StatusError.
type guardedTransport struct {
	base     http.RoundTripper
	limit    int64
	mutating bool
	observe  Observer // may be nil
}

// Observer is called after each request with its path without the query and the status, which is 0 without an answer.
type Observer func(ctx context.Context, method, path string, began time.Time, status int, err error)

// RoundTrip implements http.RoundTripper.
func (c *guardedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if c.observe == nil {
		return c.send(req)
	}
	began := time.Now()
	res, err := c.send(req)
	status := 0
	if res != nil {
		status = res.StatusCode
	} else if se := AsStatus(err); se != nil {
		status = se.Status
	}
	c.observe(req.Context(), req.Method, pathBelowRoot(req), began, status, err)
	return res, err
}

func (c *guardedTransport) send(req *http.Request) (*http.Response, error) {
	fail := func(written bool, err error) (*http.Response, error) {
		return nil, &RequestError{Method: req.Method, Path: pathBelowRoot(req), Written: written, Err: err}
	}

	x, _ := req.Context().Value(callKey{}).(*call)
	if err := c.refuse(req, x); err != nil {
		if req.Body != nil {
			_ = req.Body.Close()
		}
		return fail(false, err)
	}
	if !x.used.CompareAndSwap(false, true) {
		// The first request was sent, and the caller knows of only one. So this error must not count as proof that nothing was
		// sent.
		return fail(true, errors.New("refused: the call's one request was already sent"))
	}

	if err := checkSilence(req.Context(), req.URL.Host, pathBelowRoot(req)); err != nil {
		return fail(false, err)
	}

	// GotConn comes after the handshake and before the first byte of the request. If the request is cancelled right
	// then, the failure only looks more dangerous than it is.
	ctx := httptrace.WithClientTrace(req.Context(), &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { x.connected.Store(true) },
	})
	out := req.Clone(ctx)

	// With GetBody or an idempotency key, net/http may repeat a request after a broken connection (net/http
	// Request.isReplayable).
	out.GetBody = nil
	x.as.setOn(out.Header)
	if x.form != nil {
		form := x.form.Encode()
		out.Body, out.ContentLength = io.NopCloser(strings.NewReader(form)), int64(len(form))
		out.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}

	res, err := c.base.RoundTrip(out)
	if err != nil {
		return fail(x.connected.Load(), err)
	}
	defer func() { _ = res.Body.Close() }()
	if res.StatusCode != http.StatusOK {
		return nil, readStatusError(req, res)
	}

	body, err := io.ReadAll(io.LimitReader(res.Body, c.limit+1))
	if err != nil {
		return fail(true, fmt.Errorf("the answer broke off: %w", err))
	}
	if int64(len(body)) > c.limit {
		return fail(true, fmt.Errorf("the answer is longer than %d bytes", c.limit))
	}

	x.body = body
	res.Body, res.ContentLength = io.NopCloser(bytes.NewReader(nil)), 0
	return res, nil
}

// refuse is the last check, before any dial, so a refused request wasn't sent.
func (c *guardedTransport) refuse(req *http.Request, x *call) error {
	switch {
	case x == nil:
		return errors.New("refused: no call was opened for this request")
	case req.URL.Host != x.host:
		return fmt.Errorf("refused: the call is to %s, not to %s", x.host, req.URL.Host)
	case req.Body != nil && req.Body != http.NoBody:
		return errors.New("refused: the request has a body")
	case req.Header.Get("Idempotency-Key") != "" || req.Header.Get("X-Idempotency-Key") != "":
		return errors.New("refused: net/http would repeat a request that has an idempotency key")
	case req.Method != x.want.Method:
		return fmt.Errorf("refused: method %s, %s was announced", req.Method, x.want.Method)
	case !c.mutating && req.Method != http.MethodGet:
		return fmt.Errorf("refused: %s over the connection for reads", req.Method)
	case c.mutating != (x.change != nil):
		return errors.New("refused: reads and writes must use different connections")
	case x.as.isTicketOf(RootUser) != x.change.needsRoot():
		return errors.New("refused: a disk wipe needs a ticket of root@pam, and no other request may use one")
	case c.mutating && (pathBelowRoot(req) != x.want.Path || req.URL.RawQuery != x.want.Query):
		return fmt.Errorf("refused: %s?%s is not what was announced", pathBelowRoot(req), req.URL.RawQuery)
	}

	if by, bounded := req.Context().Deadline(); c.mutating && bounded && time.Now().Round(0).After(by.Round(0)) {
		// Only the wall clock is correct after this machine was suspended.
		return fmt.Errorf("refused: it was to be sent by %s", FormatTime(by))
	}
	if c.mutating {
		if err := x.change.Check(); err != nil {
			return fmt.Errorf("refused: %w", err)
		}
	}
	return nil
}

// pathBelowRoot returns the request's path without the API's root.
func pathBelowRoot(req *http.Request) string {
	path := req.URL.EscapedPath()
	if len(path) > len(apiRoot) && path[:len(apiRoot)] == apiRoot {
		return path[len(apiRoot):]
	}
	return path
}
