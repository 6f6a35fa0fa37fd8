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
	UID        string       `json:"uid,omitempty"`
	RTime      int64        `json:"rtime,omitzero"`
}

// IdentityOf returns the identity of an observed guest.
func IdentityOf(seen op.Observed) Identity { return identityFrom(seen.Identity()) }

// IdentityIn returns the identity that a document expects; an empty one if its target isn't a guest.
func IdentityIn(doc signedop.Document) Identity {
	if doc.Target.Guest == nil {
		return Identity{}
	}
	return identityFrom(doc.Expect.Identity(*doc.Target.Guest))
}

func identityFrom(id op.Identity) Identity {
	return Identity{
		Type: id.Type, Name: id.Name, SMBIOSUUID: id.SMBIOSUUID, VMGenID: id.VMGenID, CTime: id.CTime, MACs: id.MACs,
		UID: id.UID, RTime: id.RTime,
	}
}

// full returns the identity for a comparison. It has no VMID, because the stream implies that.
func (i Identity) full() op.Identity {
	return op.Identity{
		Guest: op.Guest{Type: i.Type}, Name: i.Name, SMBIOSUUID: i.SMBIOSUUID, VMGenID: i.VMGenID, CTime: i.CTime, MACs: i.MACs,
		UID: i.UID, RTime: i.RTime,
	}
}

// On returns the identity with the VMID of its stream.
func (i Identity) On(vmid int) op.Identity {
	id := i.full()
	id.VMID = vmid
	return id
}

func (i Identity) compare(now Identity) op.GuestComparison {
	return op.CompareGuests(i.full(), now.full())
}

// Other reports whether o is proven to be another guest.
func (i Identity) Other(o Identity) bool { return i.compare(o).ProvenOther() }
