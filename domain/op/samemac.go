package op

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
)

// Tools often give a guest's successor the same MAC address. Proxmox VE's SDN stores IP addresses by MAC address, and a destroy
// deletes those of the guest's interfaces (pve-network SDN/Vnets.pm#del_ips_from_mac). On the bare host, that happens before the
// successor exists. After a wait, it deletes the successor's.

// An Interface is a guest's network interface.
type Interface struct {
	MAC    string // upper case
	Bridge string
}

var (
	vnetName        = regexp.MustCompile(`^[a-zA-Z][a-zA-Z0-9]{1,7}$`)
	plainBridgeName = regexp.MustCompile(`^vmbr\d+$`)
)

// MayBeOnVNet reports whether the bridge may be a VNet of the SDN. writ has no right to list those, so it goes by the name.
func (i Interface) MayBeOnVNet() bool {
	return vnetName.MatchString(i.Bridge) && !plainBridgeName.MatchString(i.Bridge)
}

// A Successor is an interface of another guest that has one of a guest's MAC addresses, or one of its static IP addresses.
type Successor struct {
	Interface

	Guest Guest
	Name  string // of that guest
	IP    string // set in place of Interface if the two guests share an IP address
}

// String names the guest, such as "web-4 (qemu 106)".
func (s Successor) String() string {
	return fmt.Sprintf("%s (%s %d)", cmp.Or(s.Name, "another guest"), s.Guest.Type, s.Guest.VMID)
}

// Warning says what the destroy of its predecessor does to the successor.
func (s Successor) Warning() string {
	return fmt.Sprintf("%s has the same MAC address (%s) on %s. If that is an SDN network with DHCP, "+
		"the destroy deletes that guest's IP address there, and it may get another one", s, s.MAC, s.Bridge)
}

// PlanItem returns the item that warns approvers.
func (s Successor) PlanItem() PlanItem {
	return PlanItem{Kind: PlanAddress, Name: s.MAC + " on " + s.Bridge, Note: s.Warning()}
}

// WarnsOf reports whether the plan warns of a successor's address. A later successor with the same address needs no new warning.
func (p Plan) WarnsOf(s Successor) bool {
	want := s.PlanItem()
	return slices.ContainsFunc(p.Remains, func(i PlanItem) bool { return i.Kind == want.Kind && i.Name == want.Name })
}

// AddressWarnings says which other guests may lose their IP addresses.
func (p Plan) AddressWarnings() (warnings []string) {
	for _, item := range p.Remains {
		if item.Kind == PlanAddress {
			warnings = append(warnings, item.Note)
		}
	}
	return warnings
}
