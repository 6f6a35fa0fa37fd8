package inventory

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// seesAllGuests returns an error unless the token may see all guests. The host silently leaves the others out
// of its lists.
func (cl *Cluster) seesAllGuests(ctx context.Context) error {
	privileges, err := cl.token().privileges(ctx, "/vms")
	if err != nil {
		return err
	}
	if propagates, held := privileges["VM.Audit"]; !held || !bool(propagates) {
		return lacksPrivilege("can't check whether a guest uses it: "+
			"token %s does not see all guests, give it VM.Audit on /vms, with propagate",
			cl.TokenID)
	}
	return nil
}

const guestListPath = "/cluster/resources?type=vm"

// listGuests lists the guests that the token may see. Each caller only decodes the fields that it needs, so
// that a malformed name can't hide a guest.
func listGuests[Row any](ctx context.Context, h *Cluster) ([]Row, error) {
	var rows []Row
	if err := h.ReadCluster(ctx, guestListPath, &rows); err != nil {
		return nil, err
	}
	return rows, nil
}

// AllGuests lists every guest of the cluster that the token may see.
func (cl *Cluster) AllGuests(ctx context.Context) ([]Placement, error) {
	rows, err := listGuests[struct {
		Type op.GuestType `json:"type"`
		VMID api.Number   `json:"vmid"`
		Node string       `json:"node"`
		Lock string       `json:"lock"` // up to date, unlike name and status
	}](ctx, cl)
	if err != nil {
		return nil, err
	}
	all := make([]Placement, 0, len(rows))
	for _, row := range rows {
		g := op.Guest{Type: row.Type, VMID: int(row.VMID)}
		if _, err := GuestOf(op.Target{Node: row.Node, Guest: &g}); err != nil {
			return nil, fmt.Errorf("GET %s: %w", guestListPath, err)
		}
		all = append(all, Placement{Guest: g, Node: row.Node, Lock: row.Lock})
	}
	return all, nil
}
