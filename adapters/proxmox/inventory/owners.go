package inventory

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// A destroy removes the guest's own volumes. Most names of volumes show the owner. If a third-party storage
// plugin named them, only the storage's list does.

type ownership int

const (
	others ownership = iota // another guest's, or ownerless
	own
	unclear // the storage must be listed
)

// ownerless matches the names of volumes that never belong to a guest, such as ISO images, templates and iSCSI
// LUNs.
var ownerless = regexp.MustCompile(`^(?:(?:iso|vztmpl|snippets|backup|import)/|\d+\.\d+\.\d+\.|lun\d+$)`)

func ownerByName(name string, vmid int) ownership {
	owner := op.ParseVolumeName(name).DiskOwner
	switch {
	case ownerless.MatchString(name):
		return others
	case owner == 0:
		return unclear
	case owner == vmid:
		return own
	}
	return others
}

// A VolumeLister lists the volumes of one guest on a node's storage, or all volumes if the VMID is 0.
type VolumeLister func(ctx context.Context, node, storage string, vmid int) ([]Volume, error)

// ListOnce returns a lister that caches its answers.
func (cl *Cluster) ListOnce() VolumeLister {
	type at struct {
		node, storage string
		vmid          int
	}
	type listing struct {
		rows []Volume
		err  error
	}
	lists := make(map[at]listing)
	return func(ctx context.Context, node, storage string, vmid int) ([]Volume, error) {
		l, known := lists[at{node, storage, vmid}]
		switch {
		case known:
		case vmid == 0:
			l.rows, l.err = cl.ListVolumes(ctx, node, storage)
		default:
			l.rows, l.err = cl.VolumesOf(ctx, node, storage, vmid)
		}
		lists[at{node, storage, vmid}] = l
		return l.rows, l.err
	}
}

// OwnVolumes returns all volumes that the host removes with a guest: those of its configuration, before and
// after pending changes, and the memory of snapshots. OwnerErrors say why a volume may not be the guest's.
func (cl *Cluster) OwnVolumes(ctx context.Context, g op.Guest, c GuestConfig) (all []string, ownerErrors map[string]error, err error) {
	ctx = cl.ReadOnce(ctx)
	if err := cl.readSections(ctx, g, c.Seen); err != nil {
		return nil, nil, err
	}
	if cl.HasOneSection(c.Seen) {
		return slices.Compact(slices.Sorted(slices.Values(c.Seen.Volumes))), maps.Clone(c.OwnerErrors), nil
	}

	list := cl.ListOnce()
	now, err := cl.ReadConfigOf(ctx, c.Seen.Node, g, "?current=1", list)
	if err != nil {
		return nil, nil, err
	}
	all, ownerErrors = slices.Concat(c.Seen.Volumes, now.Seen.Volumes), make(map[string]error)
	maps.Copy(ownerErrors, c.OwnerErrors)
	maps.Copy(ownerErrors, now.OwnerErrors)

	rows, _, err := cl.Snapshots(ctx, c.Seen.Node, g)
	if err != nil {
		return nil, nil, err
	}
	for _, row := range rows {
		if !row.Memory {
			continue
		}
		then, err := cl.ReadConfigOf(ctx, c.Seen.Node, g, "?snapshot="+url.QueryEscape(row.Name), list)
		if err != nil {
			return nil, nil, err
		}
		if memory := then.Drives["vmstate"]; slices.Contains(then.Seen.Volumes, memory) {
			all = append(all, memory)
			if err := then.OwnerErrors[memory]; err != nil {
				ownerErrors[memory] = err
			}
		}
	}

	slices.Sort(all)
	return slices.Compact(all), ownerErrors, nil
}

// findOwners lists storages to find the owners that names don't show. Volumes of unknown owners count as the
// guest's: rules must grant them, and people see that they may be lost.
func (cl *Cluster) findOwners(ctx context.Context, node string, g op.Guest, c *GuestConfig, list VolumeLister) {
	if len(c.unclear) == 0 {
		return
	}
	c.OwnerErrors, c.Owners = make(map[string]error), make(map[string]int)
	for _, volid := range c.unclear {
		owner, err := cl.askOwner(ctx, node, g.VMID, volid, list)
		if err != nil {
			c.OwnerErrors[volid] = err
		}
		if owner == g.VMID || err != nil {
			c.Seen.Volumes = append(c.Seen.Volumes, volid)
		} else {
			c.Owners[volid] = owner
		}
	}
	c.unclear = nil
	c.sortVolumes()
}

// askOwner returns the owner of a volume as its storage lists it; 0 if there is none. A missing volume counts as
// the guest's, because an earlier destroy of the guest may have removed it.
func (cl *Cluster) askOwner(ctx context.Context, node string, vmid int, volid string, list VolumeLister) (int, error) {
	storage, _, _ := strings.Cut(volid, ":")
	named := func(r Volume) bool { return r.VolID == volid }
	rows, err := list(ctx, node, storage, vmid)
	if err == nil && !slices.ContainsFunc(rows, named) {
		rows, err = list(ctx, node, storage, 0) // another guest's, or missing
	}
	if err != nil {
		return 0, fmt.Errorf("can't check whether %s is the guest's own: %w", volid, err)
	}
	if i := slices.IndexFunc(rows, named); i >= 0 {
		if rows[i].VMID == nil {
			return 0, nil
		}
		return int(*rows[i].VMID), nil
	}
	return vmid, cl.WouldListDisks(ctx, storage, vmid, "whether "+volid+" is the guest's own")
}
