// Package hosttrust decides which certificates the nodes of Proxmox VE may show, and follows their renewals.
//
// With host.proxmox.trust_file, a node may show a certificate of the cluster's authority for its name in the cluster, a
// public one for its recorded name, or one that an administrator, the files on this node or a trusted node vouch for. A
// certificate never counts because a server shows it.
package hosttrust

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
)

// Config connects a Trust to the configuration and its files. All functions are required.
type Config struct {
	// Rules returns the rules in force. A Trust never calls it concurrently.
	Rules func() *Rules
	// URLs returns host.proxmox.url and host.proxmox.nodes.
	URLs func() (first string, byNode map[string]string)
	// Token returns the API token with which trusted nodes are asked about other nodes.
	Token func() (id string, secret api.Secret, err error)
	// LoadVouched returns the fingerprints that were saved under this record, by address. It must not return nil.
	LoadVouched func(under Record) map[string]string
	// SaveVouched saves the fingerprints that nodes have vouched for.
	SaveVouched func(under Record, fingerprints map[string]string) error
	// Log is nil except in the service. Without it, SaveVouched is never called.
	Log *slog.Logger
	// Command is what an administrator runs to trust a refused certificate.
	Command string
}

// A Trust checks the certificates of a configuration's nodes. It follows changes of the files. Its methods may be called
// concurrently.
type Trust struct {
	cfg Config

	mu        sync.Mutex // guards the fields below; the maps are by address
	rules     *Rules
	vouched   map[string]string // fingerprints that replace those of the record
	confirmed map[string]string // fingerprints that the caller of Confirm has verified
	refused   map[string][]*x509.Certificate

	asking sync.Mutex           // lets one handshake at a time ask other nodes, and guards the field below
	asked  map[string]time.Time // when other nodes last failed to vouch, by address and fingerprint
}

// New returns a Trust. It reads nothing until it is used.
func New(cfg Config) *Trust { return &Trust{cfg: cfg} }

// An UntrustedError is the refusal of a node's certificate.
type UntrustedError struct {
	Node, Address string // the node's name may be unknown
	Fingerprint   string
	Command       string // that fixes it
	Follows       bool   // the configuration follows renewals
	Cause         error
}

// Problem says what is wrong.
func (e *UntrustedError) Problem() string {
	if e.Node == "" {
		return "writ can't trust the certificate of the node at " + e.Address
	}
	return fmt.Sprintf("writ can't trust the certificate of node %s at %s", e.Node, e.Address)
}

func (e *UntrustedError) Error() string {
	return fmt.Sprintf("%s. To fix that, run on writ's machine: %s (%v)", e.Problem(), e.Command, e.Cause)
}

// Unwrap returns the cause.
func (e *UntrustedError) Unwrap() error { return e.Cause }

// TLSAt returns the TLS settings for a node's address.
func (t *Trust) TLSAt(address string) *tls.Config {
	return api.VerifiedBy(func(chain []*x509.Certificate) error {
		_, err := t.Check(address, chain)
		t.mu.Lock()
		defer t.mu.Unlock()
		delete(t.refused, address)
		if err != nil {
			t.refused[address] = chain
		}
		return err
	})
}

// Check returns the basis for trusting the chain of the node at an address, or an *UntrustedError. It may ask other nodes.
func (t *Trust) Check(address string, chain []*x509.Certificate) (Basis, error) {
	basis, refusal := t.known(address, chain)
	if refusal != nil && refusal.Follows {
		t.askOthers(refusal)
		basis, refusal = t.known(address, chain)
	}
	if refusal != nil {
		return "", refusal
	}
	return basis, nil
}

// Knows reports whether a chain is trusted without asking other nodes.
func (t *Trust) Knows(address string, chain []*x509.Certificate) bool {
	_, refusal := t.known(address, chain)
	return refusal == nil
}

// known is Check without asking other nodes.
func (t *Trust) known(address string, chain []*x509.Certificate) (Basis, *UntrustedError) {
	t.mu.Lock()
	r := t.refresh()
	n := t.node(address)
	confirmed := t.confirmed[address]
	t.mu.Unlock()
	shown := api.FingerprintOf(chain[0])
	if shown == confirmed {
		return ByPin, nil
	}
	basis, err := r.check(n, chain)
	if err != nil {
		return "", &UntrustedError{
			Node: n.Node, Address: address, Fingerprint: shown, Command: t.cfg.Command, Follows: r.FollowsRenewals, Cause: err,
		}
	}
	return basis, nil
}

// refresh returns the rules in force. The caller holds mu.
func (t *Trust) refresh() *Rules {
	old := t.rules
	t.rules = t.cfg.Rules()
	if old == nil {
		t.confirmed, t.refused = make(map[string]string), make(map[string][]*x509.Certificate)
	}
	recordChanged := old != nil && old != t.rules && !reflect.DeepEqual(old.Record, t.rules.Record)
	if old == nil || recordChanged {
		t.vouched = t.cfg.LoadVouched(t.rules.Record)
	}
	return t.rules
}

// node returns what is known about an address. The caller holds mu, and has called refresh.
func (t *Trust) node(address string) Node {
	n := t.rules.Record.At(address)
	n.Node = cmp.Or(t.configuredName(address), n.Node)
	n.Fingerprint = cmp.Or(t.vouched[address], n.Fingerprint)
	return n
}

// configuredName returns the node that host.proxmox.nodes has at an address, or "".
func (t *Trust) configuredName(address string) string {
	_, nodes := t.cfg.URLs()
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		if AddressOf(nodes[name]) == address {
			return name
		}
	}
	return ""
}

// Nodes returns what is known about each configured https address, that of host.proxmox.url first.
func (t *Trust) Nodes() []Node {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.refresh()
	first, nodes := t.cfg.URLs()
	var all []Node
	for _, url := range append([]string{first}, slices.Sorted(maps.Values(nodes))...) {
		if n := t.node(AddressOf(url)); n.Address != "" && !slices.Contains(all, n) {
			all = append(all, n)
		}
	}
	return all
}

// Confirm makes this Trust accept a certificate at an address, whatever the configuration says. The caller must have
// compared the fingerprint with a source other than the server.
func (t *Trust) Confirm(address, fingerprint string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.refresh()
	t.confirmed[address] = fingerprint
}

// Untrusted returns the nodes whose last certificate was refused, and would still be refused.
func (t *Trust) Untrusted() []*UntrustedError {
	t.mu.Lock()
	refused := maps.Clone(t.refused)
	t.mu.Unlock()
	var all []*UntrustedError
	for _, address := range slices.Sorted(maps.Keys(refused)) {
		if _, refusal := t.known(address, refused[address]); refusal != nil {
			all = append(all, refusal)
		}
	}
	return all
}
