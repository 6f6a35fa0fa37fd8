package request_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/notice"
)

// stays returns the text of the notice that guest 105 can't be destroyed; empty if there is none.
func (w *world) stays() string {
	w.t.Helper()
	if r := w.inBin(); r != nil {
		for _, n := range notice.OfRecycled(*r, time.Now()) {
			if strings.HasSuffix(n.ID, "-stays") {
				return n.Text
			}
		}
	}
	return ""
}

// The next leader can send notices before it has reconciled the requests.
func TestNoNoticeThatGuestStaysRightBeforeItIsDestroyed(t *testing.T) {
	inWeekWorld(t, func(t *testing.T, w *world) {
		r := w.recycle()
		w.passHours(45)
		clocktest.Pass(time.Until(r.NotBefore.Add(-time.Minute)))
		w.restart()
		if got := w.stays(); got != "" {
			t.Errorf("people are notified that it stays: %s", got)
		}
		w.reconcileUntilIdle()
		w.passHours(24) // people get a day after an outage
		if w.host.Launched(r.Nonce) != 1 {
			t.Errorf("got %+v, want it destroyed", w.inBin())
		}
	})
}

func TestNoticeSaysWhyGuestStays(t *testing.T) {
	for why, change := range map[string]func(*world){
		"the gate refuses it": func(w *world) {
			w.policy.Roles["operator"].Allow[0].On.VMIDs = []string{"900"}
			w.enforce(w.service)
		},
		"its request expires before that": func(w *world) {
			w.setUndo("14d")
			w.enforce(w.service)
		},
	} {
		t.Run(why, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.recycle()
				w.passHours(3)
				change(w)
				first := ""
				for range 32 { // only the first notice is sent
					if w.passHours(3); first == "" {
						first = w.stays()
					}
				}
				if !strings.Contains(first, why) {
					t.Errorf("got the notice %q about %+v", first, w.inBin().Why)
				}
			})
		})
	}
}
