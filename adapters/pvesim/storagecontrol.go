package pvesim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/storage"
)

// AddStorage adds or replaces a storage. It has the volumes of its backing, even those made through another storage.
// Missing settings get defaults.
func (s *Sim) AddStorage(st Storage) { s.clock.Do(func() { s.putStorage(st) }) }

// putStorage defines a storage. Nodes report nothing about one that goes off, and the cluster keeps their last report for five minutes.
func (s *Sim) putStorage(st Storage) {
	if old := s.storages.Stores[st.ID]; old != nil && !old.Offline && !old.Silent && (st.Offline || st.Silent) {
		old.ListedUntil = s.clock.Now().Add(5 * time.Minute)
	}
	s.storages.AddStorage(st)
}

// FillStorage sets how full a storage reports to be on each node. The storage must exist.
func (s *Sim) FillStorage(id string, percent int64) {
	s.clock.Do(func() { s.storages.Stores[id].PercentUsed = percent })
}

// EditStorage changes a storage and reports whether there is one.
func (s *Sim) EditStorage(id string, change func(st *Storage)) (found bool) {
	s.clock.Lock()
	defer s.clock.Unlock()
	st := s.storages.Stores[id]
	if st == nil {
		return false
	}
	changed := st.Definition
	change(&changed)
	changed.ID = id
	s.putStorage(changed)
	return true
}

// RemoveStorage removes a storage, which makes its volumes unreachable.
func (s *Sim) RemoveStorage(id string) (found bool) {
	s.clock.Lock()
	defer s.clock.Unlock()
	found = s.storages.Stores[id] != nil
	delete(s.storages.Stores, id)
	return found
}

// Storages lists all storages by id.
func (s *Sim) Storages() (all []Storage) {
	s.clock.Lock()
	defer s.clock.Unlock()
	for _, id := range slices.Sorted(maps.Keys(s.storages.Stores)) {
		st := s.storages.Stores[id].Definition
		st.Content, st.Nodes = slices.Clone(st.Content), slices.Clone(st.Nodes)
		all = append(all, st)
	}
	return all
}

// AddVolume adds a volume: an unreferenced disk, an image or a backup.
func (s *Sim) AddVolume(v Volume) error {
	s.clock.Lock()
	defer s.clock.Unlock()
	store, _, _ := strings.Cut(v.VolID, ":")
	st, n := s.storages.Stores[store], s.cluster.Nodes[v.Node]
	if st == nil || n == nil {
		return fmt.Errorf("add volume %s on %s: no such storage or node", v.VolID, v.Node)
	}
	name, bad := st.Parse(storage.NameOf(v.VolID))
	if bad != "" {
		return fmt.Errorf("add volume %s: a storage of type %s lists none of that name: %s", v.VolID, st.Type, bad)
	}
	if v.Verification != "" && st.Type != "pbs" {
		return fmt.Errorf("add volume %s: only a backup server verifies backups", v.VolID)
	}
	v.VMID = cmp.Or(v.VMID, name.Owner)
	s.storages.PutVolume(st, n, v)
	return nil
}

// DropVolume removes a volume like rm on the storage, without recording an effect. It reports whether there was one.
func (s *Sim) DropVolume(node, volid string) (found bool) {
	s.clock.Lock()
	defer s.clock.Unlock()
	_, v := s.storages.Volume(s.cluster.Nodes[node], volid)
	if v != nil {
		v.Drop()
	}
	return v != nil
}

// Volumes lists all volumes by node and volume id. One that several storages show is listed once, by its original name
// if possible.
func (s *Sim) Volumes() []Volume {
	s.clock.Lock()
	defer s.clock.Unlock()
	return s.storages.AllVolumes()
}

// AddBackup makes a backup of a guest without a task or a recorded effect.
func (s *Sim) AddBackup(vmid int, store string) (Volume, error) {
	s.clock.Lock()
	defer s.clock.Unlock()
	return s.backups.AddBackup(vmid, store)
}

// VerifyBackup records the result of a verification, ok or failed. Only Proxmox Backup Servers verify backups.
func (s *Sim) VerifyBackup(node, volid, result string) error {
	s.clock.Lock()
	defer s.clock.Unlock()
	st, v := s.storages.Volume(s.cluster.Nodes[node], volid)
	validResult := result == "ok" || result == "failed"
	if v == nil || st.Type != "pbs" || !validResult {
		return fmt.Errorf("verify %s: result %q is not ok or failed, or no backup server has this backup", volid, result)
	}
	v.Verify(result)
	return nil
}

// DropVolumeSnapshot removes a snapshot from one volume but not from the config. It reports whether there was one.
func (s *Sim) DropVolumeSnapshot(node, volid, name string) (found bool) {
	s.clock.Lock()
	defer s.clock.Unlock()
	_, v := s.storages.Volume(s.cluster.Nodes[node], volid)
	return v != nil && v.DropSnapshot(name)
}

// VolumeSnapshots returns the snapshots that a volume really has, oldest first. The API only shows those of the config.
func (s *Sim) VolumeSnapshots(node, volid string) []string {
	s.clock.Lock()
	defer s.clock.Unlock()
	if _, v := s.storages.Volume(s.cluster.Nodes[node], volid); v != nil {
		return slices.Clone(v.Snapshots)
	}
	return nil
}

// AddZFS adds the pool rpool and its storage local-zfs to every node, as the installer does.
func (s *Sim) AddZFS() {
	s.clock.Do(func() {
		for _, n := range s.cluster.Order {
			h := s.storages.HardwareOf(n)
			if h.Pool(storage.PoolZFS, "", "rpool") == nil {
				pool := DiskPool{Node: n.Name, Kind: storage.PoolZFS, Name: "rpool", Size: 1 << 40, Members: []string{"/dev/sda3"}}
				h.Pools = append(h.Pools, &pool)
			}
		}
		s.storages.AddStorage(Storage{ID: "local-zfs", Type: "zfspool", Pool: "rpool/data", Content: []string{"images", "rootdir"}})
	})
}

// AddDisk adds a disk or replaces the one at its path.
func (s *Sim) AddDisk(d Disk) error {
	return s.onHardware("add disk "+d.DevPath, d.Node, func(h *storage.Hardware) error {
		if !strings.HasPrefix(d.DevPath, "/dev/") || d.Size <= 0 {
			return fmt.Errorf("add disk %q: a path below /dev and a size are needed", d.DevPath)
		}
		d.Partitions = slices.Clone(d.Partitions)
		h.Unplug(d.DevPath)
		h.Disks = append(h.Disks, &d)
		slices.SortFunc(h.Disks, func(a, b *Disk) int { return strings.Compare(a.DevPath, b.DevPath) })
		return nil
	})
}

// RemoveDisk removes a disk and reports whether there was one.
func (s *Sim) RemoveDisk(node, devpath string) (found bool) {
	err := s.onHardware("remove disk "+devpath, node, func(h *storage.Hardware) error {
		found = h.Unplug(devpath)
		return nil
	})
	return found && err == nil
}

// AddDiskPool adds a pool. Its members need not exist as disks.
func (s *Sim) AddDiskPool(p DiskPool) error {
	return s.onHardware("add pool "+p.Name, p.Node, func(h *storage.Hardware) error {
		poolKinds := []string{storage.PoolZFS, storage.PoolLVM, storage.PoolLVMThin, storage.PoolDirectory}
		if !slices.Contains(poolKinds, p.Kind) || p.Name == "" {
			return fmt.Errorf("add pool %q: kind %q is not zfs, lvm, lvmthin or directory, or there is no name", p.Name, p.Kind)
		}
		if h.Pool(p.Kind, p.VG, p.Name) != nil {
			return fmt.Errorf("add pool %q: node %s has one of that name", p.Name, p.Node)
		}
		p.Members = slices.Clone(p.Members)
		h.Pools = append(h.Pools, &p)
		slices.SortFunc(h.Pools, func(a, b *DiskPool) int { return strings.Compare(a.VG+a.Name, b.VG+b.Name) })
		return nil
	})
}

func (s *Sim) onHardware(what, node string, f func(h *storage.Hardware) error) error {
	s.clock.Lock()
	defer s.clock.Unlock()
	n := s.cluster.Nodes[node]
	if n == nil {
		return fmt.Errorf("%s: no node %q", what, node)
	}
	return f(s.storages.HardwareOf(n))
}

// Disks lists the disks of all nodes.
func (s *Sim) Disks() []Disk {
	s.clock.Lock()
	defer s.clock.Unlock()
	var out []Disk
	for _, n := range s.cluster.Order {
		for _, d := range s.storages.HardwareOf(n).Disks {
			shown := *d
			shown.Partitions = slices.Clone(d.Partitions)
			out = append(out, shown)
		}
	}
	return out
}

// DiskPools lists the pools of all nodes.
func (s *Sim) DiskPools() []DiskPool {
	s.clock.Lock()
	defer s.clock.Unlock()
	var out []DiskPool
	for _, n := range s.cluster.Order {
		for _, p := range s.storages.HardwareOf(n).Pools {
			shown := *p
			shown.Members = slices.Clone(p.Members)
			out = append(out, shown)
		}
	}
	return out
}

// SetBackupDefaults replaces a node's vzdump.conf.
func (s *Sim) SetBackupDefaults(node string, options map[string]string) {
	s.clock.Do(func() { s.cluster.Nodes[node].BackupDefaults = options })
}
