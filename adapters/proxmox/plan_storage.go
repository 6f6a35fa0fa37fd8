package proxmox

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

func (x *planner) loseVolume() {
	v := x.seen.Volume
	item := op.PlanItem{Kind: op.PlanVolume, Name: v.ID, Size: &v.Size, Note: v.Content, Users: slices.Clone(v.Users)}
	if v.Content == "backup" {
		item.Kind = op.PlanBackup
		item.Time = v.CTime
		item.Note = "with its notes and log"
	}
	x.addLoss(item)
}

// losePool takes away a disk with its content, or a pool with everything on its storages. Disks of guests are an
// obstacle, but backups and other files aren't.
func (x *planner) losePool(ctx context.Context) {
	if d := x.seen.Disk; d != nil {
		x.addLoss(op.PlanItem{Kind: op.PlanDevice, Name: d.Path, Size: &d.Size, Note: "wiped whole"})
		for _, held := range d.Holds {
			x.addLoss(op.PlanItem{Kind: op.PlanContent, Name: held})
		}
		return
	}

	p := x.seen.Pool
	pool := op.PlanItem{
		Kind: op.PlanPool, Name: p.Pool.String(), Note: "on " + strings.Join(p.Members, ", "),
		Users: slices.Clone(p.Users),
	}
	if p.Size > 0 { // unknown for directories
		pool.Size = &p.Size
	}
	x.addLoss(pool)

	for _, storage := range p.Storages {
		x.contentOf(ctx, storage)
	}
	if isSet(x.in.Params.CleanupConfig) {
		x.definitions(ctx, p.Storages)
	}
	if isSet(x.in.Params.CleanupDisks) {
		for _, member := range p.Members {
			x.addLoss(op.PlanItem{Kind: op.PlanDevice, Name: member, Note: "wiped whole, as far as the pool has been on it"})
		}
	}

	if p.Kind == op.ZFS || p.Kind == op.Directory {
		x.addGap("what lies on "+p.Pool.String()+" and is on no storage",
			"the host's API does not list it: look on the node ("+listCommand(p.Pool)+")", false)
	}
	if p.Kind == op.ZFS || p.Kind == op.LVMThin { // a volume group with a file system is an obstacle
		x.unplacedStorages(ctx, p)
	}
	if p.Kind == op.LVMThin {
		x.unplacedVolumes(ctx, p)
	}
}

// unplacedVolumes says if the group of a thin pool has logical volumes that may be in the pool. Those that hold data are an
// obstacle, but an inactive pool doesn't report its data.
func (x *planner) unplacedVolumes(ctx context.Context, p *op.PoolSeen) {
	what := "which other logical volumes of " + p.VolumeGroup + " are in " + p.Pool.String()
	listed := 0
	for _, item := range x.plan.TakesAway {
		if item.Kind == op.PlanVolume {
			listed++
		}
	}
	switch stray, err := x.host.StrayVolumes(ctx, x.seen.Node, p.VolumeGroup, listed); {
	case err != nil:
		x.unread(what, err)
	case stray > 0:
		x.addGap(what, fmt.Sprintf("the host's API only counts them (%d), and those in the pool are lost with it: "+
			"look on the node (lvs -S pool_lv=%s %s)", stray, p.Name, p.VolumeGroup), false)
	}
}

// unplacedStorages names the node's directory storages that may be mounted from the pool. They aren't known to be taken
// away, so the digest doesn't cover them.
func (x *planner) unplacedStorages(ctx context.Context, p *op.PoolSeen) {
	rows, err := x.storages(ctx)
	if err != nil {
		x.unread("the node's directory storages", err)
		return
	}
	for _, s := range rows {
		if s.Type == "dir" && s.On(x.seen.Node) && !slices.Contains(p.Storages, s.Name) {
			x.addGap("whether storage "+s.Name+" lies on "+p.Pool.String(),
				"the host's API doesn't show mount points: look on the node (findmnt -T "+s.Path+")", false)
		}
	}
}

func listCommand(p op.Pool) string {
	if p.Kind == op.ZFS {
		return "zfs list -r " + p.Name
	}
	return "ls " + inventory.MountFolder + p.Name
}

func (x *planner) contentOf(ctx context.Context, storage string) {
	what := "what is on storage " + storage
	held, err := x.host.ListerRights(ctx, "/storage/"+storage)
	switch {
	case err != nil:
		x.unreadLoss(what, err)
		return
	case !held["Datastore.Allocate"]:
		// The host silently leaves out what the reader may not see.
		x.addGap(what, "not all of it is listed: "+x.host.GrantAdvice(fmt.Sprintf("Datastore.Allocate on /storage/%s", storage)), true)
	}

	rows, err := x.host.ListVolumes(ctx, x.seen.Node, storage)
	if err != nil {
		x.unreadLoss(what, err)
		return
	}

	for _, row := range rows {
		i := contentItem(row)
		if i.Size == nil {
			x.unreadLoss("size of "+api.Clip(row.VolID),
				fmt.Errorf("storage %s of node %s doesn't report it", storage, x.seen.Node))
		}
		x.addLoss(i)
	}
}

func contentItem(row inventory.Volume) op.PlanItem {
	i := op.PlanItem{Kind: op.PlanVolume, Name: row.VolID, Note: row.Content}
	if n, known := row.Bytes(); known {
		i.Size = &n
	}
	if row.Content == "backup" {
		i.Kind, i.Note = op.PlanBackup, ""
		i.Verification = row.Verification.State
		if row.CTime != nil {
			i.Time = int64(*row.CTime)
		}
		if row.Protected {
			i.Note = "protected"
		}
		if i.Damaged() {
			addNote(&i, op.NoteDamaged)
		}
	}
	return i
}

// definitions takes away the definitions of storages. If other nodes use a storage, the host only removes this node
// from it (pve-storage API2/Disks/*.pm#delete, PVE/API2/Storage/Config.pm#cleanup_storages_for_node).
func (x *planner) definitions(ctx context.Context, storages []string) {
	rows, err := x.storages(ctx)
	if err != nil {
		x.unreadLoss("the storages on it", err)
		return
	}
	for _, s := range rows {
		if !slices.Contains(storages, s.Name) {
			continue
		}
		i := op.PlanItem{Kind: op.PlanStorage, Name: s.Name}
		if s.Nodes != x.seen.Node {
			i.Name, i.Note = s.Name+" on node "+x.seen.Node, "is taken off this node, and stays defined if another has it"
		}
		x.addLoss(i)
	}
}

func (x *planner) storages(ctx context.Context) ([]inventory.Storage, error) {
	if x.rows != nil {
		return x.rows, nil
	}
	rows, err := x.host.Storages(ctx)
	x.rows = rows
	return rows, err
}

// backups finds the backups of a guest, except for the taken one, on all storages and nodes.
func (x *planner) backups(ctx context.Context, vmid int, taken string) {
	what := fmt.Sprintf("backups of guest %d", vmid)
	rows, err := x.storages(ctx)
	if err != nil {
		x.addBackupGap(what, err.Error())
		return
	}
	found, unseen, err := x.host.BackupsForPlan(ctx, x.seen.Node, vmid, rows, x.in.Params.Archive)
	if err != nil {
		x.addBackupGap(what, err.Error())
		return
	}
	for _, u := range unseen {
		x.addBackupGap(what+" "+u.Where, u.Why)
	}
	for _, b := range found {
		if b.VolID == taken && b.Node == x.seen.Node {
			x.plan.TakesAway[0].Verification = b.Verification.State
			continue
		}
		same, err := x.isOtherNameOf(ctx, taken, b)
		if err != nil {
			x.addBackupGap(what+": whether "+b.VolID+" is a copy, or the same one", err.Error())
		}
		if same || err != nil {
			continue
		}

		i := contentItem(b.Volume)
		if !b.Shared {
			addNote(&i, "on node "+b.Node)
		}
		if x.isList {
			i.HostNotes = text.Clip(b.Notes, maxHostNotes)
		}
		listed := &backup{PlanItem: i, node: b.Node}
		if b.NameOnly != "" {
			storage, _, _ := strings.Cut(b.VolID, ":")
			x.addBackupGap(what+" on storage "+storage,
				"only names and times are shown, not sizes, verification or content: "+b.NameOnly)
			listed.read, listed.err = true, errHidden
		}
		x.found = append(x.found, listed)
	}
}

// isOtherNameOf reports whether a listed backup is the taken one, under a second name of its storage.
func (x *planner) isOtherNameOf(ctx context.Context, taken string, b inventory.ListedBackup) (bool, error) {
	storage, name, _ := strings.Cut(b.VolID, ":")
	if !strings.HasSuffix(taken, ":"+name) {
		return false, nil
	}

	storages, err := inventory.ReadStorages(ctx, x.host)
	if err != nil {
		return false, err
	}
	names, err := storages.Names(ctx, x.seen.Node, taken)
	samePlace := b.Node == x.seen.Node || storages.Everywhere(storage)
	return samePlace && slices.Contains(names, storage), err
}
