// Package firewall works out whether Proxmox VE's firewall closes writ's ports on a node, or opens them too far.
package firewall

import (
	"slices"
	"strconv"
	"strings"
)

// Options are the settings that decide whether a node drops what no rule accepts, as the host's API has them.
type Options struct {
	Enable, PolicyIn string // of the datacenter
	NodeEnable       string
}

// isOn reports whether the node applies its rules. By default, the datacenter's firewall is off, and a node's is on.
func (o Options) isOn() bool { return o.Enable != "" && o.Enable != "0" && o.NodeEnable != "0" }

// ClosesPorts reports whether the node drops connections that no rule accepts. The default policy is DROP.
func (o Options) ClosesPorts() bool { return o.isOn() && o.PolicyIn != "ACCEPT" }

// A Rule is a rule as the host's API lists it.
type Rule struct {
	Type   string `json:"type"`   // in, out, forward or group
	Action string `json:"action"` // for a group, its name
	Enable int    `json:"enable"`
	Macro  string `json:"macro"`
	Proto  string `json:"proto"`
	DPort  string `json:"dport"`
	Source string `json:"source"`
	Dest   string `json:"dest"`
	Iface  string `json:"iface"`
	// Errors are set if the host can't parse the rule, which it then skips.
	Errors map[string]any `json:"errors"`
}

// Applies reports whether the host uses the rule.
func (r Rule) Applies() bool { return r.Enable != 0 && len(r.Errors) == 0 }

// Closed returns the TCP ports that no rule accepts. The rules are in the host's order, with the members of groups in their place.
// A rule that accepts only some addresses counts: its author has chosen who may connect.
func Closed(rules []Rule, ports []int) []int {
	return slices.DeleteFunc(slices.Clone(ports), func(port int) bool { return accepts(rules, port) })
}

func accepts(rules []Rule, port int) bool {
	for _, r := range rules {
		switch {
		case !r.Applies() || r.Type != "in" || !r.covers(port):
		case r.Action == "ACCEPT":
			return true
		case r.Source == "" && r.Dest == "" && r.Iface == "": // it drops or rejects everyone
			return false
		}
	}
	return false
}

// macroPorts are the ports of the macros for web servers.
var macroPorts = map[string]string{"http": "80", "https": "443", "web": "80,443"}

func (r Rule) covers(port int) bool {
	if r.Macro != "" {
		return lists(macroPorts[strings.ToLower(r.Macro)], port)
	}
	isTCP := slices.Contains([]string{"", "tcp", "6"}, strings.ToLower(r.Proto))
	return isTCP && (r.DPort == "" || lists(r.DPort, port))
}

// lists reports whether a list such as "https,8000:8100" has a port.
func lists(list string, port int) bool {
	for item := range strings.SplitSeq(strings.NewReplacer("https", "443", "http", "80").Replace(list), ",") {
		from, to, isRange := strings.Cut(item, ":")
		if !isRange {
			to = from
		}
		first, err := strconv.Atoi(from)
		last, _ := strconv.Atoi(to) // 0 is below every port
		if err == nil && first <= port && port <= last {
			return true
		}
	}
	return false
}
