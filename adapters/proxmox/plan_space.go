package proxmox

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

// noteShortages notes the storages that have less room than a restore's disks. That only warrants a warning: thin storages just
// need room for the data, people can free room, and the nodes' reports can be minutes old.
func (x *planner) noteShortages(ctx context.Context, b *backup) {
	uses, err := x.host.StorageUses(ctx)
	defined, unread := x.storages(ctx)
	if err := cmp.Or(err, unread); err != nil {
		x.unread("whether the backup's disks fit their storage", err)
		return
	}

	shortages := make(map[string][]string) // by phrase
	for _, u := range uses {
		needed := b.archive.SpaceNeeded(x.in.Params, u)
		room := max(0, int64(u.Size-u.Used)) + x.freedFirst(b.archive, u.Storage, defined)
		if u.Node != x.seen.Node || u.Size <= 0 || needed <= room {
			continue
		}

		phrase := op.NoteNoRoom
		if u.Type == "lvm" {
			phrase = op.NoteTooLarge
		}
		shortage := fmt.Sprintf("%s (%s needed, room for %s)", u.Storage, text.Bytes(needed), text.Bytes(room))
		shortages[phrase] = append(shortages[phrase], shortage)
	}

	for _, phrase := range slices.Sorted(maps.Keys(shortages)) {
		slices.Sort(shortages[phrase])
		addNote(&b.PlanItem, phrase+strings.Join(shortages[phrase], ", "))
	}
}

// freedFirst returns how many bytes a restore frees on a storage before it creates disks. A container's old volumes go last. With
// saferemove, a second task overwrites the old disks, and the restore doesn't wait for it (pve-storage LVMPlugin.pm#free_image).
func (x *planner) freedFirst(a inventory.Archive, storage string, defined []inventory.Storage) (freed int64) {
	freesLater := slices.ContainsFunc(defined, func(s inventory.Storage) bool { return s.Name == storage && bool(s.SafeRemove) })
	if x.seen.Type != op.QEMU || freesLater {
		return 0
	}

	for key := range a.Holds {
		if volid := x.drives[key]; strings.HasPrefix(volid, storage+":") {
			freed += x.sizes[volid]
		}
	}
	return freed
}
