package bin

import (
	"time"

	"github.com/writ-pve/writ/domain/op"
)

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
