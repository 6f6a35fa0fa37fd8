package keeper

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
)

// A Wait is the recorded state of a guest that waits, or has waited, for a request. All interfaces show this, and derive none.
type Wait struct {
	State bin.State
	At    time.Time // since when it has that state
	// Day is when the op runs at the earliest. A late approval moves it: see Request.RunsAt.
	Day time.Time
	// Slip is what short outages have added to the day of which people were last notified.
	Slip time.Duration
	// Detaching is set while writ may have lifted the guest's protection to detach a volume.
	Detaching bool
	// Since is when its days began to count; zero until then.
	Since time.Time
	// Node is where the guest is, as of the last minute; empty for a volume.
	Node  string
	Cause bin.Cause // why it was stranded or kept, or why its day has moved
	// Why explains Cause to people, or says why the guest isn't advancing. It is empty if all is well.
	Why string
	// PoolAdvice is the part of Why that says that a stranded guest has left its pool, which a new request may need.
	PoolAdvice string
	// Remark is the part of Why that follows the recorded reason.
	Remark string
	// Failures is how many tries in a row have not moved the guest on. Only the leader knows it.
	Failures int
	// LockedByBackup means that a backup's lock has held the guest at the last try.
	LockedByBackup bool
	// RetryAt is when the leader tries again after a failure, at the latest.
	RetryAt time.Time
	// ProtectedUntil is set while a kept guest stays protected against a lost call.
	ProtectedUntil time.Time
	// Missing is what a kept guest's configuration names, and its storages have lost.
	Missing []string
}

// AnnouncedDay returns the day of which people are notified, in UNIX seconds. It is part of the ids of notices, so that each new
// day gets its own notice.
func (w *Wait) AnnouncedDay() int64 { return w.Day.Add(-w.Slip).Unix() }

// JustMoved reports whether the day has moved to within a notice period. The notice of that move is also the reminder.
func (w *Wait) JustMoved() bool {
	return w.Cause == bin.MovedByOutage || w.Cause == bin.MovedByApproval || w.Cause == bin.MovedByRelease
}

// OtherMarksRemain tells people about marks that their keep has left on a guest.
const OtherMarksRemain = "it still has the recycle bin's marks from another removal, which writ may have forgotten in a restore: " +
	"remove its protection and the line in its notes in Proxmox VE"

// WaitOf returns the wait of a guest.
func (rd *Reader) WaitOf(ctx context.Context, g bin.Guest) *Wait {
	entry := rd.shownEntry(ctx, g)
	w := &Wait{State: g.State, At: g.At, Day: g.Day, Cause: g.Cause, Node: rd.nodeOf(g), RetryAt: entry.retryAt}
	w.Failures, w.Slip, w.Detaching = entry.failures, time.Duration(g.Slip)*time.Second, g.Detaching != nil
	w.LockedByBackup = entry.why.On(op.FieldBackupWait)
	if g.Began != nil {
		w.Since = g.Began.Since
	}

	says := []string{g.Reason}
	switch g.State { //nolint:exhaustive // the others have nothing to add
	case bin.StateEntering, bin.StateWaiting, bin.StateDue:
		says = append(says, entry.why.Text)
		if !entry.why.Exists() && entry.backup != nil {
			says = append(says, entry.backup.Lacks)
		}
	case bin.StateDestroying:
		says = append(says, entry.why.Text)
	case bin.StateStranded:
		says[0] += ". It stays until you request it again, or keep it"
		if left := g.FormerPools(); len(left) > 0 {
			w.PoolAdvice = ". If no role covers it outside pool " + left[0] + ", move it back there before you request it"
			says[0] += w.PoolAdvice
		}
		says = append(says, entry.why.Text)
	case bin.StateLeaving:
		says = append(says, entry.why.Text)
		if rd.cfg.Clock.Now().Before(entry.fencedUntil) {
			w.ProtectedUntil = entry.fencedUntil // only shown; bin.Next decides by the fences on record
		}
	case bin.StateKept:
		w.Missing = g.Left.Missing
		if g.Left.Protected {
			says = append(says, "it is still protected, because people may rely on that")
		}
		if entry.otherMarks {
			says = append(says, OtherMarksRemain)
		}
		says = append(says, g.Left.LostText(g.Order.Target.Owner()), g.Left.SuccessorText(), g.Left.UncoveredText(), rd.pinsEndText(ctx, g))
	}

	join := func(texts ...string) string {
		return strings.Join(slices.DeleteFunc(texts, func(s string) bool { return s == "" }), "; ")
	}
	w.Remark = join(says[1:]...)
	w.Why = join(says[0], w.Remark)
	return w
}

// A Progress is what the keeper knows about a guest besides its record. A standby knows what the leader has recorded.
type Progress struct {
	Obstacle  op.Obstacle // that holds the guest back
	Since     time.Time   // when this process first failed to move the guest on
	RetryAt   time.Time
	HasClones bool        // linked clones are among its obstacles
	Queued    bool        // another guest is being destroyed on its storages
	Remark    string      // why it pauses without an obstacle
	Backup    *bin.Backup // the last search
}

// ProgressOf returns what the keeper has last found out about a guest.
func (rd *Reader) ProgressOf(ctx context.Context, g bin.Guest) Progress {
	entry := rd.shownEntry(ctx, g)
	p := Progress{Backup: entry.backup, RetryAt: entry.retryAt, Queued: entry.queuedFor != nil}
	if entry.held && g.State != bin.StateDestroying {
		p.Obstacle, p.Since, p.HasClones = entry.why, entry.heldAt, len(entry.clones) > 0
	} else {
		p.Remark = entry.why.Text
	}
	return p
}

// IsListed reports whether the host's last list of guests has a VMID. Only the leader knows that.
func (rd *Reader) IsListed(vmid int) (listed, known bool) {
	leads := rd.cfg.Leader.Leadership().Leads
	rd.mu.Lock()
	defer rd.mu.Unlock()
	_, listed = rd.watch.guests[vmid]
	return listed && leads, rd.watch.guests != nil && leads
}

// nodeOf returns where a guest was last seen. Only the leader watches the host.
func (rd *Reader) nodeOf(g bin.Guest) string {
	if g.Order.Target.Guest == nil {
		return ""
	}
	if node := rd.cachedGuest(g.Stream).node; node != "" && rd.cfg.Leader.Leadership().Leads {
		return node
	}
	return cmp.Or(g.Check.Node, g.Order.Target.Node)
}

// LacksBackup reports whether the last search has found no backup of a guest that needs one. Only the leader searches.
func (rd *Reader) LacksBackup(g bin.Guest) bool {
	b := rd.cachedGuest(g.Stream).backup
	foundNone := b != nil && b.None
	return foundNone && g.State.Active() && rd.cfg.Leader.Leadership().Leads
}
