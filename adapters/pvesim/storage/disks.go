package storage

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// Disk is one block device of a node.
type Disk struct {
	Node    string `json:"node"`
	DevPath string `json:"devpath"` // "/dev/sdb"
	Size    int64  `json:"size"`    // bytes
	// The API shows an empty Serial, WWN, Model or Vendor as "unknown", and omits an empty ByIDLink.
	Serial   string `json:"serial,omitempty"`
	WWN      string `json:"wwn,omitempty"`
	Model    string `json:"model,omitempty"`
	Vendor   string `json:"vendor,omitempty"`
	ByIDLink string `json:"by_id_link,omitempty"`
	Type     string `json:"type,omitempty"` // hdd, ssd (the default), nvme or usb
	GPT      bool   `json:"gpt,omitempty"`
	// Used is the file system on the disk. Pools are detected by their members.
	Used    string `json:"used,omitempty"`
	Mounted bool   `json:"mounted,omitempty"`
	// Held means that the kernel has a holder of the device.
	Held       bool        `json:"held,omitempty"`
	Partitions []Partition `json:"partitions,omitempty"`
}

// Partition is one partition of a disk.
type Partition struct {
	DevPath string `json:"devpath"`
	Size    int64  `json:"size"`
	Used    string `json:"used,omitempty"`
	Mounted bool   `json:"mounted,omitempty"`
	Held    bool   `json:"held,omitempty"`
}

// The kinds of pools.
const (
	PoolZFS       = "zfs"
	PoolLVM       = "lvm" // a volume group
	PoolLVMThin   = "lvmthin"
	PoolDirectory = "directory" // a disk mounted below /mnt/pve
)

// DiskPool is a pool on disks of a node.
type DiskPool struct {
	Node string `json:"node"`
	Kind string `json:"kind"`
	Name string `json:"name"`
	VG   string `json:"vg,omitempty"` // of a thin pool
	Size int64  `json:"size"`
	Used int64  `json:"used,omitempty"`
	// Members are its disks or partitions. A thin pool has none, because its volume group is a pool too.
	Members []string `json:"members,omitempty"`
	// Volumes is the number of logical volumes besides thin pools and the volumes of storages. Those of a thin pool
	// are thin volumes that no storage lists.
	Volumes int `json:"volumes,omitempty"`
}

// Hardware holds the disks and pools of a node.
type Hardware struct {
	Disks []*Disk
	Pools []*DiskPool
}

// Unplug removes a disk. It reports whether there was one.
func (h *Hardware) Unplug(devpath string) (found bool) {
	h.Disks = slices.DeleteFunc(h.Disks, func(d *Disk) bool {
		found = found || d.DevPath == devpath
		return d.DevPath == devpath
	})
	return found
}

// Pool finds a pool. Only thin pools need vg.
func (h *Hardware) Pool(kind, vg, name string) *DiskPool {
	for _, p := range h.Pools {
		sameGroup := kind != PoolLVMThin || p.VG == vg
		if p.Kind == kind && p.Name == name && sameGroup {
			return p
		}
	}
	return nil
}

// find looks up a disk or partition by path.
func (h *Hardware) find(devpath string) (*Disk, *Partition) {
	for _, d := range h.Disks {
		if d.DevPath == devpath {
			return d, nil
		}
		for i := range d.Partitions {
			if d.Partitions[i].DevPath == devpath {
				return d, &d.Partitions[i]
			}
		}
	}
	return nil, nil
}

func (h *Hardware) poolOf(devpath string) *DiskPool {
	for _, p := range h.Pools {
		if p.Kind != PoolLVMThin && slices.Contains(p.Members, devpath) {
			return p
		}
	}
	return nil
}

func (s *Storages) logicalVolumes(n *cluster.Node, vg *DiskPool) int {
	count := vg.Volumes
	for _, p := range s.HardwareOf(n).Pools {
		if p.Kind == PoolLVMThin && p.VG == vg.Name {
			count += 1 + p.Volumes
		}
	}
	for _, st := range s.Stores {
		if st.VG == vg.Name && (st.Type == "lvm" || st.Type == "lvmthin") {
			for _, v := range st.VolumesOn(n, 0) {
				count += 1 + len(v.Snapshots)
			}
		}
	}
	return count
}

// missingDevice returns an error text if the storage's pool is missing, or "".
func (s *Storages) missingDevice(n *cluster.Node, st *Definition) string {
	h := s.HardwareOf(n)
	switch {
	case st.Type == "zfspool" && st.Pool != "" && h.Pool(PoolZFS, "", topOf(st.Pool)) == nil:
		return notImported(st.ID, st.Pool)
	case st.Type == "lvm" && st.VG != "" && h.Pool(PoolLVM, "", st.VG) == nil:
		return "no such volume group '" + st.VG + "'"
	case st.Type == "lvmthin" && st.ThinPool != "" && h.Pool(PoolLVMThin, st.VG, st.ThinPool) == nil:
		return "no such logical volume " + st.VG + "/" + st.ThinPool
	}
	return ""
}

func notImported(store, dataset string) string {
	return "could not activate storage '" + store + "', zfs error: cannot import '" + topOf(dataset) + "': no such pool available"
}

// topOf returns the pool of a dataset.
func topOf(dataset string) string {
	name, _, _ := strings.Cut(dataset, "/")
	return name
}

// listedDisk matches the devices that disks/list shows.
var listedDisk = regexp.MustCompile(`^/dev/(?:(?:h|s|x?v)d[a-z]+|nvme\d+n\d+)$`)

// HardwareOf returns the disks and pools of a node.
func (s *Storages) HardwareOf(n *cluster.Node) *Hardware {
	h := s.hardware[n]
	if h == nil {
		h = &Hardware{}
		s.hardware[n] = h
	}
	return h
}

var devicePattern = regexp.MustCompile(`^/dev/[a-zA-Z0-9/]+$`)

func checkDevice(text string) string {
	if !devicePattern.MatchString(text) {
		return "value does not match the regex pattern"
	}
	return ""
}

// rootByTicket only accepts root@pam itself, not its tokens.
func rootByTicket(g *cluster.Grant) string {
	if g.ID != cluster.RootUser {
		return "Permission check failed (user != root@pam)"
	}
	return ""
}

// wipeDisk is PUT disks/wipedisk.
func wipeDisk(c *call) {
	dev := c.Params["disk"]
	if text := c.s.busyDisk(c.Node, dev); text != "" {
		c.Fail(text)
		return
	}
	c.s.tasks.Fork(c.Call, "wipedisk", path.Base(dev), c.s.tasks.StartStage(), c.s.wipeStage(cluster.StageWipe, dev),
		cluster.Instant(cluster.StageZero, c.s.cluster.Pace.Volume, func(t *cluster.Task) string {
			c.s.printZeroing(t, dev)
			return ""
		}), cluster.EndStage())
}

// busyDisk returns why a disk can't be wiped, or "". It checks mounts and holders, which members of ZFS pools don't have.
func (s *Storages) busyDisk(n *cluster.Node, dev string) string {
	h := s.HardwareOf(n)
	d, part := h.find(dev)
	if d == nil {
		return "not a valid block device"
	}

	check := func(dev string, mounted, held bool) string {
		p := h.poolOf(dev)
		inDirectory := p != nil && p.Kind == PoolDirectory
		inGroup := p != nil && p.Kind == PoolLVM
		switch {
		case mounted || inDirectory:
			return "disk/partition '" + dev + "' is mounted"
		case held, inGroup && s.logicalVolumes(n, p) > 0:
			return "disk/partition '" + dev + "' has a holder"
		}
		return ""
	}

	if part != nil {
		return check(part.DevPath, part.Mounted, part.Held)
	}
	if text := check(d.DevPath, d.Mounted, d.Held); text != "" {
		return text
	}
	for i := range d.Partitions {
		p := &d.Partitions[i]
		if text := check(p.DevPath, p.Mounted, p.Held); text != "" {
			return text
		}
	}
	return ""
}

// wipeStage removes every signature from a device, which makes its data inaccessible.
// (pve-storage: PVE::Diskmanage#wipe_blockdev)
func (s *Storages) wipeStage(name, dev string) cluster.Stage {
	return cluster.Instant(name, s.cluster.Pace.Volume, func(t *cluster.Task) string {
		h := s.HardwareOf(t.Node)
		d, part := h.find(dev)
		if d == nil {
			return "Couldn't get the size of the device " + path.Base(dev)
		}

		var parts []string
		if part == nil {
			for i := range d.Partitions {
				parts = append(parts, d.Partitions[i].DevPath)
			}
		}
		if len(parts) > 0 {
			t.Print("found child partitions to wipe: " + strings.Join(parts, ", "))
		}

		t.Print("wiping block device " + dev)
		for _, at := range append(parts, dev) {
			if p := h.poolOf(at); p != nil && p.Kind == PoolZFS {
				return "error wiping '" + dev + "': wipefs: error: " + at + ": probing initialization failed: Device or resource busy"
			}
		}

		signature := d.Used
		if part != nil {
			signature, part.Used = part.Used, ""
		} else {
			d.Used = ""
			d.GPT = false
			d.Partitions = nil
		}
		if signature != "" {
			t.Print(erased(dev, signature))
		}

		// Without the labels of its members, a volume group is gone.
		h.Pools = slices.DeleteFunc(h.Pools, func(p *DiskPool) bool { return p.Kind == PoolLVM && slices.Contains(p.Members, dev) })
		s.tasks.Record(t, cluster.Effect{Kind: cluster.DiskWiped, Device: dev, Name: d.Serial})
		return ""
	})
}

// erased returns the output of wipefs for a signature.
func erased(dev, signature string) string {
	switch signature {
	case "ext4":
		return dev + ": 2 bytes were erased at offset 0x00000438 (ext4): 53 ef"
	case "LVM2_member":
		return dev + ": 8 bytes were erased at offset 0x00000218 (LVM2_member): 4c 56 4d 32 20 30 30 31"
	}
	return dev + ": 4 bytes were erased at offset 0x00000000 (" + signature + "): 00 00 00 00"
}

// printZeroing prints the output of dd, which overwrites up to 200 MiB.
func (s *Storages) printZeroing(t *cluster.Task, dev string) {
	d, part := s.HardwareOf(t.Node).find(dev)
	if d == nil {
		return
	}
	size := d.Size
	if part != nil {
		size = part.Size
	}
	mib := min(size>>20, 200)
	t.Print(fmt.Sprintf("%d+0 records in", mib))
	t.Print(fmt.Sprintf("%d+0 records out", mib))
	t.Print(fmt.Sprintf("%d bytes (%d MB, %d MiB) copied, 0.1 s, %d MB/s", mib<<20, (mib<<20)/1000000, mib, mib*10))
}
