package gate

import (
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A Backup is what a rule demands before a guest in the recycle bin is destroyed.
type Backup string

// The demands, from the least to the greatest.
const (
	BackupNone     Backup = ""
	BackupExists   Backup = "exists"   // a backup of all disks that began after the guest was put into the recycle bin
	BackupVerified Backup = "verified" // one that a Proxmox Backup Server has verified, too
)

var backups = []Backup{BackupNone, BackupExists, BackupVerified}

// A BackupDemand is all that a rule demands of the backup.
type BackupDemand struct {
	Backup        Backup `json:"backup,omitzero"`
	ProtectBackup bool   `json:"protect_backup,omitzero"`
}

// AtLeast returns the stricter of two demands, member by member.
func (d BackupDemand) AtLeast(o BackupDemand) BackupDemand {
	stricter := max(0, slices.Index(backups, d.Backup), slices.Index(backups, o.Backup))
	return BackupDemand{backups[stricter], d.ProtectBackup || o.ProtectBackup}
}

// easier reports whether a demand is easier to meet than another. Verification counts for more, as writ can't do it itself.
func (d BackupDemand) easier(o BackupDemand) bool {
	if d.Backup == o.Backup {
		return !d.ProtectBackup && o.ProtectBackup
	}
	return slices.Index(backups, d.Backup) < slices.Index(backups, o.Backup)
}

// backup checks what a rule says about backups.
func (c *compiler) backup(path string, said Rule) BackupDemand {
	switch {
	case said.Backup == BackupNone && said.ProtectBackup:
		c.problem(path+".protect_backup", "the rule demands no backup: add backup: %s, or leave this out", BackupExists)
	case said.Backup == BackupNone:
	case !slices.Contains(backups, said.Backup):
		c.problem(path+".backup", "%s is neither %s nor %s", quote(string(said.Backup)), BackupExists, BackupVerified)
	case said.Undo == "":
		c.problem(path+".backup", "only guests in the recycle bin wait for a backup: add undo to this rule, such as undo: 14d")
	}
	return BackupDemand{said.Backup, said.ProtectBackup}
}

// lacksBackup returns the backup that a guest in the recycle bin still needs, and why. One rule must allow the destroy: its
// days have passed, and its backup exists. So the least demand counts, as with undo.
func (r *role) lacksBackup(now time.Time, doc signedop.Document, facts op.Facts, record *op.SetAside) (least BackupDemand, why op.Obstacle) {
	for i, s := range r.rules {
		onlyForPeople := doc.StandingOrder != "" && !s.standingUndo
		if onlyForPeople || !slices.Contains(s.classes, doc.Class) || s.undo == 0 || now.Before(record.At.Add(s.undo)) {
			continue
		}
		if by, _ := s.grants(doc.Class, doc.Target, facts); by == "" {
			continue
		}
		fault := backupFault(s.backup, doc, facts.Backup, record)
		if !fault.Exists() {
			return BackupDemand{}, op.Obstacle{}
		}
		if !why.Exists() || s.backup.easier(least) {
			least, why = s.backup, op.Becausef("roles.%s.allow[%d] demands a backup (%s) that began after %s, "+
				"when the guest was put into the recycle bin: %s",
				r.name, i, s.backup.Backup, stamp(record.At), fault)
		}
	}
	return least, why
}

// backupFault returns why a backup doesn't meet a demand.
func backupFault(demand BackupDemand, doc signedop.Document, b *op.BackupSeen, record *op.SetAside) op.Obstacle {
	switch {
	case demand.Backup == BackupNone:
		return op.Obstacle{}
	case b == nil:
		return op.Because("there is none since then")
	case !time.Unix(b.Began, 0).After(record.At):
		return op.Because(b.ID + " began earlier")
	case demand.Backup == BackupVerified && !b.Verified:
		return op.Because(b.ID + " is not verified")
	case demand.ProtectBackup && !b.Protected:
		return op.Because(b.ID + " is not protected (protect_backup)")
	}
	var lacks []string
	for _, volid := range doc.Expect.Volumes {
		if !slices.Contains(b.Volumes, volid) {
			lacks = append(lacks, volid)
		}
	}
	if len(lacks) > 0 {
		return op.Because(b.ID + " lacks " + strings.Join(lacks, ", "))
	}
	return op.Obstacle{}
}

// LacksBackup returns the backup that a guest in the recycle bin still needs before it may be destroyed, by the facts.
func (p *Policy) LacksBackup(now time.Time, doc signedop.Document, facts op.Facts, record *op.SetAside) BackupDemand {
	destroysFromBin := doc.Class == op.GuestDestroy && !doc.AtOnce && record != nil
	r := p.waitsBy(doc, facts)
	if r == nil || !destroysFromBin {
		return BackupDemand{}
	}
	if doc.StandingOrder != "" { // a rule with more days than the guest waits is for other orders
		r = r.withBackups(doc.Target, facts, func(s scope) bool { return s.standingUndo && !now.Before(record.At.Add(s.undo)) })
	}
	lacks, _ := r.lacksBackup(now, doc, facts, record)
	return lacks
}
