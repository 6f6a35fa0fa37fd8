package engine_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
)

func TestOpBehindOpOnLostNodeNamesTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var removed atomic.Bool
		w := newWorld(t)
		w.stop()
		w.start(recovering(w), func(c *setup) {
			c.IsNodeRemoved = func(node string) bool { return node == "pve1" && removed.Load() }
		})
		w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
			return h.StartTask(l, host.Task{Phase: host.TaskActive}), nil
		}

		first, second := order(web3()), another("second")
		for _, sub := range []job.Submission{signed(t, first), signed(t, second)} {
			go w.engine.RunSignedJob(t.Context(), sub)
			pass(time.Second)
		}
		advice := func() *job.Advice { return w.engine.Advise(new(w.op(second.Nonce))) }
		if a := advice(); !a.EndsAlone() {
			t.Errorf("behind a task that is running: got %+v", a)
		}

		w.host.Do(func(h *hosttest.Host) { h.Failures["Task"] = 1000 })
		pass(40 * time.Second)
		show := "writ recovery show " + string(first.Nonce[:8])
		if a := advice(); !a.NeedsPeople() || !strings.Contains(a.Next, "Bring pve1 back") || !strings.Contains(a.Next, show) {
			t.Errorf("behind a silent node: got %+v", a)
		}

		removed.Store(true)
		if a := advice(); strings.Contains(a.Next, "Bring") || !strings.Contains(a.Why, "pve1 is no longer a member") {
			t.Errorf("behind a removed node: got %+v", a)
		}

		w.wantOutcome(settleAsFailed(w, first.Nonce, op.EffectUnknown), job.Failed)
		pass(time.Minute)
		if o := w.op(second.Nonce); o.State.InFlight() {
			t.Errorf("after following the advice, the op is still %s", o.State)
		}
	})
}
