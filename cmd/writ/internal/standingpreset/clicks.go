package standingpreset

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
)

// A ClickOrder is a standing order with undo for the clicks of a login.
type ClickOrder struct {
	signedop.StandingOrder

	// Renewed means that a newer order replaces it. Guests may still wait under it.
	Renewed bool
}

// ForClicks returns the orders for clicks that aren't void, including expired ones.
func ForClicks(ctx context.Context, service *apiclient.Client) (all []ClickOrder, err error) {
	var list requests.StandingList
	if err := service.Get(ctx, "/v1/standing", &list); err != nil {
		return nil, fmt.Errorf("read the standing orders: %w", err)
	}
	for _, o := range list.StandingOrders {
		isLogin := strings.Contains(o.Client, "@") && !strings.Contains(o.Client, "!")
		if o.Undo == "" || !isLogin || standing.State(o.State) == standing.StateVoid {
			continue
		}
		if err := service.Get(ctx, "/v1/standing/"+o.Nonce, &o); err != nil {
			return nil, fmt.Errorf("read standing order %.8s: %w", o.Nonce, err)
		}
		signed, err := signedop.ParseStandingOrder(o.Envelope)
		if err != nil {
			return nil, err
		}
		if s := signed.Unverified(); !s.Only.Own { // otherwise a tool uses that login
			all = append(all, ClickOrder{s, o.RenewedBy != ""})
		}
	}
	return all, nil
}

// Logins names the logins of some orders.
func Logins(orders []ClickOrder) string {
	var logins []string
	for i := range orders {
		logins = append(logins, orders[i].Client)
	}
	slices.Sort(logins)
	return strings.Join(slices.Compact(logins), " and ")
}

// Nonces returns the nonces of some orders.
func Nonces(orders []ClickOrder) (all []op.Nonce) {
	for i := range orders {
		all = append(all, orders[i].Nonce)
	}
	return all
}

// Void voids orders, which strands the guests that wait under them.
func Void(ctx context.Context, service *apiclient.Client, orders []ClickOrder, reason string) (err error) {
	for i := range orders {
		n := string(orders[i].Nonce)
		body := map[string]string{"reason": reason}
		voided, failed := apiclient.Post[requests.StandingOrder](ctx, service, "/v1/standing/"+n+"/void", body, "")
		if voided != nil {
			continue
		}
		why := errors.New(failed.Error)
		if failed.Problem != nil {
			why = failed.Problem
		}
		err = errors.Join(err, fmt.Errorf("standing order %.8s is not void: %w. Run writ standing void %.8[1]s --reason TEXT", n, why))
	}
	return err
}

// StrandsText says what voiding does to guests.
const StrandsText = "Guests that wait under it stay in the recycle bin, until you keep them or\nrequest them again."
