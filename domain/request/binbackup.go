package request

import (
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/host"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// writ doesn't make a missing backup itself. Backup jobs include guests in the recycle bin, so most have one by their day.
// Those without one are often left out on purpose, or their backups fail. A backup by writ could fill the storage, and
// prune older backups that people need. A guest that stays in the recycle bin loses nothing.

// A lackingBackup is why the policy doesn't let a guest be destroyed without another backup.
type lackingBackup struct {
	why  string // for people; empty: nothing is known to be missing
	none bool   // there is no such backup; false: the check failed
	// again is when the host is next asked, because its storages can take long to answer.
	again time.Time
}

// expectBackup checks whether a guest has the backup that it needs on its day, so that people can make one in time. It runs
// once a day, because the host has to read its storages.
func (d *Desk) expectBackup(ctx context.Context, h History, stay bin.Stay) {
	n, now := h.Made.Nonce, d.cfg.Clock.Now()
	if now.Sub(stay.SetAside.At) < offCheck || now.Before(d.remembered(n).nextBackupCheck) {
		return
	}
	d.remember(n, func(p *place) { p.nextBackupCheck = now.Add(binPause) }) // retry soon if the host doesn't answer
	ctx, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()
	if p, err := d.policy(ctx); err == nil {
		if facts, err := d.cfg.Host.Facts(ctx, h.Order.Target); err == nil {
			d.remember(n, func(p *place) { p.nextBackupCheck = now.Add(offCheck) })
			d.backedUp(ctx, h, p, facts, stay)
		}
	}
}

// backedUp reports whether a guest in the recycle bin has the backup that the policy demands on its day. If not, the request
// shows why.
func (d *Desk) backedUp(ctx context.Context, h History, p *gate.Policy, facts op.Facts, stay bin.Stay) bool {
	day := stay.SetAside.At.Add(p.Undo(h.Order, facts))
	if now := d.cfg.Clock.Now(); now.After(day) {
		day = now
	}
	demand := p.LacksBackup(day, h.Order, facts, stay.SetAside)
	var lacks lackingBackup
	if demand != gate.BackupNone {
		lacks = d.findBackup(ctx, h, demand, stay)
	}
	if lacks.why != "" {
		lacks.again = d.cfg.Clock.Now().Add(binPause)
	}
	d.remember(h.Made.Nonce, func(p *place) { p.backup = lacks })
	return lacks.why == ""
}

func (d *Desk) findBackup(ctx context.Context, h History, demand gate.Backup, stay bin.Stay) lackingBackup {
	ctx, cancel := context.WithTimeout(ctx, lookTime)
	defer cancel()
	found, lacks, err := d.cfg.Host.FindBackup(ctx, host.BackupQuery{
		Target: h.Order.Target, Since: stay.SetAside.At, Volumes: h.Order.Expect.Volumes, Verified: demand == gate.BackupVerified,
	})
	switch {
	case err != nil:
		return lackingBackup{why: fmt.Sprintf("%s is only destroyed once it is backed up (backup: %s), and its backups can't be checked: %v", h.name(), demand, err)}
	case found == nil:
		return lackingBackup{why: fmt.Sprintf("%s is only destroyed once it is backed up (backup: %s): %s", h.name(), demand, lacks), none: true}
	}
	return lackingBackup{}
}
