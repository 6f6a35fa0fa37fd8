package request

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
)

// never is the patience for waits that people have chosen.
const never time.Duration = -1

// needs describes each wait.
var needs = map[Need]struct {
	what     string        // completes "waiting for …"
	patience time.Duration // until the wait is overdue
	remedy   string        // ID stands for the order's short id
}{
	NeedApproval:   {"approval", never, "Approve it with writ approve ID, or decline it"},
	NeedDay:        {"its day", never, ""},
	NeedUnfreeze:   {"the end of the freeze", never, "When the danger is over, end the freeze: see writ freeze --help"},
	NeedTarget:     {"a check of its target", time.Minute, "Remove the cause, or run writ decline ID. writ tries for up to 15 minutes, while its caller polls its task"},
	NeedCall:       {"its caller to repeat the call", time.Hour, "Do the same again at the gateway, or decline the request"},
	NeedShutdown:   {"the guest's shutdown", 10 * time.Minute, "Have the guest shut down, or decline the request"},
	NeedEntry:      {"the guest's waiting period to begin", 2 * time.Minute, findCause},
	NeedBackup:     {"a backup", 0, "Back the guest up, or keep it"},
	NeedObstacle:   {"the end of an obstacle", 0, "Remove the cause, or decline the request, which keeps its target"},
	NeedQueue:      {"its turn on the storage", 6 * time.Hour, "To see which destroy is running: writ recovery ls"},
	NeedLaunch:     {"its launch", 2 * time.Minute, findCause},
	NeedRetry:      {"the next attempt", time.Minute, "Remove the cause, or decline the request. writ keeps trying"},
	NeedTask:       {"Proxmox VE to finish it", 10 * time.Minute, "If it hangs, check its task and its storage: see writ recovery show ID"},
	NeedSettlement: {"its unknown outcome to be settled", 0, "See writ recovery show ID"},
	NeedResume:     {"the service to resume", 0, "To see how to end the halt: writ status"},
}

const findCause = "If this lasts, run writ doctor on the service's machine"

const (
	// copyPatience replaces the patience for tasks that copy or overwrite whole disks.
	copyPatience = 12 * time.Hour
	// BackupPatience is how long a backup's lock may hold a guest up before that needs attention.
	BackupPatience = 24 * time.Hour
	// entryPatience lets brief locks pass while a guest enters the recycle bin.
	entryPatience = 30 * time.Second
)

// waitFor sets what the order waits for. The wait's patience counts from due, or from since if that is later.
func (s *Status) waitFor(need Need, since, due time.Time) {
	about := needs[need]
	s.WaitsFor, s.WaitingSince, s.OverdueAt = need, since.UTC(), time.Time{}
	s.Remedy = strings.ReplaceAll(about.remedy, "ID", fmt.Sprintf("%.8s", string(s.Nonce)))
	if need == NeedTask && slices.Contains([]op.Class{op.RestoreOverwrite, op.BackupCreate, op.BackupOffline, op.StorageWipe}, s.Class) {
		about.patience = copyPatience
	}
	if about.patience != never {
		s.OverdueAt = latest(since, due).Add(about.patience).UTC()
	}
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// What completes "waiting for …".
func (n Need) What() string { return cmp.Or(needs[n].what, string(n)) }

// IsOverdue reports whether the order has waited for longer than it should.
func (s Status) IsOverdue(now time.Time) bool {
	return !s.OverdueAt.IsZero() && !now.Before(s.OverdueAt)
}

// IsHeld reports whether the order wouldn't run on its day, even with all approvals and a backup. Readers then promise no time.
func (s Status) IsHeld() bool {
	return s.Blocked || s.HeldBy() != ""
}

// WaitText says what the order waits for, since when, and why. It is empty if the order waits for nothing.
func (s Status) WaitText() string {
	if s.WaitsFor == "" {
		return ""
	}
	line := "waiting for " + s.WaitsFor.What()
	if !s.WaitingSince.IsZero() {
		line += " since " + s.WaitingSince.Format(time.RFC3339)
	}
	if s.Why != "" {
		line += ": " + s.Why
	}
	return line
}
