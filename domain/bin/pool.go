package bin

import (
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// A pool isn't part of a guest's configuration, so a move strands no guest: Terraform moves one in two calls, and people can move it
// back. But roles and standing orders can cover guests by their pool. So checks record each move, and forecasts apply the policy to it.

// A PoolMove is the newest change of a waiting guest's pool. An empty name stands for no pool.
type PoolMove struct {
	From string    `json:"from,omitempty"`
	To   string    `json:"to,omitempty"`
	At   time.Time `json:"at"` // when a check found it
}

// Facts returns the facts by which policies apply to the guest, as of its newest check. Without a record, they aren't found.
func (g Guest) Facts() op.Facts {
	if g.Began == nil || !g.Began.Facts.Found {
		return op.Facts{}
	}

	facts := g.Began.Facts
	facts.Node = g.Check.Node
	if g.Move != nil {
		facts.Pool = g.Move.To
	}
	return facts
}

// FormerPools returns the pool that the guest has left last, and the one in which its wait began, unless it is back there.
func (g Guest) FormerPools() []string {
	if g.Move == nil || g.Began == nil {
		return nil
	}

	pools := slices.Compact([]string{g.Move.From, g.Began.Facts.Pool})
	return slices.DeleteFunc(pools, func(pool string) bool { return pool == "" || pool == g.Move.To })
}

// FollowsPool reports whether a check of the guest reads its pool.
func (g Guest) FollowsPool() bool {
	return (g.State == StateWaiting || g.State == StateDue) && g.Facts().Found
}

// unchanged returns the event for a check that has found the guest as it was.
func (g Guest) unchanged(seen *Seen) *Unchanged {
	e := &Unchanged{Check: seen.check()}
	if g.isInOtherPool(seen) {
		e.Pool = seen.Pool
	}
	return e
}

// isInOtherPool reports whether a check has found a move that isn't on record.
func (g Guest) isInOtherPool(seen *Seen) bool {
	return seen.Pool != nil && *seen.Pool != g.Facts().Pool
}
