package pvehost

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/url"

	"github.com/writ-pve/writ/adapters/gateway"
	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/cmd/writ/internal/trustfiles"
)

// ActiveEndpoint is Endpoint, but returns the fallback node, if one is in use. Finding that out takes the service's API token, so
// a user who can't read its secret gets the usual node.
func ActiveEndpoint(ctx context.Context, c *config.Config) (*url.URL, *tls.Config, error) {
	host, err := OpenReader(c)
	if err != nil {
		return Endpoint(c)
	}
	defer host.Close()

	node := origin(host.ActiveFront(ctx))
	return node, trustfiles.New(c).TLSAt(node.Host), nil
}

func origin(at api.Endpoint) *url.URL { return &url.URL{Scheme: at.URL.Scheme, Host: at.URL.Host} }

// A Transport carries the gateway's requests to any configured node.
type Transport struct {
	host      *proxmox.Host
	byAddress map[string]*gateway.Transport // because each address has its own certificate
}

// NewTransport returns a transport to a host's nodes.
func NewTransport(host *proxmox.Host, tlsAt func(address string) *tls.Config) Transport {
	t := Transport{host, make(map[string]*gateway.Transport)}
	add := func(at api.Endpoint) {
		t.byAddress[at.URL.Host] = gateway.NewTransport(tlsAt(at.URL.Host), localenv.Dial)
	}
	add(host.Front)
	for _, at := range host.Nodes {
		add(at)
	}
	return t
}

// Front is a gateway.Front.
func (t Transport) Front(ctx context.Context) *url.URL { return origin(t.host.ActiveFront(ctx)) }

// RoundTrip implements http.RoundTripper.
func (t Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	to, configured := t.byAddress[r.URL.Host]
	if !configured {
		return nil, fmt.Errorf("%s is not the address of a configured node", r.URL.Host)
	}
	return to.RoundTrip(r)
}

// Close closes idle connections.
func (t Transport) Close() {
	for _, to := range t.byAddress {
		to.Close()
	}
}
