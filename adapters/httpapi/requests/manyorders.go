package requests

import (
	"context"
	"fmt"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"golang.org/x/sync/errgroup"

	"github.com/writ-pve/writ/adapters/httpapi/route"
)

// An OrderAnswer is the answer for one of several ids. It has either an order or a problem.
type OrderAnswer struct {
	ID      string         `json:"id" doc:"The id, as it was given."`
	Order   *Order         `json:"order,omitempty" doc:"The status that GET /v1/orders/ID returns."`
	Problem *route.Problem `json:"problem,omitempty" doc:"The error that GET /v1/orders/ID returns, in place of order."`
}

// An OrderList has the answers for several ids.
type OrderList struct {
	Orders []OrderAnswer `json:"orders" nullable:"false" doc:"One answer for each id, in the order asked."`
}

type (
	manyOrdersInput struct {
		route.Query

		IDs []string `query:"id" required:"true" nullable:"false" doc:"Up to 100 ids, separated by commas. Each is a nonce, its first 8 or more digits, or the op_id of an attempt."`
	}
	manyOrdersOutput struct{ Body OrderList }
)

const (
	maxIDs = 100
	// orderReaders read at the same time, because a database's round trips would add up.
	orderReaders = 8
	// manyOrdersTimeout keeps the timeouts of a ledger that is down from adding up. The ids that remain get the problem unavailable.
	manyOrdersTimeout = 20 * time.Second
)

func (a *ordersAPI) registerManyOrders() {
	huma.Register(a.API, a.Get(huma.Operation{
		OperationID: "get-orders", Path: "/v1/orders", Summary: "Show the status of several orders",
		Description: "Each id gets what GET /v1/orders/ID would answer, so one bad id doesn't fail the others. " +
			"The call doesn't wait, and counts once toward the rate limit.",
	}, OrderList{}, "The status or the problem of each id.", nil, route.ScopeRead, route.ScopeRequest), a.getManyOrders)
}

func (a *ordersAPI) getManyOrders(ctx context.Context, in *manyOrdersInput) (*manyOrdersOutput, error) {
	if len(in.IDs) > maxIDs {
		return nil, route.InvalidField("query.id", fmt.Errorf("%d ids, but a call takes at most %d: split the list", len(in.IDs), maxIDs))
	}

	ctx, cancel := context.WithTimeout(ctx, manyOrdersTimeout)
	defer cancel()

	answers := make([]OrderAnswer, len(in.IDs))
	var readers errgroup.Group
	readers.SetLimit(orderReaders)
	for i, id := range in.IDs {
		readers.Go(func() error {
			order, p := a.readOrder(ctx, id, "", 0)
			answers[i] = OrderAnswer{ID: route.Clip(id), Order: order, Problem: p}
			return nil
		})
	}
	_ = readers.Wait()

	return &manyOrdersOutput{Body: OrderList{Orders: answers}}, nil
}
