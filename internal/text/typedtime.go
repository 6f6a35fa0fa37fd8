package text

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// A TypedTime is a time that people have typed or pasted.
type TypedTime struct {
	At time.Time // in UTC
	// Unit is what its last digit counts, such as a minute. Lists show every time within that unit as At. It is 0 for a day or an age.
	Unit time.Duration
	// HasZone reports whether it names its zone. Otherwise it was taken as UTC.
	HasZone bool
}

// ErrNoTime means that a text has none of the forms of a time.
var ErrNoTime = errors.New("not a time such as 2026-11-23 or 2026-11-23T09:00:00Z, nor a span such as 24h or 7d")

var (
	dayAndClock = regexp.MustCompile(`^(?:(.*?)(?:T|,? AT |,? ))??(\d\d?:\d\d)(:\d\d([.,]\d{1,9})?)? ?(.*)$`)
	ageInWords  = regexp.MustCompile(`^(\d+) (SECOND|MINUTE|HOUR|DAY)S? AGO$`)
	// A URL turns a plus sign into a space, so hh:mm needs no sign.
	offsetForm = regexp.MustCompile(`^(?:(?:UTC|GMT)?([+-])([01]?\d|2[0-3])(?::?([0-5]\d))?|([01]\d):([0-5]\d))$`)
)

// ParseTime parses every form in which writ shows a time, and ages such as 7d. The zone of now decides what names such as IST mean.
func ParseTime(typed string, now time.Time) (TypedTime, error) {
	typed = strings.TrimRight(strings.Join(strings.Fields(typed), " "), ".,:") // it may come from a sentence, or from two lines
	upper := strings.ToUpper(typed)
	if m := ageInWords.FindStringSubmatch(upper); m != nil {
		typed = m[1] + strings.ToLower(m[2][:1])
	} else if upper == "NOW" {
		typed = "0s"
	}
	if age, err := ParseDuration(strings.TrimSuffix(typed, " ago")); err == nil && age >= 0 {
		return TypedTime{At: now.Add(-age).UTC()}, nil
	}

	m := dayAndClock.FindStringSubmatch(upper)
	if m == nil {
		day, err := parseDay(upper, now.UTC())
		return TypedTime{At: day}, err
	}

	dayText, minute, second, fraction, zoneText := cmp.Or(m[1], "TODAY"), m[2], m[3], m[4], m[5]
	clock, err := time.Parse(time.TimeOnly, minute+cmp.Or(second, ":00"))
	if err != nil {
		return TypedTime{}, ErrNoTime
	}
	offset, err := offsetOf(zoneText, now)
	if err != nil {
		return TypedTime{}, err
	}
	day, err := parseDay(dayText, now.UTC().Add(offset))
	if err != nil {
		return TypedTime{}, err
	}

	midnight := time.Date(0, time.January, 1, 0, 0, 0, 0, time.UTC)
	t := TypedTime{At: day.Add(clock.Sub(midnight) - offset), Unit: time.Minute, HasZone: zoneText != ""}
	if second != "" {
		t.Unit = time.Second
	}
	for range len(fraction) - 1 {
		t.Unit /= 10
	}
	return t, nil
}

// parseDay returns the midnight of a day. One without a year is the nearest to today.
func parseDay(typed string, today time.Time) (time.Time, error) {
	if days, isWord := map[string]int{"YESTERDAY": -1, "TODAY": 0, "TOMORROW": 1}[typed]; isWord {
		return today.Truncate(24*time.Hour).AddDate(0, 0, days), nil
	}
	for _, layout := range []string{time.DateOnly, "2 January 2006", "2 Jan 2006"} {
		if day, err := time.Parse(layout, typed); err == nil {
			return day, nil
		}
		for year := today.Year() - 1; year <= today.Year()+1; year++ {
			if day, err := time.Parse(layout, fmt.Sprint(typed, " ", year)); err == nil && day.Sub(today).Abs() <= 183*24*time.Hour {
				return day, nil
			}
		}
	}
	return time.Time{}, ErrNoTime
}

// zoneHours has the names that mean one offset throughout the time zone database. CST, CDT, IST and PST don't.
var zoneHours = map[string]float64{
	"": 0, "Z": 0, "UTC": 0, "GMT": 0, "WET": 0, "WEST": 1, "BST": 1, "CET": 1, "CEST": 2, "EET": 2, "EEST": 3, "MSK": 3, "IDT": 3,
	"WAT": 1, "CAT": 2, "SAST": 2, "EAT": 3, "PKT": 5, "WIB": 7, "WITA": 8, "WIT": 9, "HKT": 8, "JST": 9, "KST": 9,
	"AWST": 8, "ACST": 9.5, "ACDT": 10.5, "AEST": 10, "AEDT": 11, "CHST": 10, "NZST": 12, "NZDT": 13,
	"NST": -3.5, "NDT": -2.5, "AST": -4, "ADT": -3, "EST": -5, "EDT": -4, "MST": -7, "MDT": -6, "PDT": -7,
	"AKST": -9, "AKDT": -8, "HST": -10, "HDT": -9,
}

func offsetOf(zone string, now time.Time) (time.Duration, error) {
	if hours, known := zoneHours[zone]; known {
		return time.Duration(hours * float64(time.Hour)), nil
	}
	if m := offsetForm.FindStringSubmatch(zone); m != nil {
		return time.ParseDuration(m[1] + m[2] + m[4] + "h" + cmp.Or(m[3], m[5], "0") + "m")
	}
	for months := range 12 { // summer and winter
		if name, seconds := now.AddDate(0, -months, 0).Zone(); strings.EqualFold(name, zone) {
			return time.Duration(seconds) * time.Second, nil
		}
	}
	if len(zone) < 3 || len(zone) > 5 || strings.Trim(zone, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") != "" {
		return 0, ErrNoTime
	}
	return 0, errors.New("the zone " + strconv.Quote(zone) + " is unknown or ambiguous here: replace it with its offset, such as +05:30")
}
