package ops

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/status"
)

// The row of an op doesn't say why it was voided, or whether it is tried again. Lists take that from the status of its order.

// StatusWords returns the phases and outcomes of orders whose op hasn't run. Lists of ops accept them as filters, as well as
// running and ended.
func StatusWords() []string {
	return []string{"waiting", "stranded", "kept", "declined", "replaced", "expired", "refused", "vanished", "canceled"}
}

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

// statusesOf reads the statuses for the rows of a page. While the ledger is down, the statuses are nil, so that the list still works.
func (a *api) statusesOf(ctx context.Context, rows int, nonceOf func(row int) op.Nonce) []*request.Status {
	const readers = 8 // a database's round trips would add up
	ctx, cancel := context.WithTimeout(ctx, route.BriefRead)
	defer cancel()
	all := make([]*request.Status, rows)
	var reading sync.WaitGroup
	for first := range readers {
		reading.Go(func() {
			for i := first; i < rows && ctx.Err() == nil; i += readers {
				all[i], _ = a.statusOf(ctx, nonceOf(i))
			}
		})
	}
	reading.Wait()
	return all
}

// itemsOf converts the rows of a page.
func (a *api) itemsOf(ctx context.Context, rows []status.Op) []OpItem {
	items := make([]OpItem, len(rows))
	for i, s := range a.statusesOf(ctx, len(rows), func(i int) op.Nonce { return rows[i].Nonce }) {
		items[i] = itemOf(&rows[i])
		items[i].Status = s
	}
	return items
}

// filterByState limits a query to the given states of ops, and to the given phases and outcomes of their orders.
func (a *api) filterByState(ctx context.Context, q *status.Query, asked []string) {
	q.States = statesOf(asked)
	if !slices.ContainsFunc(asked, func(word string) bool {
		return word == string(request.PhaseEnded) || slices.Contains(StatusWords(), word)
	}) {
		return
	}
	states := slices.Clone(q.States)
	q.States = append(q.States, status.Voided, status.FailedClean)
	q.Selects = func(o *status.Op) bool {
		if slices.Contains(states, o.State) {
			return true
		}
		s, err := a.statusOf(ctx, o.Nonce)
		return err != nil || slices.ContainsFunc(asked, s.Is) // an op that may match is listed, without a status
	}
}
