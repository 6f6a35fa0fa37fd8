package inventory

import (
	"cmp"
	"context"
	"slices"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// BulkGuests lists all guests by VMID, with the facts by which the host picks them for a bulk action. It leaves out their status,
// which lags in the cluster's list.
func (cl *Cluster) BulkGuests(ctx context.Context) ([]op.Observed, error) {
	if err := cl.seesAllGuests(ctx); err != nil {
		return nil, err
	}
	rows, err := listGuests[struct {
		Type     op.GuestType `json:"type"`
		VMID     api.Number   `json:"vmid"`
		Node     string       `json:"node"`
		Template api.Number   `json:"template"`
		HAState  string       `json:"hastate"`
	}](ctx, cl)
	if err != nil {
		return nil, err
	}
	all := make([]op.Observed, 0, len(rows))
	var managed map[string]bool
	for _, row := range rows {
		if row.HAState != "" && managed == nil {
			if managed, err = cl.haResources(ctx); err != nil {
				return nil, err
			}
		}
		all = append(all, op.Observed{
			Found: true, Type: row.Type, VMID: int(row.VMID), Node: row.Node,
			Template: row.Template != 0, HAManaged: managed[HAResourceID(op.Guest{Type: row.Type, VMID: int(row.VMID)})],
		})
	}
	slices.SortFunc(all, func(a, b op.Observed) int { return cmp.Compare(a.VMID, b.VMID) })
	return all, nil
}
