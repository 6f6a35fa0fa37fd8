package engine_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// refuseMany submits writs that are malformed, and all different.
func refuseMany(w *world, caller string, n int) {
	for i := range n {
		sub := job.Submission{Intent: order(web3()).Intent(), Envelope: fmt.Append(nil, i), SubmittedBy: caller}
		w.wantOutcome(w.engine.RunSignedJob(w.t.Context(), sub), job.RefusedByGate)
	}
}

func TestRefusedLoopAddsTwoEventsAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		const minutes = 5
		for range minutes * 60 {
			refuseMany(w, "loop", 1)
			clocktest.Pass(time.Second)
		}
		if got := w.counted(gate.Malformed); got < (minutes-1)*59 {
			t.Errorf("only %d are counted before the stop", got)
		}

		refuseMany(w, "loop", 190) // the loop has left the burst intact
		w.stop()

		events := 0
		for _, err := range w.memory.ReadStream(t.Context(), eventstore.StreamID(op.GateStream(w.who.Instance)), 0) {
			if err != nil {
				t.Fatal(err)
			}
			events++
		}
		single, counted := len(w.refusals()), w.counted(gate.Malformed)
		if single != minutes+190 || counted != minutes*59 || events > single+minutes {
			t.Errorf("got %d single and %d counted refusals, in %d events", single, counted, events)
		}
	})
}

func TestEachCallerHasABurstOfRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for _, step := range []struct {
			what, caller string
			after        time.Duration
			want         int
		}{
			{"the burst", "a", 0, 200},
			{"the overall limit", "b", time.Second, 20},
			{"another caller's burst", "c", time.Minute, 200},
			{"the refill", "a", time.Minute, 2},
		} {
			clocktest.Pass(step.after)
			before := len(w.refusals())
			refuseMany(w, step.caller, 210)
			if got := len(w.refusals()) - before; got != step.want {
				t.Errorf("%s: got %d events, want %d", step.what, got, step.want)
			}
		}
		w.stop()
	})
}
