package inventory

import (
	"context"
	"slices"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// A pendingRow is an option with the change that waits for a restart, if any.
type pendingRow struct {
	Key     string         `json:"key"`
	Value   jsontext.Value `json:"value"`
	Pending jsontext.Value `json:"pending"`
	Delete  api.Number     `json:"delete"`
}

func (r pendingRow) changes() bool { return len(r.Pending) > 0 || r.Delete != 0 }

// PendingChanges returns the options whose changes any write to a guest's configuration would apply, sorted. Only a stopped
// virtual machine has such changes (qemu-server API2/Qemu.pm#update_vm_api). The digest covers them, so the result holds for a
// write that names a digest which was read earlier.
func (cl *Cluster) PendingChanges(ctx context.Context, node string, g op.Guest) ([]string, error) {
	if g.Type != op.QEMU {
		return nil, nil
	}

	options, err := cl.PendingOptions(ctx, node, g)
	if len(options) == 0 {
		return nil, err
	}
	seen := op.Observed{Node: node}
	if err := cl.ReadStatus(ctx, g, &seen, false); err != nil || seen.Status != "stopped" {
		return nil, err
	}
	return options, nil
}

// PendingOptions returns the options of a guest that have pending changes, sorted, even if it is running. A shutdown applies them.
func (cl *Cluster) PendingOptions(ctx context.Context, node string, g op.Guest) ([]string, error) {
	reply, _, err := cl.getWholeConfig(ctx, node, g, pendingPath(Placement{Node: node, Guest: g}))
	if err != nil {
		return nil, err
	}
	var rows []pendingRow
	if err := reply.Decode(&rows); err != nil {
		return nil, err
	}

	var options []string
	for _, row := range rows {
		if row.changes() {
			options = append(options, api.Clip(row.Key))
		}
	}
	slices.Sort(options)
	return options, nil
}
