package bin

import (
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// An Identity is what distinguishes a guest from others with its VMID.
type Identity struct {
	Type       op.GuestType `json:"type,omitempty"`
	Name       string       `json:"name,omitempty"`
	SMBIOSUUID string       `json:"smbios_uuid,omitempty"`
	VMGenID    string       `json:"vmgenid,omitempty"`
	CTime      int64        `json:"ctime,omitzero"`
	MACs       []string     `json:"macs,omitempty"`
}

// IdentityOf returns the identity of an observed guest.
func IdentityOf(seen op.Observed) Identity {
	return Identity{seen.Type, seen.Name, seen.SMBIOSUUID, seen.VMGenID, seen.CTime, seen.MACs}
}

// IdentityIn returns the identity that a document expects; an empty one if its target is no guest.
func IdentityIn(doc signedop.Document) Identity {
	if doc.Target.Guest == nil {
		return Identity{}
	}
	id := doc.Expect.Identity(*doc.Target.Guest)
	return Identity{id.Type, id.Name, id.SMBIOSUUID, id.VMGenID, id.CTime, id.MACs}
}

func (i Identity) compare(now Identity) op.GuestComparison {
	full := func(i Identity) op.Identity {
		return op.Identity{Guest: op.Guest{Type: i.Type}, Name: i.Name, SMBIOSUUID: i.SMBIOSUUID, VMGenID: i.VMGenID, CTime: i.CTime, MACs: i.MACs}
	}
	return op.CompareGuests(full(i), full(now))
}

// Other reports whether o is proven to be another guest.
func (i Identity) Other(o Identity) bool { return i.compare(o).ProvenOther() }
