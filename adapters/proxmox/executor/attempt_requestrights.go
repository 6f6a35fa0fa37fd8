package executor

import (
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/class"
)

// rightsOf returns exactly the rights that the class's description requires for an attempt's token. Further ones
// come from Driver.ExtraRights and grantOptional.
func rightsOf(t Attempt) []api.Right {
	var rights []api.Right
	for _, r := range t.Class.On(t.Target).Rights {
		lacksStorage := r.On == class.OnGivenStorage && t.orderedStorage() == ""
		if !t.appliesTo(r.When) || lacksStorage {
			continue
		}
		if x := (api.Right{Object: t.object(r.On), Privilege: r.Privilege}); !slices.Contains(rights, x) {
			rights = append(rights, x)
		}
	}
	return rights
}

// appliesTo reports whether the case applies to the attempt.
func (t Attempt) appliesTo(c class.Case) bool {
	archive, volume := t.Seen.Archive, t.Seen.Volume
	switch c {
	case class.Always:
		return true
	case class.OwnedBackup:
		return volume != nil && volume.OwnerForRights() != 0
	case class.StrayBackup:
		return volume == nil || volume.OwnerForRights() == 0
	case class.OthersArchive:
		return archive != nil && archive.OwnerForRights() != 0 && archive.OwnerForRights() != t.Guest.VMID
	case class.StrayArchive:
		return archive != nil && archive.OwnerForRights() == 0
	case class.RemovingStorages:
		return t.query().Get("cleanup-config") == "1"
	case class.Starting:
		return t.query().Get("start") == "1"
	case class.NewName:
		return t.query().Has("name")
	case class.NewHostname:
		return t.query().Has("hostname")
	case class.NewMemory:
		return t.query().Has("memory")
	case class.NewProcessors:
		return t.query().Has("cores") || t.query().Has("sockets")
	case class.RetentionFull:
		return t.query().Has("prune-backups")
	case class.IfGrantable:
	}
	return false
}

// object returns the object of a right.
func (t Attempt) object(on class.Object) string {
	switch on {
	case class.OnGuest:
		return "/vms/" + api.FormatVMID(t.Guest.VMID)
	case class.OnBackedUp:
		if t.Seen.Archive != nil {
			return "/vms/" + api.FormatVMID(t.Seen.Archive.OwnerForRights())
		}
		return "/vms/" + api.FormatVMID(t.Seen.Volume.OwnerForRights())
	case class.OnStorage:
		return "/storage/" + t.Target.Storage()
	case class.OnGivenStorage:
		return "/storage/" + t.orderedStorage()
	case class.OnArchiveStorage:
		storage, _, _ := strings.Cut(t.archive(), ":")
		return "/storage/" + storage
	case class.OnRoot:
		return "/"
	case class.OnStorages:
		return "/storage"
	case class.OnBridges, class.OnMappings:
	}
	panic("proxmox: internal error: a right on an object that only an archive names")
}

// orderedStorage returns the storage in the order; empty if it names none.
func (t Attempt) orderedStorage() string { return t.query().Get("storage") }
