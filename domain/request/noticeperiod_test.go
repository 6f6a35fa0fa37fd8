package request_test

import (
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/hosttest"
)

// switchOff stops the service for some time.
func (w *world) switchOff(d time.Duration) {
	w.store.Cut()
	w.stop()
	clocktest.Pass(d)
	w.restart()
	w.reconcileUntilIdle()
}

func TestNoticePeriodAddsUpAcrossOutages(t *testing.T) {
	for name, c := range map[string]struct {
		hoursOn  int
		off      time.Duration
		takeover bool // the next leader lacks the last one's file
		most     int  // hours of work
	}{
		"off every night":           {15, 9 * time.Hour, false, 25},
		"a new leader each morning": {15, 9 * time.Hour, true, 27},
		"many short outages":        {2, 50 * time.Minute, false, 25},
	} {
		t.Run(name, func(t *testing.T) {
			inWeekWorld(t, func(t *testing.T, w *world) {
				w.recycle()
				w.passHours(24)
				worked := 0
				for ; w.host.See(105).Found && worked < 60; worked++ {
					if worked%c.hoursOn == 0 {
						if c.takeover {
							process{w: w}.SaveAliveAt(time.Time{})
						}
						w.switchOff(c.off)
					}
					clocktest.Pass(59 * time.Minute)
					w.reconcileUntilIdle()
				}
				if worked < 24 || worked > c.most {
					t.Errorf("people had %d hours to keep it, want 24 to %d", worked, c.most)
				}
			})
		})
	}
}

func TestRestartMovesTheDayWithoutNews(t *testing.T) {
	inWeekWorld(t, func(t *testing.T, w *world) {
		w.recycle()
		w.passHours(30)
		before := w.inBin().Wait
		w.switchOff(time.Minute)
		got := w.inBin().Wait
		if moved := got.Day.Sub(before.Day); moved < time.Minute || got.Cause != "" || got.AnnouncedDay() != before.AnnouncedDay() {
			t.Errorf("the day has moved by %s: %+v", moved, got)
		}
	})
}

func TestOutageStillCountsAfterARestartWithoutTheHost(t *testing.T) {
	inWeekWorld(t, func(_ *testing.T, w *world) {
		w.recycle()
		w.passHours(21)
		w.store.Cut()
		clocktest.Pass(30 * time.Hour)
		w.restart()
		w.host.Do(func(h *hosttest.Host) { h.Failures = map[string]int{"Time": 1000} })
		w.passMinutes(20)
		w.host.Do(func(h *hosttest.Host) { h.Failures = nil })
		w.switchOff(time.Minute)
		w.passHours(21)
		w.wantState(bin.StateWaiting, "writ was down")
	})
}

func TestOverdueGuestGetsItsNoticePeriodWhenThePolicyDropsABackup(t *testing.T) {
	inWeekWorld(t, func(_ *testing.T, w *world) {
		demand := func(b gate.Backup) {
			w.policy.Roles["operator"].Allow[0].Backup = b
			w.enforce(w.service)
		}
		w.recycle()
		demand(gate.BackupExists)
		w.passHours(54)
		w.wantState(bin.StateDue, "backed up")
		demand(gate.BackupNone)
		w.passHours(21)
		w.wantState(bin.StateWaiting, "lowered its demand")
		w.passHours(9)
		w.wantState(bin.StateGone, "")
	})
}
