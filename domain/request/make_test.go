package request_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
)

func TestManyRequestsOfACallerDontDelayOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.host.FindDelay = 20 * time.Second
		for range 30 {
			go func() { _, _ = w.desk.Make(t.Context(), agent, destroy(105)) }()
		}
		synctest.Wait()
		began := time.Now()
		if _, err := w.desk.Make(t.Context(), bot, destroy(106)); err != nil {
			t.Errorf("after %s: %v", time.Since(began), err)
		}
		if took := time.Since(began); took > 25*time.Second {
			t.Errorf("it took %s", took)
		}
		clocktest.Pass(time.Hour)
	})
}
