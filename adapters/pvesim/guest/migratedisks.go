package guest

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// A storageMap names the storage on the target node for each storage of a migrating guest. The key "" is for all others.
type storageMap map[string]string

// parseStorageMap parses a list such as "local:local-lvm,big". The value 1 keeps each storage.
func parseStorageMap(text string) storageMap {
	m := storageMap{}
	for _, entry := range cluster.SplitList(text) {
		if from, to, pair := strings.Cut(entry, ":"); pair {
			m[from] = to
		} else if entry != "1" {
			m[""] = entry
		}
	}
	return m
}

// refusesStorages answers with an error if the target node can't use a storage in the list.
func (c *call) refusesStorages(list string, target *cluster.Node) bool {
	for _, id := range slices.Sorted(maps.Values(parseStorageMap(list))) {
		if text := c.Rights().All("/storage/"+id, "Datastore.AllocateSpace"); text != "" {
			c.Forbid(text)
			return true
		}
		if text := c.s.storages.Usable(id, target); text != "" {
			c.Fail(text)
			return true
		}
	}
	return false
}

func (s *Guests) targetStorage(from *storage.Storage, onto storageMap) *storage.Storage {
	return cmp.Or(s.storages.Stores[onto[from.ID]], s.storages.Stores[onto[""]], from)
}

// canCopyDisks reports whether the target storages can take the guest's local disks, and logs the reason if they can't.
func (s *Guests) canCopyDisks(t *cluster.Task, g *Guest, onto storageMap) bool {
	for _, volid := range g.Disks() {
		from, v := s.storages.Volume(g.Node, volid)
		if v == nil || from.ClusterWide {
			continue
		}
		if to := s.targetStorage(from, onto); !to.CanImport(from, v) {
			t.Print("ERROR: storage migration for '" + volid + "' to storage '" + to.ID + "' failed - cannot migrate from storage type '" +
				from.Type + "' to '" + to.Type + "'")
			return false
		}
	}
	return true
}

// moveTo is [Guests.Move] with other storages on the target. With rename, a disk whose name is taken there gets the next free one.
func (s *Guests) moveTo(g *Guest, n *cluster.Node, onto storageMap, rename bool) {
	replicated := s.reverseReplication(g, n)
	if g.Kind == cluster.QEMU {
		s.correctSizes(g)
	}

	for _, volid := range g.Disks() {
		from, v := s.storages.Volume(g.Node, volid)
		if v == nil || from.ClusterWide {
			continue
		}

		to := s.targetStorage(from, onto)
		made := to.Imported(from, v)
		isReplica := replicated && isReplicable(from)
		if !isReplica {
			v.Drop()
		}

		if _, taken := s.storages.Volume(n, made.VolID); taken != nil && rename && !isReplica {
			made.VolID = s.storages.Allocate(to, n, g.Kind, g.VMID, made.Format, made.Size)
		} else {
			s.storages.PutVolume(to, n, made)
		}
		_, there := s.storages.Volume(n, made.VolID)
		there.Snapshots = v.Snapshots
		g.renameVolume(volid, made.VolID)
	}

	s.MoveConfig(g, n)
	s.keepRegistered(g) // the target writes the config to unlock it
}

// correctSizes updates a VM's config before its migration. A local disk gets the size that its storage lists, and an EFI or TPM
// disk the size of its data. (qemu-server: PVE::QemuMigrate#config_update_local_disksizes)
func (s *Guests) correctSizes(g *Guest) {
	for key, drive := range g.Conf.Values {
		if !cluster.DriveKey.MatchString(key) {
			continue
		}
		volid, _, _ := strings.Cut(drive, ",")
		st, v := s.storages.Volume(g.Node, volid)
		if fixed := firmwareSize(key, drive); fixed != 0 {
			g.Conf.Values[key] = withSize(drive, fixed)
		} else if v != nil && !st.ClusterWide {
			g.Conf.Values[key] = withSize(drive, v.Size)
		}
	}
}

// renameVolume replaces a volume's id in the config and its snapshots.
func (g *Guest) renameVolume(old, id string) {
	rename := func(values map[string]string) {
		for key, drive := range values {
			if volid, _, _ := strings.Cut(drive, ","); volid == old {
				values[key] = id + drive[len(old):]
			}
		}
	}
	rename(g.Conf.Values)
	for i := range g.Conf.Snapshots {
		sn := &g.Conf.Snapshots[i]
		rename(sn.Values)
		if sn.VMState == old {
			sn.VMState = id
		}
	}
}
