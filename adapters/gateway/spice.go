package gateway

import (
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/writ-pve/writ/adapters/gateway/call"
)

var spicePath = regexp.MustCompile(`^/nodes/[^/]+/((qemu|lxc)/[^/]+/spiceproxy|spiceshell)$`)

// sendViewerToNode changes a call for a SPICE console that names writ's own machine as the proxy. The host would send the viewer
// to port 3128 there, which only nodes serve.
func (g *Gateway) sendViewerToNode(r *http.Request, c call.Call) {
	if !spicePath.MatchString(c.Path) || !c.Params.Has("proxy") {
		return
	}
	// The page always sends the name in the address bar, but a reverse proxy may have changed the header Host.
	namesWrit := fromBrowser(r) || strings.EqualFold(c.Params.Get("proxy"), (&url.URL{Host: r.Host}).Hostname())
	if node, _ := g.cfg.OwnPorts(); node != "" || !namesWrit {
		return
	}
	// Every node serves the consoles of all nodes.
	host := g.cfg.Relay.node(r.Context()).Hostname()
	c.Params["proxy"] = []string{host}
	if host == "localhost" || net.ParseIP(host).IsLoopback() { // a tunnel
		delete(c.Params, "proxy") // the host then names the guest's node
	}
	setForm(r, c)
}
