package hostchoice

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/url"
	"os"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/hosttrust"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/cmd/writ/internal/trustfiles"
	"github.com/writ-pve/writ/cmd/writ/internal/yamledit"
)

// A Move fits the host's addresses to a new machine. On a node, setup records 127.0.0.1 for that node. On any other machine,
// that address leads to another node, or nowhere.
type Move struct {
	conf   *config.Config // before the move
	config *yamledit.Draft

	url   string           // of the node that writ talks to from now on
	shown *api.Certificate // at url; nil for plain HTTP
	local string           // the node at url
	// left is the node that had the old machine's loopback address, and leftURL its address from now on. Both may be empty.
	left, leftURL string
}

// PinnedHost returns a reader that only sends the service's token to the server with a certificate that was accepted.
func PinnedHost(p config.Proxmox, url string, shown *api.Certificate) (*proxmox.Host, error) {
	secret, err := p.TokenSecret()
	if err != nil {
		return nil, err
	}
	conf := proxmox.Config{BaseURL: url, TokenID: p.TokenID, Secret: api.Secret(secret), ForSigner: true, Dial: localenv.Dial}
	if shown != nil {
		conf.Fingerprints = []string{shown.Fingerprint}
	}
	return proxmox.New(conf, nil)
}

// IsLoopbackURL reports whether a URL leads to this machine.
func IsLoopbackURL(url string) bool {
	host := config.HostOf(url)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// PlanMove asks the node at an address where the others are. The caller must have reason to trust its certificate.
func PlanMove(ctx context.Context, c *config.Config, url string, shown *api.Certificate) (*Move, error) {
	p := c.Host.Proxmox
	host, err := PinnedHost(p, url, shown)
	if err != nil {
		return nil, err
	}
	defer host.Close()
	members, err := host.Typed().Members(ctx)
	if err != nil {
		return nil, fmt.Errorf("ask %s for the cluster's nodes: %w", url, err)
	}

	m := &Move{conf: c, url: url, shown: shown}
	if m.config, err = yamledit.Read(c.Source); err != nil {
		return nil, err
	}

	nodes := make(map[string]string) // omits nodes that have left the cluster, which a lost node may have done
	for _, n := range members {
		address := p.Nodes[n.Name]
		wasThisMachine := address == p.URL && IsLoopbackURL(address)
		switch {
		case n.Local == 1:
			m.local = n.Name
			if address == "" || wasThisMachine {
				address = url
			}
		case wasThisMachine && n.IP == "":
			address = ""
		case wasThisMachine:
			address = AddressByIP(url, n)
			m.left, m.leftURL = n.Name, address
		}
		if address != "" {
			nodes[n.Name] = address
		}
	}

	if url != p.URL {
		m.config.Set(yamledit.Word(url), "host", "proxmox", "url")
	}
	moved := url != p.URL || nodes[m.local] != p.Nodes[m.local] || m.left != ""
	if moved && len(p.Nodes) > 0 {
		var lines []string
		for _, name := range slices.Sorted(maps.Keys(nodes)) {
			lines = append(lines, yamledit.Word(name)+": "+yamledit.Word(nodes[name]))
		}
		m.config.Set(strings.Join(lines, "\n"), "host", "proxmox", "nodes")
	}

	if len(p.Fingerprints) > 0 && shown != nil && !IsPinned(p, shown) {
		m.config.Set(yamledit.List(append(p.Fingerprints, shown.Fingerprint)), "host", "proxmox", "fingerprints")
	}
	return m, m.config.Err
}

// IsPinned reports whether the configuration has the fingerprint of a certificate.
func IsPinned(p config.Proxmox, shown *api.Certificate) bool {
	return slices.ContainsFunc(p.Fingerprints, func(pin string) bool { return strings.EqualFold(pin, shown.Fingerprint) })
}

// ChangesConfig reports whether an address changes.
func (m *Move) ChangesConfig() bool { return m.config.Changed() }

func (m *Move) String() string {
	text := fmt.Sprintf("From this machine, writ reaches Proxmox VE at %s, which is node %s.", m.url, m.local)
	if m.left != "" {
		text += fmt.Sprintf("\nNode %s was the old machine, and has the address %s from now on.", m.left, m.leftURL)
	}
	return text
}

// writeTrust lets what was known about each node follow it to its new address.
func (m *Move) writeTrust() error {
	p := m.conf.Host.Proxmox
	if !p.FollowsRenewals() || m.shown == nil {
		return nil
	}
	record, _ := trustfiles.ReadRecord(p.TrustFile) // a damaged file trusts nothing, and is replaced
	knownAs := func(node, url string) hosttrust.Node {
		known := hosttrust.Node{Node: node}
		if i := slices.IndexFunc(record.Nodes, func(n hosttrust.Node) bool { return n.Node == node }); i >= 0 {
			known = record.Nodes[i]
		}
		known.Address = hosttrust.AddressOf(url)
		return known
	}
	if m.left != "" {
		record.Set(knownAs(m.left, m.leftURL))
	}
	record.Accept(knownAs(m.local, m.url), m.shown.Chain)
	return trustfiles.WriteRecord(p.TrustFile, record)
}

// ApplyMove writes a move, and returns the new configuration. It writes the trust file first, so that a repeat after a crash
// still finds the old addresses.
func ApplyMove(ctx context.Context, con *console.Console, m *Move) (*config.Config, error) {
	if err := m.writeTrust(); err != nil {
		return nil, err
	}
	if err := m.config.Write(); err != nil {
		return nil, err
	}
	c, err := config.Load(m.conf.Source, os.Environ())
	switch {
	case err != nil:
		return nil, err
	case c.Host.Proxmox.URL != m.url:
		return nil, fmt.Errorf("WRIT_HOST_PROXMOX_URL overrides the host's address: set it to %s", m.url)
	case IsTrustedAt(c, m.url, m.shown):
		return c, nil
	}
	if err := PinHost(ctx, con, c.Source, m.shown); err != nil { // the configuration only trusts authorities
		return nil, err
	}
	return config.Load(c.Source, os.Environ())
}

// IsTrustedAt reports whether a configuration accepts a certificate at an address.
func IsTrustedAt(c *config.Config, url string, shown *api.Certificate) bool {
	if shown == nil { // plain HTTP, which only works on loopback addresses
		return true
	}
	_, err := trustfiles.ForAdministrator(c).Check(hosttrust.AddressOf(url), shown.Chain)
	return err == nil
}

// AddressByIP returns a node's address in the cluster, with the port of base.
func AddressByIP(base string, n *api.NodeStatus) string {
	u, err := url.Parse(base)
	if err != nil || n.Local == 1 || n.IP == "" {
		return base
	}
	return u.Scheme + "://" + net.JoinHostPort(n.IP, cmp.Or(u.Port(), "443"))
}
