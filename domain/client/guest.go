// Package client records which guest a program means when it names a VMID.
//
// A client is a program known by its credential: Terraform, a controller, a script. Its stream records the guests
// that it created and saw, and what it ordered. This shows which guest it means, and whether a call repeats an
// earlier one.
//
// A standing order can cover the guest under a number if the client made it last. If the client made none there, it can cover the
// first one that the client read, unless it is limited to the client's own guests. People are asked if the client never read the
// guest, found the number taken, or changed the identity of a guest that it didn't make. A call for any other guest is refused. Only
// a standing order that resets pools needs none of this.
package client

import (
	"slices"
	"strconv"

	"github.com/writ-pve/writ/domain/op"
)

// A Guest is the known identity of a guest. A virtual machine is identified by its SMBIOS UUID or, if it has none, by its
// generation id and MAC addresses. A container is identified by its MAC addresses or the marker in its description. A guest that
// was only seen in a list has just a name.
type Guest struct {
	Type       op.GuestType `json:"type"`
	VMID       int          `json:"vmid"`
	Name       string       `json:"name,omitempty"`
	SMBIOSUUID string       `json:"smbios_uuid,omitempty"` // lower case
	VMGenID    string       `json:"vmgenid,omitempty"`     // lower case; only without a UUID
	MACs       []string     `json:"macs,omitempty"`        // upper case
	WritID     string       `json:"writ_id,omitempty"`
	UID        string       `json:"uid,omitempty"` // since Proxmox VE 9.3
	RTime      int64        `json:"rtime,omitzero"`
}

// GuestOf returns the identity of a guest that was read.
func GuestOf(seen op.Observed) Guest {
	g := Guest{Type: seen.Type, VMID: seen.VMID, Name: seen.Name, UID: seen.UID, RTime: seen.RTime}
	switch {
	case seen.Type != op.QEMU:
		g.MACs, g.WritID = slices.Clone(seen.MACs), seen.WritID
	case seen.SMBIOSUUID == "":
		g.MACs, g.VMGenID = slices.Clone(seen.MACs), seen.VMGenID
	default:
		g.SMBIOSUUID = seen.SMBIOSUUID
	}
	return g
}

// Compare reports whether two identities belong to the same guest.
func (g Guest) Compare(o Guest) op.Match {
	return op.CompareGuests(g.identity(), o.identity()).ForClient()
}

func (g Guest) identity() op.Identity {
	return op.Identity{
		Guest: op.Guest{Type: g.Type, VMID: g.VMID}, Name: g.Name,
		SMBIOSUUID: g.SMBIOSUUID, VMGenID: g.VMGenID, WritID: g.WritID, MACs: g.MACs,
		UID: g.UID, RTime: g.RTime,
	}
}

// hasMoreIdentityThan reports whether g has an identifier that o lacks.
func (g Guest) hasMoreIdentityThan(o Guest) bool {
	gained := func(now, before string) bool { return now != "" && before == "" }
	gainedID := gained(g.SMBIOSUUID, o.SMBIOSUUID) || gained(g.WritID, o.WritID) || gained(g.UID, o.UID)
	return gainedID || (len(g.MACs) > 0 && len(o.MACs) == 0)
}

// isPlaceholder reports whether there is neither a name nor an identity. Such a guest is one that the client was
// about to create.
func (g Guest) isPlaceholder() bool { return g.Name == "" && !g.Identified() }

// hasOnlyDefaultName reports whether g is a row such as "VM 801" or "CT801". The host's lists have that name for a guest without one, and
// for some seconds after it was made. So it says nothing against a known identity, but otherwise it is all that a client knows.
func (g Guest) hasOnlyDefaultName() bool {
	prefix := "VM "
	if g.Type == op.LXC {
		prefix = "CT"
	}
	return !g.Identified() && g.Name == prefix+strconv.Itoa(g.VMID)
}

// Identified reports whether more than the name is known. A uid alone doesn't count: a guest has one while it is still
// being created, and a restore may replace the uid when it finishes.
func (g Guest) Identified() bool {
	hasID := g.SMBIOSUUID != "" || g.VMGenID != "" || g.WritID != ""
	return hasID || len(g.MACs) > 0
}
