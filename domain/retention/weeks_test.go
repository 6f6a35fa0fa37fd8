package retention

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// survivors prunes backups as the host does. The newest backup comes first.
func survivors(r Rule, backups []time.Time) []time.Time {
	periods := [...]func(time.Time) int{
		func(t time.Time) int { return int(t.Unix()) },
		func(t time.Time) int { return int(t.Unix() / 3600) },
		func(t time.Time) int { return int(t.Unix() / 86400) },
		func(t time.Time) int { year, week := t.ISOWeek(); return 100*year + week },
		func(t time.Time) int { return 100*t.Year() + int(t.Month()) },
		time.Time.Year,
	}
	stays := make(map[time.Time]bool)
	for option, period := range periods {
		covered, taken := make(map[int]bool), make(map[int]bool)
		for at, kept := range stays {
			covered[period(at)] = covered[period(at)] || kept
		}
		for _, at := range backups {
			if _, decided := stays[at]; decided || covered[period(at)] {
				continue
			}
			if !taken[period(at)] && len(taken) == r.keep[option] {
				break
			}
			stays[at], taken[period(at)] = !taken[period(at)], true
		}
	}
	return slices.DeleteFunc(slices.Clone(backups), func(at time.Time) bool { return !stays[at] })
}

// The backups are those that an earlier rule has left. Both rules then run for six more weeks.
func TestRaisedRuleOnlyLosesBackupsIfMayLoseSaysSo(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	draw := func() (r Rule) {
		for i := range r.keep {
			r.keep[i] = random.IntN(2) * random.IntN(8)
		}
		return r
	}
	run := func(r Rule, backups []time.Time, from time.Time, every time.Duration, days int) []time.Time {
		for at := from.Add(every); at.Before(from.AddDate(0, 0, days)); at = at.Add(every) {
			if backups = append([]time.Time{at}, backups...); r.Prunes() {
				backups = survivors(r, backups)
			}
		}
		return backups
	}
	lost, passed := 0, 0
	for range 400 {
		old, raised := draw(), draw()
		for i := range raised.keep {
			raised.keep[i] += old.keep[i]
		}
		if !old.Prunes() {
			continue
		}
		start := time.Date(2025, 10, 1+random.IntN(60), random.IntN(24), 0, 0, 0, time.UTC)
		every := time.Duration(24*(1+random.IntN(3))) * time.Hour
		existing := run([]Rule{old, draw()}[random.IntN(2)], nil, start, every, 60)
		withOld, withNew := run(old, existing, existing[0], every, 42), run(raised, existing, existing[0], every, 42)
		loses := slices.ContainsFunc(existing, func(at time.Time) bool { return slices.Contains(withOld, at) && !slices.Contains(withNew, at) })
		asks := raised.movesWeeks(old) && WeekShift{old: old}.mayLoseIn(time.UTC, existing)
		if loses && !asks {
			t.Fatalf("from %s to %s passes, and loses one of %v", old, raised, existing)
		}
		if loses {
			lost++
		} else if !asks && raised.movesWeeks(old) {
			passed++
		}
	}
	if lost == 0 || passed == 0 {
		t.Errorf("%d changes lost a backup, and %d passed because of the backups' times; want both kinds", lost, passed)
	}
}

func TestMayLoseJudgesBackupTimesInAnyZone(t *testing.T) {
	const monthly, usual = "keep-monthly=12", "keep-daily=7,keep-weekly=4,keep-monthly=12"
	for _, c := range []struct {
		old     string
		backups []string
		want    bool
	}{
		{monthly, []string{"2025-12-31 12:00", "2026-01-02 12:00"}, true},
		{monthly, []string{"2025-12-31 12:00"}, true},                      // the next backup is in the same week
		{monthly, []string{"2025-12-31 12:00", "2026-01-14 12:00"}, false}, // that week is over
		{monthly, []string{"2025-12-31 12:00", "2026-01-05 01:00"}, true},  // but not yet in America
		{monthly, nil, false},
		{"keep-yearly=3", []string{"2026-03-31 12:00", "2026-04-02 12:00"}, false},
		{usual, []string{"2025-12-31 12:00", "2026-01-02 12:00"}, false}, // the old rule removes it, too
	} {
		old, _ := parseRule(c.old)
		var times []time.Time
		for _, text := range c.backups {
			at, _ := time.Parse(time.DateTime, fmt.Sprint(text, ":00"))
			times = append(times, at)
		}
		if got := (WeekShift{old: old}).MayLose(times); got != c.want {
			t.Errorf("%s with %v: got %t, want %t", c.old, c.backups, got, c.want)
		}
	}
}
