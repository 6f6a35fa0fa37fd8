package gateway

import (
	"context"
	"errors"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// This file forwards requests to the host, and its responses to the client, without noticeable
// differences in content or speed.

// RelayConfig configures a Relay.
type RelayConfig struct {
	Host      *url.URL // of a node: https://pve1.example:8006
	Transport http.RoundTripper
	// Front can replace Host with a fallback node. Optional.
	Front Front
	// Credential replaces the credential in a request header if the host needs a different one. Optional.
	Credential func(http.Header)
	// Cookies is the prefix of the cookies of writ's own web page, which browsers send to every port. The
	// host doesn't get them.
	Cookies string
	// Accepted is called with the context of each request that the host has authenticated, before the client
	// gets the response. Optional.
	Accepted func(ctx context.Context)
	// Observe is called after each request. Optional.
	Observe func(method string, status int, took time.Duration)
	Log     *slog.Logger
}

// A Relay forwards requests. Its methods may be called concurrently.
type Relay struct {
	conf  RelayConfig
	proxy *httputil.ReverseProxy
}

// NewRelay returns a Relay.
func NewRelay(c RelayConfig) *Relay {
	p := &Relay{conf: c}
	p.proxy = &httputil.ReverseProxy{
		Rewrite: p.rewrite, Transport: c.Transport, ModifyResponse: p.answered, ErrorHandler: p.failed, BufferPool: new(buffers),
		// failed logs errors, without URLs that contain tickets.
		ErrorLog: log.New(io.Discard, "", 0),
	}
	return p
}

// An exchange is a request and its response.
type exchange struct {
	answer    *answerWriter
	read      func(HostAnswer)
	hint      func(text string) string // returns what to append to an error of the host; optional
	connected atomic.Bool              // the host may have got the request
	giveUp    context.CancelCauseFunc
}

var errStalled = errors.New("the host stopped in the middle of its response")

type exchangeKey struct{}

func exchangeOf(r *http.Request) *exchange {
	return r.Context().Value(exchangeKey{}).(*exchange) //nolint:errcheck,forcetypeassert // set by Pass
}

// ServeHTTP implements http.Handler.
func (p *Relay) ServeHTTP(w http.ResponseWriter, r *http.Request) { p.Pass(w, r, nil) }

// Pass forwards a request, and the host's response to the client. If read isn't nil, it gets a copy of the
// response before the client does. Pass returns the status that the client got.
//
// If the body was already read, the caller must restore it and its length.
func (p *Relay) Pass(w http.ResponseWriter, r *http.Request, read func(HostAnswer)) (status int) {
	return p.passWithHint(w, r, read, nil)
}

// passWithHint is Pass, and appends the result of hint to an error of the host. A hint requires a read function.
func (p *Relay) passWithHint(w http.ResponseWriter, r *http.Request, read func(HostAnswer), hint func(string) string) (status int) {
	switch {
	case r.Method == http.MethodConnect:
		replyBare(w, http.StatusNotImplemented, "method 'CONNECT' not available")
		return http.StatusNotImplemented
	case r.ContentLength < 0:
		// The host rejects every chunked request, so it isn't sent any.
		refuseChunks(w)
		return http.StatusNotImplemented
	}

	began := time.Now()
	ctx, giveUp := context.WithCancelCause(r.Context())
	defer giveUp(nil)
	x := &exchange{answer: &answerWriter{ResponseWriter: w}, read: read, hint: hint, giveUp: giveUp}

	whole := false
	defer func() {
		x.answer.end(whole) // the proxy panics if the host's response ends early
		if p.conf.Observe != nil {
			p.conf.Observe(r.Method, x.answer.status, time.Since(began))
		}
	}()

	ctx = httptrace.WithClientTrace(context.WithValue(ctx, exchangeKey{}, x), &httptrace.ClientTrace{
		GotConn: func(httptrace.GotConnInfo) { x.connected.Store(true) },
	})
	p.proxy.ServeHTTP(x.answer, r.WithContext(ctx))
	whole = true
	return x.answer.status
}

func refuseChunks(w http.ResponseWriter) {
	const text = "chunked transfer encoding not supported"
	a := beginResponse(w, http.StatusNotImplemented, text)
	_, _ = a.Write([]byte(text))
	_ = a.Close()
}

// rewrite prepares the host's request. The proxy has removed the headers of the client's connection.
func (p *Relay) rewrite(r *httputil.ProxyRequest) {
	out := r.Out
	node := p.node(r.In.Context())
	out.URL.Scheme, out.URL.Host = node.Scheme, node.Host
	out.Host = r.In.Host // the host builds URLs from it
	// The proxy has dropped parameters that it can't parse, such as after a semicolon. An unescaped #
	// would make the host ignore the rest, and carry out another call than the one that was checked.
	out.URL.RawQuery = strings.ReplaceAll(r.In.URL.RawQuery, "#", "%23")
	// The host ignores this header and waits for the body. Our server answers it.
	out.Header.Del("Expect")
	out.Header.Del(reasonHeader)
	if exchangeOf(r.In).read != nil {
		limitEncodings(out.Header)
	}
	if p.conf.Cookies != "" {
		dropCookies(out.Header, p.conf.Cookies)
	}
	if p.conf.Credential != nil {
		p.conf.Credential(out.Header)
	}
}

// answered handles a response before the client gets it.
func (p *Relay) answered(resp *http.Response) error {
	x := exchangeOf(resp.Request)
	x.answer.status, x.answer.reason = resp.StatusCode, reasonOf(resp)
	if p.conf.Accepted != nil && resp.StatusCode < http.StatusBadRequest && needsCredential(resp.Request.URL.Path) {
		p.conf.Accepted(resp.Request.Context())
	}
	if resp.StatusCode == http.StatusSwitchingProtocols {
		return nil
	}

	resp.Body = &answerBody{resp.Body, x.giveUp}
	switch {
	case x.hint != nil:
		var answer HostAnswer
		err := copyAnswer(resp, func(a HostAnswer) { answer = a })
		if err == nil {
			x.read(answer)
			x.addHint(resp, answer)
		}
		return err
	case x.read != nil:
		return copyAnswer(resp, x.read)
	case resp.StatusCode >= http.StatusBadRequest:
		// Hijacking the connection for the reason phrase cancels the request, so read all of the
		// response first.
		return copyAnswer(resp, func(HostAnswer) {})
	}
	return nil
}

// needsCredential reports whether the host authenticates requests for a path. It doesn't for files of its web
// page, and for sign-in.
func needsCredential(path string) bool {
	return strings.HasPrefix(path, "/api2/") && !strings.Contains(path, "/access/")
}

// An answerBody fails if the host sends nothing for a while.
type answerBody struct {
	io.ReadCloser

	giveUp context.CancelCauseFunc
}

// Read implements io.Reader.
func (b *answerBody) Read(p []byte) (int, error) {
	defer time.AfterFunc(Stall, func() { b.giveUp(errStalled) }).Stop()
	return b.ReadCloser.Read(p)
}

// The host responds with these if another node, or one of its own daemons, doesn't.
const (
	Unreachable = 595 // no connection, so nothing was done
	NoAnswer    = 596 // the request may have taken effect
)

// failed responds as the host does if another node doesn't respond.
func (p *Relay) failed(w http.ResponseWriter, r *http.Request, err error) {
	if errors.Is(context.Cause(r.Context()), context.Canceled) {
		panic(http.ErrAbortHandler) // the client has disconnected
	}
	status := Unreachable
	x := exchangeOf(r)
	if x.connected.Load() {
		status = NoAnswer
	}
	p.conf.Log.Warn("no response from the host", "method", r.Method, "path", r.URL.Path, "err", err)
	x.answer.reason = safeText("writ got no answer from Proxmox VE: " + err.Error())
	if !opensPage(r) {
		w.WriteHeader(status) // some tools take an error with a body for a success
		return
	}
	text := x.answer.reason + "\n" // browsers don't show the reason phrase
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Content-Length", strconv.Itoa(len(text)))
	w.WriteHeader(status)
	_, _ = io.WriteString(w, text) // fails only if the client has disconnected
}

// opensPage reports whether a browser opens a page of the host, and doesn't call its API.
func opensPage(r *http.Request) bool {
	wantsPage := r.Method == http.MethodGet && strings.Contains(r.Header.Get("Accept"), "text/html")
	return wantsPage && !strings.HasPrefix(r.URL.Path, "/api2/")
}

type buffers struct{ pool sync.Pool }

func (b *buffers) Get() []byte {
	if p, ok := b.pool.Get().(*[]byte); ok {
		return *p
	}
	return make([]byte, 64<<10)
}

func (b *buffers) Put(p []byte) { b.pool.Put(&p) }

// dropCookies removes the cookies whose names begin with a prefix, with or without __Host-.
func dropCookies(h http.Header, prefix string) {
	lines := h.Values("Cookie")
	h.Del("Cookie")
	for _, line := range lines {
		var kept []string
		for part := range strings.SplitSeq(line, ";") {
			if !strings.HasPrefix(strings.TrimPrefix(strings.TrimSpace(part), "__Host-"), prefix) {
				kept = append(kept, part)
			}
		}
		if line = strings.TrimSpace(strings.Join(kept, ";")); line != "" {
			h.Add("Cookie", line)
		}
	}
}
