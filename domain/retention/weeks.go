package retention

import (
	"slices"
	"time"
)

// A rule can lose a backup although none of its numbers gets smaller. The host applies the options in order, and keep-weekly
// removes all but the newest backup of a week (pve-storage Storage.pm#prune_mark_backup_group). If that week begins in another
// month, it removes the backup that keep-monthly or keep-yearly would have kept. All other periods lie within one another.

// The positions in keepOptions.
const (
	keepLast = iota
	keepHourly
	keepDaily
	keepWeekly
	keepMonthly
	keepYearly
)

// movesWeeks reports whether r applies keep-weekly to backups that old leaves to keep-monthly or keep-yearly.
func (r Rule) movesWeeks(old Rule) bool {
	reachesFurther := !slices.Equal(r.keep[:keepMonthly], old.keep[:keepMonthly])
	return r.keep[keepWeekly] > 0 && reachesFurther && old.keep[keepMonthly]+old.keep[keepYearly] > 0
}

// A WeekShift is a guest whose backups on a storage get such a rule. Only their times show whether that loses one.
type WeekShift struct {
	Storage string // as in Run
	VMID    int

	old Rule
}

// WeekShifts returns the week shifts for a change that doesn't tighten a rule.
func (ch Change) WeekShifts() (shifts []WeekShift) {
	for _, vmid := range ch.vmids() {
		shifts = append(shifts, ch.weekShiftsOf(vmid)...)
	}
	return shifts
}

func (ch Change) weekShiftsOf(vmid int) (shifts []WeekShift) {
	before := ch.before.Runs(vmid)
	for _, run := range ch.after.Runs(vmid) {
		isCovered := func(old Run) bool { return run.isWithin(old) && !run.Rule.movesWeeks(old.Rule) }
		if i := slices.IndexFunc(before, run.isWithin); i >= 0 && !slices.ContainsFunc(before, isCovered) {
			shifts = append(shifts, WeekShift{run.Storage, vmid, before[i].Rule})
		}
	}
	// A storage's rule also applies to backups that no job makes.
	if isStorage := !ch.isJob && !ch.isPool; isStorage && ch.Old.TakesBackups() {
		node := ch.before.Guests[vmid].Node
		if old := ch.before.firstRule(node, ch.Old); ch.after.firstRule(node, ch.New).movesWeeks(old) {
			shifts = append(shifts, WeekShift{ch.id, vmid, old})
		}
	}
	return shifts
}

// MayLose reports whether the new rule may remove one of the backups with these times, which the old rule would have kept. The
// time zone of the node or backup server is unknown, so any zone counts.
func (s WeekShift) MayLose(backups []time.Time) bool {
	backups = slices.SortedFunc(slices.Values(backups), func(a, b time.Time) int { return b.Compare(a) })
	for offset := -12 * time.Hour; offset <= 14*time.Hour; offset += 15 * time.Minute {
		if s.mayLoseIn(time.FixedZone("", int(offset.Seconds())), backups) {
			return true
		}
	}
	return false
}

// mayLoseIn looks for a backup whose week has, or may still get, a newer backup in the next month. The newest backup comes first.
func (s WeekShift) mayLoseIn(zone *time.Location, backups []time.Time) bool {
	var newest, previous time.Time // of the present week, and of all so far
	var days int
	var oldRuleThins bool
	for i, at := range backups {
		at = at.In(zone)
		if i == 0 || !sameDay(at, previous) {
			days++
		}

		if i == 0 || !sameDay(endOfWeek(at), endOfWeek(previous)) {
			newest = at
			if i == 0 {
				newest = endOfWeek(at)
			}
			// As a recent week ages, it passes through the old rule's keep-weekly, which removes the same backups.
			isRecent := i == 0 || i < s.old.keep[keepLast] || days <= s.old.keep[keepDaily]
			oldRuleThins = isRecent && s.old.keep[keepWeekly] > 0
		}

		previous = at
		endsKeptPeriod := at.Year() != newest.Year() || (at.Month() != newest.Month() && s.old.keep[keepMonthly] > 0)
		if endsKeptPeriod && !oldRuleThins {
			return true
		}
	}
	return false
}

func sameDay(a, b time.Time) bool { return a.Year() == b.Year() && a.YearDay() == b.YearDay() }

// endOfWeek returns the Sunday of an ISO week.
func endOfWeek(t time.Time) time.Time { return t.AddDate(0, 0, (7-int(t.Weekday()))%7) }
