package request_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/slowtest"
)

// newStopWorld returns a world in which guest 105 is running, and people may shut down and destroy guests.
func newStopWorld(t *testing.T) *world {
	t.Helper()
	w := newWorld(t)
	w.policy.Roles["operator"].Allow[0].Classes = []op.Class{op.GuestShutdown, op.GuestDestroy}
	w.enforce(w.service)
	w.runs(105, 4711)
	return w
}

func destroyRunning() request.Spec {
	a := destroy(105)
	a.ShutDown = true
	return a
}

// withShutdown returns the requests for an op and for the shutdown that it follows.
func (w *world) withShutdown(r request.Request) []request.Request {
	w.t.Helper()
	stop, err := w.desk.Get(w.t.Context(), desk, r.After)
	if err != nil {
		w.t.Fatalf("get the shutdown: %v", err)
	}
	return []request.Request{r, stop}
}

// signTogether returns one signature for several requests.
func signTogether(t *testing.T, s signedop.Signer, rs ...request.Request) request.Signature {
	t.Helper()
	var writs [][]byte
	for _, r := range rs {
		raw, err := signedop.Assemble(r.Document)
		if err != nil {
			t.Fatal(err)
		}
		writs = append(writs, raw)
	}
	batch, err := signedop.BatchOf(writs...)
	if err != nil {
		t.Fatal(err)
	}
	payload, err := batch.Encode()
	if err != nil {
		t.Fatal(err)
	}
	pae, err := batch.PAE()
	if err != nil {
		t.Fatal(err)
	}
	sig, err := s.Sign(pae)
	if err != nil {
		t.Fatal(err)
	}
	return request.Signature{Key: s.Key().Fingerprint, Signature: sig, Batch: payload}
}

// approveTogether lets alice and bob approve several requests with a signature each.
func (w *world) approveTogether(ctx context.Context, rs ...request.Request) error {
	w.t.Helper()
	for _, who := range []string{"alice", "bob"} {
		s := signTogether(w.t, signer(who), rs...)
		for _, r := range rs {
			if _, err := w.desk.Approve(ctx, desk, r.Nonce, s); err != nil {
				return fmt.Errorf("%s approves: %w", who, err)
			}
		}
	}
	return nil
}

// reconcileFor reconciles the requests for a while.
func (w *world) reconcileFor(d time.Duration) {
	w.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); clocktest.Pass(request.ReconcileEvery) {
		w.reconcile(w.t)
	}
}

func TestRunningGuestIsShutDownThenDestroyed(t *testing.T) {
	for name, in := range map[string]time.Duration{"at once": 0, "later": aDay} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newStopWorld(t)
				spec := destroyRunning()
				spec.In = in
				r, err := w.desk.Make(t.Context(), agent, spec)
				if err != nil || r.After == "" || len(w.desk.Obstacles(t.Context(), r)) > 0 {
					t.Fatalf("got %+v with obstacles %v, %v", r, w.desk.Obstacles(t.Context(), r), err)
				}
				rs := w.withShutdown(r)
				if err := w.approveTogether(t.Context(), rs...); err != nil {
					t.Fatal(err)
				}
				w.reconcileFor(time.Minute)
				if w.host.Launched(r.After) != 1 || w.host.Launched(r.Nonce) != map[bool]int{true: 1}[in == 0] {
					t.Errorf("within a minute: shut down %d times, destroyed %d times", w.host.Launched(r.After), w.host.Launched(r.Nonce))
				}
				w.passUntil(r.NotBefore)
				if got := w.wantSameEnd(t, r.Nonce); got != request.StateSubmitted || w.host.Launched(r.Nonce) != 1 {
					t.Errorf("the request is %s, and the guest died %d times", got, w.host.Launched(r.Nonce))
				}
				if all := w.host.Launches(); len(all) != 2 || all[0].Nonce != r.After {
					t.Errorf("got launches %+v", all)
				}
				w.wantNoRefusals() // it isn't submitted before the guest has been shut down
				stop, own, other := w.op(r.After), op.Guest{Type: op.QEMU, VMID: 105}, op.Guest{Type: op.QEMU, VMID: 106}
				if !job.Stopped(&stop, &own) || job.Stopped(&stop, &other) {
					t.Errorf("the shutdown counts for guest 105: %t, for guest 106: %t",
						job.Stopped(&stop, &own), job.Stopped(&stop, &other))
				}
			})
		})
	}
}

// It is put into the recycle bin once it has been shut down, and its days there begin then.
func TestRunningGuestIsShutDownThenRecycled(t *testing.T) {
	for name, approved := range map[string]bool{"approved": true, "shutdown not approved": false} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.policy.Roles["operator"].Allow[0].Classes = []op.Class{op.GuestShutdown, op.GuestDestroy}
				w.enforce(w.service)
				w.runs(105, 4711)
				r, err := w.desk.Make(t.Context(), agent, destroyRunning())
				if err != nil || r.After == "" || r.NotBefore.Sub(r.MadeAt.Truncate(time.Second)) != 48*time.Hour {
					t.Fatalf("got %+v, %v", r, err)
				}
				rs := w.withShutdown(r)
				if !approved {
					rs = rs[:1]
				}
				if err := w.approveTogether(t.Context(), rs...); err != nil {
					t.Fatal(err)
				}
				w.passHours(30)
				if g := w.host.See(105); g.Protection != approved || (g.Status == "stopped") != approved {
					t.Errorf("a day later: got %+v", g)
				}
				if !approved {
					w.wantKept(r.Nonce, "shutdown was not approved in time")
					return
				}
				w.passHours(48)
				if got := w.history(r.Nonce).State; got != request.StateSubmitted || w.host.Launched(r.Nonce) != 1 {
					t.Errorf("after its days: %s, destroyed %d times", got, w.host.Launched(r.Nonce))
				}
			})
		})
	}
}

// The service dies during the shutdown. People use the guest again before the next leader records the shutdown's end.
func TestStartBeforeTheShutdownIsOnRecordCounts(t *testing.T) {
	for name, undo := range map[string]string{"in the recycle bin": "2d", "outside": ""} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.policy.Roles["operator"].Allow[0].Classes = []op.Class{op.GuestShutdown, op.GuestDestroy}
				w.setUndo(undo)
				w.enforce(w.service)
				w.runs(105, 4711)
				spec := destroyRunning()
				spec.In = aDay
				r, err := w.desk.Make(t.Context(), agent, spec)
				if err != nil {
					t.Fatal(err)
				}
				w.host.Hold = make(chan struct{})
				if err := w.approveTogether(t.Context(), w.withShutdown(r)...); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				w.store.Cut()
				w.stop()
				close(w.host.Hold)
				clocktest.Pass(time.Hour)
				w.startAndStop()
				clocktest.Pass(time.Hour)
				w.restart()
				w.passHours(75)
				w.wantKept(r.Nonce, "ci was started")
			})
		})
	}
}

// The host is busy until the shutdown's document expires. The op must not wait for that shutdown until its own day.
func TestShutdownThatNeverStartedWithdrawsItsOp(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.policy.Roles["operator"].Allow[0].Classes = []op.Class{op.GuestShutdown, op.GuestDestroy}
		w.enforce(w.service)
		w.runs(105, 4711)
		r, err := w.desk.Make(t.Context(), agent, destroyRunning())
		if err != nil {
			t.Fatal(err)
		}
		w.host.SetBusy(errors.New("596 Connection timed out"))
		if err := w.approveTogether(t.Context(), w.withShutdown(r)...); err != nil {
			t.Fatal(err)
		}
		w.passHours(21)
		if got := w.inBin(); got == nil || got.State != request.StateOpen {
			t.Errorf("while the shutdown is retried: got %+v, want the request open", got)
		}
		w.passHours(6)
		w.wantKept(r.Nonce, "the guest's shutdown could not start in time")
	})
}

func TestApproverLearnsThatGuestIsAlreadyOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newStopWorld(t)
		r := w.make(agent, destroyRunning())
		w.host.Change(105, func(g *op.Observed) { g.Status = "stopped" })
		if err := w.approveTogether(t.Context(), w.withShutdown(r)...); err == nil || !strings.Contains(err.Error(), "already off") {
			t.Errorf("the approver gets %v", err)
		}
		w.reconcileFor(time.Minute)
		if s := w.status(r.Nonce); s.Outcome != request.OutcomeCanceled || !strings.Contains(s.Why, "already off") {
			t.Errorf("got %+v", s)
		}
	})
}

func TestStoppedGuestNeedsNoShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newStopWorld(t)
		spec := destroyRunning()
		spec.Intent.Target.Guest.VMID = 106
		if r, err := w.desk.Make(t.Context(), agent, spec); err != nil || r.After != "" {
			t.Errorf("got %+v, %v", r, err)
		}
		if n, err := w.nonces(t.Context(), request.StreamPrefix); err != nil || len(n) != 1 {
			t.Errorf("got requests %v, %v", n, err)
		}
	})
}

// Without its shutdown, the op is refused, however it is submitted.
func TestOpRunsOnlyAfterItsShutdown(t *testing.T) {
	for name, tt := range map[string]struct {
		meanwhile func(t *testing.T, w *world, stop request.Request)
		want      request.State
	}{
		"not approved": {func(*testing.T, *world, request.Request) {}, request.StateExpired},
		"withdrawn": {func(t *testing.T, w *world, stop request.Request) {
			if _, err := w.desk.Withdraw(t.Context(), agent, stop.Nonce, "we need it"); err != nil {
				t.Error(err)
			}
		}, request.StateWithdrawn},
		"failed": {func(t *testing.T, w *world, stop request.Request) {
			w.host.Change(105, func(g *op.Observed) { g.Lock = "rollback" })
			w.approve(stop)
			w.host.Change(105, func(g *op.Observed) { g.Lock = "" })
		}, request.StateWithdrawn},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newStopWorld(t)
				r, err := w.desk.Make(t.Context(), agent, destroyRunning())
				if err != nil {
					t.Fatal(err)
				}
				rs := w.withShutdown(r)
				w.approve(r)
				tt.meanwhile(t, w, rs[1])
				w.host.Change(105, func(g *op.Observed) { g.Status, g.PID = "stopped", 0 }) // outside writ
				raw, err := w.history(r.Nonce).Envelope()
				if err != nil {
					t.Fatal(err)
				}
				if w.history(r.Nonce).State == request.StateOpen && w.op(r.Nonce).State == op.Absent {
					a := w.engine.RunSignedJob(t.Context(),
						job.Submission{Intent: w.history(r.Nonce).Order.Intent(), Envelope: raw, SubmittedBy: "desk"})
					if a.Outcome != job.RefusedByGate || a.Reason != gate.TooEarly {
						t.Errorf("submitted by hand: got %+v", a)
					}
				}
				w.reconcileFor(time.Minute)
				w.passUntil(r.ExpiresAt)
				if got := w.wantSameEnd(t, r.Nonce); got != tt.want || w.host.Launched(r.Nonce) != 0 {
					t.Errorf("the request is %s, and the guest died %d times", got, w.host.Launched(r.Nonce))
				}
			})
		})
	}
}

func TestWithdrawingAnOpWithdrawsItsShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newStopWorld(t)
		r, err := w.desk.Make(t.Context(), agent, destroyRunning())
		if err != nil {
			t.Fatal(err)
		}
		rs := w.withShutdown(r)
		w.withdrawToKeep(r.Nonce)
		if err := w.approveTogether(t.Context(), rs...); err == nil {
			t.Error("a withdrawn request was approved")
		}
		for _, r := range rs {
			if got := w.wantSameEnd(t, r.Nonce); got != request.StateWithdrawn {
				t.Errorf("the request for %s is %s", w.history(r.Nonce).Order.Class, got)
			}
		}
	})
}

// The destroy is recorded first. On its own it can't run, while a shutdown on its own would stop the guest for nothing.
func TestCrashBetweenAnOpAndItsShutdown(t *testing.T) {
	for _, fault := range []storetest.Fault{storetest.Lost, storetest.DoneButFailed} {
		for n := 1; n <= 2; n++ {
			t.Run(fmt.Sprintf("append %d, fault %d", n, fault), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newStopWorld(t)
					w.crashAtAppend(n, fault)
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					defer cancel()
					if _, err := w.desk.Make(ctx, agent, destroyRunning()); err == nil {
						t.Error("the service died, and the caller heard of success")
					}
					w.restart()
					made, err := w.nonces(t.Context(), request.StreamPrefix)
					if err != nil {
						t.Fatal(err)
					}
					var rs []request.Request
					for _, nonce := range made {
						if h := w.history(nonce); h.Order.Class != op.GuestDestroy && len(made) < 2 {
							t.Errorf("only %s is on record", h.Order.Class)
						}
						r, err := w.desk.Get(t.Context(), desk, nonce)
						if err != nil {
							t.Fatal(err)
						}
						rs = append(rs, r)
					}
					if len(rs) > 0 {
						if err := w.approveTogether(t.Context(), rs...); err != nil {
							t.Fatal(err)
						}
						w.reconcileFor(2 * time.Minute)
						r, err := w.desk.Get(t.Context(), desk, rs[0].Nonce)
						lost := r.State == request.StateWithdrawn && strings.Contains(r.Why, "make a new request")
						if err != nil || lost != (len(rs) < 2) {
							t.Errorf("with %d requests on record: got %s (%s), %v", len(rs), r.State, r.Why, err)
						}
					}
					if lives := w.host.See(105).Status == "running"; lives != (len(rs) < 2) {
						t.Errorf("with %d requests on record: the guest is running: %t", len(rs), lives)
					}
				})
			})
		}
	}
}

// The signer sends the same batch signature again.
func TestCrashWhileABatchIsApproved(t *testing.T) {
	slowtest.OnlyInCI(t)
	for n := 1; ; n++ {
		reached := 0
		for _, fault := range []storetest.Fault{storetest.Lost, storetest.DoneButFailed} {
			t.Run(fmt.Sprintf("append %d, fault %d", n, fault), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := newWorld(t)
					var rs []request.Request
					for vmid := 105; vmid < 108; vmid++ {
						r, err := w.desk.Make(t.Context(), agent, destroy(vmid))
						if err != nil {
							t.Fatal(err)
						}
						rs = append(rs, r)
					}
					appends := w.crashAtAppend(n, fault)
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					defer cancel()
					first := w.approveTogether(ctx, rs...)
					synctest.Wait()
					reached = appends()
					w.restart()
					w.reconcile(t)
					if first != nil {
						if err := w.approveTogether(t.Context(), rs...); err != nil {
							t.Errorf("again: %v", err)
						}
					}
					for _, r := range rs {
						if got := w.wantSameEnd(t, r.Nonce); got != request.StateSubmitted {
							t.Errorf("the request is %s", got)
						}
					}
				})
			})
		}
		if reached < n {
			break
		}
	}
}

func TestBatchApprovesOnlyListedRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		r, other := w.request(), w.request()
		s := signTogether(t, signer("alice"), r)
		for name, tt := range map[string]struct {
			r    request.Request
			s    request.Signature
			want string
		}{
			"another request": {other, s, string(gate.BadSignature)},
			"a list that is none": {
				r, request.Signature{Key: s.Key, Signature: s.Signature, Batch: []byte("{}")}, string(gate.Malformed),
			},
			"a list that is long": {
				r, request.Signature{Key: s.Key, Signature: s.Signature, Batch: make([]byte, 9000)}, string(gate.Malformed),
			},
			"without its list": {r, request.Signature{Key: s.Key, Signature: s.Signature}, string(gate.BadSignature)},
			"the document's, alone": {
				r,
				request.Signature{Key: s.Key, Signature: sign(t, r, signer("alice")).Signature, Batch: s.Batch},
				string(gate.BadSignature),
			},
		} {
			_, err := w.desk.Approve(t.Context(), desk, tt.r.Nonce, tt.s)
			var no *request.RefusedError
			if !errors.As(err, &no) || no.Reason != tt.want {
				t.Errorf("%s: got %v, want %s", name, err, tt.want)
			}
		}
		got, err := w.desk.Approve(t.Context(), desk, r.Nonce, s)
		if err != nil || len(got.Approvals) != 1 || !strings.Contains(got.Missing, "1 more") {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}

func TestStrictRequestIsRefusedIfItsShutdownChangesTheGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newStopWorld(t)
		spec := destroyRunning()
		ask := func(strict bool, pending ...string) error {
			w.host.Change(105, func(g *op.Observed) { g.Config.PendingUntilStop = pending })
			spec.Strict = strict
			_, err := w.desk.Make(t.Context(), agent, spec)
			return err
		}
		err := ask(true, "memory")
		if no, ok := errors.AsType[*request.RefusedError](err); !ok || !strings.Contains(no.Why, "memory") {
			t.Errorf("got %v, want a refusal that names the pending change", err)
		}
		if err := errors.Join(ask(true), ask(false, "memory")); err != nil {
			t.Errorf("without strict or a pending change: got %v", err)
		}
	})
}

func TestTroubleThatPassesDoesNotCancelAShutdown(t *testing.T) {
	for name, trouble := range map[string]func(*op.Observed){
		"node off":  func(g *op.Observed) { g.NodeOnline = false },
		"no quorum": func(g *op.Observed) { g.Quorate = false },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newStopWorld(t)
				r := w.make(agent, destroyRunning())
				w.host.Change(105, trouble)

				err := w.approveTogether(t.Context(), w.withShutdown(r)...)
				if stop := w.op(r.After); err != nil || stop.Started == nil {
					t.Errorf("the shutdown is %s without an attempt: %v", stop.State, err)
				}
			})
		})
	}
}
