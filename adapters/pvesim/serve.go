package pvesim

import (
	"cmp"
	"errors"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// Handler serves the API of the first node, and the simulator's own methods below /sim/, over HTTP/1.
func (s *Sim) Handler() http.Handler { return s.NodeHandler("") }

// NodeHandler serves the API of a node.
func (s *Sim) NodeHandler(node string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/sim/") {
			s.serveAdmin(w, r)
			return
		}
		if overlong(r) {
			writeReply(w, r, s.clock.Now(), cluster.Response{Cut: true})
			return
		}
		req, readErr := readRequest(node, w, r)
		switch {
		case errors.Is(readErr, os.ErrDeadlineExceeded):
			writeReply(w, r, s.clock.Now(), cluster.Response{Cut: true})
			return
		case readErr != nil:
			writeReply(w, r, s.clock.Now(), cluster.PlainResponse(500, "error reading request"))
			return
		}
		writeReply(w, r, s.clock.Now(), s.api.Do(r.Context(), req))
	})
}

func withPage(api, page http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if page == nil || strings.HasPrefix(r.URL.Path, "/api2/") || strings.HasPrefix(r.URL.Path, "/sim/") {
			api.ServeHTTP(w, r)
			return
		}
		page.ServeHTTP(w, r)
	})
}

type (
	// Listen configures where [Sim.Start] serves a cluster.
	Listen = listenConfig
	// Server holds the listeners of a cluster that is being served.
	Server = listeners
)

// Start serves the cluster on the network until [Server.Close]. With TLS it makes a certificate authority and a
// certificate per node.
func (s *Sim) Start(l Listen) (*Server, error) {
	names := make([]string, len(s.cluster.Order))
	for i, n := range s.cluster.Order {
		names[i] = n.Name
	}
	sv, err := startListeners(l, names, func(node string) http.Handler { return withPage(s.NodeHandler(node), l.Page) })
	if err != nil {
		return nil, err
	}
	s.clock.Do(func() {
		for _, n := range s.cluster.Order { // a node without a listener shares the first one's
			at, err := url.Parse(cmp.Or(sv.URLs[n.Name], sv.URL))
			if err == nil && net.ParseIP(at.Hostname()) != nil {
				n.IP = at.Hostname()
			}
		}
		for name, listener := range sv.Nodes() {
			n := s.cluster.Nodes[name]
			s.servers[n] = append(s.servers[n], listener)
			n.Fingerprint = cmp.Or(sv.Fingerprints[name], n.Fingerprint)
		}
	})
	return sv, nil
}
