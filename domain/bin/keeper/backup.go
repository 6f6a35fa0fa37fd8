package keeper

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// findBackup looks for the backup that the guest needs.
//
// writ doesn't make a missing backup itself. Backup jobs include guests in the recycle bin, so most have one by their day.
// Those without one are often left out on purpose, or their backups fail. A backup by writ could fill the storage, and
// prune older backups that people need. A guest that stays in the recycle bin loses nothing.
func (a *advance) findBackup(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	g, doc := a.guest, a.request.Document()
	demand := g.Terms.AtLeast(a.terms.BackupDemand)
	b := &bin.Backup{At: a.cfg.Clock.Now()}
	found, err := a.cfg.Host.FindBackup(ctx, host.BackupQuery{
		Target: doc.Target, Since: g.Began.Since, Volumes: doc.Expect.Volumes,
		Verified: demand.Backup == gate.BackupVerified, Protect: demand.ProtectBackup,
	})
	switch needs := fmt.Sprintf("%s is only destroyed once it is backed up (backup: %s)", g.Name(), demand.Backup); {
	case err != nil:
		b.Lacks = fmt.Sprintf("%s, and its backups can't be checked: %v", needs, err)
	case found.Seen == nil:
		b.Lacks, b.None = needs+": "+found.Lacks, true
	default:
		b.Target, b.Protected, b.Verified = op.Target{Node: found.Node, Volume: found.Seen.ID}, found.Seen.Protected, found.Seen.Verified
	}
	a.editGuestEntry(g.Stream, func(entry *guestEntry) { entry.backup = b })
}

// protectBackup protects the backup that was just found. The engine looks at it again before the destroy.
func (a *advance) protectBackup(ctx context.Context) {
	g, b := a.guest, *a.look.Backup
	// No fence stops a lost call of this class, so people settle it. Each further try could give them one more to settle.
	if last := a.cachedGuest(g.Stream).protectOp; last != "" {
		if o, err := a.loadOp(ctx, last); err != nil || o.State.InFlight() {
			a.look.Failure = fmt.Sprintf("the outcome of operation %s is unknown: "+
				"protect the backup in Proxmox VE, or settle the operation", last.Short())
			return
		}
	}
	answer := a.runForGuest(ctx, op.Intent{Class: op.BackupProtect, Target: b.Target}, a.guest.Order.AskedBy)
	b.Protected = answer.Outcome == job.Succeeded
	a.editGuestEntry(g.Stream, func(entry *guestEntry) { entry.backup, entry.protectOp = &b, answer.Nonce })
}
