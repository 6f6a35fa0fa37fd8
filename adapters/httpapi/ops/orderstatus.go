package ops

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections"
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

// statusesOf returns the statuses for the rows of a page. While the ledger is down, they are nil, so that the list still works.
func (a *api) statusesOf(ctx context.Context, nonces ...op.Nonce) []*request.Status {
	const readers = 8 // a database's round trips would add up
	if !a.Replayed {
		brief, cancel := context.WithTimeout(ctx, route.BriefRead)
		defer cancel()
		ctx = brief
	}

	all := make([]*request.Status, len(nonces))
	var stored map[op.Nonce]request.Ended
	if a.Orders != nil {
		stored = a.Orders.Stored(ctx, nonces)
	}

	var reading sync.WaitGroup
	for first := range min(readers, len(nonces)) {
		reading.Go(func() {
			for i := first; i < len(nonces); i += readers {
				if ended, found := stored[nonces[i]]; found {
					all[i] = &ended.Status
				} else if ctx.Err() == nil {
					all[i], _ = a.statusOf(ctx, nonces[i])
				}
			}
		})
	}
	reading.Wait()
	return all
}

// partialStatus returns what an op's state says about an order whose status can't be read. The state doesn't show why an op was voided.
func partialStatus(n op.Nonce, state, effect string, since time.Time) *request.Status {
	s := &request.Status{Nonce: n, Incomplete: true, Phase: request.PhaseEnded, EndedAt: since}
	switch state {
	case op.StateSucceeded.String():
		s.Outcome = request.OutcomeSucceeded
	case op.StateFailed.String():
		s.Outcome, s.Effect = request.OutcomeFailed, op.Effect(effect)
	case op.StateVoided.String(), op.Absent.String():
	default:
		s.Phase, s.EndedAt = request.PhaseRunning, time.Time{}
	}
	return s
}

// ensureStatus sets a partial status on a row that has none. Call it after gapsOf.
func (o *OpItem) ensureStatus() {
	if o.Status == nil {
		o.Status = partialStatus(op.Nonce(o.Nonce), o.State, o.Effect, o.Since)
		o.Status.RequestedBy = o.RequestedBy
		if o.Outcome == string(status.Waiting) {
			o.Status.Phase = request.PhaseWaiting
		}
	}
}

// itemsOf converts the rows of a page.
func (a *api) itemsOf(ctx context.Context, rows []status.Op) []OpItem {
	items, nonces := make([]OpItem, len(rows)), make([]op.Nonce, len(rows))
	for i := range rows {
		nonces[i] = rows[i].Nonce
	}
	for i, s := range a.statusesOf(ctx, nonces...) {
		items[i] = itemOf(&rows[i])
		items[i].Status = s
		if s != nil {
			items[i].Name = s.Name
		}
		if s != nil && s.MayHaveRun && items[i].EndedBy == "" { // a person's reason stays
			items[i].Detail = request.MayHaveRunDetail
		}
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
		s := a.statusesOf(ctx, o.Nonce)[0]
		return s == nil || slices.ContainsFunc(asked, s.Is) // an op that may match is listed, without a status
	}
}

// gapsOf says what a page lacks. lacksStatus means that one of its rows has none.
func (a *api) gapsOf(lag projections.Lag, in *Filter, lacksStatus bool) (gaps []string) {
	gaps = gapsOfView(lag)
	if in.unfollowed != nil {
		why := "their stories can't be read"
		if behind, ok := errors.AsType[*projections.BehindError](in.unfollowed); ok {
			why = behind.Error()
		}
		gaps = append(gaps, "Rows about guests that had other names, and approvals, may be missing: "+why+".")
	}
	if in.guests.mayLack {
		gaps = append(gaps, "Rows about guests that only the gateway knows by this name may be missing. "+
			"To find all such guests, run writ audit why NAME --verify.")
	}
	if lacksStatus && a.Orders != nil {
		gaps = append(gaps, route.LacksStatus)
	}
	return gaps
}

func gapsOfView(lag projections.Lag) []string {
	if behind := lag.Behind(); behind != nil {
		return []string{"The newest rows are missing: " + behind.Error() + "."}
	}
	return nil
}
