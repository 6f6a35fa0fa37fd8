// Package refusalview lists the writs that the gate has refused, newest first. It is only for display.
package refusalview

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/audit"
)

// A row is stored under its sort key in each list to which it belongs, so a page reads no row that it doesn't return.
const (
	allRows      = "all/"
	countedRows  = "counted/"
	total        = "total"   // the number of all rows
	longestCount = "longest" // the longest time that one count covers, in nanoseconds
)

func rowsOfGuest(vmid int) string { return fmt.Sprintf("guest/%d/", vmid) }

// sortKey orders rows, newest first. Positions begin at 1, so the key for position 0 follows all rows of its time.
func sortKey(at time.Time, position uint64) string {
	nanos := max(0, at.Sub(time.Unix(0, 0))) // Sub saturates, where UnixNano would overflow
	return fmt.Sprintf("%016x%016x", int64(math.MaxInt64-nanos), ^position)
}

// View is the projection.
type View struct{}

// Name implements projections.Projection.
func (View) Name() string { return "refusals" }

// Format implements projections.Projection.
func (View) Format() int { return 2 }

// Filter implements projections.Projection.
func (View) Filter() eventstore.Filter {
	return eventstore.Filter{StreamPrefixes: []string{op.GateStream("")}}
}

// Apply implements projections.Projection.
func (View) Apply(ctx context.Context, view *projections.Changes, e projections.Event) error {
	row, found := audit.RefusedWritIn(&e.Recorded)
	if !found {
		return nil
	}

	rows, err := projections.Row[int](ctx, view, total)
	if err != nil {
		return err
	}
	view.SetValue(total, rows+1)

	key := sortKey(row.At, row.Position)
	view.SetValue(allRows+key, row)
	if row.Claimed.VMID != 0 {
		view.SetValue(rowsOfGuest(row.Claimed.VMID)+key, row)
	}
	if row.Count == 0 {
		return nil
	}

	longest, err := projections.Row[int64](ctx, view, longestCount)
	if err != nil {
		return err
	}
	view.SetValue(longestCount, max(longest, int64(row.At.Sub(row.From))))
	view.SetValue(countedRows+key, row)
	return nil
}
