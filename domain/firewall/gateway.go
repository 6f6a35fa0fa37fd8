package firewall

import (
	"fmt"
	"slices"
	"strings"
)

// The gateway offers the host's whole API, and the host only sees writ's address. So the firewall must not open the gateway to
// more addresses than the host's own port.

// APIPort is where every node serves the API and its page.
const APIPort = 8006

// The names of IP sets. Management reaches APIPort after all rules (pve-firewall Firewall.pm#enable_host_firewall).
// Direct has the few addresses that may bypass the gateway.
const (
	Management = "management"
	Direct     = "writ-direct"
)

// AcceptRules returns the lines of a firewall's file that open TCP ports to the set Management. The host skips them unless that
// set is defined.
func AcceptRules(ports []int) []string {
	var lines []string
	for _, port := range ports {
		lines = append(lines, fmt.Sprintf("IN ACCEPT -source +dc/%s -p tcp -dport %d", Management, port))
	}
	return lines
}

// ManagementAdvice says how to make AcceptRules apply. With proxmox-firewall before 1.2.0 the set replaces the local network, so one
// command creates and fills it. A line for the file is no option: a second [IPSET management] would empty the set.
const ManagementAdvice = "unless the IP set exists, create it with your local network (see pve-firewall localnet), " +
	"because an empty set can lock you out: pvesh create /cluster/firewall/ipset --name " + Management +
	" && pvesh create /cluster/firewall/ipset/" + Management + " --cidr YOUR_NETWORK"

// Exposes reports whether a node's firewall opens the gateway's port to addresses that can't reach APIPort. It judges all addresses
// and the set Management. Other sources are their author's choice.
func Exposes(o Options, rules []Rule, gatewayPort int) bool {
	if !o.isOn() {
		return false
	}
	// The DROP after the rule for Direct is meant to send people to the gateway.
	if at := slices.IndexFunc(rules, func(r Rule) bool { return r.Applies() && r.isFrom(Direct) }); at >= 0 {
		rules = slices.Concat(rules[:at], slices.DeleteFunc(slices.Clone(rules[at:]), func(r Rule) bool {
			return r.Action != "ACCEPT" && r.DPort == fmt.Sprint(APIPort)
		}))
	}
	return slices.ContainsFunc([]bool{false, true}, func(manager bool) bool {
		return reaches(o, rules, manager, gatewayPort) && !reaches(o, rules, manager, APIPort)
	})
}

// IsOpen reports whether all addresses reach a port, except those that a rule names.
func IsOpen(o Options, rules []Rule, port int) bool {
	return !o.isOn() || reaches(o, rules, false, port)
}

// LacksDrop reports whether the policy ACCEPT opens the gateway's port to all addresses, although rules are meant to limit that
// port or APIPort. Under that policy, a rule's source limits nothing unless a DROP follows.
func LacksDrop(o Options, rules []Rule, gatewayPort int) bool {
	if !o.isOn() || o.ClosesPorts() || !IsOpen(o, rules, gatewayPort) {
		return false
	}
	limits := func(r Rule) bool {
		return r.Applies() && r.Type == "in" && r.Action == "ACCEPT" && r.Source != "" && r.covers(gatewayPort)
	}
	return !IsOpen(o, rules, APIPort) || slices.ContainsFunc(rules, limits)
}

// reaches reports whether an address that no rule names reaches a port. manager means that it is in the set Management.
func reaches(o Options, rules []Rule, manager bool, port int) bool {
	for _, r := range rules {
		isForAll := slices.Contains([]string{"", "0.0.0.0/0", "::/0"}, r.Source)
		matches := r.Iface == "" && (isForAll || manager && r.isFrom(Management))
		if r.Applies() && r.Type == "in" && r.covers(port) && matches {
			return r.Action == "ACCEPT"
		}
	}
	return !o.ClosesPorts() || manager && port == APIPort
}

func (r Rule) isFrom(set string) bool {
	return strings.EqualFold(r.Source, "+"+set) || strings.EqualFold(r.Source, "+dc/"+set)
}
