package engine_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A slowDelegate works until resume is closed, and then does what Handover.Send does.
type slowDelegate struct {
	host.Executor

	resume chan struct{}
}

func (s slowDelegate) Launch(ctx context.Context, a host.Attempt, l *op.Launching) (string, error) {
	<-s.resume
	if err := a.BeforeSend(ctx); err != nil {
		return "", host.Unreached(err)
	}
	return s.Executor.Launch(ctx, a, l)
}

func TestStaleLookIsRepeatedBeforeDelegateSends(t *testing.T) {
	unreachable := func(w *world) { w.host.SetUnreachable(errors.New("no route")) }
	for name, c := range map[string]struct {
		takes  time.Duration
		change func(*world)
		state  op.State
		kind   op.FailureKind
	}{
		"unchanged":   {time.Minute, func(*world) {}, op.StateSucceeded, ""},
		"fresh look":  {time.Second, func(w *world) { w.host.Change(105, func(g *op.Observed) { g.Name = "unseen" }) }, op.StateSucceeded, ""},
		"expired":     {2 * time.Minute, func(*world) {}, op.StateFailedClean, op.KindRefused},
		"silent host": {time.Minute, unreachable, op.StateFailedClean, op.KindInterrupted},
		"migrated": {
			time.Minute, func(w *world) { w.host.Change(105, func(g *op.Observed) { g.Node = "pve2" }) }, op.StateFailedClean, op.KindPrecondition,
		},
		"unnoticed takeover": {time.Minute, func(w *world) {
			other := w.who
			other.Instance = "node-b"
			if _, err := leader.TakeOver(w.t.Context(), w.memory, other, systemClock{}); err != nil {
				w.t.Fatal(err)
			}
		}, op.StateFailedClean, op.KindInterrupted},
		"recovered by the next leader": {time.Second, func(w *world) {
			newWorldOver(w, "node-b", recovering(w))
			pass(time.Minute)
		}, op.StateFailedClean, op.KindNotExecuted},
		"stopped": {time.Second, (*world).stop, op.StateLaunching, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				resume := make(chan struct{})
				w := newWorld(t, func(c *setup) {
					c.Executors[op.GuestDestroy] = slowDelegate{c.Executors[op.GuestDestroy], resume}
				})
				d := order(web3(), func(d *signedop.Document) { d.ExpiresAt = d.NotBefore.Add(100 * time.Second) })
				w.wantOutcome(w.engine.RunSignedJob(t.Context(), signed(t, d)), job.InFlight)
				pass(c.takes)
				c.change(w)
				close(resume)
				pass(time.Minute)
				o := w.op(d.Nonce)
				if o.State != c.state || (o.Failed != nil && o.Failed.Kind != c.kind) {
					t.Errorf("got %s (%s), want %s %s", o.State, failure(o), c.state, c.kind)
				}
				if sent := w.host.LaunchCount() > 0; sent != (c.state == op.StateSucceeded) {
					t.Errorf("the request was sent: %v", sent)
				}
			})
		})
	}
}
