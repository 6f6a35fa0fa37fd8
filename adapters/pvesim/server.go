package pvesim

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"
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
	pipes *pipes // nil for sockets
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
	first, others, apart := strings.Cut(l.Addr, ",")
	host, port, err := net.SplitHostPort(first)
	if err != nil {
		return nil, fmt.Errorf("serve simulated cluster at %q: %w", l.Addr, err)
	}
	hosts := []string{host}
	if apart {
		hosts = append(hosts, strings.Split(others, ",")...)
	}
	if apart || !l.EachNode {
		nodes = nodes[:min(len(nodes), len(hosts))]
	}
	sv := &listeners{URLs: map[string]string{}, Fingerprints: map[string]string{}, nodes: map[string]*nodeListener{}}
	var ca *authority
	if !l.Plain {
		if len(l.Authority) == 0 {
			if l.Authority, err = newAuthority(); err != nil {
				return nil, err
			}
		}
		if ca, err = readAuthority(l.Authority); err != nil {
			return nil, err
		}
		sv.CAPEM, sv.Authority = ca.pem, l.Authority
	}
	base, err := net.LookupPort("tcp", port)
	if err != nil {
		return nil, fmt.Errorf("serve simulated cluster at %q: %w", l.Addr, err)
	}
	if l.Within {
		if base == 0 {
			return nil, fmt.Errorf("serve simulated cluster at %q: within the process the port must be given", l.Addr)
		}
		sv.pipes = newPipes()
	}
	for i, name := range nodes {
		at := base
		switch {
		case apart && i > 0:
			host = hosts[i]
			if _, port, err = net.SplitHostPort(sv.nodes[nodes[0]].addr); err == nil {
				at, err = strconv.Atoi(port)
			}
			if err != nil {
				return nil, err
			}
		case base != 0:
			at += i
		}
		n := &nodeListener{addr: net.JoinHostPort(host, strconv.Itoa(at)), handler: handler(name), pipes: sv.pipes}
		if ca != nil {
			if err := ca.certify(n, name, host); err != nil {
				_ = sv.Close()
				return nil, err
			}
			sv.Fingerprints[name] = fingerprintOf(n.tls.Load().Certificates[0].Certificate[0])
		}
		if err := n.Open(); err != nil {
			_ = sv.Close()
			return nil, fmt.Errorf("serve node %s at %s: %w", name, n.addr, err)
		}
		sv.nodes[name] = n
		scheme := "https://"
		if l.Plain {
			scheme = "http://"
		}
		sv.URLs[name] = scheme + n.addr
	}
	sv.URL = sv.URLs[nodes[0]]
	return sv, nil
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

// pipes is a network within the process. It uses [net.Pipe], so that it works in a testing/synctest bubble.
type pipes struct {
	mu    sync.Mutex // guards the field below
	heard map[string]*pipeListener
}

func newPipes() *pipes { return &pipes{heard: map[string]*pipeListener{}} }

func (p *pipes) listen(addr string) net.Listener {
	p.mu.Lock()
	defer p.mu.Unlock()
	l := &pipeListener{network: p, addr: addr, incoming: make(chan net.Conn), closed: make(chan struct{})}
	p.heard[addr] = l
	return l
}

// dial connects to a listener, or returns ECONNREFUSED without one.
func (p *pipes) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	p.mu.Lock()
	l := p.heard[addr]
	p.mu.Unlock()
	refused := &net.OpError{Op: "dial", Net: network, Addr: pipeAddr(addr), Err: syscall.ECONNREFUSED}
	if l == nil {
		return nil, refused
	}
	near, far := net.Pipe()
	select {
	case l.incoming <- far:
		return near, nil
	case <-l.closed:
		return nil, refused
	case <-ctx.Done():
		return nil, &net.OpError{Op: "dial", Net: network, Addr: pipeAddr(addr), Err: ctx.Err()}
	}
}

type pipeListener struct {
	network  *pipes
	addr     string
	incoming chan net.Conn
	once     sync.Once
	closed   chan struct{}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.incoming:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.once.Do(func() {
		close(l.closed)
		l.network.mu.Lock()
		defer l.network.mu.Unlock()
		if l.network.heard[l.addr] == l {
			delete(l.network.heard, l.addr)
		}
	})
	return nil
}

func (l *pipeListener) Addr() net.Addr { return pipeAddr(l.addr) }

type pipeAddr string

func (pipeAddr) Network() string  { return "pipe" }
func (a pipeAddr) String() string { return string(a) }

// authority signs the nodes' certificates.
type authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
	pem  []byte
}

// The validity covers every clock that a test may inject.
var (
	certFrom  = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)
	certUntil = time.Date(2099, 1, 1, 0, 0, 0, 0, time.UTC)
)

// newAuthority returns the certificate and key of a new authority in PEM form.
func newAuthority() ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("make key of simulated certificate authority: %w", err)
	}
	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "Proxmox Virtual Environment (simulated)"},
		NotBefore: certFrom, NotAfter: certUntil, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, &key.PublicKey, key)
	if err != nil {
		return nil, fmt.Errorf("make certificate of simulated authority: %w", err)
	}
	private, err := x509.MarshalECPrivateKey(key)
	if err != nil {
		return nil, fmt.Errorf("write key of simulated authority: %w", err)
	}
	return append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}),
		pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: private})...), nil
}

func readAuthority(both []byte) (*authority, error) {
	pair, err := tls.X509KeyPair(both, both)
	if err != nil {
		return nil, fmt.Errorf("read simulated authority: %w", err)
	}
	key, ok := pair.PrivateKey.(*ecdsa.PrivateKey)
	if !ok {
		return nil, fmt.Errorf("read simulated authority: the key is a %T", pair.PrivateKey)
	}
	return &authority{cert: pair.Leaf, key: key, pem: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: pair.Certificate[0]})}, nil
}

// certify issues a certificate for a node, with the names that Proxmox VE puts into it.
func (a *authority) certify(ns *nodeListener, name, host string) error {
	pair, err := issue(a, ownNames(name, host))
	if err != nil {
		return fmt.Errorf("make certificate of node %s: %w", name, err)
	}
	ns.authority = a
	ns.show(pair)
	return nil
}

func ownNames(node, host string) []string {
	return []string{node + ".sim", node, "localhost", "127.0.0.1", "::1", host}
}

// issue makes a server's certificate for DNS names and IP addresses. Without an authority it is self-signed.
func issue(by *authority, names []string) (*tls.Certificate, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	tmpl := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: names[0]},
		NotBefore: certFrom, NotAfter: certUntil, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for _, name := range names {
		if ip := net.ParseIP(name); ip != nil {
			tmpl.IPAddresses = append(tmpl.IPAddresses, ip)
		} else if name != "" {
			tmpl.DNSNames = append(tmpl.DNSNames, name)
		}
	}
	if by == nil {
		by = &authority{cert: tmpl, key: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, by.cert, &key.PublicKey, by.key)
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, err
}

func fingerprintOf(der []byte) string {
	sum := sha256.Sum256(der)
	return strings.ReplaceAll(fmt.Sprintf("% X", sum), " ", ":")
}
