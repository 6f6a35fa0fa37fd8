package request_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/slowtest"
)

const aDay = 24 * time.Hour

// requestIn requests the destruction of guest 105 in some time, outside the recycle bin, and has it approved.
func (w *world) requestIn(d time.Duration) request.Request {
	w.t.Helper()
	spec := destroy(105)
	spec.In = d
	r, err := w.desk.Make(w.t.Context(), agent, spec)
	if err != nil || r.SetAside != "" {
		w.t.Fatalf("make a request: got %+v, %v", r, err)
	}
	return w.approveBoth(r)
}

// passUntil waits for a time, and reconciles the requests before and then.
func (w *world) passUntil(at time.Time) {
	w.t.Helper()
	w.reconcile(w.t)
	clocktest.Pass(time.Until(at.Add(-time.Second)))
	w.reconcile(w.t)
	clocktest.Pass(time.Until(at))
	w.reconcile(w.t)
	synctest.Wait()
}

func TestApprovedOpWaitsForItsDay(t *testing.T) {
	for name, meanwhile := range map[string]func(*world){"served": func(*world) {}, "restarted": (*world).restart} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newLaterWorld(t)
				r := w.requestIn(aDay)
				if r.State != request.StateOpen || !strings.Contains(r.Why, "runs on its day") ||
					r.NotBefore.Sub(r.MadeAt.Truncate(time.Second)) != aDay || !r.RunsAt.Equal(r.NotBefore) {
					t.Errorf("got %+v", r)
				}
				w.passUntil(r.NotBefore.Add(-time.Second))
				meanwhile(w)
				w.reconcile(t)
				if ops, err := w.ops(t.Context()); err != nil || len(ops) > 0 {
					t.Errorf("before its day: ops %v on record, %v", ops, err)
				}
				w.wantNoRefusals()
				w.passUntil(r.NotBefore)
				if got := w.wantSameEnd(t, r.Nonce); got != request.StateSubmitted || w.host.Launched(r.Nonce) != 1 {
					t.Errorf("on its day: the request is %s, and the guest died %d times", got, w.host.Launched(r.Nonce))
				}
			})
		})
	}
}

func TestWithdrawingAWaitingRequestKeepsTheGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLaterWorld(t)
		r := w.requestIn(aDay)
		clocktest.Pass(aDay / 2)
		w.withdrawToKeep(r.Nonce)
		w.passUntil(r.NotBefore)
		w.passUntil(r.ExpiresAt)
		if got := w.wantSameEnd(t, r.Nonce); got != request.StateWithdrawn || w.host.Launched(r.Nonce) != 0 {
			t.Errorf("the request is %s, and the guest died %d times", got, w.host.Launched(r.Nonce))
		}
	})
}

// People have approved it weeks ago. An obstacle that passes must not end the request, but a change does, even if it is undone.
func TestTargetIsCheckedOnTheDay(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*world)
		state  bin.State
		why    string
	}{
		"it is managed by HA": {
			func(w *world) { w.host.Change(105, func(g *op.Observed) { g.HAManaged = true }) }, bin.StateDue, "can't run: ha",
		},
		"it has another snapshot": {func(w *world) {
			w.host.Losses.TakesAway = append([]op.PlanItem{{Kind: op.PlanSnapshot, Name: "new"}}, w.host.Losses.TakesAway...)
		}, bin.StateStranded, "expect.plan"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newLaterWorld(t)
				r := w.requestIn(aDay)
				plan, guest := w.host.Losses, w.host.See(105)
				c.change(w)
				w.passUntil(r.NotBefore)
				w.wantState(c.state, c.why)
				w.host.Losses = plan
				w.host.Change(105, func(g *op.Observed) { *g = guest })
				w.passHours(27)
				got := w.wantSameEnd(t, r.Nonce)
				if (got == request.StateSubmitted) != (c.state == bin.StateDue) || got == request.StateOpen {
					t.Errorf("in the end, the request is %s", got)
				}
			})
		})
	}
}

// A backup locks the guest after a busy host has interrupted the first attempt.
func TestTargetIsCheckedBeforeEachAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLaterWorld(t)
		r := w.requestIn(aDay)
		w.store.Change(func(f *storetest.Faulty) {
			f.OnAppend = func(c storetest.AppendCall) storetest.Fault {
				if c.Events[0].Type == op.TypeStarted {
					w.host.SetBusy(errors.New("the host is busy"))
				}
				return 0
			}
		})
		w.passUntil(r.NotBefore)
		w.engine.Wait(t.Context(), r.Nonce)
		w.store.Change(func(f *storetest.Faulty) { f.OnAppend = nil })
		w.host.SetBusy(nil)
		w.host.Change(105, func(g *op.Observed) { g.Lock = "backup" })
		w.passHours(3)
		got, err := w.desk.Get(t.Context(), agent, r.Nonce)
		if err != nil || got.State != request.StateOpen || !strings.Contains(got.Why, "locked (backup)") {
			t.Errorf("during the backup: got %s (%s), %v", got.State, got.Why, err)
		}
		w.host.Change(105, func(g *op.Observed) { g.Lock = "" })
		w.passHours(3)
		if w.host.Launched(r.Nonce) != 1 {
			t.Error("it was not destroyed after the backup")
		}
	})
}

// It runs on its day, so it is in use again. Its next reboot must not be the end of it.
func TestGuestInUseOnItsDayIsKept(t *testing.T) {
	slowtest.OnlyInCI(t)
	for name, shutDown := range map[string]bool{"it was stopped": false, "it was shut down for this": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newStopWorld(t)
				if !shutDown {
					w.host.Change(105, func(g *op.Observed) { g.Status = "stopped" })
				}
				spec := destroyRunning()
				spec.In = aDay
				r, err := w.desk.Make(t.Context(), agent, spec)
				if err != nil || (r.After != "") != shutDown {
					t.Fatalf("got %+v, %v", r, err)
				}
				rs := []request.Request{r}
				if shutDown {
					rs = w.withShutdown(r)
				}
				if err := w.approveTogether(t.Context(), rs...); err != nil {
					t.Fatal(err)
				}
				w.reconcileFor(time.Minute)
				w.runs(105, 4712)
				w.passUntil(r.NotBefore)
				w.host.Change(105, func(g *op.Observed) { g.Status = "stopped" })
				w.passUntil(r.NotBefore.Add(time.Hour))
				if got := w.wantSameEnd(t, r.Nonce); got != request.StateWithdrawn || w.host.Launched(r.Nonce) != 0 {
					t.Errorf("the request is %s, and the guest died %d times", got, w.host.Launched(r.Nonce))
				}
			})
		})
	}
}

// Its request would be withdrawn within a minute, as if people had started the container again.
func TestRunningContainerCannotWaitWithForce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.host.Change(105, func(g *op.Observed) {
			g.Type, g.SMBIOSUUID, g.MACs, g.Status = op.LXC, "", []string{"BC:24:11:00:00:05"}, "running"
		})
		spec := destroy(105)
		spec.Intent.Target.Guest.Type, spec.Intent.Params.Force = op.LXC, new(true)
		if _, err := w.desk.Make(t.Context(), agent, spec); err != nil {
			t.Errorf("at once: %v", err)
		}
		spec.In = aDay
		_, err := w.desk.Make(t.Context(), agent, spec)
		if no, ok := errors.AsType[*request.RefusedError](err); !ok || no.Remedy != "shut-down" {
			t.Errorf("got %v, want a refusal with advice", err)
		}
	})
}

// newLaterWorld returns a world without undo, in which days pass quickly. The host forgets its tasks after two days.
func newLaterWorld(t *testing.T) *world {
	t.Helper()
	w := newBinWorld(t)
	w.setUndo("")
	w.enforce(w.service)
	w.host.Do(func(h *hosttest.Host) { h.History.Retention = 2 * aDay })
	return w
}

// On its day the guest is off, but it may have been used since it was requested.
func TestGuestUsedBeforeItsDayIsKept(t *testing.T) {
	const unknown = "can't check whether ci was used"
	for name, c := range map[string]struct {
		change func(*world)
		down   time.Duration // for how long writ is down afterwards
		state  request.State // on its day
		why    string
	}{
		"never":                    {func(*world) {}, 0, request.StateSubmitted, ""},
		"never, and writ was down": {func(*world) {}, aDay / 2, request.StateSubmitted, ""},
		"used": {
			(*world).startAndStop, 0, request.StateWithdrawn, "ci was started or replaced since, so it was kept",
		},
		"used while writ was down": {
			(*world).startAndStop, aDay / 2, request.StateWithdrawn, "ci was started or replaced since, so it was kept",
		},
		"writ was down for too long": {(*world).startAndStop, 3 * aDay, request.StateOpen, unknown},
		"the task history is lost": {
			func(w *world) { w.host.Do(func(h *hosttest.Host) { h.History.Lost = true }) }, 0, request.StateOpen, unknown,
		},
		"renamed": {
			func(w *world) { w.host.Change(105, func(g *op.Observed) { g.Name = "shop" }) }, 0, request.StateOpen, "renamed",
		},
		"migrated": {
			func(w *world) { w.host.Change(105, func(g *op.Observed) { g.Node = "pve2" }) }, 0, request.StateSubmitted, "",
		},
		"its disks were exchanged": {func(w *world) {
			w.host.Change(105, func(g *op.Observed) { g.Volumes = []string{"local-lvm:vm-105-disk-7"} })
		}, 0, request.StateOpen, "its configuration has changed"},
		"running, and switched off on that day": {
			func(w *world) { w.host.Change(105, func(g *op.Observed) { g.Status = "running" }) },
			0, request.StateWithdrawn, "ci is in use again, so it was kept",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newLaterWorld(t)
				r := w.requestIn(5 * aDay)
				w.passHours(30)
				if c.down > 0 {
					w.store.Cut()
				}
				clocktest.Pass(time.Hour)
				c.change(w)
				clocktest.Pass(c.down)
				if c.down > 0 {
					w.restart()
				}
				w.passHours(6)
				w.host.Change(105, func(g *op.Observed) { g.Status = "stopped" })
				w.passHours(int(time.Until(r.NotBefore).Hours()) + 6)
				got, err := w.desk.Get(t.Context(), agent, r.Nonce)
				destroyed := w.host.Launched(r.Nonce) == 1
				if err != nil || got.State != c.state || !strings.Contains(got.Why, c.why) ||
					destroyed != (c.state == request.StateSubmitted) {
					t.Errorf("got %s (%s), destroyed: %t, %v; want %s (%s)", got.State, got.Why, destroyed, err, c.state, c.why)
				}
			})
		})
	}
}

// A stopped machine also looks like this during its backup.
func TestGuestThatWasRunningAtTheRequest(t *testing.T) {
	set := func(status string) func(*world) {
		return func(w *world) { w.host.Change(105, func(g *op.Observed) { g.Status = status }) }
	}
	for name, c := range map[string]struct {
		steps []func(*world)
		want  request.State // on its day
	}{
		"never stopped":             {nil, request.StateOpen},
		"stopped":                   {[]func(*world){set("stopped")}, request.StateSubmitted},
		"stopped, and used briefly": {[]func(*world){set("stopped"), (*world).startAndStop}, request.StateWithdrawn},
		"stopped, and in use again": {[]func(*world){set("stopped"), set("running")}, request.StateWithdrawn},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newLaterWorld(t)
				set("running")(w)
				w.host.Losses.Obstacles = op.Obstacles{op.Obstaclef(op.FieldStatus, "the guest is running")}
				r := w.requestIn(2 * aDay)
				for _, step := range c.steps {
					w.passHours(3)
					step(w)
					w.passHours(21)
				}
				w.passHours(int(time.Until(r.NotBefore).Hours()) + 6)
				if got := w.history(r.Nonce).State; got != c.want || (w.host.Launched(r.Nonce) == 1) != (c.want == request.StateSubmitted) {
					t.Errorf("got %s, destroyed %d times; want %s", got, w.host.Launched(r.Nonce), c.want)
				}
			})
		})
	}
}

// Its document can't demand that it has no name.
func TestWaitingGuestThatGotANameIsNotDestroyed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLaterWorld(t)
		w.host.Change(105, func(g *op.Observed) { g.Name = "" })
		r := w.requestIn(aDay)
		w.host.Change(105, func(g *op.Observed) { g.Name = "shop" })
		w.passHours(27)
		got, err := w.desk.Get(t.Context(), agent, r.Nonce)
		if err != nil || !strings.Contains(got.Why, `"shop"`) || w.host.Launched(r.Nonce) != 0 {
			t.Errorf("got %s (%s), destroyed %d times, %v", got.State, got.Why, w.host.Launched(r.Nonce), err)
		}
	})
}

func TestRevokedApprovalIsReplacedOnTheDay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLaterWorld(t)
		r := w.requestIn(time.Hour)
		delete(w.policy.People, "bob")
		role := w.policy.Roles["operator"]
		role.Holders = []string{"alice", "carol"}
		w.policy.Roles["operator"] = role
		w.enforce(w.service)
		w.passUntil(r.NotBefore)
		if got := w.history(r.Nonce).State; got != request.StateOpen || w.host.Launched(r.Nonce) != 0 {
			t.Fatalf("without bob: the request is %s, and the guest died %d times", got, w.host.Launched(r.Nonce))
		}
		clocktest.Pass(time.Minute)
		w.approveAs("carol", r)
		w.wantState(bin.StateWaiting, "it was approved late")
		w.passHours(3)
		if got := w.wantSameEnd(t, r.Nonce); got != request.StateSubmitted || w.host.Launched(r.Nonce) != 1 {
			t.Errorf("with carol: the request is %s, and the guest died %d times", got, w.host.Launched(r.Nonce))
		}
	})
}

func TestWaitingRequestsHaveTheirOwnLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.limits = [2]int{1, 10}
		w.service = w.start("node-b", 0)
		refused := func(err error, reason string) {
			t.Helper()
			var no *request.RefusedError
			if !errors.As(err, &no) || no.Reason != reason {
				t.Errorf("got %v, want it refused as %s", err, reason)
			}
		}
		later := destroy(105)
		later.In = aDay
		for {
			if _, err := w.desk.Make(t.Context(), agent, later); err != nil {
				refused(err, "too-many-requests")
				break
			}
		}
		if n, err := w.nonces(t.Context(), request.StreamPrefix); err != nil || len(n) != 10 {
			t.Errorf("%d requests wait, %v", len(n), err)
		}
		w.request()
		_, err := w.desk.Make(t.Context(), agent, destroy(106))
		refused(err, "too-many-requests")
	})
}

func TestRolesLifetimeBeginsOnTheDay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		for _, tt := range []struct {
			in, valid time.Duration
			want      string
		}{{aDay, 2 * time.Hour, ""}, {aDay, 3 * time.Hour, string(gate.LifetimeTooLong)}, {-time.Second, 0, string(gate.Malformed)}} {
			spec := destroy(105)
			spec.In, spec.ValidFor = tt.in, tt.valid
			_, err := w.desk.Make(t.Context(), agent, spec)
			var no *request.RefusedError
			if errors.As(err, &no); (no == nil && (err != nil || tt.want != "")) || (no != nil && no.Reason != tt.want) {
				t.Errorf("in %s, valid for %s: got %v, want %q", tt.in, tt.valid, err, tt.want)
			}
		}
	})
}

// Only the desk knows whether the guest was used, also if it has never checked that.
func TestWritOfWaitingRequestNeedsTheDesk(t *testing.T) {
	for name, reconciled := range map[string]int{"never checked": 0, "checked hours ago": 27} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newLaterWorld(t)
				r := w.requestIn(30 * time.Hour)
				w.passHours(reconciled)
				clocktest.Pass(time.Until(r.NotBefore) - time.Minute)
				w.startAndStop()
				clocktest.Pass(time.Hour)
				h := w.history(r.Nonce)
				raw, err := h.Envelope()
				if err != nil {
					t.Fatal(err)
				}
				w.engine.RunSignedJob(t.Context(), job.Submission{Intent: h.Order.Intent(), Envelope: raw, SubmittedBy: "agent"})
				got := w.engine.Wait(t.Context(), r.Nonce)
				if !strings.Contains(got.Detail, "was not checked") || w.host.Launched(r.Nonce) != 0 {
					t.Fatalf("got %+v, want it left to the desk", got)
				}
				w.passHours(3)
				w.wantKept(r.Nonce, "ci was started")
			})
		})
	}
}

// Once the clock is corrected, such a request would hide every start until its time.
func TestClockSetForwardMakesNoWaitingRequest(t *testing.T) {
	for name, newWorld := range map[string]func(*testing.T) *world{"in the recycle bin": newBinWorld, "outside": newLaterWorld} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				synctest.Wait()
				w.host.Lock()
				w.host.ClockBehind = aDay
				w.host.Unlock()
				spec := destroy(105)
				spec.In = 3 * aDay
				_, err := w.desk.Make(t.Context(), agent, spec)
				if no, ok := errors.AsType[*request.UnavailableError](err); !ok || !strings.Contains(no.Why, "time server") {
					t.Errorf("got %v, want advice about the clock", err)
				}
				if n, err := w.nonces(t.Context(), request.StreamPrefix); err != nil || len(n) > 0 {
					t.Errorf("requests on record: %v, %v", n, err)
				}
			})
		})
	}
}
