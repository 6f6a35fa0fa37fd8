package apiclient

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/writfile"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
)

// FindGuests returns the guests with these names or VMIDs, each once.
func (c *Client) FindGuests(ctx context.Context, names ...string) ([]op.Guest, error) {
	var list ops.GuestList
	if err := c.Get(ctx, "/v1/guests", &list); err != nil {
		return nil, fmt.Errorf("the guests can't be listed, so name the guest with --qemu VMID or --lxc VMID: %w", err)
	}
	all := make([]writfile.NamedGuest, len(list.Guests))
	for i, g := range list.Guests {
		all[i] = writfile.NewNamedGuest(g.Type, g.VMID, g.Name)
	}
	var found []op.Guest
	for _, name := range names {
		g, err := writfile.FindGuestOnHost(all, name, func(vmid int) (string, error) {
			detail, err := get[ops.GuestDetail](ctx, c, "/v1/guests/"+strconv.Itoa(vmid))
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

// FilterByGuest narrows the query of a list to the guests that have had a whole name or a VMID.
func FilterByGuest(query url.Values, given string) {
	given = audit.BareGuest(given)
	if strings.Trim(given, "0123456789") != "" {
		query.Set("guest", given)
	} else if given != "" {
		query.Set("vmid", given)
	}
}

// NoteSeveralGuests says so if the name or VMID in a list's query has belonged to several guests.
func (c *Client) NoteSeveralGuests(ctx context.Context, w io.Writer, query url.Values) {
	guest := audit.BareGuest(cmp.Or(query.Get("guest"), query.Get("vmid"), query.Get("search")))
	var stories ops.Stories // the list is right without the note
	if guest != "" && c.Get(ctx, "/v1/stories?limit=1&guest="+url.QueryEscape(guest), &stories) == nil && stories.Count > 1 {
		fmt.Fprintf(w, "Note: %d different guests match %s. To tell them apart, run writ audit why %[2]s\n", stories.Count, guest)
	}
}
