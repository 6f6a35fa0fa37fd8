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
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// searchTimeout limits how long a further search can delay a no.
const searchTimeout = 5 * time.Second

// A Selection has the orders for which one argument of writ decline stands.
type Selection struct {
	Orders  []op.Nonce
	Skipped []NamedOrder // ended orders for other guests that had the name
	IsGuest bool         // the argument isn't an id
}

// A NamedOrder is an order that was found by its guest.
type NamedOrder struct {
	Nonce  op.Nonce   `json:"order"`
	Class  string     `json:"class"`
	Target ops.Target `json:"target"`
	Name   string     `json:"name,omitempty"`

	isOver bool
}

func (o NamedOrder) String() string {
	return fmt.Sprintf("%.8s (%s of %s)", string(o.Nonce), o.Class, TargetText(o.Target, o.Name))
}

// FindToDecline returns the order with an id, or a guest's orders. With an error, it may still return the guest's open request.
// Only the host knows that a guest was renamed since its orders. It is asked if askHost is true, and no order has that name.
func (c *Client) FindToDecline(ctx context.Context, given string, askHost bool) (Selection, error) {
	if !IsID(given) {
		return c.findOrdersOfGuest(ctx, given, askHost)
	}

	n, err := c.FindOrder(ctx, given)
	if errors.Is(err, ErrUnknownID) { // a guest's name or VMID can look like an id
		if found, err := c.findOrdersOfGuest(ctx, given, askHost); len(found.Orders) > 0 {
			return found, err
		}
		err = c.MentionRestore(ctx, err)
	}
	if err != nil {
		return Selection{}, err
	}
	return Selection{Orders: []op.Nonce{n}}, nil
}

// findOrdersOfGuest selects the orders of the one guest that a name or VMID stands for.
func (c *Client) findOrdersOfGuest(ctx context.Context, guest string, askHost bool) (Selection, error) {
	all, err := c.listOrdersOfGuest(ctx, guest, askHost)
	vmids := candidateVMIDs(all)

	found := Selection{IsGuest: true}
	var choices []string
	for _, o := range all {
		choices = append(choices, o.String())
		if vmids[o.Target.Guest.VMID] {
			found.Orders = append(found.Orders, o.Nonce)
		} else {
			found.Skipped = append(found.Skipped, o)
		}
	}

	switch {
	case err != nil, len(vmids) == 1:
		return found, err
	case len(vmids) == 0:
		return found, console.Usagef("%q isn't an id of %d digits or more, and no open order that you can decline is for such a guest: "+
			"see writ requests.\nFor its volumes and backups, use writ keep. For a signed file that was never submitted, run writ void FILE",
			guest, minPrefix)
	}
	return Selection{IsGuest: true}, console.Usagef("%d guests are named %s in their orders, so name an order by its id: %s",
		len(vmids), guest, strings.Join(choices, ", "))
}

// candidateVMIDs returns the guests that people may mean. Names get reused, so ended orders only count if there are no others.
func candidateVMIDs(orders []NamedOrder) map[int]bool {
	allAreOver := !slices.ContainsFunc(orders, func(o NamedOrder) bool { return !o.isOver })

	vmids := make(map[int]bool)
	for _, o := range orders {
		if allAreOver || !o.isOver {
			vmids[o.Target.Guest.VMID] = true
		}
	}
	return vmids
}

// listOrdersOfGuest returns the only open request for a name or VMID, and the orders that are queued, running or can be repeated.
func (c *Client) listOrdersOfGuest(ctx context.Context, guest string, askHost bool) (all []NamedOrder, _ error) {
	open, err := c.openRequestOf(ctx, guest) // first, because it can become one of the others
	if err != nil {
		return nil, err
	}

	if open.Nonce != "" {
		all = append(all, NamedOrder{Nonce: op.Nonce(open.Nonce), Class: open.Class, Target: open.Target, Name: open.Name})

		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, searchTimeout)
		defer cancel()
		c = c.Once()
	}

	others, err := c.declinable(ctx, guest)
	if err == nil && askHost && len(all)+len(others) == 0 {
		others, err = c.declinableUnderOldName(ctx, guest)
	}
	if err != nil {
		return all, fmt.Errorf("the orders for %s can't all be listed: %w", guest, err)
	}

	for i := range others {
		s := &others[i]
		isListed := slices.ContainsFunc(all, func(o NamedOrder) bool { return o.Nonce == s.Nonce })
		if !isListed && string(s.Nonce) != open.After {
			all = append(all, NamedOrder{Nonce: s.Nonce, Class: string(s.Class), Target: ops.TargetOf(s.Target), Name: s.Name, isOver: s.IsOver()})
		}
	}
	return all, nil
}

// declinable returns no orders if the caller may not list them.
func (c *Client) declinable(ctx context.Context, guest string) ([]request.Status, error) {
	list, err := get[requests.DeclinableList](ctx, c, "/v1/orders/declinable?guest="+url.QueryEscape(guest))
	if hasStatus(err, http.StatusForbidden) {
		return nil, nil
	}
	return list.Orders, err
}

// declinableUnderOldName finds the orders of a guest that was renamed since. It finds none without the host.
func (c *Client) declinableUnderOldName(ctx context.Context, name string) ([]request.Status, error) {
	brief, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()

	guests, _ := c.Once().FindGuests(brief, name)
	if len(guests) == 0 {
		return nil, nil
	}
	return c.declinable(ctx, strconv.Itoa(guests[0].VMID))
}
