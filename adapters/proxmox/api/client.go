package api

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"time"

	pve "github.com/luthermonson/go-proxmox"

	"github.com/writ-pve/writ/domain/op"
)

// Client sends requests to a cluster's API. Its methods may be called concurrently.
type Client struct {
	// TokenID is the name of the API token that reads, and Token its credential.
	TokenID string
	Token   *Credential
	// PollTimeout limits each request except the one that acts on a target.
	PollTimeout time.Duration

	// Front is the usual node, at Options.BaseURL. It never changes, and may be lost: ask [Client.ActiveFront] about the cluster.
	Front Endpoint
	Nodes map[string]Endpoint
	// PickFront returns Front, or a fallback node. Optional; set it before the first request.
	PickFront func(context.Context) Endpoint

	pools    map[string]pools // by address, because each may have its own certificates
	readOnly bool
}

// pools hold the connections to one address.
type pools struct{ reads, writes *http.Transport }

func newPools(o Options, address string) pools {
	conf := o.TLS
	if o.TLSAt != nil {
		conf = o.TLSAt(address)
	}
	p := pools{newTransport(conf.Clone(), o.Dial, readConnect), newTransport(conf.Clone(), o.Dial, launchConnect)}
	// If a reused connection has died, it is unknown whether the request arrived. So each write gets a new connection.
	p.writes.DisableKeepAlives = true
	return p
}

// Endpoint is the API of one node.
type Endpoint struct {
	URL    *url.URL
	reads  *pve.Client // sends only GET
	writes *pve.Client // sends only an announced request
	pools  pools
}

// Options are the API's address and credentials.
type Options struct {
	BaseURL string            // of one node, for requests about the cluster
	Nodes   map[string]string // the URLs of nodes by their names
	TokenID string            // user@realm!name
	Secret  Secret
	TLS     *tls.Config
	// TLSAt, if set, replaces TLS for each address, which is a URL's host and port.
	TLSAt func(address string) *tls.Config

	PollTimeout time.Duration
	// ReadOnly makes the client refuse every request except reads and logins.
	ReadOnly bool

	// Dial, Carrier and Observe are copied from Config.
	Dial    func(ctx context.Context, network, address string) (net.Conn, error)
	Carrier http.RoundTripper
	Observe Observer
}

// NewClient makes a client and sends nothing. Its errors name the field.
func NewClient(o Options) (*Client, error) {
	c := &Client{
		TokenID: o.TokenID, Token: &Credential{ID: o.TokenID, Secret: o.Secret}, PollTimeout: o.PollTimeout, readOnly: o.ReadOnly,
		Nodes: make(map[string]Endpoint), pools: make(map[string]pools),
	}

	connect := func(field, raw string) (Endpoint, error) {
		base, err := parseBase(field, raw)
		if err != nil {
			return Endpoint{}, err
		}

		p, known := c.pools[base.Host]
		if !known {
			p = newPools(o, base.Host)
			c.pools[base.Host] = p
		}

		var reads, writes http.RoundTripper = p.reads, p.writes
		if o.Carrier != nil {
			reads, writes = o.Carrier, o.Carrier
		}
		return Endpoint{
			URL:    base,
			pools:  p,
			reads:  libraryClient(base, &guardedTransport{base: reads, limit: MaxReply, observe: o.Observe}),
			writes: libraryClient(base, &guardedTransport{base: writes, limit: maxLaunchReply, mutating: true, observe: o.Observe}),
		}, nil
	}

	var err error
	if c.Front, err = connect("BaseURL", o.BaseURL); err != nil {
		return nil, err
	}
	for name, raw := range o.Nodes {
		if c.Nodes[name], err = connect("Nodes["+name+"]", raw); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// libraryClient returns a client of go-proxmox that sends through t. It must get no credentials, retry policy or further
// endpoints: with each of them, the library repeats requests.
func libraryClient(base *url.URL, t http.RoundTripper) *pve.Client {
	return pve.NewClient(base.String(),
		pve.WithHTTPClient(&http.Client{Transport: t, CheckRedirect: noRedirect}),
		pve.WithUserAgent("writ"),
		pve.WithLogger(noLog{}))
}

// Close closes idle connections. Current requests continue.
func (c *Client) Close() {
	for _, p := range c.pools {
		p.reads.CloseIdleConnections()
		p.writes.CloseIdleConnections()
	}
}

// At returns the node's own endpoint if its URL is known, and otherwise the usual node, which forwards requests.
//
// At ignores a fallback node. Callers remember which node answers at the result, and only a guest's own node may confirm a fence.
func (c *Client) At(node string) Endpoint {
	if e, ok := c.Nodes[node]; ok {
		return e
	}
	return c.Front
}

type frontKey struct{}

// ActiveFront returns the node that answers questions about the cluster. It stays the same during a look, so that all of the look's
// answers come from one copy of the cluster's state.
func (c *Client) ActiveFront(ctx context.Context) Endpoint {
	if c.PickFront == nil {
		return c.Front
	}
	return shared(ctx, frontKey{}, c.PickFront(ctx))
}

// Get reads a path below the API's root. An error is a *StatusError, a *RequestError, or about an answer that Proxmox
// VE wouldn't send.
func (c *Client) Get(ctx context.Context, at Endpoint, path string) (Reply, error) {
	return question{"", at.URL.Host, path}.ask(ctx, func(ctx context.Context) (Reply, error) { return c.GetAs(ctx, at, path, c.Token) })
}

// A UserReader reads as a user who has logged in. It has no way to send anything but GET.
type UserReader interface {
	Name() string
	// HasTicket reports whether a read needs no login.
	HasTicket() bool
	GetAsUser(ctx context.Context, at Endpoint, path string) (Reply, error)
}

// GetAsUser is Client.Get for a user.
func GetAsUser(ctx context.Context, user UserReader, at Endpoint, path string) (Reply, error) {
	read := func(ctx context.Context) (Reply, error) { return user.GetAsUser(ctx, at, path) }
	return question{user.Name(), at.URL.Host, path}.ask(ctx, read)
}

// Read decodes a path at an endpoint.
func (c *Client) Read(ctx context.Context, at Endpoint, path string, into any) error {
	r, err := c.Get(ctx, at, path)
	if err != nil {
		return err
	}
	if err := r.Decode(into); err != nil {
		return fmt.Errorf("GET %s: %w", path, err)
	}
	return nil
}

// ReadCluster decodes a path about the cluster.
func (c *Client) ReadCluster(ctx context.Context, path string, into any) error {
	return c.Read(ctx, c.ActiveFront(ctx), path, into)
}

// ReadNode decodes a path about a node.
func (c *Client) ReadNode(ctx context.Context, node, path string, into any) error {
	return c.Read(ctx, c.At(node), path, into)
}

// GetAs is Get with another credential.
func (c *Client) GetAs(ctx context.Context, at Endpoint, path string, as *Credential) (Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, c.PollTimeout)
	defer cancel()
	x := &call{host: at.URL.Host, as: as, want: op.Request{Method: http.MethodGet}}
	if err := at.reads.Req(withCall(ctx, x), http.MethodGet, path, nil, nil); err != nil {
		return Reply{}, ownError(http.MethodGet, path, err)
	}
	r, err := ParseReply(x.body)
	if err != nil {
		return Reply{}, fmt.Errorf("GET %s: %w", path, err)
	}
	return r, nil
}

// Send sends a request that changes something once, over its own connection, and returns the answer's body.
func (c *Client) Send(ctx context.Context, at Endpoint, m Mutation, as *Credential, timeout time.Duration) ([]byte, error) {
	if c.readOnly && m.Kind != LogIn {
		return nil, NotSent(m, errors.New("refused: this client only reads"))
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req, form := m.onWire()
	x := &call{host: at.URL.Host, as: as, want: req, change: &m, form: form}
	target := req.Path
	if req.Query != "" {
		target += "?" + req.Query
	}
	if err := at.writes.Req(withCall(ctx, x), req.Method, target, nil, nil); err != nil {
		return nil, ownError(req.Method, req.Path, err)
	}
	return x.body, nil
}

// ownError returns our own error from those that net/http and the library wrap around it.
func ownError(method, path string, err error) error {
	if se, ok := errors.AsType[*StatusError](err); ok {
		return se
	}
	if re, ok := errors.AsType[*RequestError](err); ok {
		return re
	}
	// The library or net/http failed before or after our transport. This error doesn't claim that nothing was sent.
	return fmt.Errorf("%s %s: %w", method, path, err)
}

// noLog discards the library's log, which can quote whole answers.
type noLog struct{}

func (noLog) Debugf(string, ...any) {}
func (noLog) Infof(string, ...any)  {}
func (noLog) Warnf(string, ...any)  {}
func (noLog) Errorf(string, ...any) {}
