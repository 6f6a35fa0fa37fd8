package inventory

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// stray returns the unreferenced disks that the host removes with a guest: all disks with its number, on
// all storages for such disks (qemu-server QemuServer.pm#destroy_vm, pve-container
// LXC.pm#destroy_lxc_container). Own are those that the guest refers to.
func (st *Storages) stray(ctx context.Context, node string, guest op.Guest, own []string) ([]string, error) {
	var found []string
	for _, s := range st.rows {
		if bool(s.Disabled) || !s.On(node) || !op.HoldsDisks(s.Content, guest.Type) {
			continue
		}
		// The host looks for them after it has removed the guest's own disks. If it can't list a storage
		// then, it stops: the disks are gone, but the guest isn't.
		switch why, err := st.unusable(ctx, node, s.Name); {
		case err != nil:
			return nil, err
		case why.Exists():
			return nil, fmt.Errorf(
				"the host would stop half-way, as it looks for unreferenced disks everywhere and %s: "+
					"bring the storage back, or leave destroy_unreferenced_disks out. "+
					"If the storage is gone for good, disable it: any disks on it then stay behind",
				why)
		}
		what := fmt.Sprintf("which disks of guest %d storage %s has", guest.VMID, s.Name)
		if err := st.host.WouldListDisks(ctx, s.Name, guest.VMID, what); err != nil {
			signer := st.host.Signer
			if signer == nil || signer.Claimed == nil || !signer.tolerates(err, what) {
				return nil, err
			}
			for volid := range signer.Claimed {
				if strings.HasPrefix(volid, s.Name+":") && !slices.Contains(own, volid) {
					found = append(found, volid)
				}
			}
			continue
		}
		rows, err := st.host.VolumesOf(ctx, node, s.Name, guest.VMID)
		if err != nil {
			return nil, err
		}
		for _, row := range rows {
			disk := row.Content == "images" || row.Content == "rootdir"
			if !disk || row.VMID == nil || int(*row.VMID) != guest.VMID {
				continue
			}
			known, err := st.isOneOf(ctx, node, row.VolID, own)
			if err != nil {
				return nil, err
			}
			if !known {
				found = append(found, row.VolID)
			}
		}
	}
	slices.Sort(found)
	return found, nil
}

// isOneOf reports whether a volume is among others, by any name of its storage.
func (st *Storages) isOneOf(ctx context.Context, node, volid string, others []string) (bool, error) {
	storage, name, _ := strings.Cut(volid, ":")
	for _, other := range others {
		if other == volid {
			return true, nil
		}
		if _, otherName, _ := strings.Cut(other, ":"); otherName != name {
			continue
		}
		names, err := st.Names(ctx, node, other)
		if err != nil || slices.Contains(names, storage) {
			return err == nil, err
		}
	}
	return false, nil
}
