package requests

import (
	"context"

	"github.com/danielgtaylor/huma/v2"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/request"
)

// A DeclinableList has the orders for a guest to which the caller can still say no.
type DeclinableList struct {
	Orders []request.Status `json:"orders" nullable:"false"`
}

type (
	declinableInput struct {
		route.Query

		Guest string `query:"guest" required:"true" minLength:"1" maxLength:"254" example:"web-1" doc:"A VMID, or the name that the guest had when the order was made."`
	}
	declinableOutput struct{ Body DeclinableList }
)

func (a *ordersAPI) registerDeclinable() {
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "list-declinable-orders", Path: "/v1/orders/declinable", Summary: "List a guest's orders that can still be declined",
		Description: "Lists the orders that are queued or running, or can be repeated. " +
			"It omits open requests, and orders that the caller may not see or decline.",
	}, DeclinableList{}, "The orders.", nil, route.ScopeRead, route.ScopeRequest), a.listDeclinable)
}

func (a *ordersAPI) listDeclinable(ctx context.Context, in *declinableInput) (*declinableOutput, error) {
	found, err := a.orders.Declinable(ctx, keeper(ctx), in.Guest)
	if err != nil {
		return nil, a.requestProblem(ctx, err)
	}
	return &declinableOutput{Body: DeclinableList{Orders: append([]request.Status{}, found...)}}, nil
}
