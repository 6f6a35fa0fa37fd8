package keeper

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// leaderGracePeriod is how long the leader may take for a step before a standby shows the guest as held.
const leaderGracePeriod = time.Minute

// shownEntry returns why a guest isn't moving on, for readers. A standby's cache is empty, or from a term that is over. So a
// standby asks [bin.Next] what the leader would do by the ledger alone, and carries out nothing.
func (rd *Reader) shownEntry(ctx context.Context, g bin.Guest) guestEntry {
	lead := rd.cfg.Leader.Leadership()
	if lead.Leads {
		return rd.cachedGuest(g.Stream)
	}
	canBeHeld := g.State == bin.StateEntering || g.State == bin.StateDue || g.State == bin.StateLeaving
	if !canBeHeld {
		return guestEntry{}
	}

	read := &reading{reader: rd, guest: g}
	order, err := rd.cfg.Orders.Order(ctx, g.Request)
	if err == nil {
		err = read.gatherLedger(ctx, order)
	}
	if err != nil {
		return guestEntry{why: op.Because(err.Error())}
	}

	now := rd.cfg.Clock.Now()
	step := bin.Next(g, read.look, read.terms, now)
	if step.Do == bin.Idle || step.Routine {
		return guestEntry{why: op.Because(step.Why), fencedUntil: read.look.FencedUntil}
	}
	if rd.seemsQueued(ctx, g, now) {
		return guestEntry{queuedFor: rd.lanesOf(ctx, g)}
	}

	switch found, _ := journal.LoadObstacle(ctx, rd.cfg.Store, g.Request, g.At); {
	case found.NeedsBackup:
		return guestEntry{why: op.Because(found.Why), backup: &bin.Backup{At: found.At, Lacks: found.Why}}
	case found.Why != "":
		why := op.DecodeObstacles([]string{found.Why})[0]
		if !why.On(op.FieldBackupWait) { // see obstacleOf
			why = op.Because(found.Why)
		}
		return guestEntry{why: why, held: true, heldAt: found.At}
	case now.Sub(g.At) < leaderGracePeriod:
		return guestEntry{}
	}

	// The leader is gone, or couldn't record what it has found.
	if lead.Leader == "" {
		return guestEntry{held: true, why: op.Because("something is holding it back, and the ledger doesn't say what")}
	}
	return guestEntry{held: true, why: op.Because("something is holding it back: ask the leader what it is (" + lead.DescribeLeader() + ")")}
}
