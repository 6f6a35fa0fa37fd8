package clocktest_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
)

func TestClockAdvancesOnEveryReadInBubble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var one, other clocktest.Clock
		if a, b, c := one.Now(), other.Now(), one.Now(); !a.Before(b) || !b.Before(c) {
			t.Errorf("got %v, %v, %v, want each later than the last", a, b, c)
		}
	})
}

func TestWaitAdvancesClockByItsWholeDuration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c clocktest.Clock
		c.Now()
		before := c.Now()
		if err := c.Wait(t.Context(), time.Hour); err != nil {
			t.Fatal(err)
		}
		if got := c.Now().Sub(before); got <= time.Hour || got > time.Hour+time.Second {
			t.Errorf("got %s, want a little more than an hour", got)
		}
	})
}

func TestTickingFollowsItsBaseReproducibly(t *testing.T) {
	start := time.Date(2026, 11, 23, 9, 0, 0, 0, time.UTC)
	base := start
	now := clocktest.Ticking(func() time.Time { return base })
	first, second := now(), now()
	base = base.Add(time.Hour)
	if third := now(); !first.Equal(start) || second.Sub(start) != 1 || third.Sub(start) != time.Hour+2 {
		t.Errorf("got %v, %v, %v, want a nanosecond more for each read", first, second, third)
	}
}
