package text

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// This file parses and formats durations such as 90m, 1d12h or 2w: Go's syntax, with weeks and days.

var inDays = regexp.MustCompile(`^(?:(\d{1,5})w)?(?:(\d{1,5})d)?(\d.*)?$`)

// maxDays keeps durations within the range of time.Duration, about 290 years.
const maxDays = 100_000

// ParseDuration parses a duration. A day has 24 hours.
func ParseDuration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}

	wrong := fmt.Errorf("%q is not a duration such as %s", text, DurationExamples(text, "90m, 24h, 30d or 2w"))
	m := inDays.FindStringSubmatch(text)
	if m == nil {
		return 0, wrong
	}
	if m[1] == "" && m[2] == "" { // neither weeks nor days
		return 0, wrong
	}

	weeks, _ := strconv.Atoi(m[1]) // at most five digits; none count as 0
	days, _ := strconv.Atoi(m[2])
	var rest time.Duration
	if m[3] != "" {
		var err error
		if rest, err = time.ParseDuration(m[3]); err != nil {
			return 0, wrong
		}
	}

	if days += 7 * weeks; days > maxDays || rest > 24*time.Hour {
		return 0, wrong
	}
	return time.Duration(days)*24*time.Hour + rest, nil
}

var inMonths = regexp.MustCompile(`\d *(M$|(?i:mo|mth))`)

// DurationExamples returns the examples for the error about an invalid duration: the usual ones, unless it is meant as months.
// People would take an example in minutes, such as 90m, for months.
func DurationExamples(typed, usual string) string {
	if inMonths.MatchString(typed) {
		return "30d: write months as days"
	}
	return usual
}

// FormatDuration returns a duration of at least 0 as people write it: 90s is 1m30s, and 48h or more are in days.
func FormatDuration(d time.Duration) string {
	const day = 24 * time.Hour
	if d >= 2*day {
		rest := ""
		if d%day != 0 {
			rest = FormatDuration(d % day)
		}
		return strconv.Itoa(int(d/day)) + "d" + rest
	}
	s := d.String()
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// DurationInWords returns a duration in whole seconds for a sentence, such as "1 minute" or "1 day 12 hours". It leaves no doubt
// whether 1m is a month.
func DurationInWords(d time.Duration) string {
	var parts []string
	for _, unit := range []struct {
		length time.Duration
		name   string
	}{{24 * time.Hour, "day"}, {time.Hour, "hour"}, {time.Minute, "minute"}, {time.Second, "second"}} {
		switch n := d / unit.length; {
		case n == 1:
			parts = append(parts, "1 "+unit.name)
		case n > 1:
			parts = append(parts, fmt.Sprintf("%d %ss", int64(n), unit.name))
		}
		d %= unit.length
	}
	if len(parts) == 0 {
		return "0 seconds"
	}
	return strings.Join(parts, " ")
}
