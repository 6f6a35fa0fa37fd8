package gateway

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway/call"
)

// A Front returns the URL of the node that currently answers for the cluster. The transport must be able to reach that node.
type Front func(ctx context.Context) *url.URL

type nodeKey struct{}

// node returns the node for a request: that of its call, or else the current one. A nil Front always has the usual node.
func (f Front) node(ctx context.Context, usual *url.URL) *url.URL {
	if ofCall, chosen := ctx.Value(nodeKey{}).(*url.URL); chosen {
		return ofCall
	}
	if f == nil {
		return usual
	}
	return f(ctx)
}

func (p *Relay) node(ctx context.Context) *url.URL { return p.conf.Front.node(ctx, p.conf.Host) }

// withNode chooses the node for all requests that a call causes with its client's credential. So the node that checks the client also
// gets the call. If that node fails, the call fails: it may have arrived, so it is never sent to another node.
func (p *Relay) withNode(r *http.Request, c call.Call) *http.Request {
	node := p.conf.Host // localhost means the node that gets the call, so a fallback node would change itself
	if c.Reads() || !strings.HasPrefix(c.Path+"/", "/nodes/localhost/") {
		node = p.node(r.Context())
	}
	return r.WithContext(context.WithValue(r.Context(), nodeKey{}, node))
}

// usesFallback reports whether a call goes to another node than the usual one.
func (p *Relay) usesFallback(r *http.Request) bool {
	return p.node(r.Context()).Host != p.conf.Host.Host
}
