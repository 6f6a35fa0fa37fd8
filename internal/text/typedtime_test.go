//go:build slow || long

package text

import (
	"strings"
	"testing"
	"time"
)

func TestParseTime(t *testing.T) {
	now := time.Date(2027, 1, 2, 3, 0, 0, 0, time.FixedZone("IST", 19800)) // still 1 January in UTC
	for typed, want := range map[string]string{
		"2026-11-30":                            "2026-11-30T00:00:00Z 0s",
		"30 November 2026":                      "2026-11-30T00:00:00Z 0s",
		"2026-11-30t09:00z":                     "2026-11-30T09:00:00Z 1m0s",
		"2026-11-30 9:00":                       "2026-11-30T09:00:00Z 1m0s",
		"2026-11-30 09:00:07.25 UTC":            "2026-11-30T09:00:07.25Z 10ms",
		"2026-11-30T09:00:07,5+0100":            "2026-11-30T08:00:07.5Z 100ms",
		"2026-11-30T09:00:07 01:00":             "2026-11-30T08:00:07Z 1s",
		"2026-11-30 09:00+01":                   "2026-11-30T08:00:00Z 1m0s",
		"2026-11-30 09:00 -0330":                "2026-11-30T12:30:00Z 1m0s",
		"2026-10-25 02:30 CEST":                 "2026-10-25T00:30:00Z 1m0s", // this hour comes twice
		"2026-10-25 02:30 CET":                  "2026-10-25T01:30:00Z 1m0s",
		"2026-11-30 09:00 IST":                  "2026-11-30T03:30:00Z 1m0s",
		" 30 August\n2026, 09:00 EDT.":          "2026-08-30T13:00:00Z 1m0s",
		"30\u00a0November 2026, 09:00:07 GMT-5": "2026-11-30T14:00:07Z 1s",
		"30 Oct 2026 at 09:00 GMT+5:45":         "2026-10-30T03:15:00Z 1m0s",
		"31 December 09:00 UTC":                 "2026-12-31T09:00:00Z 1m0s",
		"02:00 IST":                             "2027-01-01T20:30:00Z 1m0s",
		"Yesterday at 09:00":                    "2026-12-31T09:00:00Z 1m0s",
		"yesterday":                             "2026-12-31T00:00:00Z 0s",
		"now":                                   "2027-01-01T21:30:00Z 0s",
		"1d":                                    "2026-12-31T21:30:00Z 0s",
		"4 minutes ago":                         "2027-01-01T21:26:00Z 0s",
		"2026-11-30 09:00 CST":                  "ambiguous",
		"2026-11-30 09:00 PM":                   "not a time",
		"2026-11-30 25:00":                      "not a time",
		"2026-02-30":                            "not a time",
		"03/04/2026":                            "not a time",
		"-1h":                                   "not a time",
		"":                                      "not a time",
	} {
		parsed, err := ParseTime(typed, now)
		got := parsed.At.Format(time.RFC3339Nano) + " " + parsed.Unit.String()
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", typed, got, want)
		}
	}
}
