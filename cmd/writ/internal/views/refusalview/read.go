package refusalview

import (
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/audit"
)

// maxExamined limits the work for one page, as in the list of ops.
const maxExamined = 10_000

// Reader returns a function that reads current pages from a view whose projection is View.
func Reader(r *projections.Runner) func(context.Context, ops.RefusalQuery) (ops.RefusalList, error) {
	return func(ctx context.Context, q ops.RefusalQuery) (page ops.RefusalList, err error) {
		err = r.ReadCurrent(ctx, func(view projections.ViewReader, _ eventstore.Cursor) error {
			page, err = readPage(ctx, view, q)
			return err
		})
		return page, err
	}
}

func readPage(ctx context.Context, view projections.ViewReader, q ops.RefusalQuery) (ops.RefusalList, error) {
	list := allRows
	if q.VMID != 0 {
		list = rowsOfGuest(q.VMID)
	}

	page := ops.RefusalList{Refusals: []audit.RefusedWrit{}}
	examined := 0
	err := scan(ctx, view, list, q, func(row audit.RefusedWrit) bool {
		cursor := sortKey(row.At, row.Position)
		if len(page.Refusals) == q.Limit || examined == maxExamined || row.At.Before(q.PageEnds) {
			page.Next, page.NextAt = cursor, row.At
			return false
		}

		examined++
		if q.Selects == nil || q.Selects(&row) {
			page.Refusals, page.Cursors = append(page.Refusals, row), append(page.Cursors, cursor)
		}
		return true
	})
	if err == nil && q.Count {
		page.Total, err = projections.Row[int](ctx, view, total)
	}
	if err != nil {
		return page, err
	}

	mayHide, err := countsMayHide(ctx, view, q)
	if mayHide {
		page.Incomplete = []string{audit.CountsMayHide}
	}
	return page, err
}

// countsMayHide reports whether the filters leave out a count that overlaps their period.
func countsMayHide(ctx context.Context, view projections.ViewReader, q ops.RefusalQuery) (found bool, _ error) {
	if q.VMID == 0 && q.Until.IsZero() {
		return false, nil
	}

	ended := ops.RefusalQuery{From: q.From}
	if q.VMID == 0 {
		ended.From = q.Until // the list itself has those that ended earlier
	}
	if !q.Until.IsZero() {
		longest, err := projections.Row[int64](ctx, view, longestCount)
		if err != nil {
			return false, err
		}
		ended.Until = q.Until.Add(time.Duration(longest))
	}

	err := scan(ctx, view, countedRows, ended, func(row audit.RefusedWrit) bool {
		found = q.Until.IsZero() || row.From.Before(q.Until)
		return !found
	})
	return found, err
}

// scan visits a list's rows in the query's period, from its cursor until visit returns false.
func scan(ctx context.Context, view projections.ViewReader, list string, q ops.RefusalQuery, visit func(audit.RefusedWrit) bool) error {
	first := q.Cursor
	if !q.Until.IsZero() {
		first = max(first, sortKey(q.Until, 0))
	}

	for e, err := range view.ScanFrom(ctx, list, list+first) {
		if err != nil {
			return err
		}

		var row audit.RefusedWrit
		if err := op.Unmarshal(e.Value, &row); err != nil {
			return fmt.Errorf("an entry of the view can't be read, rebuild the view: %w", err)
		}
		if row.At.Before(q.From) || !visit(row) {
			break
		}
	}
	return nil
}
