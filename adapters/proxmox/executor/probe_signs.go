package executor

import (
	"context"
	"fmt"
	"strings"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// signs are what a probe notices on its way. They advise the people who settle an op, and never decide an outcome.
type signs struct {
	guest   *op.Observed // the guest that has the VMID now; nil if there is none
	stayed  bool         // that guest has been running since the announcement
	looks   host.Appearance
	summary string
}

// note says what the target looks like, in a few words.
func (p *Probe) note(looks host.Appearance, summary string) {
	p.signs.looks = looks
	p.signs.summary = summary
}

// noteLostDisks names the disks that the guest has lost.
func (p *Probe) noteLostDisks(lost []string) {
	summary := fmt.Sprintf("%d of %d disks are gone", len(lost), len(p.Before.Volumes))
	if len(lost) == 1 {
		summary = "a disk is gone"
	}

	const named = 3
	if len(lost) <= named {
		summary += " (" + strings.Join(lost, ", ") + ")"
	}
	p.note(host.LooksDamaged, summary)
}

// harmless marks a partial effect that has lost nothing.
func harmless(f host.Finding, summary string) host.Finding {
	f.Looks = host.LooksChanged
	f.Summary = summary
	return f
}

// withSigns adds the signs to a finding.
func (p *Probe) withSigns(ctx context.Context, f host.Finding) host.Finding {
	f.TaskSucceeded = p.taskSucceeded()
	if f.Evidence.Effect == op.EffectDone {
		return f
	}

	// Only the function that has found a partial effect may call it harmless.
	if f.Evidence.Effect != op.EffectPartial || p.signs.looks == host.LooksDamaged {
		f.Looks = p.signs.looks
		f.Summary = p.signs.summary
	}

	if g := p.signs.guest; g != nil && p.hasLeftLock(g.Lock) {
		f.Unlock = unlockCommand(p.Guest)
	}

	// Without quorum, the guest's configuration may be an old copy.
	if proof := p.proofNotDone(); proof != "" && p.hasQuorum(ctx, p.signs.guest.Node) {
		f.NotDone = proof
	}
	return f
}

// taskLocks are the locks that a task leaves on its guest if it dies. Any other lock belongs to another task.
var taskLocks = map[op.Class]string{
	op.GuestDestroy: "destroyed", op.RestoreOverwrite: "create", op.BackupCreate: "backup",
	op.SnapshotCreate: "snapshot", op.SnapshotRollback: "rollback", op.SnapshotDelete: "snapshot-delete",
}

// hasLeftLock reports whether a lock is the kind that the attempt's task leaves behind.
func (p *Probe) hasLeftLock(lock string) bool {
	return lock != "" && lock == taskLocks[p.Attempt.Class] && !p.taskSucceeded()
}

func unlockCommand(g op.Guest) string { return fmt.Sprintf("%s unlock %d", toolFor(g.Type), g.VMID) }

// proofNotDone names a value that the op would have changed for good, and that is unchanged; empty if there is none. Backups and
// pools have no such value, because they can be made again.
func (p *Probe) proofNotDone() string {
	if p.signs.guest == nil || p.taskSucceeded() {
		return ""
	}

	c := op.CompareGuests(p.Before.Identity(), p.signs.guest.Identity())
	switch class := p.Attempt.Class; {
	case class == op.GuestDestroy && c.NeverDestroyed():
		return "the guest is still there"
	case (class == op.RestoreOverwrite || class == op.SnapshotRollback) && c.NeverRenewed():
		return "the machine still has its old generation id"
	case class == op.GuestStop && p.signs.stayed:
		return "the guest never stopped"
	}
	return ""
}

// hasQuorum reports whether a node is known to belong to a cluster with quorum.
func (p *Probe) hasQuorum(ctx context.Context, node string) bool {
	state, err := p.Host.QuorateState(ctx)
	return err == nil && state.Online[node]
}

// noteReplacement notes what a guest shows of a restore or rollback, which hold the given lock while they work.
func (s *guestResult) noteReplacement(lock string) {
	p := s.Probe
	switch {
	case s.Gone != "":
		p.note(host.LooksChanged, "the guest can't be found")
	case emptied(p.Before, s.Now):
		p.note(host.LooksDamaged, "only a stub of the guest is left, without disks")
	case s.Now.Lock == lock && lock == "rollback":
		p.note(host.LooksDamaged, "the guest is locked in the middle of a rollback")
	case s.Now.Lock == lock:
		p.note(host.LooksUntouched, "the guest is still locked for a restore")
	case op.CompareGuests(p.Before.Identity(), s.Now.Identity()).Renewed():
		p.note(host.LooksDone, "the machine has a new generation id")
	case s.Now.HasDigest(p.Before.Digest):
		p.note(host.LooksUntouched, "the guest's configuration is unchanged")
	case lock == "rollback":
		p.note(host.LooksUntouched, "nothing shows that the guest was rolled back")
	}
}

// noteStop notes what a guest shows of a stop or shutdown.
func (w *powerResult) noteStop() {
	switch {
	case w.gone != "" || w.unknown != "":
	case w.now.Status == "stopped":
		w.p.note(host.LooksDone, "the guest is stopped")
	case w.restarted:
		w.p.note(host.LooksDone, "the guest was stopped and started again")
	case w.stayed:
		w.p.signs.guest = &w.now
		w.p.signs.stayed = true
		w.p.note(host.LooksUntouched, "the guest has kept running")
	default:
		w.p.note(host.LooksUntouched, "the guest is running")
	}
}
