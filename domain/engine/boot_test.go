package engine_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine/leader"
)

// An alarmCounter is a log's writer that counts alarms.
type alarmCounter struct{ atomic.Int32 }

func (c *alarmCounter) Write(line []byte) (int, error) {
	c.Add(int32(strings.Count(string(line), "ALARM")))
	return len(line), nil
}

func TestHostThatIsStillBootingRaisesNoAlarm(t *testing.T) {
	for down, want := range map[time.Duration]int32{4 * time.Minute: 0, time.Hour: 1} {
		synctest.Test(t, func(t *testing.T) {
			w, alarms, up := newWorld(t), new(alarmCounter), time.Now().Add(down)
			w.stop()
			w.start(func(c *setup) {
				c.Log = slog.New(slog.NewTextHandler(alarms, nil))
				c.RollbackDetection.Foreign = func(context.Context) ([]string, error) {
					if time.Now().Before(up) {
						return nil, errors.New("connection refused")
					}
					return nil, nil
				}
			})
			pass(down - time.Minute)
			if why := w.engine.Suspended(); why == nil || leader.IsExpected(why) != (want == 0) {
				t.Errorf("down for %s: suspended for %v, expected: %t", down, why, leader.IsExpected(why))
			}
			pass(2 * time.Minute)
			if why := w.engine.Suspended(); why != nil || alarms.Load() != want {
				t.Errorf("down for %s: got %d alarms, want %d; suspended for %v", down, alarms.Load(), want, why)
			}
		})
	}
}
