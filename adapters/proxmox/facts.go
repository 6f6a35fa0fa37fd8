package proxmox

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/op"
)

// Facts implements host.Host.
func (h *Host) Facts(ctx context.Context, target op.Target) (op.Facts, error) {
	ctx = h.ReadOnce(ctx)
	if target.Guest == nil {
		f, err := h.nonGuestFacts(ctx, target)
		if err != nil {
			return op.Facts{}, fmt.Errorf("read %s: %w", target, err)
		}
		return f, nil
	}

	g, err := inventory.GuestOf(target)
	if err != nil {
		return op.Facts{}, err
	}
	at, err := h.Locate(ctx, target.Node, g)
	if err != nil {
		return op.Facts{}, fmt.Errorf("read %s: %w", target, err)
	}
	if !at.Found {
		return op.Facts{}, nil
	}

	c := at.Config
	f := op.Facts{Found: true, Node: c.Seen.Node, Name: c.Seen.Name, Tags: c.Tags}
	err = inventory.Together(
		func() (err error) { f.Pool, err = h.PoolOf(ctx, g); return err },
		func() error { return h.storageFacts(ctx, g, c, &f) },
	)
	if err != nil {
		return op.Facts{}, fmt.Errorf("read %s: %w", target, err)
	}
	return f, nil
}

// storageFacts adds the storages, under all their names, of all volumes that would go with a guest, including those
// that it loses at its next restart and those with the memory of snapshots. A missing privilege is a fact and no
// error, as only rules by storage need this.
func (h *Host) storageFacts(ctx context.Context, g op.Guest, c inventory.GuestConfig, f *op.Facts) error {
	f.Storages = c.Storages
	all, unknownOwners, err := h.OwnVolumes(ctx, g, c)
	if err == nil && len(all) > 0 {
		f.Storages, err = h.storageNames(ctx, c.Seen.Node, all)
	}
	for _, volid := range slices.Sorted(maps.Keys(unknownOwners)) {
		if err == nil && inventory.IsPrivilegeError(unknownOwners[volid]) {
			err = unknownOwners[volid]
		}
	}
	if inventory.IsPrivilegeError(err) {
		f.StoragesUnclear, err = api.ClipTo(err.Error(), api.MaxReason), nil
	}
	return err
}

// storageNames returns the volumes' storages under all their names.
func (h *Host) storageNames(ctx context.Context, node string, volids []string) ([]string, error) {
	m, err := inventory.ReadStorages(ctx, h.Cluster)
	if err != nil {
		return nil, err
	}
	var all []string
	for _, volid := range volids {
		names, err := m.Names(ctx, node, volid)
		if err != nil {
			return nil, err
		}
		all = append(all, names...)
	}
	slices.Sort(all)
	return slices.Compact(all), nil
}

// nonGuestFacts returns the node of a target that isn't a guest, and the storage names that can grant it. They come
// from the target's name and the cluster's configuration, which a guest's administrator can't change.
func (h *Host) nonGuestFacts(ctx context.Context, t op.Target) (op.Facts, error) {
	state, err := h.State(ctx, h.ActiveFront(ctx))
	if err != nil {
		return op.Facts{}, err
	}
	if _, listed := state.Online[t.Node]; !listed {
		return op.Facts{}, nil
	}

	f := op.Facts{Found: true, Node: t.Node}
	switch {
	case t.Volume != "":
		m, err := inventory.ReadStorages(ctx, h.Cluster)
		if err != nil {
			return op.Facts{}, err
		}
		if f.Storages, err = m.Names(ctx, t.Node, t.Volume); err != nil {
			return op.Facts{}, err
		}
	case t.Pool != nil:
		if f.Storages, err = h.StoragesOn(ctx, t.Node, *t.Pool); err != nil {
			return op.Facts{}, err
		}
		if !slices.Contains(f.Storages, t.Pool.Name) {
			f.Storages = append(f.Storages, t.Pool.Name)
		}
	case t.Disk != "":
		f.Storages = []string{t.Disk[strings.LastIndexByte(t.Disk, '/')+1:]}
	default:
		if f.Guests, err = h.guestsOn(ctx, t.Node); err != nil {
			return op.Facts{}, err
		}
	}
	return f, nil
}
