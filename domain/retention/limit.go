package retention

import (
	"cmp"
	"slices"
)

// A Backup is one of a guest's backups on a storage.
type Backup struct {
	ID        string
	Time      int64
	Protected bool
}

// A Shelf holds one guest's backups on one storage.
type Shelf struct {
	// Rule is the value of prune-backups for a backup that names none.
	Rule    string
	Backups []Backup
}

// Full reports whether the host refuses another backup that may not prune. It adds up the rule's numbers, and doesn't count
// protected backups (pve-manager VZDump.pm#exec_backup_task).
func (s Shelf) Full() bool { return s.Limit() > 0 && len(s.unprotected()) >= s.Limit() }

// Limit returns how many backups fill the shelf; 0 if it keeps all.
func (s Shelf) Limit() (limit int) {
	r, _ := parseRule(s.Rule) // the host has printed it
	for _, n := range r.keep {
		limit += n
	}
	return limit
}

// AtRisk returns the backups that the next one may push out, newest first. Only keep-last says for certain which stay: the other
// options depend on when the backup begins, and on the time zone of the node or the backup server.
func (s Shelf) AtRisk() (ids []string) {
	r, _ := parseRule(s.Rule)
	if !r.Prunes() {
		return nil
	}
	all := s.unprotected()
	slices.SortFunc(all, func(a, b Backup) int { return cmp.Or(cmp.Compare(b.Time, a.Time), cmp.Compare(b.ID, a.ID)) })
	keepLast := r.keep[slices.Index(keepOptions[:], "keep-last")]
	staying := min(max(keepLast-1, 0), len(all)) // the new backup takes one place
	for _, b := range all[staying:] {
		ids = append(ids, b.ID)
	}
	return ids
}

func (s Shelf) unprotected() []Backup {
	return slices.DeleteFunc(slices.Clone(s.Backups), func(b Backup) bool { return b.Protected })
}
