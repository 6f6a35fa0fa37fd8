package inventory

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// A diskRow is a disk as its node lists it, or one of its partitions.
type diskRow struct {
	Path     string       `json:"devpath"`
	Parent   string       `json:"parent"` // of a partition: its disk
	Size     *api.Number  `json:"size"`
	Serial   string       `json:"serial"`
	WWN      string       `json:"wwn"`
	Model    string       `json:"model"`
	ByID     string       `json:"by_id_link"`
	Used     string       `json:"used"`
	Mounted  *api.Flag    `json:"mounted"`
	GPT      *api.Flag    `json:"gpt"`
	OSD      *api.Number  `json:"osdid"`
	OSDs     []api.Number `json:"osdid-list"`
	Journals *api.Number  `json:"journals"`
	DBs      *api.Number  `json:"db"`
	WALs     *api.Number  `json:"wal"`
}

// unnamed stands for an unknown serial number, WWN or model (pve-storage Diskmanage.pm#get_udev_info).
const unnamed = "unknown"

func emptyIfUnknown(s string) string {
	if s == unnamed {
		return ""
	}
	return s
}

// inUse are the uses that block a wipe. The host only refuses disks that are mounted or have a holder, but a
// node may need others to boot. An unmounted file system doesn't block a wipe.
var inUse = map[string]string{
	"ZFS":            "ZFS (a pool, or the label of one: zpool labelclear)",
	"ZFS reserved":   "ZFS (a pool, or the label of one: zpool labelclear)",
	"zfs_member":     "ZFS (a pool, or the label of one: zpool labelclear)",
	"BIOS boot":      "boot partition",
	"EFI":            "boot partition",
	"Device Mapper":  "device mapper",
	"mounted":        "mounted",
	"swap":           "swap",
	"ceph_bluestore": "Ceph OSD",
}

// uses returns why the row is in use. Groups maps devices to their volume groups.
func (d diskRow) uses(groups map[string]string) []string {
	var why []string
	if text := inUse[d.Used]; text != "" {
		why = append(why, text)
	}
	// An LVM label without a volume group is a leftover.
	if vg := groups[d.Path]; vg != "" {
		why = append(why, "volume group "+api.Clip(vg))
	}
	if d.Mounted != nil && bool(*d.Mounted) && d.Used != "mounted" {
		why = append(why, "mounted")
	}

	switch {
	case len(d.OSDs) > 0:
		why = append(why, fmt.Sprintf("Ceph OSD %v", d.OSDs))
	case d.OSD != nil && *d.OSD >= 0:
		why = append(why, fmt.Sprintf("Ceph OSD %d", *d.OSD))
	}
	for what, n := range map[string]*api.Number{"journal": d.Journals, "DB": d.DBs, "WAL": d.WALs} {
		if n != nil && *n > 0 {
			why = append(why, "Ceph "+what)
		}
	}

	for i := range why {
		why[i] += " (" + d.Path + ")"
	}
	return why
}

// holds returns the content of the row; empty if there is none. The probe checks whether it is still there.
func (d diskRow) holds() string {
	switch {
	case d.Parent != "":
		return strings.TrimSpace(d.Path + " " + d.Used)
	case d.Used != "" && d.Used != "partitions":
		return d.Path + " " + d.Used
	case d.GPT != nil && bool(*d.GPT):
		return d.Path + " GPT"
	}
	return ""
}

// disks lists the disks of a node with their partitions. Without Sys.Audit it returns an error.
func (cl *Cluster) disks(ctx context.Context, node string) (rows []diskRow, err error) {
	path := "/nodes/" + url.PathEscape(node) + "/disks/list?include-partitions=1&skipsmart=1"
	err = cl.ReadNode(ctx, node, path, &rows)
	return rows, err
}

// A Disk is one disk of a node.
type Disk struct {
	Seen op.DiskSeen
	ByID string // a link to it; empty if there is none
}

// ReadDisk finds a whole disk by its path; nil if there is none. Its uses are those that the node knows.
func (cl *Cluster) ReadDisk(ctx context.Context, node, path string) (*Disk, error) {
	rows, err := cl.disks(ctx, node)
	if err != nil {
		return nil, err
	}

	i := slices.IndexFunc(rows, func(r diskRow) bool { return r.Path == path && r.Parent == "" })
	if i < 0 {
		return nil, nil //nolint:nilnil // no such disk is an answer
	}
	disk := rows[i]
	if disk.Size == nil || *disk.Size <= 0 {
		return nil, fmt.Errorf("the host doesn't report the size of disk %s", path)
	}

	s := &Disk{ByID: disk.ByID, Seen: op.DiskSeen{
		Path: path, Serial: emptyIfUnknown(disk.Serial), WWN: emptyIfUnknown(disk.WWN),
		Model: emptyIfUnknown(disk.Model), Size: int64(*disk.Size),
	}}
	own := slices.DeleteFunc(slices.Clone(rows), func(r diskRow) bool { return r.Path != path && r.Parent != path })
	groups, err := cl.groupsOn(ctx, node, rows, own)
	if err != nil {
		return nil, err
	}

	var uses []string
	for _, row := range own {
		uses = append(uses, row.uses(groups)...)
		if text := row.holds(); text != "" {
			s.Seen.Holds = append(s.Seen.Holds, api.Clip(text))
		}
	}
	for _, row := range rows {
		if disk.looksLike(row) {
			uses = append(uses, row.Path+" has the same size and serial number or WWN: signatures couldn't distinguish them")
		}
	}

	slices.Sort(s.Seen.Holds)
	slices.Sort(uses)
	s.Seen.Used = strings.Join(slices.Compact(uses), ", ")
	return s, nil
}

// looksLike reports whether another disk matches everything that people sign about this one. Disks in some
// enclosures, and namespaces of one controller, share a number, and with multipath one disk appears twice.
// Then mounts and other uses only show at one of its names, and names can change at the next boot.
func (d diskRow) looksLike(other diskRow) bool {
	isOtherDisk := other.Parent == "" && other.Path != d.Path
	if !isOtherDisk {
		return false
	}
	if other.Size != nil && *other.Size != *d.Size {
		return false
	}
	alike := func(a, b string) bool { return emptyIfUnknown(a) != "" && a == b }
	return alike(d.Serial, other.Serial) || alike(d.WWN, other.WWN)
}

// hasLVM reports whether there is an LVM label, active or not.
func (d diskRow) hasLVM() bool { return d.Used == "LVM" || d.Used == "LVM2_member" }

// groupsOn returns the volume groups on a disk, by device. LVM may name devices differently than the node
// does. If a group has such a device, every LVM label counts as in use.
func (cl *Cluster) groupsOn(ctx context.Context, node string, all, own []diskRow) (map[string]string, error) {
	if !slices.ContainsFunc(own, func(r diskRow) bool { return r.hasLVM() || r.Used == "partitions" }) {
		return nil, nil
	}
	var tree DeviceRow
	if err := cl.ReadNode(ctx, node, disksPath(node, op.LVM), &tree); err != nil {
		return nil, err
	}
	on := make(map[string]string)
	for _, vg := range tree.Children {
		for _, device := range vg.leaves() {
			if slices.ContainsFunc(all, func(r diskRow) bool { return r.Path == device }) {
				on[device] = vg.Name
				continue
			}
			for _, row := range own {
				if row.hasLVM() && on[row.Path] == "" {
					on[row.Path] = fmt.Sprintf("%s may be: it lies on %s, which the node does not list", vg.Name, api.Clip(device))
				}
			}
		}
	}
	return on, nil
}
