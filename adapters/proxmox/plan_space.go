package proxmox

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

// spaceShortages describes the storages that have less room than a restore's disks. That only warrants a warning: thin storages
// just need room for the data, and the nodes' reports can be minutes old.
func (x *planner) spaceShortages(ctx context.Context, a inventory.Archive) (shortages []string) {
	uses, err := x.host.StorageUses(ctx)
	if err != nil {
		x.unread("whether the backup's disks fit their storage", err)
		return nil
	}

	for _, u := range uses {
		needed := a.SpaceNeeded(x.in.Params, u)
		room := max(0, int64(u.Size-u.Used)) + x.freedFirst(a, u.Storage)
		if u.Node == x.seen.Node && u.Size > 0 && needed > room {
			shortages = append(shortages, fmt.Sprintf("%s (%s needed, room for %s)", u.Storage, text.Bytes(needed), text.Bytes(room)))
		}
	}
	slices.Sort(shortages)
	return shortages
}

// freedFirst returns how many bytes a restore frees on a storage before it creates disks. A container's old volumes go last.
func (x *planner) freedFirst(a inventory.Archive, storage string) (freed int64) {
	if x.seen.Type != op.QEMU {
		return 0
	}

	for key := range a.Holds {
		if volid := x.drives[key]; strings.HasPrefix(volid, storage+":") {
			freed += x.sizes[volid]
		}
	}
	return freed
}
