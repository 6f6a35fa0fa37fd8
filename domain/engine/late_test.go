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

// A delayed request acts on whatever has the target's name by then. If nothing shows what that was, only a
// task that began soon after the last look is a success.
func TestLateTaskIsIndeterminate(t *testing.T) {
	const unseen, seen = true, false
	tests := map[string]struct {
		dated   bool // the host's clock is that of the service, and the host answers once the task has begun
		unseen  bool
		late    time.Duration // of the task's beginning, after the last look
		looked  time.Duration // a later look, after the one on record
		outcome job.Outcome
	}{
		"at once":                          {true, unseen, time.Second, 0, job.Succeeded},
		"after ten seconds":                {true, unseen, 10 * time.Second, 0, job.Succeeded},
		"after eleven":                     {true, unseen, 11 * time.Second, 0, job.Indeterminate},
		"late, but the target is known":    {true, seen, time.Minute, 0, job.Succeeded},
		"soon after a later look":          {true, unseen, time.Minute, 55 * time.Second, job.Succeeded},
		"long after a later look":          {true, unseen, time.Minute, 45 * time.Second, job.Indeterminate},
		"the clock was set back meanwhile": {true, unseen, -time.Hour, 0, job.Succeeded},
		"an old record, clocks apart":      {false, unseen, 30 * time.Second, 0, job.Succeeded},
		"an old record, late by any clock": {false, unseen, time.Minute, 0, job.Indeterminate},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				looked := time.Now()
				g := web3()
				if tt.dated {
					g.NodeTime = looked.Unix()
				}
				w.host.Put(g)
				w.host.Undated = !tt.dated
				w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
					if tt.dated {
						time.Sleep(time.Until(looked.Add(tt.late)))
					}
					return h.StartTask(l, host.Task{Phase: host.TaskEnded, ExitStatus: "OK", Began: looked.Add(tt.late)}), nil
				}
				w.host.Finding = &host.Finding{
					Evidence: op.Evidence{Effect: op.EffectDone, Reasons: []string{"gone"}}, IdentityUnproven: tt.unseen,
				}
				if tt.looked > 0 {
					w.host.Finding.Looked = looked.Add(tt.looked)
				}
				d := order(web3())
				got := w.runToEnd(signed(t, d))
				w.wantOutcome(got, tt.outcome)
				alarms := 0
				if tt.outcome == job.Indeterminate {
					alarms = 1
					if !strings.Contains(got.Detail, "held up on its way") {
						t.Errorf("detail: got %q", got.Detail)
					}
				}
				if got := w.alarms("began so late"); got != alarms {
					t.Errorf("alarms: got %d, want %d", got, alarms)
				}
			})
		})
	}
}

func TestTaskBeganInTimeThoughReplyWasLate(t *testing.T) {
	for late, outcome := range map[time.Duration]job.Outcome{3 * time.Second: job.Succeeded, 11 * time.Second: job.Indeterminate} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			w.host.Put(web3())
			var looked time.Time
			w.host.OnFacts = func() { time.Sleep(8 * time.Second) }
			w.host.OnLook = func() {
				looked = time.Now()
				w.host.Do(func(h *hosttest.Host) {
					g := web3()
					g.NodeTime = looked.Unix()
					h.Guests[g.VMID] = g
				})
			}
			w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
				time.Sleep(12 * time.Second)
				return h.StartTask(l, host.Task{Phase: host.TaskEnded, ExitStatus: "OK", Began: looked.Add(late)}), nil
			}
			w.host.Finding = &host.Finding{Evidence: op.Evidence{Effect: op.EffectDone, Reasons: []string{"gone"}}, IdentityUnproven: true}
			w.wantOutcome(w.runToEnd(signed(t, order(web3()))), outcome)
		})
	}
}

// After a crash, only the record shows when the last look began.
func TestRecoveryJudgesWhenTaskBegan(t *testing.T) {
	tests := map[string]struct {
		ahead   time.Duration // the node's clock
		takes   time.Duration // the look, until it is announced
		late    time.Duration // of the task's beginning, after the last look
		outcome job.Outcome
	}{
		"at once":                                   {0, 0, time.Second, job.Succeeded},
		"too late":                                  {0, 0, 11 * time.Second, job.Indeterminate},
		"at once, by another clock":                 {20 * time.Second, 0, time.Second, job.Succeeded},
		"too late, by another clock":                {20 * time.Second, 0, 11 * time.Second, job.Indeterminate},
		"at once, by a clock behind":                {-20 * time.Second, 0, time.Second, job.Succeeded},
		"too late, by a clock behind":               {-20 * time.Second, 0, 11 * time.Second, job.Indeterminate},
		"too late, after a look that took its time": {0, 5 * time.Second, 11 * time.Second, job.Indeterminate},
		"too late, by a clock that is 2 s behind":   {-2 * time.Second, 0, 11 * time.Second, job.Indeterminate},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				looked := time.Now().Add(tt.ahead)
				g := web3()
				g.NodeTime = looked.Unix()
				w.host.Put(g)
				w.host.OnLook = func() { time.Sleep(tt.takes) }
				w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
					return h.StartTask(l, host.Task{Phase: host.TaskEnded, ExitStatus: "OK", Began: looked.Add(tt.late)}), nil
				}
				w.host.Finding = &host.Finding{
					Evidence: op.Evidence{Effect: op.EffectDone, Reasons: []string{"gone"}}, IdentityUnproven: true,
				}
				d := dieAt(w, op.TypeTaskRunning)
				w.start(recovering(w))
				<-w.engine.Ready()
				w.wantOutcome(w.engine.Wait(t.Context(), d.Nonce), tt.outcome)
			})
		})
	}
}

func TestLateTaskRaisesOneAlarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.stop()
		w.start(func(c *setup) { c.Pending = inFlight(w) })
		g := web3()
		g.NodeTime = time.Now().Unix()
		w.host.Put(g)
		w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
			return h.StartTask(l, host.Task{Phase: host.TaskEnded, ExitStatus: "OK", Began: time.Now().Add(time.Minute)}), nil
		}
		w.host.Finding = &host.Finding{Evidence: op.Evidence{Effect: op.EffectDone, Reasons: []string{"gone"}}, IdentityUnproven: true}
		d := order(web3())
		w.wantOutcome(w.runToEnd(signed(t, d)), job.Indeterminate)
		pass(time.Hour)
		w.wantOutcome(w.engine.Wait(context.Background(), d.Nonce), job.Indeterminate)
		if got := w.alarms("began so late"); got != 1 {
			t.Errorf("alarms: got %d, want one", got)
		}
	})
}

// alarms counts alarms in the log.
func (w *world) alarms(says string) int {
	w.logMu.Lock()
	defer w.logMu.Unlock()
	n := 0
	for line := range strings.Lines(w.log.String()) {
		if strings.Contains(line, "ALARM") && strings.Contains(line, says) {
			n++
		}
	}
	return n
}

// A recovery whose clock is behind dates the adopted task too early.
func TestLateTaskIsNotHiddenByRecoverysClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		looked := time.Now()
		w.host.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
			return h.StartTask(l, host.Task{Phase: host.TaskEnded, ExitStatus: "OK", Began: looked.Add(18 * time.Second)}), nil
		}
		w.host.Finding = &host.Finding{Evidence: op.Evidence{Effect: op.EffectDone, Reasons: []string{"gone"}}, IdentityUnproven: true}
		d := dieAt(w, op.TypeTaskRunning)

		behind := new(roundClock)
		behind.set(-75 * time.Second) // it begins 80 s after the look
		w.start(recovering(w), func(c *setup) { c.Clock = behind })
		<-w.engine.Ready()
		w.wantOutcome(w.engine.Wait(t.Context(), d.Nonce), job.Indeterminate)

		running := w.op(d.Nonce).Running
		if running == nil || !running.Adopted || running.At.Sub(looked) > 10*time.Second {
			t.Errorf("got %+v, want a task that was adopted, on record within ten seconds of the last look", running)
		}
	})
}
