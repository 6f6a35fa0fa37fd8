package inventory

import (
	"context"

	"github.com/writ-pve/writ/adapters/proxmox/api"
)

// IsIgnoredByHA reports whether a guest has an HA resource in the state "ignored". Its status then says that HA doesn't manage it.
func (h *Cluster) IsIgnoredByHA(ctx context.Context, vmid int) (bool, error) {
	rows, err := listGuests[struct {
		VMID  api.Number `json:"vmid"`
		State string     `json:"hastate"`
	}](ctx, h)
	for _, row := range rows {
		if int(row.VMID) == vmid {
			return row.State == "ignored", err
		}
	}
	return false, err
}
