package signedop

import (
	"errors"
	"fmt"
	"slices"

	"github.com/writ-pve/writ/domain/op"
)

// A GuestIdentity distinguishes a guest from later ones with the same VMID. It doesn't change when the guest is restarted,
// migrated or reconfigured.
type GuestIdentity struct {
	Type op.GuestType `json:"type"`
	VMID int          `json:"vmid"`
	// SMBIOSUUID identifies a virtual machine.
	SMBIOSUUID string `json:"smbios_uuid,omitzero"`
	// VMGenID identifies a virtual machine without a UUID, until it is rolled back or restored.
	VMGenID string `json:"vmgenid,omitzero"`
	// Name and MACs identify a container, which has no UUID. One without a network card needs UID and RTime.
	Name string   `json:"name,omitzero"`
	MACs []string `json:"macs,omitzero"`
	// UID and RTime also distinguish a guest from one that was made or restored with the same values. Guests have them since
	// Proxmox VE 9.3.
	UID   string `json:"uid,omitzero"`
	RTime int64  `json:"rtime,omitzero"`
}

// IdentityOf returns the identity of an observed guest, or an error if nothing identifies it.
func IdentityOf(seen op.Observed) (GuestIdentity, error) {
	return identityOf(seen.Identity())
}

// IdentityExpected returns the identity that a document expects.
func (d Document) IdentityExpected() (GuestIdentity, error) {
	if d.Target.Guest == nil {
		return GuestIdentity{}, errors.New("the target is not a guest")
	}
	return identityOf(d.Expect.Identity(*d.Target.Guest))
}

func identityOf(id op.Identity) (GuestIdentity, error) {
	g := GuestIdentity{Type: id.Type, VMID: id.VMID, UID: id.UID, RTime: id.RTime}
	switch {
	case id.Type != op.QEMU:
		g.Name, g.MACs = id.Name, slices.Sorted(slices.Values(id.MACs))
	case id.SMBIOSUUID != "":
		g.SMBIOSUUID = id.SMBIOSUUID
	default:
		g.VMGenID = id.VMGenID
	}
	return g, g.check()
}

// Same reports whether two identities belong to the same guest.
func (g GuestIdentity) Same(o GuestIdentity) bool {
	onlyByUID := g.Type == op.LXC && len(g.MACs) == 0
	if onlyByUID && (g.UID != o.UID || g.RTime != o.RTime) {
		return false
	}
	return op.CompareGuests(g.identity(), o.identity()).Identical()
}

func (g GuestIdentity) identity() op.Identity {
	return op.Identity{
		Guest: op.Guest{Type: g.Type, VMID: g.VMID}, Name: g.Name, SMBIOSUUID: g.SMBIOSUUID, VMGenID: g.VMGenID, MACs: g.MACs,
		UID: g.UID, RTime: g.RTime,
	}
}

func (g GuestIdentity) check() error {
	if g.VMID < op.MinVMID || g.VMID > op.MaxVMID {
		return fmt.Errorf("vmid: %d is not within %d to %d", g.VMID, op.MinVMID, op.MaxVMID)
	}
	if field, err := checkRegistration(g.UID, g.RTime); err != nil {
		return fmt.Errorf("%s: %w", field, err)
	}

	switch g.Type {
	case op.QEMU:
		field, id := "smbios_uuid", g.SMBIOSUUID
		if g.VMGenID != "" {
			field, id = "vmgenid", g.VMGenID
		}
		if err := checkUUID(id); err != nil {
			return fmt.Errorf("%s: %w", field, err)
		}

		hasBothIDs := g.SMBIOSUUID != "" && g.VMGenID != ""
		if g.Name != "" || g.MACs != nil || hasBothIDs {
			return errors.New("a virtual machine is identified only by its SMBIOS UUID, or if it has none, by its generation id")
		}
		return nil
	case op.LXC:
		if err := checkHostText(g.Name); err != nil {
			return fmt.Errorf("name: %w", err)
		}
		isRegistered := g.UID != "" && g.RTime != 0
		if (len(g.MACs) == 0 && !isRegistered) || g.SMBIOSUUID != "" || g.VMGenID != "" {
			return errors.New("macs: at least one is required, " +
				"because a container without a uid and an rtime is identified by its hostname and MAC addresses")
		}
		if err := checkList("macs", g.MACs, checkMAC); err != nil {
			return err
		}
		return checkSortedMACs(g.MACs)
	}
	return fmt.Errorf("type: %s is neither %s nor %s", quote(string(g.Type)), op.QEMU, op.LXC)
}

func checkSortedMACs(macs []string) error {
	for i := 1; i < len(macs); i++ {
		if macs[i-1] >= macs[i] {
			return errors.New("macs: sorted addresses, each once, are required")
		}
	}
	return nil
}
