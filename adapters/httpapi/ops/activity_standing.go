package ops

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/projections/status"
)

// activeStandingOrders lists each standing order as an approval by its signers. It reads their register backwards, as far as the page
// reaches. The cursor is the number of the register's events that remain.
func (a *api) activeStandingOrders(ctx context.Context, q status.Query, cursor string) (p activityPart, err error) {
	left, err := strconv.ParseUint(cursor, 10, 64)
	if err != nil {
		return p, errActivityCursor
	}

	head, err := a.Ledger.Head(ctx, standing.Register)
	if errors.Is(err, eventstore.ErrStreamNotFound) || q.VMID != 0 || q.Name != "" || q.Node != "" {
		return p, nil
	}

	all := uint64(head.Revision) + 1
	for left = min(cmp.Or(left, all), all); left > 0 && err == nil; left-- {
		var d *Decision
		switch d, err = a.standingOrderAt(ctx, eventstore.Revision(left-1)); {
		case d == nil, !q.Until.IsZero() && !d.At.Before(q.Until):
		case d.At.Before(q.From):
			return p, nil
		case d.At.Before(q.PageEnds) || len(p.items) == q.Limit:
			p.next, p.rest = fmt.Sprint(left), d.At
			return p, nil
		case d.isBy(q.Signer) && d.isBy(q.Person) && d.mentions(strings.ToLower(q.Search)):
			p.items = append(p.items, datedItem{ActivityItem{Decision: d}, d.At, fmt.Sprint(left)})
		}
	}
	return p, err
}

func (d *Decision) isBy(person string) bool { return person == "" || slices.Contains(d.By, person) }

func (d *Decision) mentions(lower string) bool {
	return change.BeginsID(d.ID, lower) || change.Mentions(d.Text+" "+d.Detail, lower)
}

// standingOrderAt returns nil unless the register's event has led to a standing order.
func (a *api) standingOrderAt(ctx context.Context, revision eventstore.Revision) (d *Decision, err error) {
	var e eventstore.Recorded
	for e, err = range a.Ledger.ReadStream(ctx, standing.Register, revision) {
		break
	}
	var listed standing.Listed
	if err != nil || e.Type != standing.TypeListed || op.Unmarshal(e.Data, &listed) != nil {
		return nil, err
	}
	signed, err := standing.Signed(ctx, a.Ledger, listed.Order)
	if signed.Order == nil {
		return nil, err
	}
	return &Decision{
		ID: string(listed.Order), At: listed.At, Kind: string(status.Approval), By: signed.SignedBy,
		Text: strings.Join(signed.SignedBy, " and ") + " approved a standing order", Detail: gate.TermsText(signed.Order.Unverified()),
	}, nil
}
