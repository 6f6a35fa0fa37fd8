package pvesim

import (
	"encoding/pem"
	"fmt"
	"net"
	"net/http"
	"sync"
)

// An Issuer signs a node's certificate.
type Issuer string

// The issuers.
const (
	ClusterIssuer Issuer = "cluster" // as pvecm updatecerts -f
	PublicIssuer  Issuer = "public"  // as ACME; see PublicAuthority
	SelfSigned    Issuer = "self"    // as pvenode cert set
)

// A Renewal describes a node's new certificate.
type Renewal struct {
	Issuer Issuer `json:"issuer"`
	// Names are its DNS names and IP addresses. They default to the names that Proxmox VE uses for the node.
	Names []string `json:"names"`
	// Unlisted leaves the cluster's files as they are, as if another server had the node's address.
	Unlisted bool `json:"unlisted"`
}

// Renewed is a node's new certificate.
type Renewed struct {
	Fingerprint string `json:"fingerprint"`
	PEM         string `json:"pem"`
	IssuerPEM   string `json:"issuer_pem,omitempty"`
}

var publicAuthority = sync.OnceValues(makeAuthority)

func makeAuthority() (*authority, error) {
	both, err := newAuthority()
	if err != nil {
		return nil, err
	}
	return readAuthority(both)
}

// PublicAuthority returns the certificate of the authority that plays a public one in this process, in PEM form.
func PublicAuthority() ([]byte, error) {
	a, err := publicAuthority()
	if err != nil {
		return nil, err
	}
	return a.pem, nil
}

// Renew replaces a node's certificate and reloads its pveproxy. The node must serve TLS.
func (s *Sim) Renew(node string, r Renewal) (Renewed, error) {
	var listeners []*nodeListener
	s.clock.Do(func() { listeners = s.servers[s.cluster.Nodes[node]] })
	if len(listeners) == 0 || listeners[0].authority == nil {
		return Renewed{}, fmt.Errorf("renew the certificate of %s: no such node serves TLS", node)
	}

	var by *authority
	var err error
	switch r.Issuer {
	case ClusterIssuer:
		by = listeners[0].authority
	case PublicIssuer:
		by, err = publicAuthority()
	case SelfSigned:
	default:
		err = fmt.Errorf("issuer: %q is not cluster, public or self", r.Issuer)
	}
	if err != nil {
		return Renewed{}, err
	}

	if len(r.Names) == 0 {
		host, _, _ := net.SplitHostPort(listeners[0].addr)
		r.Names = ownNames(node, host)
	}
	pair, err := issue(by, r.Names)
	if err != nil {
		return Renewed{}, err
	}

	der := pair.Certificate[0]
	made := Renewed{Fingerprint: fingerprintOf(der), PEM: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))}
	if by != nil {
		made.IssuerPEM = string(by.pem)
	}

	if !r.Unlisted { // the file comes before the reload
		s.clock.Do(func() { s.cluster.Nodes[node].Fingerprint = made.Fingerprint })
	}
	for _, l := range listeners {
		l.show(pair)
		l.Reload()
	}
	return made, nil
}

func (s *Sim) adminRenew(r *http.Request, in Renewal) (any, error) {
	return s.Renew(r.PathValue("node"), in)
}

// listCertificates only lists the cluster's authority. The host also lists the node's own certificates.
func listCertificates(c *call) {
	for _, n := range c.s.cluster.Order {
		for _, l := range c.s.servers[n] {
			if a := l.authority; a != nil {
				c.OK(a.listed())
				return
			}
		}
	}
	a, err := unusedAuthority()
	if err != nil {
		c.Fail(err.Error())
		return
	}
	c.OK(a.listed())
}

// unusedAuthority is the certificate authority of a cluster that is served without TLS. Every real cluster has one.
var unusedAuthority = sync.OnceValues(makeAuthority)

func (a *authority) listed() rows {
	return rows{{"filename": "pve-root-ca.pem", "pem": string(a.pem), "fingerprint": fingerprintOf(a.cert.Raw)}}
}
