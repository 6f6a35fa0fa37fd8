package ops

import (
	"context"
	"slices"
	"strings"

	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/status"
)

// This file has what Activity adds on request, so that it finds every order and every refusal.

// activeOrders lists the orders that have no op.
func (a *api) activeOrders(ctx context.Context, q status.Query, cursor string) (activityPart, error) {
	q.WithoutOp = true
	p, err := a.activeOps(ctx, q, cursor)
	for i := range p.items {
		p.items[i].ActivityItem = ActivityItem{Order: p.items[i].Op}
	}
	return p, err
}

// addChangesAndRemovals completes the items of a page.
func (a *api) addChangesAndRemovals(ctx context.Context, items []OpItem, rows []status.Op) {
	var linked []*OpItem
	var removals []op.Nonce
	for i := range rows {
		items[i].Changed = rows[i].Changed.UTC()
		if n := rows[i].ForOrder; n != "" {
			linked, removals = append(linked, &items[i]), append(removals, n)
		}
	}

	for i, s := range a.statusesOf(ctx, removals...) {
		linked[i].ForOrder = s
	}
}

// activeRefusals lists refused writs. The other lists don't wait for their view.
func (a *api) activeRefusals(ctx context.Context, q status.Query, cursor string) (p activityPart, err error) {
	if a.Refusals == nil {
		return p, nil
	}
	if cursor == "0" {
		cursor = ""
	}

	brief, cancel := context.WithTimeout(ctx, storyTime)
	defer cancel()
	page, err := a.Refusals(brief, RefusalQuery{
		VMID: q.VMID, From: q.From, Until: q.Until, Limit: q.Limit, Cursor: cursor, PageEnds: q.PageEnds,
		Selects: func(r *audit.RefusedWrit) bool { return selectsRefusal(&q, r) },
	})
	if err != nil {
		p.gaps = []string{a.refusalsMissing(ctx, err)}
		return p, nil
	}

	for i := range page.Refusals {
		r := &page.Refusals[i]
		p.items = append(p.items, datedItem{ActivityItem{RefusedWrit: r}, r.At, page.Cursors[i]})
	}
	p.next, p.rest, p.gaps = page.Next, page.NextAt, page.Incomplete
	return p, nil
}

// selectsRefusal checks a refused writ by what it has claimed. It claims no name, so a name stands for its guests' numbers at that time.
func selectsRefusal(q *status.Query, r *audit.RefusedWrit) bool {
	id := strings.TrimSuffix(r.Claimed.NonceShort, "…")
	claims := func(digits string) bool { return id != "" && change.BeginsID(digits, id) }
	isOfGuest := slices.ContainsFunc(q.Lives, func(l change.Life) bool { return l.VMID == r.Claimed.VMID && l.Includes(r.At) })

	switch {
	case q.Class != "" && string(q.Class) != r.Claimed.Class,
		q.ID != "" && !claims(q.ID),
		q.Name != "" && !isOfGuest,
		q.Node != "" && !strings.HasSuffix(r.Claimed.Target, "(node "+q.Node+")"),
		q.Person != "" && q.Person != r.Caller,
		change.NamesOtherType(r.Claimed.Target, q.Type):
		return false
	}

	search := strings.ToLower(q.Search)
	texts := strings.Join([]string{r.Claimed.Class, r.Claimed.Target, r.Caller, r.Reason, r.Detail}, "\n")
	return claims(search) || (q.Name == "" && isOfGuest) || change.Mentions(texts, search)
}
