package bin

import (
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// latePins is how long after the end of a wait a pin whose reply was lost can still arrive. Its token expires sooner.
const latePins = 15 * time.Minute

// A PinLook is what the keeper knows besides the guest's stream and its Pins.
type PinLook struct {
	// AtRisk means that the request's plan names a job that may prune the guest's backups, or couldn't rule one out.
	AtRisk bool
	// Unchecked means that a restored ledger may not know yet that the guest is in the recycle bin.
	Unchecked bool
	// NeedsRoom means that the guest's destroy is waiting for a backup that can be protected.
	NeedsRoom bool

	PinnedAt   time.Time // when this process last pinned all that it can
	UnpinnedAt time.Time // when it lifted the pins after the wait
}

// A PinAction is something that the keeper does about a guest's backups.
type PinAction uint8

// The actions.
const (
	PinIdle    PinAction = iota // does nothing until the step's time, or else until the guest changes
	PinAll                      // pins the earlier backups, and records Pinned
	UnpinAll                    // lifts the pins, and removes their lines
	UnpinAgain                  // lifts pins that have arrived late, and records Unpinned
)

// Next returns the next step for the pins of a guest, and when an idle step ends.
func (p Pins) Next(g Guest, l PinLook, now time.Time) (PinAction, time.Time) {
	switch {
	case g.Removed() && g.State != StateDestroying && l.AtRisk:
		checkAt := journal.Later(p.At, l.PinnedAt).Add(checkEvery)
		roomIsUnchecked := l.NeedsRoom && l.PinnedAt.IsZero()
		if p.AreSetFor(g) && now.Before(checkAt) && !roomIsUnchecked {
			return PinIdle, checkAt
		}
		return PinAll, now
	case p.State == PinsNone, g.InBin() && g.State != StateLeaving:
		return PinIdle, time.Time{}
	case l.Unchecked:
		return PinIdle, now.Add(time.Minute)
	case l.UnpinnedAt.IsZero():
		return UnpinAll, now
	case now.Before(l.UnpinnedAt.Add(latePins)):
		return PinIdle, l.UnpinnedAt.Add(latePins)
	}
	return UnpinAgain, now
}

// AreSetFor reports whether writ has pinned all that it can during a guest's present stay in the recycle bin.
func (p Pins) AreSetFor(g Guest) bool { return p.State == PinsSet && p.SetAside == g.Order.SetAside }

// A PinPlan sorts a guest's backups in one place. Each list has the newest backup first.
type PinPlan struct {
	// Exposed are the earlier backups that can be pinned, and Protected those that are protected.
	Exposed, Protected []op.Target
	// Room is how many more may be pinned. It leaves one place free for protect_backup, and is negative if that place is taken.
	Room int
}

// PlanPins sorts the backups of a guest in the recycle bin.
//
// Backups that were made in the recycle bin are never pinned. So protect_backup, which needs one of those, can't mistake a pin for
// a lasting protection.
func (g Guest) PlanPins(list host.BackupList) PinPlan {
	// Jobs and the host's limit treat a machine's backups and a container's separately.
	backups := slices.DeleteFunc(slices.Clone(list.Backups), func(b host.ListedBackup) bool { return b.Guest != *g.Order.Target.Guest })
	markedAt := g.MarkedAt.Add(time.Duration(max(0, g.NodeAhead)) * time.Second)

	plan := PinPlan{Room: list.MaxProtected - 1}
	for _, b := range backups {
		if b.Protected {
			plan.Room--
		}
		switch {
		case b.Began.After(markedAt):
		case b.Protected:
			plan.Protected = append(plan.Protected, b.Target)
		case b.Pinnable:
			plan.Exposed = append(plan.Exposed, b.Target)
		}
	}

	if list.MaxProtected < 0 {
		plan.Room = len(plan.Exposed)
	}
	return plan
}
