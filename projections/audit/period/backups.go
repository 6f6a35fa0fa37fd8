package period

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/audit"
)

// A destroy leaves its guest's backups in place. The record only has those that a request's plan has listed, and their deletions.

// Backups are those that the record shows for a guest.
type Backups struct {
	Listed []string // by the plan, newest first
	// Whole reports whether the plan is on record, and has no gaps.
	Whole bool
	// HasOthers reports whether the plan has listed backups of other guests with the VMID.
	HasOthers bool
	// SeenAt is when the plan's request was made.
	SeenAt time.Time
	// Checked is the backup that the policy demanded, as seen right before the launch.
	Checked string
}

func backupsOf(e request.Made) Backups {
	plan := e.Plan
	b := Backups{Whole: plan.Class != "" && len(plan.Unknown) == 0, SeenAt: e.At}
	newestFirst := func(x, y op.PlanItem) int { return cmp.Compare(y.Time, x.Time) }
	for _, item := range slices.SortedStableFunc(slices.Values(plan.Remains), newestFirst) {
		if item.Kind == op.PlanBackup {
			b.Listed = append(b.Listed, audit.SafeLine(item.Name))
		}
		b.HasOthers = b.HasOthers || item.Kind == op.PlanOtherBackup
	}
	return b
}

// none says what a whole plan without the guest's backups shows.
func (b *Backups) none() string {
	if b.HasOthers {
		return "no backup of this guest"
	}
	return "no backup"
}

// names lists at most so many backups.
func (b *Backups) names(most int) string {
	names := strings.Join(b.Listed[:min(most, len(b.Listed))], ", ")
	if len(b.Listed) > most {
		names += fmt.Sprintf(" and %d more", len(b.Listed)-most)
	}
	return names
}

// cell returns the CSV's cell. It never claims that there were none unless a whole plan shows that.
func (b *Backups) cell() string {
	text := b.names(len(b.Listed))
	switch {
	case text == "" && b.Whole:
		text = "the plan listed " + b.none()
	case text == "" && b.Checked == "":
		text = "backups not recorded"
	case text != "" && !b.Whole:
		text += " (the plan's list may be incomplete)"
	}
	if b.Checked != "" {
		text = strings.TrimPrefix(text+"; seen right before the launch: "+b.Checked, "; ")
	}
	return text
}

// backupsInRow is how many backups the page names beside an operation.
const backupsInRow = 3

// BackupsText says what an operation that takes a guest has left of its backups, and how much of that is on record.
func (row *Operation) BackupsText() string {
	b, what := row.Backups, "operation"
	if row.Class == string(op.GuestDestroy) {
		what = "destroy"
	}

	said := []string{"The " + what + " left the guest's backups in place."}
	switch {
	case len(b.Listed) > 0 && b.Whole:
		said = append(said, fmt.Sprintf("On %s, writ saw %s. Later ones aren't on record.", when(b.SeenAt), b.names(backupsInRow)))
	case len(b.Listed) > 0:
		said = append(said, fmt.Sprintf("On %s, writ saw %s, but it may have missed others. Later ones aren't on record.",
			when(b.SeenAt), b.names(backupsInRow)))
	case b.Whole:
		said = append(said, fmt.Sprintf("On %s, writ saw %s. Later ones aren't on record.", when(b.SeenAt), b.none()))
	default:
		said = append(said, "The record doesn't show which backups exist.")
	}

	if b.Checked != "" {
		said = append(said, "Right before the launch, writ saw "+b.Checked+".")
	}
	return strings.Join(said, " ")
}

// A Backup is one that the record shows under the report's VMID.
type Backup struct {
	Name      string
	SeenAt    time.Time // when writ last saw it; zero if only its deletion is on record
	DeletedAt time.Time
	DeletedBy string // in words; empty if no deletion is on record
	// OwnerUnknown means that only a request after a destroy has seen it, and didn't compare it with the destroyed guest.
	OwnerUnknown bool
}

// Fate says what the record shows about the backup.
func (b Backup) Fate() string {
	owner := ""
	if b.OwnerUnknown {
		owner = " It is older than a destroy, and its owner is unknown."
	}

	if b.DeletedBy == "" {
		return "Last seen on " + when(b.SeenAt) + ", with no deletion on record." + owner
	}
	return fmt.Sprintf("Deleted on %s %s.%s", when(b.DeletedAt), b.DeletedBy, owner)
}

// A sighting is the last time that a request's plan has listed a backup under the report's VMID.
type sighting struct{ madeAt, seenAt time.Time }

// noteSightings collects those of a request, whatever becomes of it, and whichever guest it is for.
func (p *replay) noteSightings(e request.Made) {
	for _, item := range e.Plan.Remains {
		isBackup := item.Kind == op.PlanBackup || item.Kind == op.PlanOtherBackup
		if p.VMID == 0 || !isBackup || item.Time == 0 || VolumeOwner(item.Name) != p.VMID {
			continue
		}

		if p.sightings == nil {
			p.sightings = make(map[string]sighting)
		}
		p.sightings[audit.SafeLine(item.Name)] = sighting{madeAt: time.Unix(item.Time, 0), seenAt: e.At}
	}
}

// addOlderBackups adds the backups that have outlasted a destroy of the report, but that only a later request has seen. Those that were made
// after the destroy stay out, because one customer's record must not show the next one's backups.
func (p *replay) addOlderBackups() {
	for name, s := range p.sightings {
		outlasted := slices.ContainsFunc(p.Operations, func(row *Operation) bool {
			return row.Backups != nil && s.madeAt.Before(row.Attempted) && s.seenAt.After(row.Attempted)
		})
		if outlasted && !slices.ContainsFunc(p.Backups, func(b Backup) bool { return b.Name == name }) {
			p.Backups = append(p.Backups, Backup{Name: name, SeenAt: s.seenAt, OwnerUnknown: true})
		}
	}
}

// noteDeletion collects an op's success if it has deleted a backup under the report's VMID. The period doesn't matter, because the page
// says of the other backups that the whole record has no deletion.
func (p *replay) noteDeletion(o *op.Op) {
	if o.Started == nil || o.Started.Class != op.BackupDelete {
		return
	}

	by := "by operation " + short(o.Nonce)
	if o.Succeeded.Resolution != nil {
		by += ", according to the people who settled it"
	}
	p.addDeletion(o.Started.Target, o.Succeeded.At, by)
}

// noteOutsideDeletion is noteDeletion for a task without an op. A task that has failed may have left its backup.
func (p *replay) noteOutsideDeletion(e outside.Destroyed, at time.Time) {
	_, name, _ := strings.Cut(e.Target.Volume, ":")
	if strings.HasPrefix(name, "backup/") && e.Failed == "" {
		p.addDeletion(e.Target, at, "without an operation on record")
	}
}

func (p *replay) addDeletion(backup op.Target, at time.Time, by string) {
	if p.VMID != 0 && vmidOf(backup) == p.VMID {
		p.deletions = append(p.deletions, Backup{Name: audit.SafeLine(backup.Volume), DeletedAt: at, DeletedBy: by})
	}
}

// maxPlanAge is how much older than its request a plan's list can be. A backup that writ saw later than that after its deletion has
// come back, for example from another backup server.
const maxPlanAge = 5 * time.Minute

// listBackups lists the backups that the operations on the report's guest have seen, each with its deletion, and then the period's
// other deletions. It runs after the last event.
func (p *replay) listBackups() {
	if p.VMID == 0 {
		return
	}

	for _, row := range p.Operations {
		p.addSeen(row.otherBackups.Listed, row.otherBackups.SeenAt)
		if b := row.Backups; b != nil {
			p.addSeen(b.Listed, b.SeenAt)
			if b.Checked != "" {
				p.addSeen([]string{b.Checked}, row.Attempted)
			}
		}
	}

	p.addOlderBackups()

	for _, deletion := range p.deletions {
		i := slices.IndexFunc(p.Backups, func(b Backup) bool {
			return b.Name == deletion.Name && b.DeletedBy == "" && b.SeenAt.Sub(deletion.DeletedAt) <= maxPlanAge
		})
		if i >= 0 {
			p.Backups[i].DeletedAt, p.Backups[i].DeletedBy = deletion.DeletedAt, deletion.DeletedBy
		} else if p.has(deletion.DeletedAt) {
			p.Backups = append(p.Backups, deletion)
		}
	}
	slices.SortStableFunc(p.Backups, func(a, b Backup) int { return cmp.Compare(a.Name, b.Name) })
}

// addSeen merges one list into the report's backups. Two nodes can each have a backup of one name, and each needs its own deletion.
func (p *replay) addSeen(names []string, at time.Time) {
	unmatched := make(map[string]int)
	for _, name := range names {
		unmatched[name]++
	}

	for i, b := range p.Backups {
		if unmatched[b.Name] == 0 {
			continue
		}
		unmatched[b.Name]--
		if at.After(b.SeenAt) {
			p.Backups[i].SeenAt = at
		}
	}

	for _, name := range names {
		if unmatched[name] > 0 {
			unmatched[name]--
			p.Backups = append(p.Backups, Backup{Name: name, SeenAt: at})
		}
	}
}
