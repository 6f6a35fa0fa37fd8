package request_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// keepGuest keeps the guest that has VMID 105.
func (w *world) keepGuest() {
	w.t.Helper()
	if _, err := w.desk.Keep(w.t.Context(), desk, op.Guest{Type: w.host.See(105).Type, VMID: 105}, "we need it"); err != nil {
		w.t.Fatal(err)
	}
}

func TestRepeatedKeepBarsTheOrdersSince(t *testing.T) {
	for name, between := range map[string]func(*world){
		"kept":                         func(w *world) { w.keepGuest() },
		"still leaving":                func(w *world) { w.host.Change(105, func(g *op.Observed) { g.Lock = "backup" }); w.keepGuest() },
		"another guest has the number": func(w *world) { w.keepGuest(); w.host.Make(105) },
		"started, and so kept by writ": func(w *world) { w.startAndStop(); w.passHours(3) },
	} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.allowAtOnce()
				w.make(tool, destroy(105))
				between(w)
				clocktest.Pass(time.Minute)
				file := w.signFile(destroy(105).Intent, 0)
				retry, refused := w.desk.Make(t.Context(), claude, destroy(105))
				clocktest.Pass(time.Minute)
				w.keepGuest()
				w.host.Change(105, func(g *op.Observed) { g.Lock = "" })
				w.passHours(3)
				if got := w.run(file); !strings.Contains(got.Detail, "ordered before that") {
					t.Errorf("the file: got %s: %s", got.Outcome, got.Detail)
				}
				if refused == nil && w.history(retry.Nonce).State != request.StateWithdrawn {
					t.Errorf("the request is %s", w.history(retry.Nonce).State)
				}
			})
		})
	}
}

// Only writ's line in its notes shows that it is the same container.
func TestKeepCoversAContainerWithAnotherNameAndAddress(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.host.Change(105, func(g *op.Observed) { g.Type, g.SMBIOSUUID, g.MACs = op.LXC, "", []string{"BC:24:11:00:00:01"} })
		spec := destroy(105)
		spec.Intent.Target.Guest.Type = op.LXC
		w.make(agent, spec)
		w.host.Change(105, func(g *op.Observed) { g.Name, g.MACs = "rescued", []string{"BC:24:11:00:00:02"} })
		w.keepGuest()
		if w.wantState(bin.StateKept, ""); bin.Covering(w.guest().Keeps, bin.IdentityOf(w.host.See(105))) == nil {
			t.Errorf("none of %+v covers it", w.guest().Keeps)
		}
	})
}

// The void is on record, but not the keep.
func TestNoOrderReplacesOneThatIsBeingKept(t *testing.T) {
	for name, meanwhile := range map[string]func(*world){"served": func(*world) {}, "killed": (*world).restart} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.allowAtOnce()
				r, spec := w.recycle(), destroy(105)
				spec.AtOnce = true
				now := w.approveAs("alice", w.make(agent, spec))
				w.engine.Void(t.Context(), r.Nonce, op.No{By: "desk", Reason: "we need it"})
				meanwhile(w)
				w.approveAs("bob", now)
				w.passHours(3)
				w.wantKept(r.Nonce, "we need it")
				w.wantKept(now.Nonce, "left the recycle bin")
			})
		})
	}
}

func TestVoidOfAReplacedRequest(t *testing.T) {
	for name, c := range map[string]struct {
		hours int
		want  job.Outcome
		state bin.State
	}{"keeps the guest": {3, job.Voided, bin.StateKept}, "says if it is too late": {54, job.Conflict, bin.StateGone}} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				first := w.recycle()
				w.recycleAgain()
				w.passHours(c.hours)
				if got := w.desk.Void(t.Context(), first.Nonce, op.No{By: "desk", Reason: "we need it"}); got.Outcome != c.want {
					t.Errorf("got %s: %s", got.Outcome, got.Detail)
				}
				w.wantState(c.state, "")
			})
		})
	}
}

// Only the op that marks the guest knows that it had autostart.
func TestAutostartReturnsWithoutALineAfterARestart(t *testing.T) {
	for name, lost := range map[string]error{"answered": nil, "the answer is lost": errors.New("the connection broke")} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.host.Change(105, func(g *op.Observed) { g.Config.NotesFull, g.Config.Autostart = true, true })
				r := w.make(claude, destroy(105))
				w.restart()
				w.host.Do(func(h *hosttest.Host) { h.Marks.Answer = lost })
				w.approveAs("alice", r)
				w.host.HealMarks()
				w.passHours(3)
				if w.keepGuest(); !w.host.See(105).Config.Autostart {
					t.Error("its autostart is still off")
				}
			})
		})
	}
}

func TestOutageOfTheLedgerMovesTheDay(t *testing.T) {
	inWeekWorld(t, func(_ *testing.T, w *world) {
		w.recycle()
		w.passHours(21)
		w.store.Cut()
		w.passHours(30)
		w.store.Heal()
		w.wantDestroyedIn(24)
	})
}

func TestKeepThatTheLedgerRefusedIsRecordedLater(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		r := w.recycle()
		w.store.Change(func(f *storetest.Faulty) {
			f.OnAppend = func(storetest.AppendCall) storetest.Fault { return storetest.Lost }
		})
		if _, err := w.desk.Keep(t.Context(), desk, guest105, "we need it"); err == nil {
			t.Error("it counts as kept")
		}
		w.store.Change(func(f *storetest.Faulty) { f.OnAppend = nil })
		w.passHours(51)
		w.wantKept(r.Nonce, "we need it")
	})
}

func TestRepeatedKeepNeedsTheHost(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.withdrawToKeep(w.request().Nonce)
		w.host.Make(105)
		w.host.SetUnreachable(errors.New("the host is away"))
		if _, err := w.desk.Keep(t.Context(), desk, guest105, "we need it"); err == nil {
			t.Error("the next guest with the number counts as kept")
		}
	})
}

// A standby can void, but only the leader keeps.
func TestVoidOnAStandbyBarsOrdersAndSaysThatTheKeepIsMissing(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.stop()
		w.setUndo("")
		w.service = w.start("node-b", time.Hour)
		<-w.engine.Ready()
		w.allowAtOnce()
		file := w.signFile(destroy(105).Intent, 0)
		r := w.requestIn(aDay)
		standby := w.start("node-c", time.Hour).desk
		if got := standby.Void(t.Context(), r.Nonce, op.No{By: "desk", Reason: "we need it"}); got.Outcome != job.Unavailable {
			t.Errorf("got %s: %s", got.Outcome, got.Detail)
		}
		if got := w.run(file); !strings.Contains(got.Detail, "which keeps it") {
			t.Errorf("the earlier file: got %s: %s", got.Outcome, got.Detail)
		}
		w.reconcileUntilIdle()
		w.wantState(bin.StateKept, "we need it")
	})
}

func TestKeepCoversTheGuestThatHasTheNumberNow(t *testing.T) {
	for name, hours := range map[string]int{"while the first one waits": 0, "long after its request has expired": 78} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.setUndo("")
				w.allowAtOnce()
				spec := destroy(105)
				spec.In = aDay
				w.approveAs("alice", w.make(agent, spec))
				w.passHours(hours)
				w.host.Make(105)
				file := w.signFile(destroy(105).Intent, 0)
				w.keepGuest()
				if got := w.run(file); !strings.Contains(got.Detail, "ordered before that") {
					t.Errorf("got %s: %s", got.Outcome, got.Detail)
				}
			})
		})
	}
}

func TestKeepOfAGuestThatAnotherOrderHasDestroyedFails(t *testing.T) {
	for name, destroyed := range map[string]func(*world, job.Submission){
		"a moment ago": func(w *world, file job.Submission) { w.run(file) },
		"right now": func(w *world, file job.Submission) {
			w.host.Hold = make(chan struct{})
			w.engine.RunSignedJob(w.t.Context(), file)
			clocktest.Pass(time.Second)
			time.AfterFunc(time.Second, func() { close(w.host.Hold) })
		},
		"after a keep": func(w *world, _ job.Submission) {
			w.keepGuest()
			clocktest.Pass(time.Minute)
			w.run(w.signFile(destroy(105).Intent, 0))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.setUndo("")
				w.allowAtOnce()
				w.waitFor(destroy(105), 5*aDay)
				destroyed(w, w.signFile(destroy(105).Intent, 0))
				_, err := w.desk.Keep(t.Context(), desk, guest105, "we need it")
				if _, refused := errors.AsType[*request.RefusedError](err); !refused || w.host.See(105).Found {
					t.Errorf("got %v, and the guest exists: %t", err, w.host.See(105).Found)
				}
			})
		})
	}
}

// writ has kept the guest automatically, because it was started.
func TestWithdrawalAfterTheWaitHasEnded(t *testing.T) {
	for name, withdraw := range map[string]func(*world, op.Nonce) bool{
		"withdrawn": func(w *world, n op.Nonce) bool {
			_, err := w.desk.Withdraw(w.t.Context(), agent, n, "we need it")
			return err == nil
		},
		"voided": func(w *world, n op.Nonce) bool {
			return w.desk.Void(w.t.Context(), n, op.No{By: "desk", Reason: "we need it"}).Outcome == job.Voided
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.allowAtOnce()
				r := w.request()
				w.startAndStop()
				w.passHours(3)
				file := w.signFile(destroy(105).Intent, 0)
				if !withdraw(w, r.Nonce) || !strings.Contains(w.run(file).Detail, "ordered before that") {
					t.Fatal("it doesn't bar the file that was signed since")
				}
				w.recycle()
				if withdraw(w, r.Nonce) {
					t.Error("it succeeds although the guest waits again")
				}
				w.wantState(bin.StateWaiting, "")
				w.passHours(51)
				if w.wantState(bin.StateGone, ""); withdraw(w, r.Nonce) {
					t.Error("it succeeds although the later wait has destroyed the guest")
				}
			})
		})
	}
}

func TestDecliningToEmptyTheBinFailsOnceTheGuestIsGone(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.allowAtOnce()
		w.recycle()
		w.passHours(40)
		spec := destroy(105)
		spec.AtOnce, spec.ValidFor = true, aDay
		now := w.make(agent, spec)
		w.passHours(12)
		if _, err := w.desk.Withdraw(t.Context(), agent, now.Nonce, "we need it"); w.host.See(105).Found || err == nil {
			t.Errorf("got %v, want the guest gone, and an error", err)
		}
	})
}

// The list of the recycle bin may be older than a keep on the host.
func TestEmptyingTheBinRequestsNothingForAGuestThatHasLeft(t *testing.T) {
	for name, change := range map[string]func(*world){
		"still there": nil,
		"unprotected": func(w *world) { w.host.Change(105, func(g *op.Observed) { g.Protection = false }) },
		"replaced":    func(w *world) { w.host.Make(105) },
	} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.allowAtOnce()
				spec := destroy(105)
				spec.AtOnce, spec.SetAside = true, w.recycle().SetAside
				if change != nil {
					change(w)
				}
				if _, err := w.desk.Make(t.Context(), agent, spec); (err != nil) != (change != nil) {
					t.Errorf("got %v", err)
				}
			})
		})
	}
}

// During its restore, a virtual machine has no identity and no lock.
func TestGuestThatIsSeenDuringItsRestoreIsKept(t *testing.T) {
	for name, first := range map[string]func(*world){"waiting": func(*world) {}, "kept already": (*world).keepGuest} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.allowAtOnce()
				before, file := w.host.See(105), w.signFile(destroy(105).Intent, 0)
				w.recycle()
				first(w)
				w.startAndStop()
				w.host.Change(105, func(g *op.Observed) {
					*g = op.Observed{
						Found: true, Node: g.Node, Type: op.QEMU, VMID: 105, Status: "stopped",
						Digest: strings.Repeat("9", 40), NodeOnline: true, Quorate: true,
					}
				})
				w.passHours(3)
				w.host.Change(105, func(g *op.Observed) { *g = before })
				w.passHours(6)
				if w.wantState(bin.StateKept, ""); !strings.Contains(w.run(file).Detail, "ordered before that") {
					t.Error("the earlier file isn't barred")
				}
			})
		})
	}
}

func TestWithdrawalDoesNotCallADeletedVolumeKept(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.allowAtOnce()
		spec := deleteVolume(spareDisk)
		spec.In = aDay
		r := w.approveBoth(w.make(agent, spec))
		w.passHours(3)
		w.host.Do(func(h *hosttest.Host) { h.VolumesGone = true })
		_, err := w.desk.Withdraw(t.Context(), agent, r.Nonce, "we need it")
		if err == nil || !strings.Contains(err.Error(), "can't be kept") {
			t.Errorf("got %v, want to hear that it is gone", err)
		}
	})
}

func TestKeepDoesNotCallTheNextGuestDestroyed(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.recycle()
		w.passHours(51)
		w.host.Make(105)
		if _, err := w.desk.Keep(t.Context(), desk, guest105, ""); !errors.Is(err, request.ErrNotFound) {
			t.Errorf("got %v, want it not found", err)
		}
	})
}

func TestKeepDescribesGuestThatEntersBinMeanwhile(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.make(agent, destroy(105))
		w.keepGuest()
		w.host.Make(105)
		clocktest.Pass(time.Minute)

		var next request.Request
		w.host.Do(func(h *hosttest.Host) { h.AfterNextRead = func() { next = w.make(agent, destroy(105)) } })
		got, err := w.desk.Keep(t.Context(), desk, op.Guest{Type: op.QEMU, VMID: 105}, "we need it")

		if err != nil || next.Nonce == "" || got.Nonce != next.Nonce {
			t.Errorf("got request %s, %v, want %s", got.Nonce, err, next.Nonce)
		}
	})
}

func TestOnlyAPlainDeclineAwaitsTheAttemptOnAWaitingVolume(t *testing.T) {
	for _, c := range []struct{ keeps, recordOnly, tooLate bool }{{}, {recordOnly: true, tooLate: true}, {keeps: true, tooLate: true}} {
		inBinWorld(t, func(t *testing.T, w *world) {
			w.allowAtOnce()
			spec := deleteVolume(spareDisk)
			spec.In = aDay
			r := w.approveBoth(w.make(agent, spec))

			by := desk
			by.RecordOnly = c.recordOnly
			sayNo := func() (request.Request, error) { return w.desk.Withdraw(t.Context(), by, r.Nonce, "we need it") }
			if c.keeps {
				sayNo = func() (request.Request, error) { return w.desk.Keep(t.Context(), by, guest105, "we need it") }
			}

			answer := make(chan error, 1)
			w.host.Launcher = func(*hosttest.Host, *op.Launching) (string, error) {
				go func() {
					_, err := sayNo()
					answer <- err
				}()
				_ = clocktest.Clock{}.Wait(t.Context(), 2*time.Second)
				return "", host.Definite(errors.New("storage is locked"))
			}
			w.passHours(27)

			if err := <-answer; (err != nil) != c.tooLate || (err != nil && !strings.Contains(err.Error(), "too late")) {
				t.Errorf("%+v: got %v", c, err)
			}
		})
	}
}

func TestKeepSaysTooLateEvenIfItMayNotDeclineAnotherOrder(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.allowAtOnce()
		for disk := 2; disk < 10; disk++ { // one of them comes first
			others := deleteVolume(fmt.Sprint("local-lvm:vm-105-disk-", disk))
			others.In = 5 * aDay
			w.make(desk, others)
		}
		spec := deleteVolume(spareDisk)
		spec.In = aDay
		w.approveBoth(w.make(agent, spec))

		answer := make(chan error, 1)
		w.host.Launcher = func(*hosttest.Host, *op.Launching) (string, error) {
			_, err := w.desk.Keep(t.Context(), agent, guest105, "we need it")
			answer <- err
			return "", host.Definite(errors.New("storage is locked"))
		}
		w.passHours(27)

		if err := <-answer; err == nil || !strings.Contains(err.Error(), "too late") {
			t.Errorf("got %v, want to hear that an op has begun", err)
		}
	})
}
