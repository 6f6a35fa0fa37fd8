package proxmox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
)

// A section is one of a guest's configurations: the present one, the one after pending changes, or that of a
// snapshot.
type section struct {
	digest      string
	protected   bool
	mountPaths  map[string]string   // volume -> where a container has it
	volumes     []string            // the guest's own, sorted
	others      []string            // other volumes that it refers to
	memory      string              // of a snapshot: the volume with the guest's memory
	where       map[string][]string // volume -> keys
	sizes       map[string]int64    // as far as the configuration states them
	discs       map[string]bool     // volumes in CD drives
	unsaved     map[string]bool     // volumes that the guest's backups leave out
	owners      map[string]int      // if the names don't show them
	ownerErrors map[string]error    // why a volume that counts as the guest's own may not be
}

func (x *planner) section(ctx context.Context, query string) (section, error) {
	if x.list == nil {
		x.list = x.host.ListOnce()
	}
	c, err := x.host.ReadConfigOf(ctx, x.seen.Node, *x.in.Target.Guest, query, x.list)
	return sectionOf(c), err
}

func sectionOf(c inventory.GuestConfig) section {
	s := section{
		digest: c.Seen.Digest, volumes: c.Seen.Volumes, where: make(map[string][]string), sizes: c.Sizes(),
		discs: make(map[string]bool), mountPaths: make(map[string]string), protected: c.Seen.Protection,
		unsaved: make(map[string]bool), owners: c.Owners, ownerErrors: c.OwnerErrors,
	}

	for _, key := range slices.Sorted(maps.Keys(c.Drives)) {
		volid := c.Drives[key]
		s.where[volid] = append(s.where[volid], key)
		if key == "vmstate" {
			s.memory = volid
		}
		if !slices.Contains(s.volumes, volid) {
			s.others = append(s.others, volid)
		}

		s.mountPaths[volid] = api.ClipTo(c.DriveOption(key, "mp"), 64)
		if c.DriveOption(key, "media") == "cdrom" {
			s.discs[volid] = true
		}

		// qemu-server QemuConfig.pm, pve-container LXC/Config.pm: #get_backup_volumes
		saved := c.DriveOption(key, "backup")
		lacksOptIn := strings.HasPrefix(key, "mp") && saved != "1" // mount points are left out by default
		if saved == "0" || strings.HasPrefix(key, "unused") || lacksOptIn {
			s.unsaved[volid] = true
		}
	}
	return s
}

// ownDrives returns the guest's own volumes by their keys, except for those in CD drives.
func (s section) ownDrives() map[string]string {
	drives := make(map[string]string)
	for _, volid := range s.volumes {
		if s.discs[volid] {
			continue // the host recreates the cloud-init disk
		}
		for _, key := range s.where[volid] {
			drives[key] = volid
		}
	}
	return drives
}

var errChanged = errors.New("the guest's configuration was changed while it was being read; try again")

// loseGuest takes away a guest's configuration, volumes and snapshots. A destroy removes the guest's own volumes
// in its configuration, before and after pending changes, and the memory of snapshots (qemu-server
// QemuServer.pm#destroy_vm, pve-container LXC.pm#destroy_lxc_container).
func (x *planner) loseGuest(ctx context.Context) {
	with := "with notes, tags and firewall rules"
	if x.in.About().Takes == class.TakesGuestByRestore {
		with = "with notes and tags; firewall rules stay, and apply to what is restored, unless the backup has its own"
	}
	x.addLoss(op.PlanItem{Kind: op.PlanConfig, Name: x.guestName(), Note: with})

	next, err := x.section(ctx, "")
	if err != nil {
		x.unreadLoss("the guest's volumes", err)
		return
	}

	owned := ownedVolumes{where: map[string]string{}, sizes: map[string]int64{}}
	x.drives = next.ownDrives()
	x.sizes = owned.sizes
	x.mountPaths = next.mountPaths

	x.addOwned(owned, next, next.volumes, "")
	if next.digest != x.seen.Digest || !x.host.HasOneSection(x.seen) {
		x.addOtherSections(ctx, owned, next)
	}
	for _, volid := range x.seen.Stray {
		owned.where[volid] = "has the guest's number, and no configuration names it: it may be an earlier guest's"
	}

	x.loseVolumes(ctx, owned.where, owned.sizes)
	x.noteOthers(next, owned.where)
}

// ownedVolumes collects a guest's own volumes from all its sections.
type ownedVolumes struct {
	where map[string]string // volume -> where the guest has it
	sizes map[string]int64  // as far as the sections state them
}

// addOwned adds volumes of a section to owned. The label names the section. A volume that is in several sections
// keeps its first place, and gets its last size.
func (x *planner) addOwned(owned ownedVolumes, s section, volids []string, label string) {
	for _, volid := range volids {
		if err := s.ownerErrors[volid]; err != nil && x.seen.Stays.Of(volid) == "" {
			x.unreadLoss("whose "+volid+" is", err)
		}

		where := strings.TrimSpace(label + " " + strings.Join(s.where[volid], ", "))
		if s.unsaved[volid] {
			where += "; backups leave it out"
		}
		if owned.where[volid] == "" {
			owned.where[volid] = where
		}

		if size, ok := s.sizes[volid]; ok {
			owned.sizes[volid] = size
		}
	}
}

// addOtherSections takes away the guest's snapshots. It adds their memory to owned, and also the volumes that the
// guest has before its pending changes. Next is the section after those changes.
func (x *planner) addOtherSections(ctx context.Context, owned ownedVolumes, next section) {
	x.addSnapshots(ctx, func(name string, s section) {
		if s.memory != "" && slices.Contains(s.volumes, s.memory) {
			x.addOwned(owned, s, []string{s.memory}, "memory of snapshot "+api.Clip(name))
		}
	})

	// Read last: if its digest is the expected one, nothing changed meanwhile.
	now, err := x.section(api.ReadAgain(ctx), "?current=1")
	switch {
	case err != nil:
		x.unreadLoss("the guest's volumes", err)
	case now.digest != x.seen.Digest || next.digest != x.seen.Digest:
		x.unreadLoss("the guest's volumes", errChanged)
	}
	x.addOwned(owned, now, now.volumes, "until a restart:")
}

// addSnapshots takes away the guest's snapshots, and shows the configuration of each.
func (x *planner) addSnapshots(ctx context.Context, show func(name string, s section)) {
	rows, _, err := x.host.Snapshots(ctx, x.seen.Node, *x.in.Target.Guest)
	if err != nil {
		x.unreadLoss("the guest's snapshots", err)
		return
	}
	for _, row := range rows {
		x.addLoss(snapshotItem(row))
		s, err := x.section(ctx, "?snapshot="+url.QueryEscape(row.Name))
		if err != nil {
			x.unreadLoss("volumes of snapshot "+api.Clip(row.Name), err)
			continue
		}
		show(row.Name, s)
	}
}

func snapshotItem(row inventory.Snapshot) op.PlanItem {
	i := op.PlanItem{Kind: op.PlanSnapshot, Name: row.Name}
	if row.Time != nil {
		i.Time = int64(*row.Time)
	}
	if row.State != "" {
		i.Note = "incomplete (" + api.Clip(row.State) + ")"
	}
	return i
}

// loseVolumes takes away volumes. Their sizes come from the configuration, which needs no further privileges, or else
// from the storage. A missing volume has no size, so it changes the plan's digest.
func (x *planner) loseVolumes(ctx context.Context, owned map[string]string, sizes map[string]int64) {
	for _, volid := range slices.Sorted(maps.Keys(owned)) {
		item := op.PlanItem{Kind: op.PlanVolume, Name: volid, Note: owned[volid]}
		if why := op.Because(x.seen.Stays.Of(volid)); why.Exists() {
			item.Note += "; left behind: " + why.String()
			x.addRemaining(item)
			continue
		}
		x.disks = append(x.disks, volid)
		if x.in.About().Takes == class.TakesGuestByRestore && x.seen.Type == op.QEMU {
			item.Note += "; stays, unattached, if the backup has no such drive"
		}
		n, ok := sizes[volid]
		if x.seen.IsMissing(volid) {
			item.Note += "; missing"
		} else if ok {
			item.Size = &n
		} else {
			x.sizeOnStorage(ctx, &item)
		}
		x.addLoss(item)
	}
}

func (x *planner) sizeOnStorage(ctx context.Context, item *op.PlanItem) {
	v, _, err := x.host.ReadVolume(ctx, x.seen.Node, item.Name)
	switch {
	case err != nil:
		x.unreadLoss("size of "+item.Name, err)
	case v == nil:
		item.Note += "; its storage does not list it"
	default:
		item.Size = &v.Size
	}
}

// noteOthers collects the volumes that the guest refers to but doesn't own.
func (x *planner) noteOthers(s section, owned map[string]string) {
	x.others = make(map[string]string)
	for _, volid := range s.others {
		if owned[volid] != "" {
			continue
		}
		_, name, _ := strings.Cut(volid, ":")
		note := strings.Join(s.where[volid], ", ") + " of the guest, without an owner"
		if owner := cmp.Or(op.ParseVolumeName(name).DiskOwner, s.owners[volid]); owner != 0 {
			note = fmt.Sprintf("%s of the guest, and counts as guest %d's", strings.Join(s.where[volid], ", "), owner)
		}
		x.others[volid] = note
	}
}

// loseChanges takes away all changes since a snapshot: to the configuration, and to the volumes in the snapshot. The
// host also rolls back volumes of other owners, but nothing in CD drives (qemu-server
// QemuConfig.pm#__snapshot_rollback_vol_rollback).
func (x *planner) loseChanges(ctx context.Context) {
	s := x.seen.Snapshot
	if s == nil {
		return // a missing snapshot is an obstacle
	}

	since := "everything since snapshot " + s.Name
	x.addLoss(op.PlanItem{Kind: op.PlanConfig, Name: x.guestName(), Time: s.Time, Note: since})
	then, err := x.section(ctx, "?snapshot="+url.QueryEscape(s.Name))
	if err != nil {
		x.unreadLoss("volumes of snapshot "+s.Name, err)
		return
	}

	now, err := x.section(api.ReadAgain(ctx), "")
	switch {
	case err != nil:
		x.unreadLoss("the guest's volumes", err)
		return
	case now.digest != x.seen.Digest:
		x.unreadLoss("the guest's volumes", errChanged)
	}

	x.plan.RemovesProtection = now.protected && !then.protected
	x.others = make(map[string]string)
	foreign := slices.DeleteFunc(slices.Clone(then.others), func(volid string) bool {
		return then.discs[volid] || strings.HasPrefix(volid, "/dev/")
	})

	for _, volid := range slices.Concat(then.volumes, foreign) {
		if volid == then.memory {
			continue
		}
		x.disks = append(x.disks, volid)
		item := op.PlanItem{Kind: op.PlanContent, Name: volid, Time: s.Time, Note: since}
		if slices.Contains(foreign, volid) {
			item.Note += "; not the guest's own, but in its snapshot"
		}

		if n, ok := now.sizes[volid]; ok {
			item.Size = &n
		} else if n, ok := then.sizes[volid]; ok {
			item.Size = &n
		} else {
			x.sizeOnStorage(ctx, &item)
		}
		x.addLoss(item)
	}

	for _, volid := range now.volumes {
		if !slices.Contains(then.volumes, volid) {
			x.others[volid] = "not in the snapshot: it stays, unattached"
		}
	}
}

// noteZFSRollback says what limits the rollback of volumes on ZFS. A newer snapshot of the guest is an obstacle, but the API
// doesn't show those of other programs.
func (x *planner) noteZFSRollback(ctx context.Context) {
	if x.in.About().Takes != class.TakesSince {
		return
	}
	rows, err := x.storages(ctx)
	if err != nil {
		return // the search for backups reports it
	}
	for i := range x.plan.TakesAway {
		item := &x.plan.TakesAway[i]
		onZFS := func(s inventory.Storage) bool { return s.IsZFS() && strings.HasPrefix(item.Name, s.Name+":") }
		if item.Kind == op.PlanContent && slices.ContainsFunc(rows, onZFS) {
			addNote(item, "ZFS only rolls back to the newest snapshot, even if another program made that")
		}
	}
}

// loseSnapshot takes away one snapshot with its memory.
func (x *planner) loseSnapshot(ctx context.Context) {
	s := x.seen.Snapshot
	if s == nil {
		return // which is an obstacle
	}
	x.addLoss(op.PlanItem{Kind: op.PlanSnapshot, Name: s.Name, Time: s.Time})
	then, err := x.section(ctx, "?snapshot="+url.QueryEscape(s.Name))
	if err != nil {
		x.unreadLoss("volumes of snapshot "+s.Name, err)
		return
	}
	if then.memory != "" && slices.Contains(then.volumes, then.memory) {
		x.loseVolumes(ctx, map[string]string{then.memory: "memory of the snapshot"}, then.sizes)
	}
}

// otherSnapshots adds the snapshots that the op leaves in place.
func (x *planner) otherSnapshots(ctx context.Context) {
	rows, _, err := x.host.Snapshots(ctx, x.seen.Node, *x.in.Target.Guest)
	if err != nil {
		x.unread("the guest's snapshots", err)
		return
	}
	for _, row := range rows {
		if x.in.About().Takes != class.TakesSnapshot || row.Name != x.in.Params.Snapshot {
			x.addRemaining(snapshotItem(row))
		}
	}
}
