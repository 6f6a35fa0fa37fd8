package pvesim

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
)

// This file serves the API of a simulated cluster over HTTP, with the peculiarities of pveproxy.

// listenConfig configures where a cluster is served.
type listenConfig struct {
	// Addr is the first node's address. Port 0 selects a free port. Further hosts, separated by commas, are for the next
	// nodes, which listen on the same port like real nodes.
	Addr string
	// EachNode opens a listener for each node, on the ports after Addr's or on free ones. Otherwise only the first node
	// listens and forwards requests.
	EachNode bool
	// Plain serves HTTP without TLS.
	Plain bool
	// Authority is a [listeners.Authority] to sign the nodes' certificates with. Empty creates a new one.
	Authority []byte
	// Within opens no sockets. Clients connect with [listeners.Dial], also in a testing/synctest bubble. Addr needs a port.
	Within bool
	// Page, if set, serves the paths outside /api2/ and /sim/, where a real node has its web interface.
	Page http.Handler
}

// listeners holds the listeners of a cluster.
type listeners struct {
	// URL is the first node's base URL without a trailing slash. URLs has the URL of each listening node.
	URL  string
	URLs map[string]string
	// CAPEM is the certificate of the authority; empty for plain HTTP. Fingerprints has the SHA-256 of each node's
	// certificate in Proxmox VE's notation.
	CAPEM        []byte
	Fingerprints map[string]string
	// Authority is CAPEM with its key, for another server that clients should trust.
	Authority []byte

	nodes map[string]*nodeListener
	pipes *pipes     // nil for sockets
	ca    *authority // nil for plain HTTP
}

// Dial connects to a server that was started with [listenConfig.Within].
func (sv *listeners) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if sv.pipes == nil {
		return nil, fmt.Errorf("dial %s: the simulated cluster is served by sockets", addr)
	}
	return sv.pipes.dial(ctx, network, addr)
}

// startListeners serves nodes until [listeners.Close].
func startListeners(l listenConfig, nodes []string, handler func(node string) http.Handler) (*listeners, error) {
	hosts, port, err := splitHostsPort(l.Addr)
	if err != nil {
		return nil, fmt.Errorf("serve simulated cluster at %q: %w", l.Addr, err)
	}
	if len(hosts) > 1 || !l.EachNode {
		nodes = nodes[:min(len(nodes), len(hosts))]
	}

	sv := &listeners{URLs: map[string]string{}, Fingerprints: map[string]string{}, nodes: map[string]*nodeListener{}}
	if !l.Plain {
		if err := sv.setAuthority(l.Authority); err != nil {
			return nil, err
		}
	}

	firstPort, err := net.LookupPort("tcp", port)
	if err != nil {
		return nil, fmt.Errorf("serve simulated cluster at %q: %w", l.Addr, err)
	}
	if l.Within {
		if firstPort == 0 {
			return nil, fmt.Errorf("serve simulated cluster at %q: within the process the port must be given", l.Addr)
		}
		sv.pipes = newPipes()
	}

	if err := sv.openNodes(nodes, hosts, firstPort, handler); err != nil {
		return nil, err
	}
	sv.URL = sv.URLs[nodes[0]]
	return sv, nil
}

// splitHostsPort parses a [listenConfig.Addr].
func splitHostsPort(addr string) (hosts []string, port string, err error) {
	parts := strings.Split(addr, ",")
	host, port, err := net.SplitHostPort(parts[0])
	if err != nil {
		return nil, "", err
	}
	return append([]string{host}, parts[1:]...), port, nil
}

// setAuthority sets the authority that signs the nodes' certificates. If certAndKey is empty, it creates one.
func (sv *listeners) setAuthority(certAndKey []byte) (err error) {
	if len(certAndKey) == 0 {
		certAndKey, err = newAuthority()
		if err != nil {
			return err
		}
	}

	sv.ca, err = readAuthority(certAndKey)
	if err != nil {
		return err
	}
	sv.CAPEM = sv.ca.pem
	sv.Authority = certAndKey
	return nil
}

// openNodes opens a listener for each node. Nodes on separate hosts share the first node's port. Nodes on one host get
// consecutive ports, or free ones if firstPort is 0.
func (sv *listeners) openNodes(nodes, hosts []string, firstPort int, handler func(node string) http.Handler) (err error) {
	for i, name := range nodes {
		host, port := hosts[0], firstPort
		switch {
		case len(hosts) > 1 && i > 0:
			host = hosts[i]
			port, err = portOf(sv.nodes[nodes[0]].addr)
			if err != nil {
				return err
			}
		case firstPort != 0:
			port += i
		}

		if err := sv.openNode(name, host, port, handler(name)); err != nil {
			_ = sv.Close()
			return err
		}
	}
	return nil
}

func portOf(addr string) (int, error) {
	_, port, err := net.SplitHostPort(addr)
	if err != nil {
		return 0, err
	}
	return strconv.Atoi(port)
}

func (sv *listeners) openNode(name, host string, port int, handler http.Handler) error {
	n := &nodeListener{addr: net.JoinHostPort(host, strconv.Itoa(port)), handler: handler, pipes: sv.pipes}
	scheme := "http://"
	if sv.ca != nil {
		if err := sv.ca.certify(n, name, host); err != nil {
			return err
		}
		sv.Fingerprints[name] = fingerprintOf(n.tls.Load().Certificates[0].Certificate[0])
		scheme = "https://"
	}

	if err := n.Open(); err != nil {
		return fmt.Errorf("serve node %s at %s: %w", name, n.addr, err)
	}
	sv.nodes[name] = n
	sv.URLs[name] = scheme + n.addr
	return nil
}

// Nodes returns the listeners by node name.
func (sv *listeners) Nodes() map[string]*nodeListener { return sv.nodes }

// Close closes the listeners and all connections and waits for running handlers. It always returns nil.
func (sv *listeners) Close() error {
	for _, ns := range sv.nodes {
		ns.Stop()
		ns.busy.wait()
	}
	return nil
}
