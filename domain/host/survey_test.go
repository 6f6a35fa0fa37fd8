package host

import (
	"strings"
	"testing"
	"time"
)

// Reads are compared with the result by both clocks. A test can't set the machine's clock back, so this one checks for the
// monotonic reading.
func TestSharedSinceKeepsMonotonicClock(t *testing.T) {
	t.Parallel()
	start := time.Now()
	for _, c := range []struct{ age, want time.Duration }{
		{time.Millisecond, time.Millisecond},
		{15 * time.Second, 15 * time.Second},
		{-time.Minute, 0},
	} {
		got := SharedSince(ShareSurveys(t.Context(), start.UTC().Add(-c.age)), start)
		if start.Sub(got) != c.want || !strings.Contains(got.String(), " m=") {
			t.Errorf("age %s: got %s, want %s before %s, with a monotonic reading", c.age, got, c.want, start)
		}
	}
}
