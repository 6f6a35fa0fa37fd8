package retention

import (
	"slices"
	"time"
)

// Raising a number in a rule can lose a backup. The host applies the options in order, and keep-weekly removes all but the newest backup
// of a week (pve-storage Storage.pm#prune_mark_backup_group). Hours, days and months lie within the longer periods, but a week can span
// two months.
//
// For example, take backups from Tuesday, 31 March, and Wednesday, 1 April. keep-monthly keeps both. If keep-weekly now reaches that week,
// it removes the one from March before keep-monthly sees it.
//
// Two steps find such a loss. WeekShifts compares the rules, and MayLose then checks the times of the backups.

// The positions in keepOptions.
const (
	keepLast = iota
	keepHourly
	keepDaily
	keepWeekly
	keepMonthly
	keepYearly
)

// movesWeeks reports whether r may apply keep-weekly to backups that old leaves to keep-monthly or keep-yearly.
func (r Rule) movesWeeks(old Rule) bool {
	// Each option begins where the previous one ends. So any option up to keep-weekly decides which weeks that covers.
	coversOtherWeeks := r.keep[keepWeekly] > 0 && !slices.Equal(r.keep[:keepMonthly], old.keep[:keepMonthly])
	keptMonthsOrYears := old.keep[keepMonthly] > 0 || old.keep[keepYearly] > 0
	return coversOtherWeeks && keptMonthsOrYears
}

// A WeekShift is a guest whose backups on a storage get a rule whose keep-weekly covers other weeks.
// Only their times show whether that loses one.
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

func (ch Change) weekShiftsOf(vmid int) []WeekShift {
	return append(ch.weekShiftsInRuns(vmid), ch.weekShiftsOnStorage(vmid)...)
}

// weekShiftsInRuns compares each run that will back a guest up with the earlier runs that include it.
func (ch Change) weekShiftsInRuns(vmid int) (shifts []WeekShift) {
	before := ch.before.Runs(vmid)
	for _, run := range ch.after.Runs(vmid) {
		earlier := slices.DeleteFunc(slices.Clone(before), func(old Run) bool { return !run.isWithin(old) })
		hasSameWeeks := func(old Run) bool { return !run.Rule.movesWeeks(old.Rule) }
		if len(earlier) > 0 && !slices.ContainsFunc(earlier, hasSameWeeks) {
			shifts = append(shifts, WeekShift{run.Storage, vmid, earlier[0].Rule})
		}
	}
	return shifts
}

// weekShiftsOnStorage checks a storage's own rule, which also applies to backups that no job makes.
func (ch Change) weekShiftsOnStorage(vmid int) []WeekShift {
	if ch.isJob || ch.isPool || !ch.Old.TakesBackups() {
		return nil
	}

	node := ch.before.Guests[vmid].Node
	old := ch.before.firstRule(node, ch.Old)
	if !ch.after.firstRule(node, ch.New).movesWeeks(old) {
		return nil
	}
	return []WeekShift{{ch.id, vmid, old}}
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

// mayLoseIn is MayLose for one time zone. The newest backup comes first.
func (s WeekShift) mayLoseIn(zone *time.Location, backups []time.Time) bool {
	return slices.ContainsFunc(weeksOf(zone, backups), func(w week) bool { return s.old.keepsTwoOf(w) && !s.old.willThin(w) })
}

// A week holds the times of the backups in one ISO week.
type week struct {
	oldest, newest time.Time
	// newerBackups and newerDays count the backups of later weeks, and the days that have one of those.
	newerBackups, newerDays int
}

// weeksOf groups backups by week. In both lists, the newest comes first.
func weeksOf(zone *time.Location, backups []time.Time) (weeks []week) {
	var previous time.Time
	days := 0
	for i, at := range backups {
		at = at.In(zone)
		switch {
		case i == 0:
			weeks = append(weeks, week{newest: endOfWeek(at)}) // the newest week may still get backups
		case !sameDay(endOfWeek(at), endOfWeek(previous)):
			weeks = append(weeks, week{newest: at, newerBackups: i, newerDays: days})
		}
		weeks[len(weeks)-1].oldest = at

		if i == 0 || !sameDay(at, previous) {
			days++
		}
		previous = at
	}
	return weeks
}

// keepsTwoOf reports whether a week spans two years, or two months that r keeps. keep-weekly would only leave its newest backup.
func (r Rule) keepsTwoOf(w week) bool {
	spansYears := w.oldest.Year() != w.newest.Year()
	spansMonths := w.oldest.Month() != w.newest.Month()
	return spansYears || (spansMonths && r.keep[keepMonthly] > 0)
}

// willThin reports whether a week is so recent that r's own keep-weekly has yet to reach it. That will remove the same backups.
func (r Rule) willThin(w week) bool {
	isRecent := w.newerBackups == 0 || w.newerBackups < r.keep[keepLast] || w.newerDays < r.keep[keepDaily]
	return isRecent && r.keep[keepWeekly] > 0
}

func sameDay(a, b time.Time) bool { return a.Year() == b.Year() && a.YearDay() == b.YearDay() }

// endOfWeek returns the Sunday of an ISO week.
func endOfWeek(t time.Time) time.Time { return t.AddDate(0, 0, (7-int(t.Weekday()))%7) }
