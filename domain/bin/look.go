package bin

import (
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// A Look is what the keeper knows besides the guest's stream. The host is only asked when [Next] demands it.
type Look struct {
	Op        op.Op // of the order
	Approvals int
	// ApprovedAt is when the approvals reached the quorum; zero until they do.
	ApprovedAt time.Time
	Uncovered  string    // why the standing order under which the guest was removed no longer covers that
	AwaitsStop bool      // the guest's shutdown has not succeeded yet
	MarkedAt   time.Time // when it got the marks of this stay; zero if that isn't on record
	Autostart  bool      // the op that marked it has turned that off
	Unmarked   bool      // an op has removed them
	// FencedUntil is the latest time at which a lost request to destroy the guest may still arrive. Only its protection stops that.
	FencedUntil time.Time
	// LiftAnswered: the host has answered the write that lifts the protection for a detach, so that write can't arrive later.
	LiftAnswered bool
	Outage       Outage // the newest

	Plan op.Plan // of the order, as its approvers see it

	Halted string // why nothing may be decided or changed, such as a wrong clock
	Frozen string // why nothing may be destroyed unattended
	// UnfrozenAt is when the last freeze ended. RelaxedAt is when a policy last demanded less of a guest that was overdue.
	UnfrozenAt, RelaxedAt time.Time

	Keep *Kept // that could not be recorded, for example because an attempt was in flight

	Wanted bool      // a person or the host's lists call for a look at the guest
	SeenAt time.Time // when this process last looked at it
	Guest  *Seen     // nil unless it was just read
	Survey *Seen     // nil unless the op's target was just surveyed
	Backup *Backup   // the last search; nil if there was none
	// Successors are other guests with a MAC or IP address of a guest that is leaving the recycle bin.
	Successors []op.Successor
	// Missing is what the storages have lost of such a guest. It is only read if the guest had autostart.
	Missing []string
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
	// Obstacles are what would stop the next op: the one that marks the guest, or the order's.
	Obstacles op.Obstacles
	// Started is a task that has started or replaced the guest since its last check.
	Started string
	// DiskChange is a change that only the storages or their tasks show.
	DiskChange string
	// HistoryLost is why the host can't show whether there is one. With Gap, it can only show the time since the newest order.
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

// An Action is something that the keeper does.
type Action uint8

// The actions.
const (
	// Idle does nothing until Step.At, or for ever if that is zero.
	Idle Action = iota
	// Hold tries again later, with exponential backoff, but by Step.At if that is set.
	Hold
	// Record appends Step.Event. Before Kept, the order is voided. After Released, it is submitted.
	Record
	Read       // fills Look.Guest
	Survey     // fills Look.Survey, which can take a read of every guest in the cluster
	FindBackup // fills Look.Backup
	Mark       // runs a guest-set-aside
	Unmark     // runs a guest-keep with Step.Params
	Protect    // runs a backup-protect on Look.Backup
	Reprotect  // sets the protection that was lifted for a detach
)

// A Step is what to do next about a guest.
type Step struct {
	Do     Action
	Event  Event // without its header
	Params op.Params
	Why    string // the guest isn't moving on, for people
	At     time.Time
	// Routine reads aren't urgent, so the keeper spreads them over the day.
	Routine bool
	// ForBackup marks a Hold whose cause is in Look.Backup.
	ForBackup bool
}

// The names under which the service voids the order of a guest. No caller has a name in parentheses.
const (
	ByBin   = "(recycle bin)"
	ByHand  = "(protection removed)" // by people, so writ leaves the protection to them
	ByNewer = "(newer request)"
	ByStop  = "(shutdown)"
)

// CallerOrNone returns a recorded name, or "" if it is one of the service's own.
func CallerOrNone(name string) string {
	if !IsCaller(name) {
		return ""
	}
	return name
}

// IsCaller reports whether a caller voided an order, not the service. The parentheses are part of the recorded format. A
// user of the host may begin with one, but ends with a realm.
func IsCaller(voidedBy string) bool {
	return !strings.HasPrefix(voidedBy, "(") || !strings.HasSuffix(voidedBy, ")")
}

// Keeps reports whether the guest is to be kept, because of how its order was voided.
func Keeps(o *op.Op) bool { return o.State == op.StateVoided && keptBy(o.Voided) != nil }

// keptBy returns the keep that the voiding of an order stands for; nil if it stands for none.
func keptBy(v *op.Voided) *Kept {
	cause := map[string]Cause{ByBin: KeptStarted, ByHand: KeptUnprotected, ByStop: KeptRunning}[v.VoidedBy]
	if IsCaller(v.VoidedBy) {
		cause = KeptByPerson
	}
	if cause == "" {
		return nil
	}
	return &Kept{By: v.VoidedBy, Cause: cause, Reason: v.Reason}
}
