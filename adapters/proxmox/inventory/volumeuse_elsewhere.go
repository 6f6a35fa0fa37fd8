package inventory

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// Elsewhere returns volumes that may be v after a move: those of its size that belong to one of the
// owners. The result is a hint for people, so storages that can't be listed are skipped.
func (st *Storages) Elsewhere(ctx context.Context, v op.VolumeSeen, owners []int) []string {
	if _, err := st.size(ctx, "", ""); err != nil {
		return nil
	}
	at := slices.SortedFunc(maps.Keys(st.sizes), func(a, b nodeStorage) int {
		return cmp.Or(strings.Compare(a.storage, b.storage), strings.Compare(a.node, b.node))
	})

	var found []string
	asked := make(map[string]bool) // storages that all nodes share
	for _, s := range at {
		if asked[s.storage] || st.byName(s.storage).IsBackupServer() {
			continue
		}
		for _, owner := range owners {
			rows, err := st.host.VolumesOf(ctx, s.node, s.storage, owner)
			if err != nil {
				continue
			}

			asked[s.storage] = st.Everywhere(s.storage)
			for _, row := range rows {
				isOwners := row.VMID != nil && int(*row.VMID) == owner
				if !isOwners || row.Size == nil || row.Content != v.Content {
					continue
				}
				if size := int64(*row.Size); max(size, v.Size)-min(size, v.Size) < op.SizeStep {
					found = append(found, row.VolID+" on node "+s.node)
				}
			}
		}
	}
	return found
}
