package inventory

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// SameMAC returns the interfaces of other guests that have one of a guest's MAC or static IP addresses, on any bridge. It leaves out
// guests in the recycle bin, and those that can't be read. It reads every guest of the cluster, and shares those reads with surveys
// (host.ShareSurveys).
func (cl *Cluster) SameMAC(ctx context.Context, seen op.Observed) ([]op.Successor, error) {
	if len(seen.MACs) == 0 {
		return nil, nil
	}
	return cl.findInterfaces(ctx, seen.VMID, host.Skip{}, func(s op.Successor) bool {
		return slices.Contains(seen.MACs, s.MAC) || slices.Contains(seen.Config.StaticIPs, s.IP)
	})
}

// SameSDNAddress is SameMAC for the interfaces whose IP addresses a destroy of the guest may delete. It reads nothing unless the
// guest may be on a VNet.
func (cl *Cluster) SameSDNAddress(ctx context.Context, seen op.Observed, skip host.Skip) ([]op.Successor, error) {
	if len(seen.Config.OnVNets) == 0 {
		return nil, nil
	}
	return cl.findInterfaces(ctx, seen.VMID, skip, func(s op.Successor) bool { return slices.Contains(seen.Config.OnVNets, s.Interface) })
}

func (cl *Cluster) findInterfaces(ctx context.Context, except int, skip host.Skip, wanted func(op.Successor) bool) ([]op.Successor, error) {
	refers := func(r Reference) bool {
		i, ok := interfaceIn(r.Value)
		return ok && r.Guest.Guest.VMID != except && wanted(i)
	}
	found, _, err := findReferences(ctx, cl, referenceSearch{Refers: refers, interfaces: true, skipUnreadable: true, unread: skip.Guests})
	if err != nil {
		return nil, err
	}

	var all []op.Successor
	for _, r := range found {
		i, _ := interfaceIn(r.Value)
		i.Bridge = api.Clip(i.Bridge)
		config, err := cl.PeekConfig(ctx, op.Target{Node: r.Guest.Node, Guest: &r.Guest.Guest})
		if err != nil {
			return nil, err
		}

		// A guest that is kept gets a new address when it starts.
		other := config.Seen
		neverUsesIP := other.Template && i.IP != "" // its clones inherit the address
		if (other.InBin == "" || !other.Protection) && !neverUsesIP {
			i.Guest, i.Name = r.Guest.Guest, api.Clip(other.Name)
			all = append(all, i)
		}
	}

	slices.SortFunc(all, func(a, b op.Successor) int {
		return cmp.Or(cmp.Compare(a.Guest.VMID, b.Guest.VMID), cmp.Compare(a.IP+a.MAC, b.IP+b.MAC), cmp.Compare(a.Bridge, b.Bridge))
	})
	return slices.Compact(all), nil
}

// parseInterface parses an option such as net0. It returns false if that has no MAC address.
func parseInterface(typ op.GuestType, value string) (i op.Interface, ok bool) {
	i.Bridge, _ = Property(value, "bridge")
	for part := range strings.SplitSeq(value, ",") {
		// A machine's interface has MODEL=MAC or macaddr=MAC, and a container's has hwaddr=MAC.
		name, mac, named := strings.Cut(part, "=")
		mayBeMAC := typ == op.QEMU || name == "hwaddr"
		if named && mayBeMAC && macForm.MatchString(mac) {
			i.MAC = strings.ToUpper(mac)
		}
	}
	return i, i.MAC != ""
}

// interfacePrefix begins the value of a Mention that is a network interface. No volume or path begins with a space.
const interfacePrefix = " "

func interfaceMention(i op.Interface) string { return interfacePrefix + i.MAC + " " + i.Bridge }

// ipPrefix begins the value of a Mention that is an interface's static IP address.
const ipPrefix = interfacePrefix + "ip "

// staticIPs returns the addresses in a container's option such as net0, or in a machine's such as ipconfig0.
func staticIPs(key, value string) (all []string) {
	if !netKey.MatchString(key) && !strings.HasPrefix(key, "ipconfig") {
		return nil
	}
	for _, name := range []string{"ip", "ip6"} {
		text, _ := Property(value, name)
		if prefix, err := netip.ParsePrefix(text); err == nil { // otherwise dhcp, auto or manual
			all = append(all, prefix.Addr().String())
		}
	}
	return all
}

func interfaceIn(mention string) (i op.Successor, ok bool) {
	if ip, isIP := strings.CutPrefix(mention, ipPrefix); isIP {
		return op.Successor{IP: ip}, true
	}
	text, ok := strings.CutPrefix(mention, interfacePrefix)
	i.MAC, i.Bridge, _ = strings.Cut(text, " ")
	return i, ok
}
