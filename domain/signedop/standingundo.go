package signedop

import (
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/text"
)

const (
	// MaxUndo bounds a guest's time in the recycle bin.
	MaxUndo = 366 * 24 * time.Hour
	// UndoWindow is how long after its day a guest may still be destroyed under a standing order. An outage or a freeze can
	// delay the destroy.
	UndoWindow = 7 * 24 * time.Hour
)

// UndoTime returns how long each guest waits in the recycle bin; 0 if the order has no undo.
func (s StandingOrder) UndoTime() time.Duration {
	undo, _ := text.ParseDuration(s.Undo) // Check rejects malformed ones
	return undo
}

// LastDestroy returns the time after which the order destroys nothing. Guests that wait when it expires are still destroyed when due.
func (s StandingOrder) LastDestroy() time.Time {
	if s.Undo == "" {
		return s.ExpiresAt
	}
	return s.ExpiresAt.Add(s.UndoTime() + UndoWindow)
}

// IsRenewable reports whether a newer order for the same targets replaces this one. Other orders add up.
func (s StandingOrder) IsRenewable() bool { return s.Undo != "" || s.IsRotation() }

// Renews reports whether the order replaces one that was added earlier: both are renewable, and name the same client and targets.
func (s StandingOrder) Renews(earlier StandingOrder) bool {
	return s.IsRenewable() && earlier.IsRenewable() && s.HasTargetsOf(earlier)
}

// HasTargetsOf reports whether two orders name the same client and targets.
func (s StandingOrder) HasTargetsOf(earlier StandingOrder) bool {
	same := func(a, b []string) bool {
		return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
	}
	on, only := earlier.On, earlier.Only
	sameOn := same(s.On.VMIDs, on.VMIDs) && same(s.On.Pools, on.Pools) && same(s.On.Storages, on.Storages)
	sameOnly := s.Only.Own == only.Own && same(s.Only.Names, only.Names) && same(s.Only.Tags, only.Tags) && same(s.Only.Nodes, only.Nodes)
	sameSnapshots := s.Only.OwnSnapshots == only.OwnSnapshots && same(s.Only.Snapshots, only.Snapshots)
	return s.Client == earlier.Client && sameOn && sameOnly && sameSnapshots
}

// Renewal returns the same terms for another period. It leaves out Kept, so it lifts no keep.
func (s StandingOrder) Renewal(n op.Nonce, notBefore, expiresAt time.Time) StandingOrder {
	s.Nonce, s.NotBefore, s.ExpiresAt = n, notBefore, expiresAt
	s.Kept, s.SignedAt = nil, time.Time{}
	return s
}

// CanHaveUndo reports whether the order's classes allow undo.
func (s StandingOrder) CanHaveUndo() bool {
	s.Undo = "1d"
	return s.checkUndo() == nil
}

func (s StandingOrder) checkUndo() error {
	if s.Undo == "" {
		return nil
	}
	if undo := s.UndoTime(); undo < time.Second || undo > MaxUndo || undo%time.Second != 0 {
		return malformed("undo", "%s is not a time from 1s to 366d in whole seconds, such as 1h or 14d", quote(s.Undo))
	}
	for i, c := range s.Classes {
		if c != op.GuestDestroy && c != op.GuestStop && c != op.GuestShutdown {
			return malformed(fmt.Sprintf("classes[%d]", i),
				"the recycle bin can't undo %s: allow it in another standing order, without undo", c)
		}
	}
	if !slices.Contains(s.Classes, op.GuestDestroy) {
		return malformed("undo", "only %s waits for it, and the standing order doesn't allow that: leave it out", op.GuestDestroy)
	}
	return nil
}
