package keeper

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// shareSuccessorsFor is how long keeps share their reads of other guests. People often keep many guests in a row.
const shareSuccessorsFor = 15 * time.Second

// findSuccessors looks for other guests with an address of a guest that is about to lose its marks. That reads every guest of
// the cluster, so it happens once, and not while the guest is held. If it fails, the guest is kept all the same.
func (a *advance) findSuccessors(ctx context.Context, seen op.Observed) {
	g := a.guest
	leavesBin := g.State == bin.StateLeaving && g.InBin() && seen.Found
	if !leavesBin || a.searchedSuccessors || len(a.obstacles(seen)) > 0 {
		return
	}
	a.searchedSuccessors = true
	ctx, cancel := context.WithTimeout(host.ShareSurveys(ctx, a.cfg.Clock.Now().Add(-shareSuccessorsFor)), shortHostTimeout)
	defer cancel()
	a.successors, _ = a.cfg.Host.SameMAC(ctx, seen)
}
