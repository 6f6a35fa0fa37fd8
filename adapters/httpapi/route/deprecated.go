package route

import (
	"context"

	"github.com/writ-pve/writ/projections"
)

// IsCurrent reports whether a view has caught up with a ledger that still answers.
//
// Deprecated: Such a view can still lack the newest events. Use [projections.Runner.ReadLatest].
func (a *Routes) IsCurrent(ctx context.Context, lag projections.Lag) bool {
	return lag.CaughtUp && a.CheckLedger(ctx) == nil
}
