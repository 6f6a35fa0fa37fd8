package inventory

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// A VolumeCheck is the result of looking for a guest's volumes.
type VolumeCheck struct {
	Present  []string
	Missing  []string
	Unclear  []string // neither is known, for the Reasons
	Unusable []string // those Unclear ones whose storage the host can't use, and from which it can't have removed them
	Reasons  []string
	Failed   error // the first unanswered request; retrying may help
}

// CheckVolumes looks for volumes of a guest as seen from a node. Volumes are unclear if their storage can't be read, or doesn't
// list their content type.
func (cl *Cluster) CheckVolumes(ctx context.Context, node string, vmid int, volids []string) VolumeCheck {
	p := cl.FindLeftovers(ctx, node, vmid, volids)
	unlisted := p.Missing
	p.Missing = nil
	for _, volid := range unlisted {
		storage, name, _ := strings.Cut(volid, ":")
		err := cl.listsType(ctx, storage, name)
		if err == nil {
			p.Missing = append(p.Missing, volid)
			continue
		}
		if p.Failed == nil && api.Unanswered(err) {
			p.Failed = err
		}
		p.Unclear = append(p.Unclear, volid)
		p.Reasons = append(p.Reasons, fmt.Sprintf("%s on node %s: %v", volid, node, err))
	}
	return p
}

// IsGoneOrUsed reports whether a disk that was left behind is proven to be gone, or to belong to the VMID's next guest.
func (cl *Cluster) IsGoneOrUsed(ctx context.Context, node string, vmid int, volid string) bool {
	if len(cl.CheckVolumes(ctx, node, vmid, []string{volid}).Missing) > 0 {
		return true
	}
	next, found, err := cl.FindGuest(ctx, vmid)
	if err != nil || !found {
		return false
	}
	config, err := cl.PeekConfig(ctx, next)
	if err != nil || !slices.Contains(config.Seen.Volumes, volid) {
		return false
	}
	storages, err := ReadStorages(ctx, cl)
	return err == nil && (next.Node == node || storages.Everywhere(storages.StorageOf(volid).Name))
}

// FindLeftovers is CheckVolumes for volumes that should be gone. It doesn't read content types, so Missing proves nothing.
func (cl *Cluster) FindLeftovers(ctx context.Context, node string, vmid int, volids []string) VolumeCheck {
	var p VolumeCheck
	byStorage := make(map[string][]string)
	var order []string
	for _, volid := range volids {
		storage, _, _ := strings.Cut(volid, ":")
		if byStorage[storage] == nil {
			order = append(order, storage)
		}
		byStorage[storage] = append(byStorage[storage], volid)
	}
	for _, storage := range order {
		cl.findOnStorage(ctx, node, vmid, storage, byStorage[storage], &p)
	}
	return p
}

func (cl *Cluster) findOnStorage(ctx context.Context, node string, vmid int, storage string, volids []string, p *VolumeCheck) {
	unclear := func(volids []string, why string) {
		p.Unclear = append(p.Unclear, volids...)
		p.Reasons = append(p.Reasons, fmt.Sprintf("%s on storage %s of node %s: %s", strings.Join(volids, ", "), storage, node, why))
	}

	rows, err := cl.VolumesOf(ctx, node, storage, vmid)
	if err != nil {
		if p.Failed == nil && api.Unanswered(err) {
			p.Failed = err
		}
		if e := api.AsStatus(err); e != nil && e.Status == http.StatusInternalServerError && e.FromAPI {
			p.Unusable = append(p.Unusable, volids...)
		}
		unclear(volids, "the storage could not be listed: "+err.Error())
		return
	}

	var absent []string
	for _, volid := range volids {
		if slices.ContainsFunc(rows, func(row Volume) bool { return row.VolID == volid }) {
			p.Present = append(p.Present, volid)
		} else {
			absent = append(absent, volid)
		}
	}
	if len(absent) == 0 {
		return
	}

	// The host silently leaves out volumes that the reader may not see.
	sees, err := cl.seesDisks(ctx, storage, vmid)
	switch {
	case err != nil:
		if p.Failed == nil && api.Unanswered(err) {
			p.Failed = err
		}
		unclear(absent, "not listed, and the reader's rights could not be read: "+err.Error())
	case !sees:
		unclear(absent, "not listed, but it may be hidden: "+cl.GrantAdvice(rightsToSeeDisks(storage, vmid)))
	default:
		p.Missing = append(p.Missing, absent...)
	}
}

// seesDisks reports whether the reader may see the disks of a guest on a storage (pve-storage
// Storage.pm#check_volume_access).
func (cl *Cluster) seesDisks(ctx context.Context, storage string, vmid int) (bool, error) {
	onStorage, err := cl.ListerRights(ctx, "/storage/"+storage)
	if err != nil || onStorage["Datastore.Allocate"] {
		return err == nil, err
	}
	if !onStorage["Datastore.Audit"] {
		return false, nil
	}
	onGuest, err := cl.ListerRights(ctx, "/vms/"+api.FormatVMID(vmid))
	return onGuest["VM.Config.Disk"], err
}

// WouldListDisks returns an error unless a storage lists the disks of a guest, and the reader may see them. The error says
// what is unknown without them.
func (cl *Cluster) WouldListDisks(ctx context.Context, storage string, vmid int, what string) error {
	sees, err := cl.seesDisks(ctx, storage, vmid)
	switch {
	case err != nil:
		return err
	case !sees:
		return lacksPrivilege("can't check %s: %s", what, cl.GrantAdvice(rightsToSeeDisks(storage, vmid)))
	}
	if err := cl.listsDisksOf(ctx, storage, vmid); err != nil {
		return fmt.Errorf("can't check %s: %w", what, err)
	}
	return nil
}

// A VolumeOnNode is a volume that a node lists.
type VolumeOnNode struct{ VolID, Node string }

func (v VolumeOnNode) String() string { return v.VolID + " on node " + v.Node }

// StillOn returns the guest's volumes that other nodes have after one node should have removed them, such
// as "local:105/vm-105-disk-0.raw on node pve2", and the offline nodes that may have some. It ignores
// replicas as long as there is a job, whose next run removes those that the guest lacks.
func (st *Storages) StillOn(
	ctx context.Context, node string, guest op.Guest, volids []string,
) (found []VolumeOnNode, off []string, err error) {
	l := &diskSearch{Storages: st, node: node, guest: guest, lists: make(map[diskListKey]*listing)}
	if err := l.listOnOtherNodes(ctx, volids); err != nil {
		return nil, nil, err
	}
	for _, volid := range volids {
		at := l.keyOf(volid)
		for p, list := range l.lists {
			if p.hasSameDisks(at) && list.volume(volid) != nil && !l.isReplica(p, true) {
				found = append(found, VolumeOnNode{volid, p.node})
			}
		}
	}
	slices.SortFunc(found, func(a, b VolumeOnNode) int { return cmp.Compare(a.String(), b.String()) })
	slices.Sort(l.off)
	return found, slices.Compact(l.off), nil
}
