package ops

import (
	"context"
	"errors"
	"slices"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/status"
)

// The row of an op doesn't say why it was voided, or whether it is tried again. Lists take that from the status of its order.

// StatusWords returns the words of request.Status by which lists of ops also filter. Only ops that haven't run have them.
func StatusWords() []string {
	return []string{"waiting", "stranded", "kept", "declined", "replaced", "expired", "refused", "vanished", "canceled"}
}

func hasNotRun(o *status.Op) bool { return o.State == status.Voided || o.State == status.FailedClean }

func (a *api) statusOf(ctx context.Context, n op.Nonce) (*request.Status, error) {
	if a.Orders == nil {
		return nil, errors.New("this service keeps no status of orders")
	}
	s, err := a.Orders.Status(ctx, request.Caller{ReadsAll: true}, n)
	if err != nil {
		return nil, err
	}
	return &s, nil
}

// itemsOf converts the rows of a page. A list also answers while the ledger is down, and then has no statuses.
func (a *api) itemsOf(ctx context.Context, rows []status.Op) []OpItem {
	items, reachable := make([]OpItem, len(rows)), true
	for i := range rows {
		if items[i] = itemOf(&rows[i]); reachable && hasNotRun(&rows[i]) {
			brief, cancel := context.WithTimeout(ctx, route.BriefRead)
			items[i].Status, _ = a.statusOf(brief, rows[i].Nonce)
			reachable = brief.Err() == nil
			cancel()
		}
	}
	return items
}

// filterByState adds the states of ops and the words of their orders to a query.
func (a *api) filterByState(ctx context.Context, q *status.Query, asked []string) {
	q.States = statesOf(asked)
	if !slices.ContainsFunc(asked, func(word string) bool { return slices.Contains(StatusWords(), word) }) {
		return
	}
	states := slices.Clone(q.States)
	q.States = append(q.States, status.Voided, status.FailedClean)
	q.Selects = func(o *status.Op) bool {
		if slices.Contains(states, o.State) {
			return true
		}
		s, err := a.statusOf(ctx, o.Nonce)
		return err != nil || slices.Contains(asked, s.Word()) // an op that may match is listed, without a status
	}
}
