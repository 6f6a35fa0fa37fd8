package targetlock

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyUrgentOpsUseSpareSlots(t *testing.T) {
	const other, shutdown, stop = Ordinary, UrgentShutdown, UrgentStop
	for name, c := range map[string]struct{ arrive, run []Priority }{
		"other ops":          {[]Priority{other, other}, []Priority{other}},
		"regular slot first": {[]Priority{stop, other}, []Priority{stop}},
		"stops":              {[]Priority{other, stop, stop, stop, stop, stop}, []Priority{other, stop, stop, stop, stop}},
		"work that is no op": {[]Priority{other, NoOp, NoOp, other}, []Priority{other, NoOp}},
		"no op first":        {[]Priority{NoOp, other}, []Priority{NoOp, other}},
		"unlimited": {
			[]Priority{other, shutdown, shutdown, shutdown, Unlimited, Unlimited, stop},
			[]Priority{other, shutdown, shutdown, shutdown, Unlimited, Unlimited, stop},
		},
		"shutdowns leave one": {
			[]Priority{other, shutdown, shutdown, shutdown, shutdown, stop, stop}, []Priority{other, shutdown, shutdown, shutdown, stop},
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			locks := NewTable(1)
			for range 2 { // the second round needs the slots of the first
				var held []*Lock
				var running []Priority
				for i, p := range c.arrive {
					ctx, cancel := context.WithTimeout(t.Context(), time.Second)
					if lock, _ := locks.Lock(ctx, string(rune('a'+i)), InOrder, "", p); lock != nil {
						held, running = append(held, lock), append(running, p)
					}
					cancel()
				}

				if !slices.Equal(running, c.run) {
					t.Errorf("%s: got %v, want %v", name, running, c.run)
				}
				for _, lock := range held {
					locks.Unlock(lock)
				}
			}
		})
	}
}
