package inventory

import (
	"cmp"
	"context"
	"slices"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/op"
)

// A NamedGuest is a guest with its name.
type NamedGuest struct {
	Guest op.Guest
	Node  string
	Name  string
	// Status is running, stopped or unknown, and Uptime in seconds.
	Status string
	Uptime int64
	Tags   []string
	Lock   string
}

// NamedGuests lists the guests that the token may see, sorted by number, for people to pick one. The names may
// be outdated, so what people sign comes from ReadGuest.
func (cl *Cluster) NamedGuests(ctx context.Context) ([]NamedGuest, error) {
	rows, err := listGuests[struct {
		Type op.GuestType `json:"type"`
		VMID api.Number   `json:"vmid"`
		Node string       `json:"node"`
		Name string       `json:"name"`

		Status string     `json:"status"`
		Uptime api.Number `json:"uptime"`
		Tags   string     `json:"tags"`
		Lock   string     `json:"lock"`
	}](ctx, cl)
	if err != nil {
		return nil, err
	}
	all := make([]NamedGuest, 0, len(rows))
	for _, row := range rows {
		all = append(all, NamedGuest{
			Guest: op.Guest{Type: row.Type, VMID: int(row.VMID)}, Node: row.Node, Name: row.Name,
			Status: row.Status, Uptime: int64(row.Uptime), Tags: splitTags(row.Tags), Lock: row.Lock,
		})
	}
	slices.SortFunc(all, func(a, b NamedGuest) int { return cmp.Compare(a.Guest.VMID, b.Guest.VMID) })
	return all, nil
}
