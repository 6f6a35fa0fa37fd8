package inventory

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// SameMAC returns the interfaces of other guests that have one of a guest's MAC addresses, on any bridge. It leaves out guests in
// the recycle bin, and those that can't be read. It reads every guest of the cluster, and shares those reads with surveys
// (host.ShareSurveys).
func (cl *Cluster) SameMAC(ctx context.Context, seen op.Observed) ([]op.Successor, error) {
	if len(seen.MACs) == 0 {
		return nil, nil
	}
	return cl.findInterfaces(ctx, seen.VMID, func(i op.Interface) bool { return slices.Contains(seen.MACs, i.MAC) })
}

// SameSDNAddress is SameMAC for the interfaces whose IP addresses a destroy of the guest may delete. It reads nothing unless the
// guest may be on a VNet.
func (cl *Cluster) SameSDNAddress(ctx context.Context, seen op.Observed) ([]op.Successor, error) {
	if len(seen.Config.OnVNets) == 0 {
		return nil, nil
	}
	return cl.findInterfaces(ctx, seen.VMID, func(i op.Interface) bool { return slices.Contains(seen.Config.OnVNets, i) })
}

func (cl *Cluster) findInterfaces(ctx context.Context, except int, wanted func(op.Interface) bool) ([]op.Successor, error) {
	refers := func(r Reference) bool {
		i, ok := interfaceIn(r.Value)
		return ok && r.Guest.Guest.VMID != except && wanted(i)
	}
	found, _, err := findReferences(ctx, cl, referenceSearch{Refers: refers, interfaces: true, skipUnreadable: true})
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
		if other := config.Seen; other.InBin == "" || !other.Protection {
			all = append(all, op.Successor{Interface: i, Guest: r.Guest.Guest, Name: api.Clip(other.Name)})
		}
	}
	slices.SortFunc(all, func(a, b op.Successor) int {
		return cmp.Or(cmp.Compare(a.Guest.VMID, b.Guest.VMID), cmp.Compare(a.MAC, b.MAC), cmp.Compare(a.Bridge, b.Bridge))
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

func interfaceIn(mention string) (i op.Interface, ok bool) {
	text, ok := strings.CutPrefix(mention, interfacePrefix)
	i.MAC, i.Bridge, _ = strings.Cut(text, " ")
	return i, ok
}
