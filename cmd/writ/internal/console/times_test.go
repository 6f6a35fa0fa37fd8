//go:build slow || long

package console

import (
	"testing"
	"time"
)

func moveToCalifornia(t *testing.T) {
	t.Helper()
	before := time.Local
	t.Cleanup(func() { time.Local = before })
	time.Local = time.FixedZone("PST", -8*60*60)
}

func TestTimesAreInZoneOfMachineAndNameIt(t *testing.T) {
	moveToCalifornia(t)
	at := time.Date(2027, 1, 10, 3, 1, 2, 0, time.UTC)
	for got, want := range map[string]string{
		Time(at):                            "2027-01-09 19:01 PST",
		ExactTime(at):                       "2027-01-09 19:01:02 PST",
		Plain("until 2027-01-10T03:01:02Z"): "until 9 January 2027, 19:01 PST",
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
