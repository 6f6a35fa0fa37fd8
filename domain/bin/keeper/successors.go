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

// findStartObstacles looks at a guest that is about to lose its marks: has it lost a disk, and does another guest have its address?
// That reads every guest of the cluster, so it happens once, and not while the guest is held. If it fails, the guest is still kept.
func (a *advance) findStartObstacles(ctx context.Context, seen op.Observed) {
	g := a.guest
	leavesBin := g.State == bin.StateLeaving && g.InBin() && seen.Found
	if !leavesBin || a.searchedSuccessors || len(a.obstacles(seen)) > 0 {
		return
	}
	a.searchedSuccessors = true
	ctx, cancel := context.WithTimeout(host.ShareSurveys(ctx, a.cfg.Clock.Now().Add(-shareSuccessorsFor)), shortHostTimeout)
	defer cancel()
	a.successors, _ = a.cfg.Host.SameMAC(ctx, seen)
	if g.Autostart {
		a.missing, _ = a.cfg.Host.MissingFiles(ctx, targetOf(seen))
	}
}
