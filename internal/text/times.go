package text

import (
	"regexp"
	"strings"
	"time"
)

// Every time that people read names its zone. A terminal shows the zone of its machine. Texts whose reader is unknown, such as
// notices and task logs, use UTC.

// Time returns a time for a sentence, in UTC.
func Time(t time.Time) string { return TimeIn(t, time.UTC) }

// TimeIn returns a time for a sentence, in a zone.
func TimeIn(t time.Time, zone *time.Location) string {
	return t.In(zone).Format("2 January 2006, 15:04 MST")
}

// Minute returns a time for a list or a log, in UTC.
func Minute(t time.Time) string { return MinuteIn(t, time.UTC) }

// MinuteIn returns a time for a list or a log, in a zone.
func MinuteIn(t time.Time, zone *time.Location) string {
	return t.In(zone).Format("2006-01-02 15:04 MST")
}

// recordedTime matches a time that stands alone, with what precedes it. The names of backups contain times, too, and quoted
// times are values. Both must stay as they are.
var recordedTime = regexp.MustCompile(`(` + example + `(?:\S+ or )?|^|[\s(>])(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z)`)

// example precedes a time that shows people what to type.
const example = " such as "

// PlainTimes replaces the RFC 3339 times in a recorded text with [Time].
func PlainTimes(recorded string) string { return rewordTimes(recorded, Time) }

// PlainTimesIn is PlainTimes for a reader in a zone.
func PlainTimesIn(recorded string, zone *time.Location) string {
	return rewordTimes(recorded, func(t time.Time) string { return TimeIn(t, zone) })
}

// ExactTimes is PlainTimesIn for evidence and tables: it keeps seconds and their fractions.
func ExactTimes(recorded string, zone *time.Location) string {
	return rewordTimes(recorded, func(t time.Time) string { return t.In(zone).Format("2006-01-02 15:04:05.999999999 MST") })
}

func rewordTimes(recorded string, format func(time.Time) string) string {
	if !strings.Contains(recorded, "Z") {
		return recorded
	}
	return recordedTime.ReplaceAllStringFunc(recorded, func(match string) string {
		parts := recordedTime.FindStringSubmatch(match)
		at, err := time.Parse(time.RFC3339, parts[2])
		if err != nil || strings.HasPrefix(parts[1], example) {
			return match
		}
		return parts[1] + format(at)
	})
}
