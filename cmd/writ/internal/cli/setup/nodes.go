package setup

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/hosttrust"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/hostchoice"
	"github.com/writ-pve/writ/cmd/writ/internal/pagecert"
	"github.com/writ-pve/writ/cmd/writ/internal/systemd"
	"github.com/writ-pve/writ/cmd/writ/internal/yamledit"
)

// setupNodes records the nodes' addresses, and which certificates they may show.
func (a *app) setupNodes(ctx context.Context, path string, p config.Proxmox, host *setupSession) error {
	if err := a.addNodes(ctx, path, p, host); err != nil {
		return err
	}
	if err := a.recordTrust(ctx, path, host); err != nil {
		return err
	}
	return systemd.EnableRenewalTimer(ctx, path, filepath.Join(filepath.Dir(path), pagecert.SourceName))
}

// addNodes puts the addresses of all nodes of a cluster into the configuration. Without its own address, a
// node can't confirm that a lost call is void.
func (a *app) addNodes(ctx context.Context, path string, p config.Proxmox, host *setupSession) error {
	nodes, err := host.reader.Typed().Members(ctx)
	if err != nil || len(nodes) < 2 {
		return err
	}
	certificates, err := host.reader.Typed().Nodes(ctx)
	if err != nil {
		return err
	}
	for _, c := range certificates {
		if i := slices.IndexFunc(nodes, func(n *api.NodeStatus) bool { return n.Name == c.Node }); i >= 0 {
			nodes[i].SSLFingerprint = c.SSLFingerprint
		}
	}

	reached := config.Proxmox{
		TrustFile:    p.TrustFile,
		CAFile:       p.CAFile,
		Fingerprints: slices.Clone(p.Fingerprints),
		Nodes:        maps.Clone(p.Nodes),
	}
	if reached.Nodes == nil {
		reached.Nodes = make(map[string]string)
	}

	var failed map[string]string
	for _, addressOf := range []func(string, *api.NodeStatus) string{addressByName, hostchoice.AddressByIP} {
		if failed, err = host.reach(ctx, &reached, nodes, addressOf); err != nil {
			return err
		}
	}
	for _, node := range slices.Sorted(maps.Keys(failed)) {
		a.Say("Node %s could not be reached: %s\nRun writ setup again once it can, "+
			"or add its address below host.proxmox.nodes in %s.", node, failed[node], path)
	}

	if len(reached.Nodes) == len(p.Nodes) {
		return nil
	}
	return a.writeNodes(path, p, reached)
}

// reach adds the nodes that answer at their addresses, and show their own certificates. It returns
// why others don't.
func (s *setupSession) reach(
	ctx context.Context, reached *config.Proxmox, nodes []*api.NodeStatus, addressOf func(string, *api.NodeStatus) string,
) (failed map[string]string, err error) {
	conf := s.conf
	conf.Nodes, failed = make(map[string]string), make(map[string]string)
	fingerprints := make(map[string]string)
	var listed hosttrust.Record // the certificates that the trusted node lists
	for _, n := range nodes {
		if reached.Nodes[n.Name] != "" {
			continue
		}
		conf.Nodes[n.Name] = addressOf(conf.BaseURL, n)
		address := hosttrust.AddressOf(conf.Nodes[n.Name])
		listed.Nodes = append(listed.Nodes, hosttrust.Node{
			Address:     address,
			PublicName:  hosttrust.NameIn(address),
			Fingerprint: n.SSLFingerprint,
		})
		if len(reached.Fingerprints) > 0 && n.SSLFingerprint != "" { // reported by a trusted node
			fingerprints[n.Name] = n.SSLFingerprint
		}
	}

	conf.Fingerprints = slices.AppendSeq(slices.Clone(conf.Fingerprints), maps.Values(fingerprints))
	conf.TLSAt = nil
	if reached.FollowsRenewals() {
		conf.TLSAt = func(address string) *tls.Config {
			if address == hosttrust.AddressOf(conf.BaseURL) {
				return s.conf.TLSAt(address)
			}
			return listed.TLSAt(address)
		}
	}

	reader, err := proxmox.New(conf, nil)
	if err != nil {
		return nil, err
	}
	defer reader.Close()

	for _, e := range reader.CheckEndpoints(ctx)[1:] { // the first is the one that answers
		switch {
		case e.Err != nil:
			failed[e.For] = fmt.Sprintf("%s: %v", e.URL, e.Err)
		case e.Node != e.For:
			failed[e.For] = fmt.Sprintf("%s is answered by node %s", e.URL, e.Node)
		default:
			reached.Nodes[e.For] = e.URL
			if f := fingerprints[e.For]; f != "" && !slices.Contains(reached.Fingerprints, f) {
				reached.Fingerprints = append(reached.Fingerprints, f)
			}
		}
	}
	return failed, nil
}

// addressByName guesses a node's address from its name, and the domain and port of base.
func addressByName(base string, n *api.NodeStatus) string {
	u, err := url.Parse(base)
	if err != nil || n.Local == 1 || net.ParseIP(u.Hostname()) != nil {
		return base
	}
	host := n.Name
	if _, domain, found := strings.Cut(u.Hostname(), "."); found {
		host += "." + domain
	}
	return u.Scheme + "://" + net.JoinHostPort(host, cmp.Or(u.Port(), "443"))
}

// writeNodes changes what the configuration says of nodes and certificates, if it is as writ has
// written it.
func (a *app) writeNodes(path string, before, after config.Proxmox) error {
	d, err := yamledit.Read(path)
	if err != nil {
		return err
	}
	nodes := func(p config.Proxmox) string { return nodesSection(p.Nodes) }
	for _, section := range []func(config.Proxmox) string{nodes, certificateSection} {
		if section(before) != section(after) && !strings.Contains(d.Text, section(before)) {
			a.Say("The nodes have addresses of their own. Write below host.proxmox in %s:\n\n    %s\n    %s\n",
				path, nodesSection(after.Nodes), certificateSection(after))
			return nil
		}
		d.Text = strings.Replace(d.Text, section(before), section(after), 1)
	}
	if err := d.Write(); err != nil {
		return err
	}
	a.Say("Put the addresses of %s into %s.", strings.Join(slices.Sorted(maps.Keys(after.Nodes)), ", "), path)
	return nil
}
