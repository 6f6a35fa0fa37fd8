package inventory

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/host"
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
// that a malformed name can't hide a guest. Callers must not change the rows.
func listGuests[Row any](ctx context.Context, h *Cluster) ([]Row, error) {
	look := cmp.Or(host.LookOf(ctx), new(host.Look))
	stored, _ := look.Answers.Load(guestRows[Row]{})
	rows, decoded := stored.([]Row)
	if decoded && ctx.Err() == nil {
		return rows, nil
	}
	var read []Row
	if err := h.ReadCluster(ctx, guestListPath, &read); err != nil {
		return nil, err
	}
	look.Answers.Store(guestRows[Row]{}, read)
	return read, nil
}

// guestRows is the key under which a look has its list of guests decoded. That list can take a megabyte, and many steps ask for it.
type guestRows[Row any] struct{}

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
