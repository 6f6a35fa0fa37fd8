//go:build slow || long

package installations

import (
	"testing"
	"time"
)

func TestJudgeCountsOnlyDowntimesBeforeTheDestroy(t *testing.T) {
	at := func(minute int) time.Time { return time.Unix(int64(minute)*60, 0) }
	w := &world{}
	w.downtimes = []downtime{{at(0), at(5)}, {at(12), at(14)}, {at(30), at(90)}}

	if got := w.offBetween(at(10), at(25)); got != 2*time.Minute {
		t.Errorf("got %s, want the 2 minutes within the wait", got)
	}
}

func TestTakeoverMayRestartWaitThatWasApprovedDuringOutage(t *testing.T) {
	const steps = "2 edit:709539 request:902956 host-fails:612539 approve:373066 wait-out:859543 repair:966737 wait:223463 " +
		"restart:333264 wait-out:185498"

	if got := check(t, parseHistory(t, steps), false); got.Destroys != 1 {
		t.Errorf("got %d destroys, want 1", got.Destroys)
	}
}
