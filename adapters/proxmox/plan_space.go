package proxmox

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

// noteShortages notes the storages that have less room than a restore's disks. That is only a warning: thin storages just need room for
// the data, and the nodes' reports can be minutes old. inventory.Cluster.ExpectedLosses reads the room on thick LVM afresh.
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
		room := max(0, int64(u.Size-u.Used)) + b.archive.SpaceFreed(u.Storage, defined, x.drives, x.sizes)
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
