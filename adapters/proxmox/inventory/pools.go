package inventory

import (
	"context"
	"fmt"
	"net/url"
	"slices"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// A DeviceRow is a node in the host's tree of a pool: a mirror, a volume group or a device.
type DeviceRow struct {
	Name     string      `json:"name"`
	Size     *api.Number `json:"size"`
	Leaf     *api.Flag   `json:"leaf"`
	Volumes  *api.Number `json:"lvcount"` // of a volume group: its logical volumes
	Children []DeviceRow `json:"children"`
}

// leaves returns the devices below, sorted.
func (d DeviceRow) leaves() []string {
	var names []string
	for _, c := range d.Children {
		if len(c.Children) == 0 && (c.Leaf == nil || bool(*c.Leaf)) {
			names = append(names, c.Name)
		}
		names = append(names, c.leaves()...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// ReadPool finds a pool on a node; nil if there is none. Without Sys.Audit it returns an error.
func (cl *Cluster) ReadPool(ctx context.Context, node string, p op.Pool) (*op.PoolSeen, error) {
	switch p.Kind {
	case op.ZFS:
		return cl.readZPool(ctx, node, p)
	case op.LVM:
		return cl.readVolumeGroup(ctx, node, p, p.Name)
	case op.LVMThin:
		return cl.readThinPool(ctx, node, p)
	case op.Directory:
		return cl.readDirectory(ctx, node, p)
	}
	return nil, fmt.Errorf("%q is not a kind of pool", api.Clip(string(p.Kind)))
}

func disksPath(node string, kind op.PoolKind) string {
	return "/nodes/" + url.PathEscape(node) + "/disks/" + string(kind)
}

func poolSeen(p op.Pool, size *api.Number, members []string) (*op.PoolSeen, error) {
	if size == nil || *size < 0 {
		return nil, fmt.Errorf("the host doesn't report the size of %s", p)
	}
	if len(members) == 0 {
		return nil, fmt.Errorf("the host does not say what %s lies on", p)
	}
	return &op.PoolSeen{Pool: p, Size: int64(*size), Members: members}, nil
}

func (cl *Cluster) readZPool(ctx context.Context, node string, p op.Pool) (*op.PoolSeen, error) {
	var rows []DeviceRow
	if err := cl.ReadNode(ctx, node, disksPath(node, op.ZFS), &rows); err != nil {
		return nil, err
	}
	i := slices.IndexFunc(rows, func(r DeviceRow) bool { return r.Name == p.Name })
	if i < 0 {
		return nil, nil //nolint:nilnil // no such pool is an answer
	}
	var detail DeviceRow
	if err := cl.ReadNode(ctx, node, disksPath(node, op.ZFS)+"/"+url.PathEscape(p.Name), &detail); err != nil {
		return nil, err
	}
	return poolSeen(p, rows[i].Size, detail.leaves())
}

// VolumeGroup finds a volume group; nil if there is none.
func (cl *Cluster) VolumeGroup(ctx context.Context, node, name string) (*DeviceRow, error) {
	var tree DeviceRow
	if err := cl.ReadNode(ctx, node, disksPath(node, op.LVM), &tree); err != nil {
		return nil, err
	}
	for _, vg := range tree.Children {
		if vg.Name == name {
			return &vg, nil
		}
	}
	return nil, nil //nolint:nilnil // no such group is an answer
}

// readVolumeGroup returns a pool with the size and devices of a volume group.
func (cl *Cluster) readVolumeGroup(ctx context.Context, node string, p op.Pool, name string) (*op.PoolSeen, error) {
	vg, err := cl.VolumeGroup(ctx, node, name)
	if err != nil || vg == nil {
		return nil, err
	}
	return poolSeen(p, vg.Size, vg.leaves())
}

// A thinRow is a thin pool as the host lists it.
type thinRow struct {
	LV   string      `json:"lv"`
	VG   string      `json:"vg"`
	Size *api.Number `json:"lv_size"`
	Used api.Number  `json:"used"` // bytes; 0 while the pool is inactive
}

func (cl *Cluster) thinPools(ctx context.Context, node string) (rows []thinRow, err error) {
	err = cl.ReadNode(ctx, node, disksPath(node, op.LVMThin), &rows)
	return rows, err
}

func (cl *Cluster) readThinPool(ctx context.Context, node string, p op.Pool) (*op.PoolSeen, error) {
	rows, err := cl.thinPools(ctx, node)
	if err != nil {
		return nil, err
	}
	for _, row := range rows {
		if row.LV != p.Name || row.VG != p.VolumeGroup {
			continue
		}
		group, err := cl.readVolumeGroup(ctx, node, p, p.VolumeGroup)
		if err != nil {
			return nil, err
		}
		if group == nil {
			return nil, fmt.Errorf("%s is listed and its volume group is not; try again", p)
		}
		return poolSeen(p, row.Size, group.Members)
	}
	return nil, nil //nolint:nilnil // no such thin pool is an answer
}

// UsedInThinPool returns how many bytes the volumes of a thin pool use, including those that no storage lists.
func (cl *Cluster) UsedInThinPool(ctx context.Context, node string, p op.Pool) (int64, error) {
	rows, err := cl.thinPools(ctx, node)
	for _, row := range rows {
		if row.LV == p.Name && row.VG == p.VolumeGroup {
			return int64(row.Used), nil
		}
	}
	return 0, err
}

// MountFolder is where the host mounts directories on disks of their own.
const MountFolder = "/mnt/pve/"

func (cl *Cluster) readDirectory(ctx context.Context, node string, p op.Pool) (*op.PoolSeen, error) {
	var rows []struct {
		Path   string `json:"path"`
		Device string `json:"device"`
	}
	if err := cl.ReadNode(ctx, node, disksPath(node, op.Directory), &rows); err != nil {
		return nil, err
	}
	for _, row := range rows {
		if row.Path != MountFolder+p.Name {
			continue
		}
		var members []string
		if row.Device != "" {
			members = []string{row.Device}
		}
		var none api.Number // the host doesn't report it
		return poolSeen(p, &none, members)
	}
	return nil, nil //nolint:nilnil // no such directory is an answer
}

// StrayVolumes counts the logical volumes of a group that are neither thin pools nor on a storage, such as the
// node's own file systems and swap.
func (cl *Cluster) StrayVolumes(ctx context.Context, node, name string, known int) (int, error) {
	vg, err := cl.VolumeGroup(ctx, node, name)
	if err != nil || vg == nil {
		return 0, err
	}
	if vg.Volumes == nil {
		return 0, fmt.Errorf("the host does not say how many volumes volume group %s has", name)
	}
	rows, err := cl.thinPools(ctx, node)
	if err != nil {
		return 0, err
	}
	for _, row := range rows {
		if row.VG == name {
			known++
		}
	}
	return max(0, int(*vg.Volumes)-known), nil
}
