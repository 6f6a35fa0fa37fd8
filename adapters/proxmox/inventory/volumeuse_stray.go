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
		if err := st.requireSearchable(ctx, node, s.Name); err != nil {
			return nil, err
		}

		disks, err := st.strayOn(ctx, nodeStorage{node, s.Name}, guest.VMID, own)
		if err != nil {
			return nil, err
		}
		found = append(found, disks...)
	}

	slices.Sort(found)
	return found, nil
}

// requireSearchable returns an error if the host can't search a storage for unreferenced disks. The host
// searches after it has removed the guest's own disks. If it can't list a storage then, it stops: the disks
// are gone, but the guest isn't.
func (st *Storages) requireSearchable(ctx context.Context, node, storage string) error {
	why, err := st.unusable(ctx, node, storage)
	if err != nil {
		return err
	}
	if why.Exists() {
		return fmt.Errorf(
			"the host would stop half-way, as it looks for unreferenced disks everywhere and %s: "+
				"bring the storage back, or leave destroy_unreferenced_disks out. "+
				"If the storage is gone for good, disable it: any disks on it then stay behind",
			why)
	}
	return nil
}

// strayOn returns a guest's unreferenced disks on one storage. A signer who may not list the storage gets
// those that the request names.
func (st *Storages) strayOn(ctx context.Context, at nodeStorage, vmid int, own []string) ([]string, error) {
	what := fmt.Sprintf("which disks of guest %d storage %s has", vmid, at.storage)
	if err := st.host.WouldListDisks(ctx, at.storage, vmid, what); err != nil {
		signer := st.host.Signer
		if signer == nil || signer.Claimed == nil || !signer.tolerates(err, what) {
			return nil, err
		}
		return signer.claimedStray(at.storage, own), nil
	}
	return st.listStray(ctx, at, vmid, own)
}

// claimedStray returns the request's volumes on a storage, except for those in own.
func (s *Signer) claimedStray(storage string, own []string) []string {
	var found []string
	for volid := range s.Claimed {
		if strings.HasPrefix(volid, storage+":") && !slices.Contains(own, volid) {
			found = append(found, volid)
		}
	}
	return found
}

// listStray returns the disks that a storage lists for a guest, except for those in own.
func (st *Storages) listStray(ctx context.Context, at nodeStorage, vmid int, own []string) ([]string, error) {
	rows, err := st.host.VolumesOf(ctx, at.node, at.storage, vmid)
	if err != nil {
		return nil, err
	}

	var found []string
	for _, row := range rows {
		isDisk := row.Content == "images" || row.Content == "rootdir"
		if !isDisk || row.VMID == nil || int(*row.VMID) != vmid {
			continue
		}

		referenced, err := st.isOneOf(ctx, at.node, row.VolID, own)
		if err != nil {
			return nil, err
		}
		if !referenced {
			found = append(found, row.VolID)
		}
	}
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
