package hosttrust

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
)

// FileName is what setup calls the file of host.proxmox.trust_file.
const FileName = "host-trust.yaml"

// PublicRoots are the public authorities. Nil means the system's; tests set others.
var PublicRoots *x509.CertPool

// A Record is the file of host.proxmox.trust_file. Only an administrator's commands write it.
type Record struct {
	// Authority is the certificate of the cluster's own authority, in PEM form.
	Authority string `yaml:"authority,omitempty"`
	Nodes     []Node `yaml:"nodes,omitempty"`
}

// A Node says which certificates may answer at one address.
type Node struct {
	Address string `yaml:"address"` // host and port
	// Node is its name in the cluster. The cluster's authority puts that into every certificate of the node.
	Node string `yaml:"node,omitempty"`
	// PublicName is the name for which a public authority may certify the node.
	PublicName string `yaml:"public_name,omitempty"`
	// Fingerprint pins a certificate that no authority covers.
	Fingerprint string `yaml:"fingerprint,omitempty"`
}

// At returns the entry for an address, which is empty for an unknown one.
func (r Record) At(address string) Node {
	if i := slices.IndexFunc(r.Nodes, func(n Node) bool { return n.Address == address }); i >= 0 {
		return r.Nodes[i]
	}
	return Node{Address: address}
}

// Set adds or replaces the entry for a node's address.
func (r *Record) Set(n Node) {
	r.Nodes = slices.DeleteFunc(slices.Clone(r.Nodes), func(old Node) bool { return old.Address == n.Address })
	r.Nodes = append(r.Nodes, n)
	slices.SortFunc(r.Nodes, func(a, b Node) int { return strings.Compare(a.Address, b.Address) })
}

// Accept records the certificate of a node, which the caller has reason to trust, and the node's public name.
func (r *Record) Accept(n Node, chain []*x509.Certificate) {
	n.PublicName, n.Fingerprint = publicName(n, chain), ""
	// A pin outlasts the certificate's end and its revocation, so only a certificate that needs a pin gets one.
	if r.basis(n, chain) == "" {
		n.Fingerprint = api.FingerprintOf(chain[0])
	}
	r.Set(n)
}

// Issued reports whether the cluster's authority has issued a chain to one of its nodes.
func (r Record) Issued(chain []*x509.Certificate) bool {
	isNamed := func(name string) bool { return r.basis(Node{Node: name}, chain) == ByCluster }
	return slices.ContainsFunc(chain[0].DNSNames, isNamed)
}

// TLSAt returns the TLS settings that only accept what the record says about an address. While setup guesses
// addresses, several nodes may have the same one.
func (r Record) TLSAt(address string) *tls.Config {
	return api.VerifiedBy(func(chain []*x509.Certificate) error {
		mayShow := func(n Node) bool { return n.Address == address && r.basis(n, chain) != "" }
		if !slices.ContainsFunc(r.Nodes, mayShow) {
			return fmt.Errorf("the cluster doesn't list the certificate with the fingerprint %s", api.FingerprintOf(chain[0]))
		}
		return nil
	})
}

// A Basis says why a certificate is trusted. It completes "trusted by".
type Basis string

// The bases of trust.
const (
	ByCluster Basis = "the cluster's authority"
	ByPublic  Basis = "a public authority"
	BySystem  Basis = "the system's authorities"
	ByPin     Basis = "its fingerprint"
)

// basis returns why a node may show a chain, or "".
func (r Record) basis(n Node, chain []*x509.Certificate) Basis {
	authority := x509.NewCertPool() // never nil, which would mean the system's authorities
	authority.AppendCertsFromPEM([]byte(r.Authority))
	switch {
	// The node's name, not the address: the certificate lacks the aliases that people use, and every node's has 127.0.0.1.
	case verify(chain, authority, n.Node) == nil:
		return ByCluster
	// Anyone gets a public certificate for some name, a guest of the cluster too. Only the recorded name counts.
	case verify(chain, PublicRoots, n.PublicName) == nil:
		return ByPublic
	case strings.EqualFold(n.Fingerprint, api.FingerprintOf(chain[0])):
		return ByPin
	}
	return ""
}

// verify checks a server's chain as crypto/tls does.
func verify(chain []*x509.Certificate, roots *x509.CertPool, name string) error {
	if name == "" { // crypto/x509 would accept every name
		return errors.New("no name is known for the node")
	}
	between := x509.NewCertPool()
	for _, c := range chain[1:] {
		between.AddCert(c)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{DNSName: name, Roots: roots, Intermediates: between})
	return err
}

// publicName chooses the name for which public certificates of a node count from now on.
//
// It only takes a name from a certificate if a public authority has certified that name. The cluster's own certificates have
// the search domain in their names, and that domain may belong to strangers.
func publicName(n Node, chain []*x509.Certificate) string {
	host, names := hostOf(n.Address), chain[0].DNSNames
	candidates := []string{host, n.PublicName}
	for _, name := range names {
		label, domain, _ := strings.Cut(name, ".")
		// A certificate may be shared with guests. If it has several names, only the node's own counts.
		switch {
		case n.Node != "" && (label == "*" || strings.EqualFold(label, n.Node)):
			candidates = append(candidates, n.Node+"."+domain)
		case len(names) == 1 && label != "*":
			candidates = append(candidates, name)
		}
	}
	for _, name := range candidates {
		if verify(chain, PublicRoots, name) == nil {
			return strings.ToLower(name)
		}
	}
	return cmp.Or(n.PublicName, NameIn(n.Address))
}

// NameIn returns the full DNS name in an address, or "". An administrator has chosen that name for the node.
func NameIn(address string) string {
	host := hostOf(address)
	if _, err := netip.ParseAddr(host); err == nil || !strings.Contains(host, ".") {
		return ""
	}
	return strings.ToLower(host)
}

func hostOf(address string) string { return (&url.URL{Host: address}).Hostname() }

// AddressOf returns host and port of an https URL, and "" for other URLs, which have no certificate.
func AddressOf(rawURL string) string {
	u, err := url.Parse(rawURL)
	if err != nil || u.Scheme != "https" {
		return ""
	}
	return u.Host
}
