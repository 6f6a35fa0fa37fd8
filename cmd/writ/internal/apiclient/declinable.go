package apiclient

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// searchTimeout limits how long a further search can delay a no.
const searchTimeout = 5 * time.Second

// FindToDecline returns the order with an id, or a guest's orders. With an error, it may still return the guest's open request.
func (c *Client) FindToDecline(ctx context.Context, given string) ([]op.Nonce, error) {
	if !IsID(given) {
		return c.findOrdersOfGuest(ctx, given)
	}

	n, err := c.FindOrder(ctx, given)
	if errors.Is(err, ErrUnknownID) { // a guest's name or VMID can look like an id
		if found, err := c.findOrdersOfGuest(ctx, given); len(found) > 0 {
			return found, err
		}
	}
	if err != nil {
		return nil, err
	}
	return []op.Nonce{n}, nil
}

// findOrdersOfGuest returns a guest's only open request, and its orders that are queued, running or can be repeated.
func (c *Client) findOrdersOfGuest(ctx context.Context, guest string) (found []op.Nonce, _ error) {
	open, err := c.openRequestOf(ctx, guest) // first, because it can become one of the others
	if err != nil {
		return nil, err
	}

	var choices []string
	vmids := make(map[int]bool)
	add := func(n op.Nonce, class string, target ops.Target, name string) {
		if string(n) != open.After && !slices.Contains(found, n) {
			found = append(found, n)
			choices = append(choices, fmt.Sprintf("%.8s (%s of %s)", string(n), class, TargetText(target, name)))
			vmids[target.Guest.VMID] = true
		}
	}

	if open.Nonce != "" {
		add(op.Nonce(open.Nonce), open.Class, open.Target, open.Name)

		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(Once(ctx), searchTimeout)
		defer cancel()
	}

	others, err := c.declinable(ctx, guest)
	if err == nil && len(found)+len(others) == 0 {
		others, err = c.declinableUnderOldName(ctx, guest)
	}
	if err != nil {
		return found, fmt.Errorf("the orders for %s can't all be listed: %w", guest, err)
	}
	for i := range others {
		s := &others[i]
		add(s.Nonce, string(s.Class), ops.TargetOf(s.Target), s.Name)
	}

	switch len(vmids) {
	case 1:
		return found, nil
	case 0:
		return nil, console.Usagef("%q isn't an id of %d digits or more, and no open order that you can decline is for such a guest: "+
			"see writ requests.\nFor its volumes and backups, use writ keep. For a signed file that was never submitted, run writ void FILE",
			guest, minPrefix)
	}
	return nil, console.Usagef("%d guests are named %s, so name an order by its id: %s", len(vmids), guest, strings.Join(choices, ", "))
}

// declinable returns no orders if the caller may not list them, or if the service is too old. Such a service takes
// the path's last word for a wrong id.
func (c *Client) declinable(ctx context.Context, guest string) ([]request.Status, error) {
	list, err := get[requests.DeclinableList](ctx, c, "/v1/orders/declinable?guest="+url.QueryEscape(guest))

	cantList := []int{http.StatusForbidden, http.StatusNotFound, http.StatusUnprocessableEntity}
	if p, ok := errors.AsType[*route.Problem](err); ok && slices.Contains(cantList, p.Status) {
		return nil, nil
	}
	return list.Orders, err
}

// declinableUnderOldName finds the orders of a guest that was renamed since. It finds none without the host.
func (c *Client) declinableUnderOldName(ctx context.Context, name string) ([]request.Status, error) {
	brief, cancel := context.WithTimeout(Once(ctx), searchTimeout)
	defer cancel()

	guests, _ := c.FindGuests(brief, name)
	if len(guests) == 0 {
		return nil, nil
	}
	return c.declinable(ctx, strconv.Itoa(guests[0].VMID))
}
