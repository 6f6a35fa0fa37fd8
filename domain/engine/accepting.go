package engine

import (
	"errors"
	"fmt"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/internal/diskspace"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
)

// The desks ask these methods before they act. Each error is a *refusal.UnavailableError.

// LeaderEpoch returns the epoch in which this instance leads, or an error if it doesn't.
func (s LeadershipStatus) LeaderEpoch() (uint64, error) {
	switch {
	case s.Leads:
		return s.Epoch, nil
	case s.IsHalted() && s.Leader == "":
		why := fmt.Sprintf("this instance has halted, and is not the leader: %v; nothing was done", s.Suspended)
		return 0, &refusal.UnavailableError{Why: why, Halted: true}
	case errors.Is(s.ReadError, eventstore.ErrLoginRejected):
		return 0, refusal.Unavailable("%v, so this instance can't lead: see writ status; nothing was done", eventstore.ErrLoginRejected)
	}
	// This isn't Lasting: the leader may have died, and a standby can't tell that before it takes over.
	return 0, refusal.Unavailable("this instance is not the leader (%s), so it doesn't accept this; nothing was done", s.DescribeLeader())
}

// AcceptingEpoch is LeaderEpoch for calls that can start an op. They also need launching not to be stopped, and room in the ledger.
// Some classes need less room; an empty one needs the most.
func (s LeadershipStatus) AcceptingEpoch(class op.Class, checkSpace func() error) (uint64, error) {
	if !s.Leads {
		return s.LeaderEpoch()
	}
	if s.Suspended != nil {
		why := fmt.Sprintf("launching is stopped: %v; nothing was done", s.Suspended)
		return 0, &refusal.UnavailableError{Why: why, Halted: s.IsHalted()}
	}
	if err := diskspace.ForClass(class, checkSpace()); err != nil {
		return 0, refusal.Unavailable("the ledger is short of room: %v; nothing was done", err)
	}
	return s.Epoch, nil
}
