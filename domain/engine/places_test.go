package engine_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
)

func TestKeepWaitsNeitherForOtherGuestsOpsNorForTheirChecks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, func(c *setup) { c.Parallel = 1 })
		w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
			return h.StartTask(l, host.Task{Phase: host.TaskActive}), nil
		}
		docs := manyOrders(t, w, 4)
		running, queued, checked, idle := docs[0], docs[1], docs[2], docs[3]
		w.wantOutcome(w.engine.RunSignedJob(t.Context(), signed(t, running)), job.InFlight)
		pass(time.Second)
		w.wantOutcome(w.engine.RunSignedJob(t.Context(), signed(t, queued)), job.InFlight)
		pass(time.Second)

		go w.engine.WhileIdle(t.Context(), checked.Intent(), func() { <-t.Context().Done() }) //nolint:errcheck // see the next check
		synctest.Wait()

		brief, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		for _, target := range []op.Target{queued.Target, idle.Target} {
			if err := w.engine.WhileKeeping(brief, target, func() {}); err != nil {
				t.Errorf("keep of %s: %v", target, err)
			}
		}

		err := w.engine.WhileIdle(brief, idle.Intent(), func() { t.Error("a second check runs beside the first") })
		if err == nil || !strings.Contains(err.Error(), "other guests") {
			t.Errorf("got %v, want the true cause", err)
		}
		w.wantTypes(queued.Nonce, op.TypeStarted)
	})
}
