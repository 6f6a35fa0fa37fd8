package doctor

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/thisnode"
)

// The gateway forwards calls with their callers' own rights, so people must keep those. Only the network can close the host's own
// address to them.

// apiPort is where every node serves the API and the page.
const apiPort = "8006"

// A firewall is a proposal that closes the host's own address.
type firewall struct {
	// Allowed are the addresses that still reach it.
	Allowed []allowedAddress `json:"allowed"`
	// Rules are the lines for /etc/pve/firewall/cluster.fw.
	Rules []string `json:"rules"`
	// Missing says what has to be done before the rules are applied.
	Missing []string `json:"missing"`
}

type allowedAddress struct {
	Address netip.Addr `json:"address"`
	Of      string     `json:"of"`
}

// proposeFirewall only reads.
func (dr *doctor) proposeFirewall(ctx context.Context, emergency netip.Addr) firewall {
	dr.progress("read the nodes' addresses")
	nodes, err := dr.host.Access.NodeAddresses(ctx)
	f := newFirewall(nodes, ownAddresses(ctx, dr.conf.Host.Proxmox), emergency)
	f.Rules = append(f.Rules, thisnode.PortRules(dr.conf)...)
	f.Missing = append(f.Missing, thisnode.PortAdvice(dr.conf)...)
	if err != nil {
		f.Missing = append(f.Missing, "add the addresses of all nodes, which can't be read: "+err.Error())
	}
	if dr.conf.Serve.ProxmoxListen == "" {
		f.Missing = append(f.Missing,
			"set up the gateway (serve.proxmox_listen): without it, people and tools lose access to Proxmox VE")
	}
	return f
}

// ownAddresses returns the addresses from which this machine reaches the nodes. Connecting a UDP socket only looks up the route,
// and sends nothing.
func ownAddresses(ctx context.Context, p config.Proxmox) (all []netip.Addr) {
	for _, raw := range append(slices.Sorted(maps.Values(p.Nodes)), p.URL) {
		u, err := url.Parse(raw)
		if err != nil {
			continue
		}
		conn, err := new(net.Dialer).DialContext(ctx, "udp", net.JoinHostPort(u.Hostname(), apiPort))
		if err != nil {
			continue
		}
		if local, ok := conn.LocalAddr().(*net.UDPAddr); ok {
			all = append(all, local.AddrPort().Addr())
		}
		_ = conn.Close()
	}
	return all
}

// newFirewall returns the rules for these addresses. A zero value stands for an unknown address.
func newFirewall(nodes map[string]netip.Addr, own []netip.Addr, emergency netip.Addr) firewall {
	f := firewall{Allowed: []allowedAddress{}, Missing: []string{}}
	// The firewall rejects an address that is listed twice, and always accepts loopback.
	allow := func(a netip.Addr, of string) {
		a = a.Unmap().WithZone("")
		if !a.IsLoopback() && !slices.ContainsFunc(f.Allowed, func(b allowedAddress) bool { return b.Address == a }) {
			f.Allowed = append(f.Allowed, allowedAddress{a, of})
		}
	}

	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		if nodes[name].IsValid() {
			allow(nodes[name], "node "+name)
		} else {
			f.Missing = append(f.Missing, "add the address of node "+name+", which the cluster doesn't report")
		}
	}

	for _, a := range own {
		allow(a, "writ")
	}
	if !slices.ContainsFunc(own, func(a netip.Addr) bool { return !a.IsLoopback() }) {
		f.Missing = append(f.Missing, "add the address from which writ reaches the nodes, unless it runs on one of them")
	}

	if emergency.IsValid() {
		allow(emergency, "emergency")
	} else {
		f.Missing = append(f.Missing,
			"choose a machine for emergencies, such as when writ is down, and run this again with --emergency ADDRESS")
	}

	f.Rules = []string{"[IPSET writ-direct]"}
	for _, a := range f.Allowed {
		f.Rules = append(f.Rules, a.Address.String()+" # "+a.Of)
	}
	// After all rules, the firewall accepts this port from the local network, whatever policy_in says (pve-firewall
	// Firewall.pm#enable_host_firewall). So the DROP is needed. The set has its scope, because proxmox-firewall before 1.2.0
	// can't parse a name without one, and then builds no rules at all.
	f.Rules = append(f.Rules, "", "[RULES]",
		"IN ACCEPT -source +dc/writ-direct -p tcp -dport "+apiPort, "IN DROP -p tcp -dport "+apiPort)
	return f
}

// text prints the rules with their instructions. editors lists the accounts that can undo the rules.
func (f firewall) text(w io.Writer, editors []string) {
	fmt.Fprint(w, "To close the bypass, close the host's own address. "+
		"Don't remove people's rights: they need them at the gateway, too.\n"+
		"writ applies nothing. As root on a node, add this to /etc/pve/firewall/cluster.fw, with these rules first in [RULES]:\n\n")
	for _, line := range f.Rules {
		fmt.Fprintln(w, strings.TrimRight("  "+line, " "))
	}

	fmt.Fprint(w, "\nBefore you do:\n")
	for _, missing := range f.Missing {
		fmt.Fprintf(w, "  - %s\n", missing)
	}

	addresses := []string{"127.0.0.1", "::1"} // bulk actions call the API of their own node
	for _, a := range f.Allowed {
		addresses = append(addresses, a.Address.String())
	}
	fmt.Fprintf(w,
		`  - check that the nodes see writ at its listed address: behind NAT or a proxy, or in a container, they see another one
  - add writ's other instances, and move other programs that use port %[1]s to the gateway
  - keep an SSH session to a node open: pve-firewall stop lifts the rules there

The DROP is needed, because Proxmox VE opens port %[1]s to the local network. A node's own rules (host.fw) come first.
If the firewall is off, also add this. It closes no other port of the nodes, but existing rules then apply, those of guests too:

  [OPTIONS]
  enable: 1
  policy_in: ACCEPT

With that policy, the gateway stays open to all addresses until you add a DROP for its port, too.
On a node with the option nftables, the local network is accepted before any rule. There, add this to /etc/default/pveproxy.
Restarting pveproxy aborts consoles and uploads, so wait for running tasks, and then restart it. SPICE consoles obey these lines, too:

  ALLOW_FROM="%[2]s"
  POLICY="deny"

Afterwards, check from another machine that port %[1]s of each node doesn't answer.
Who could undo the firewall's rules, also through the gateway: %[3]s.
So could anyone with root's shell on a node.
`, apiPort, strings.Join(addresses, ","), cmp.Or(strings.Join(editors, ", "), "root@pam"))
}

// parseEmergency parses the flag --emergency; zero if it is empty.
func parseEmergency(s string) (netip.Addr, error) {
	if s = strings.TrimSpace(s); s == "" {
		return netip.Addr{}, nil
	}
	a, err := netip.ParseAddr(s)
	isOtherMachine := !a.IsLoopback() && !a.IsUnspecified() && !a.IsMulticast()
	if err != nil || !isOtherMachine {
		return netip.Addr{}, fmt.Errorf("--emergency: %q is not the IP address of another machine, such as 192.0.2.10", s)
	}
	return a, nil
}
