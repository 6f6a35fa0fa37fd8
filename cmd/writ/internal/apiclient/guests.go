package apiclient

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/order"
	"github.com/writ-pve/writ/domain/op"
)

// FindGuests returns the guests with these names or VMIDs, each once.
func (c *Client) FindGuests(ctx context.Context, names ...string) ([]op.Guest, error) {
	var list ops.GuestList
	if err := c.Get(ctx, "/v1/guests", &list); err != nil {
		return nil, fmt.Errorf("the guests can't be listed, so name the guest with --qemu VMID or --lxc VMID: %w", err)
	}
	all := make([]order.NamedGuest, len(list.Guests))
	for i, g := range list.Guests {
		all[i] = order.NewNamedGuest(g.Type, g.VMID, g.Name)
	}
	var found []op.Guest
	for _, name := range names {
		g, err := order.FindGuestOnHost(all, name, func(vmid int) (string, error) {
			var detail ops.GuestDetail
			err := c.Get(ctx, "/v1/guests/"+strconv.Itoa(vmid), &detail)
			return detail.Name, err
		})
		if err != nil {
			return nil, err
		}
		if !slices.Contains(found, g) {
			found = append(found, g)
		}
	}
	return found, nil
}

// FilterByGuest narrows the query of a list to a guest, given by its name or VMID. The name of a guest that no longer
// exists is searched for.
func (c *Client) FilterByGuest(ctx context.Context, query url.Values, given string) error {
	if given == "" {
		return nil
	}
	if strings.Trim(given, "0123456789") == "" {
		query.Set("vmid", given)
		return nil
	}
	found, err := c.FindGuests(ctx, given)
	switch {
	case err == nil:
		query.Set("vmid", strconv.Itoa(found[0].VMID))
	case query.Has("search"):
		return err
	default: // lists also work while the host is down
		query.Set("search", given)
	}
	return nil
}
