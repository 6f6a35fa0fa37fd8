package bin

import (
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// A Look is what the keeper knows besides the guest's stream. The host is only asked when [Next] demands it.
type Look struct {
	// From the ledger: the guest's order.
	Op         op.Op
	Plan       op.Plan // as its approvers see it
	Approvals  int
	ApprovedAt time.Time // when the approvals reached the quorum; zero until they do
	Uncovered  string    // why its standing order no longer covers the removal
	AwaitsStop bool      // the guest's shutdown has not succeeded yet

	// From the ledger: other ops on the guest.
	MarkedAt  time.Time // when it got the marks of this stay; zero if that isn't on record
	Autostart bool      // the op that marked it has turned its autostart off
	Unmarked  bool      // an op has removed the marks
	// FencedUntil is the latest time at which a lost call to destroy the guest may still arrive. Only its protection stops that.
	FencedUntil time.Time

	// From the ledger: freezes and policies.
	Frozen     string    // why nothing may be destroyed unattended
	UnfrozenAt time.Time // when the last freeze ended
	RelaxedAt  time.Time // when a policy last demanded less of the overdue guest
	ReturnedAt time.Time // when the guest came back to a pool by which its order covers it

	// From this process.
	Halted string    // why nothing may be decided or changed, such as a wrong clock
	Outage Outage    // the newest
	Keep   *Kept     // a keep that isn't on record yet, for example because an attempt was in flight
	Wanted bool      // a person's call or a change in the host's lists demands a new read of the guest
	SeenAt time.Time // when this process last read the guest

	// From the host, as the results of earlier steps.
	Guest  *Seen   // nil unless it was just read
	Survey *Seen   // nil unless the op's target was just surveyed
	Backup *Backup // the last search; nil if there was none
	// Successors are other guests with a MAC or IP address of a guest that is leaving the recycle bin.
	Successors []op.Successor
	// Missing is what the storages have lost of such a guest. It is only read if the guest had autostart.
	Missing []string
	// LiftAnswered means that the host has answered the write that lifts the protection for a detach, so that write can't arrive
	// later.
	LiftAnswered bool
	// Failure is why the op that marks or unmarks the guest, or protects its backup, has just failed.
	Failure string
}

// Approved reports whether the approvals are enough.
func (l Look) Approved() bool { return !l.ApprovedAt.IsZero() }

// Seen is a guest as the host shows it. For a volume, it is the volume's owner.
type Seen struct {
	op.Observed

	At    time.Time // when the look began
	Facts op.Facts  // only read before the wait begins, and on the day
	// Pool is only read if the cluster's list shows another one than the record.
	Pool *string
	// Obstacles are what would stop the next op: the one that marks the guest, or the order's.
	Obstacles op.Obstacles
	// Started is a task that has started or replaced the guest since its last check.
	Started string
	// DiskChange is a change that only the storages or their tasks show.
	DiskChange string
	// UsersAhead means that all other users of the guest's disks were already in the recycle bin at the time of the request. The
	// request's plan omits those users.
	UsersAhead bool
	// UserKept means that one of the other users of its disks was kept.
	UserKept bool
	// HistoryLost is why the host can't show whether the guest was started or replaced. If Gap is set, the host can only show the
	// time since the newest order.
	HistoryLost string
	Gap         bool
	// NodeOff is why the host can't show that yet.
	NodeOff string
}

// check returns what a look proves if it has found no start.
func (s *Seen) check() Check { return Check{OffAt: s.At, Node: s.Node} }

// A Backup is the result of a search for the backup that a guest needs.
type Backup struct {
	At    time.Time
	Lacks string // why the guest must not be destroyed; empty if it has one
	None  bool   // there is no such backup; false if the search failed

	Target    op.Target // the backup that was found
	Protected bool
	Verified  bool
}

// Meets reports whether the search has found a backup that a demand accepts. Without a search, it hasn't.
func (b *Backup) Meets(demand gate.Backup) bool {
	found := b != nil && b.Lacks == ""
	return demand == gate.BackupNone || (found && (b.Verified || demand != gate.BackupVerified))
}

// searchedSince reports whether there was a search, and it isn't older than a time.
func (b *Backup) searchedSince(t time.Time) bool { return b != nil && !b.At.Before(t) }
