package inventory

import (
	"context"
	"net/url"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// ListDisks returns a guest's volumes as its node lists them. It leaves out those that it can't list.
func (cl *Cluster) ListDisks(ctx context.Context, seen op.Observed) []op.ListedVolume {
	if len(seen.Volumes) == 0 {
		return nil
	}
	storages, err := ReadStorages(ctx, cl)
	if err != nil {
		return nil
	}
	guest := op.Guest{Type: seen.Type, VMID: seen.VMID}
	lists := make(map[diskListKey]*listing)
	for _, volid := range seen.Volumes {
		lists[diskListKeyOf(seen.Node, guest, volid)] = new(listing)
	}
	readLists(ctx, cl, lists)
	var volumes []op.ListedVolume
	for _, volid := range seen.Volumes {
		at := diskListKeyOf(seen.Node, guest, volid)
		if row := lists[at].volume(volid); row != nil {
			volumes = append(volumes, storages.listed(at, volid, row))
		}
	}
	return volumes
}

// listed describes a row of a list of disks.
func (st *Storages) listed(at diskListKey, volid string, row *Volume) op.ListedVolume {
	// A file's time changes with every write. A snapshot of a qcow2 image on LVM makes a new logical volume (pve-storage
	// LVMPlugin.pm#volume_snapshot).
	typ := st.byName(at.storage).Type
	isLVM := typ == "lvm" || typ == "lvmthin"
	return op.ListedVolume{
		VolumeSeen:  op.VolumeSeen{ID: volid, Size: sizeOf(row), CTime: ctimeOf(row), Content: row.Content, VMID: at.owner},
		StableCTime: isLVM && !SizeVaries(volid),
		Shared:      st.Everywhere(at.storage),
	}
}

func ctimeOf(v *Volume) int64 {
	if v.CTime == nil {
		return 0
	}
	return max(0, int64(*v.CTime))
}

// MigratedFrom returns when a migration last took a guest away from the target's node, in UNIX seconds by that node's clock. It
// returns 0 if the node's tasks show none.
func (cl *Cluster) MigratedFrom(ctx context.Context, target op.Target) (int64, error) {
	task := "qmigrate"
	if target.Guest.Type == op.LXC {
		task = "vzmigrate"
	}
	rows, err := cl.ListTasks(ctx, target.Node, url.Values{"typefilter": {task}, "vmid": {api.FormatVMID(target.Guest.VMID)}})
	var last int64
	for _, row := range rows {
		if row.End != nil && hasMovedGuest(row.Status) {
			last = max(last, int64(*row.End))
		}
	}
	return last, err
}

// hasMovedGuest reports whether a migration has moved its guest. Problems come from the clean-up afterwards (pve-guest-common
// AbstractMigrate.pm#migrate).
func hasMovedGuest(status string) bool {
	return status == "OK" || status == "migration problems" || strings.HasPrefix(status, "WARNINGS: ")
}

// ListDisksAhead adds the lists of a guest's disks to the context's look.
func (cl *Cluster) ListDisksAhead(ctx context.Context, seen op.Observed) {
	ctx, cancel := context.WithTimeout(cl.ReadOnce(ctx), 10*time.Second) // a storage that is off can hang
	defer cancel()
	storages, err := ReadStorages(ctx, cl)
	if err != nil {
		return
	}

	// The read that needs a list reports its error.
	_, _ = storages.Disks(ctx, seen.Node, op.Guest{Type: seen.Type, VMID: seen.VMID}, seen.Volumes, nil)
}
