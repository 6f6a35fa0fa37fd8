package request_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/bin/keeper"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/hosttest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/request/requesttest"
	"github.com/writ-pve/writ/internal/slowtest"
)

// newBinWorld has a recycle bin, in which guests stay for two days.
func newBinWorld(t *testing.T) *world {
	t.Helper()
	w := &world{
		t: t, memory: storetest.NewMemory(ledgerID), host: newHost(), hasBin: true, policy: policy(), recoverEvery: 10 * time.Minute,
	}
	w.setUndo("2d")
	role := w.policy.Roles["operator"]
	role.MaxLifetime = "24h"
	w.policy.Roles["operator"] = role
	w.service = w.start("node-a", 0)
	return w
}

func inBinWorld(t *testing.T, do func(*testing.T, *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { do(t, newBinWorld(t)) })
}

func (w *world) setUndo(days string) { w.policy.Roles["operator"].Allow[0].Undo = days }

// recycle requests the destruction of guest 105, and has it approved.
func (w *world) recycle() request.Request {
	w.t.Helper()
	return w.approveBoth(w.request())
}

// destroyAgain is destroy with another validity, so that its request may replace an approved one.
func destroyAgain(vmid int) request.Spec {
	spec := destroy(vmid)
	spec.ValidFor = 23 * time.Hour
	return spec
}

// recycleAgain is recycle for a guest whose request is already approved.
func (w *world) recycleAgain() request.Request {
	w.t.Helper()
	return w.approveBoth(w.make(agent, destroyAgain(105)))
}

func (w *world) approveBoth(r request.Request) request.Request {
	w.t.Helper()
	return w.approveAs("bob", w.approveAs("alice", r))
}

func (w *world) approveAs(who string, r request.Request) request.Request {
	w.t.Helper()
	r, err := w.desk.Approve(w.t.Context(), desk, r.Nonce, sign(w.t, r, signer(who)))
	if err != nil {
		w.t.Fatalf("%s approves: %v", who, err)
	}
	return r
}

// withdrawToKeep withdraws a request for guest 105.
func (w *world) withdrawToKeep(n op.Nonce) {
	w.t.Helper()
	if _, err := w.desk.Withdraw(w.t.Context(), agent, n, "we need it"); err != nil {
		w.t.Fatal(err)
	}
}

// startAndStop starts guest 105, and stops it again.
func (w *world) startAndStop() {
	w.host.Do(func(h *hosttest.Host) { h.History.Starts[105] = clocktest.Clock{}.Now() })
}

func (w *world) wantNoRefusals() {
	w.t.Helper()
	if refused, err := w.nonces(w.t.Context(), "gate-"); err != nil || len(refused) > 0 {
		w.t.Errorf("refusals in %v, %v", refused, err)
	}
}

// passHours passes some hours, and reconciles the requests now and then.
func (w *world) passHours(n int) {
	w.t.Helper()
	for range n / 3 {
		clocktest.Pass(3 * time.Hour)
		w.reconcileUntilIdle()
	}
}

// reconcileUntilIdle reconciles the requests until there is nothing more to do.
func (w *world) reconcileUntilIdle() {
	w.t.Helper()
	for range 4 {
		_ = w.desk.Reconcile(w.t.Context())
		synctest.Wait()
		clocktest.Pass(15 * time.Second)
	}
}

// inBin returns guest 105 as the recycle bin lists it; nil if it isn't there.
func (w *world) inBin() *request.Recycled {
	w.t.Helper()
	all, _, err := w.desk.UpdateAndListBin(w.t.Context(), desk)
	if err != nil {
		w.t.Fatal(err)
	}
	i := slices.IndexFunc(all, func(r request.Recycled) bool { return r.Guest.VMID == 105 })
	if i < 0 {
		return nil
	}
	return &all[i]
}

// wantKept checks that a guest has left the recycle bin as it was.
func (w *world) wantKept(n op.Nonce, why string) {
	w.t.Helper()
	got, err := w.desk.Get(w.t.Context(), desk, n)
	if err != nil || got.State != request.StateWithdrawn || !strings.Contains(got.Why, why) {
		w.t.Errorf("got %s (%s), %v; want it kept: %s", got.State, got.Why, err, why)
	}
	if g := w.host.See(105); w.host.Launched(n) != 0 || g.Protection || g.InBin != "" || w.history(n).State != request.StateWithdrawn {
		w.t.Errorf("got %+v, destroyed %d times, %s on record; want it as it was", g, w.host.Launched(n), w.history(n).State)
	}
}

// guest returns the record of guest 105.
func (w *world) guest() bin.Guest {
	w.t.Helper()
	g, err := bin.Load(w.t.Context(), w.memory, bin.GuestStream(105))
	if err != nil {
		w.t.Fatal(err)
	}
	return g
}

// wantState checks the recorded state of guest 105, and that its request and the list of the recycle bin show that.
func (w *world) wantState(state bin.State, why string) {
	w.t.Helper()
	g := w.guest()
	r, err := w.desk.Get(w.t.Context(), desk, g.Request)
	if err != nil || g.State != state || r.Wait.State != state || !strings.Contains(r.Wait.Why, why) {
		w.t.Errorf("got %s on record, shown as %+v, %v; want %s: %s", g.State, r.Wait, err, state, why)
	}
	if listed := w.inBin(); (listed != nil) != g.InBin() || (listed != nil && listed.Wait.State != state) {
		w.t.Errorf("the guest is %s, and listed as %+v", g.State, listed)
	}
	if exists := w.host.See(105).Found; !exists && state != bin.StateGone {
		w.t.Errorf("the guest is %s, and was destroyed", g.State)
	}
}

func TestGuestIsDestroyedAfterItsDaysInTheRecycleBin(t *testing.T) {
	for name, crash := range map[string]bool{"served": false, "killed again and again": true} {
		t.Run(name, func(t *testing.T) {
			inWeekWorld(t, func(t *testing.T, w *world) {
				r := w.recycle()
				if g := w.host.See(105); !g.Protection || r.NotBefore.Sub(r.MadeAt.Truncate(time.Second)) != 48*time.Hour {
					t.Errorf("got %+v, to be destroyed at %s", g, r.NotBefore)
				}
				for range 5 {
					w.passHours(9)
					if crash {
						w.restart()
					}
				}
				if got := w.inBin(); got == nil || got.Since.IsZero() || got.Missing != "" || w.host.Launched(r.Nonce) != 0 {
					t.Fatalf("before its day: got %+v, destroyed %d times", got, w.host.Launched(r.Nonce))
				}
				if w.passHours(6); crash {
					w.passHours(21) // people get a day after the last outage
				}
				if got := w.history(r.Nonce).State; got != request.StateSubmitted || w.host.Launched(r.Nonce) != 1 || w.inBin() != nil {
					t.Errorf("after its day: %s, destroyed %d times, listed %v", got, w.host.Launched(r.Nonce), w.inBin())
				}
				w.wantNoRefusals()
			})
		})
	}
}

// What can change while a guest is in the recycle bin, also while writ is down.
func TestChangesInTheRecycleBin(t *testing.T) {
	slowtest.OnlyInCI(t)
	edit := func(change func(*op.Observed)) func(*world) {
		return func(w *world) { w.host.Change(105, change) }
	}
	const changed = "ci is not as it was: "
	for name, c := range map[string]struct {
		change    func(*world)
		kept      string // why it was kept
		stays     string // why it wasn't destroyed, and is still listed
		destroyed bool
	}{
		"nothing":            {change: func(*world) {}, destroyed: true},
		"started":            {change: edit(func(g *op.Observed) { g.Status = "running" }), kept: "ci is in use again, so it was kept"},
		"protection removed": {change: edit(func(g *op.Observed) { g.Protection = false }), kept: "ci is in use again, so it was kept"},
		"started, and stopped again": {change: func(w *world) {
			w.startAndStop()
		}, kept: "ci was started or replaced since, so it was kept"},
		"started, and the tasks forgotten": {
			change: func(w *world) { w.host.Do(func(h *hosttest.Host) { h.History.Lost = true }) },
			stays:  "can't check whether ci was used",
		},
		"renamed": {
			change: edit(func(g *op.Observed) { g.Name = "shop" }), stays: changed + `it was renamed to "shop"`,
		},
		"rolled back": {change: edit(func(g *op.Observed) { g.VMGenID = "other" }), stays: changed},
		"a disk added": {
			change: edit(func(g *op.Observed) { g.Volumes = append(g.Volumes, "local-lvm:vm-105-disk-1") }), stays: changed,
		},
		"a disk removed": {change: edit(func(g *op.Observed) { g.Volumes = nil }), stays: changed},
		"tagged": {
			change: edit(func(g *op.Observed) { g.Config.Fingerprint = "tags: needed" }), stays: changed + "its configuration",
		},
		"autostart on again": {
			change: edit(func(g *op.Observed) { g.Config.Autostart = true }), stays: changed + "its autostart",
		},
		"writ's line removed": {change: edit(func(g *op.Observed) { g.InBin = "" }), stays: changed + "writ's line"},
		"a disk resized on its storage": {change: edit(func(g *op.Observed) {
			g.Disks = &op.DisksSeen{Volumes: []op.ListedVolume{{VolumeSeen: op.VolumeSeen{ID: g.Volumes[0], Size: 2 << 30}}}}
		}), stays: changed + "its disk local-lvm:vm-105-disk-0 has another size"},
		"a linked clone made": {
			change: edit(func(g *op.Observed) { g.Clones = []string{"local-lvm:vm-106-disk-0"} }), stays: changed + "clones",
		},
		"a snapshot added": {change: func(w *world) {
			w.host.Losses.TakesAway = append(w.host.Losses.TakesAway, op.PlanItem{Kind: op.PlanVolume, Name: "snap"})
		}, destroyed: true},
		"a snapshot removed": {change: func(w *world) { w.host.Losses.TakesAway = nil }, destroyed: true},
		"migrated":           {change: edit(func(g *op.Observed) { g.Node = "pve2" }), destroyed: true},
		"being backed up":    {change: edit(func(g *op.Observed) { g.Status, g.Lock = "running", "backup" }), stays: "lock"},
		"migrated, with renamed disks": {change: edit(func(g *op.Observed) {
			g.Node, g.Volumes = "pve2", []string{"local-zfs:vm-105-disk-0"}
		}), stays: changed},
	} {
		for _, down := range []bool{false, true} {
			t.Run(name+map[bool]string{false: "", true: " while writ was down"}[down], func(t *testing.T) {
				inBinWorld(t, func(t *testing.T, w *world) {
					r := w.recycle()
					w.passHours(3)
					if down {
						w.store.Cut()
						clocktest.Pass(3 * time.Hour)
						c.change(w)
						clocktest.Pass(30 * time.Hour)
						w.restart()
					} else {
						c.change(w)
					}
					w.passHours(54)
					switch died := w.host.Launched(r.Nonce); {
					case c.kept != "":
						w.wantKept(r.Nonce, c.kept)
					case c.destroyed != (died == 1):
						t.Errorf("destroyed %d times, want it: %t; %+v", died, c.destroyed, w.inBin())
					case c.stays != "":
						if got := w.inBin(); got == nil || (!strings.Contains(got.Why, c.stays) && got.State == request.StateOpen) ||
							!w.host.See(105).Protection {
							t.Errorf("got %+v, want it still there: %s", got, c.stays)
						}
					}
				})
			})
		}
	}
}

func TestEngineFindsDiskThatWasReplacedAfterRelease(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		madeAt := func(ctime int64) {
			w.host.Change(105, func(g *op.Observed) {
				disk := op.ListedVolume{VolumeSeen: op.VolumeSeen{ID: g.Volumes[0], CTime: ctime}, StableCTime: true}
				g.Disks = &op.DisksSeen{Volumes: []op.ListedVolume{disk}}
			})
		}
		madeAt(1000)
		w.host.OnFacts = func() {
			if g, _ := bin.Load(t.Context(), w.store, bin.GuestStream(105)); g.State == bin.StateDestroying {
				madeAt(2000)
			}
		}
		r := w.recycle()
		w.passHours(57)
		if got := w.inBin(); w.host.Launched(r.Nonce) > 0 || !strings.Contains(got.Why, "was replaced by a new one") {
			t.Errorf("got %+v, want the guest still there", got)
		}
	})
}

func TestStartedGuestLeavesTheRecycleBinWithinMinutes(t *testing.T) {
	inBinWorld(t, func(_ *testing.T, w *world) {
		r := w.recycle()
		w.passHours(3)
		w.host.Change(105, func(g *op.Observed) { g.Status = "running" })
		w.reconcileUntilIdle()
		w.reconcileUntilIdle()
		w.wantKept(r.Nonce, "ci is in use again")
	})
}

func TestNothingInTheRecycleBinIsDestroyedWhileFrozen(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		r := w.recycle()
		w.frozen = errors.New("an incident")
		w.passHours(54)
		if got := w.inBin(); got == nil || !strings.Contains(got.Why, "an incident") || w.host.Launched(r.Nonce) != 0 {
			t.Errorf("on its day: got %+v, destroyed %d times; want it to wait", got, w.host.Launched(r.Nonce))
		}
		w.frozen = nil
		w.passHours(3)
		if w.host.Launched(r.Nonce) != 1 {
			t.Errorf("not destroyed afterwards: %+v", w.inBin())
		}
	})
}

func TestGuestDestroyedOutsideWritLeavesTheRecycleBin(t *testing.T) {
	for name, again := range map[string]bool{"gone": false, "its number has another guest": true} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				r := w.recycle()
				w.host.Change(105, func(g *op.Observed) { g.InBin = "" })
				if w.host.Change(105, func(g *op.Observed) { *g = op.Observed{NodeOnline: true, Quorate: true} }); again {
					w.host.Make(105)
					w.passHours(24) // the list of guests doesn't show that
				}
				w.passHours(3)
				w.wantKept(r.Nonce, "ci was destroyed outside writ")
				if w.inBin() != nil {
					t.Error("it is still listed")
				}
			})
		})
	}
}

func TestKeep(t *testing.T) {
	errAway := errors.New("the host is away")
	for name, c := range map[string]struct {
		after int // hours
		crash func(*world)
	}{
		"at once":            {0, func(*world) {}},
		"on the last day":    {45, func(*world) {}},
		"after it expired":   {78, func(w *world) { w.wantState(bin.StateStranded, "expired") }},
		"the host is away":   {6, func(w *world) { w.host.Do(func(h *hosttest.Host) { h.Marks.Rejected = errAway }) }},
		"the answer is lost": {6, func(w *world) { w.host.Do(func(h *hosttest.Host) { h.Marks.Answer = errAway }) }},
	} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				r := w.request()
				if c.after < 48 {
					w.approveBoth(r)
				} else {
					w.approveAs("alice", r)
				}
				w.passHours(c.after)
				c.crash(w)
				got, err := w.desk.Withdraw(t.Context(), agent, r.Nonce, "we need it")
				if err != nil || got.State != request.StateWithdrawn {
					t.Errorf("got %s, %v", got.State, err)
				}
				w.restart() // between the void and the removal of the marks
				w.host.HealMarks()
				w.passHours(51)
				w.wantKept(r.Nonce, "we need it")
			})
		})
	}
}

// Only the protection in the recycle bin holds back a request to destroy the guest at once.
func TestKeepWithdrawsOtherRequestsToDestroyTheGuest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLaterWorld(t)
		var earlier []request.Request
		for _, r := range []struct {
			by   request.Caller
			vmid int
		}{{agent, 105}, {agent, 106}, {request.Caller{Name: "other"}, 105}} {
			made, err := w.desk.Make(t.Context(), r.by, destroy(r.vmid))
			if err != nil {
				t.Fatal(err)
			}
			earlier = append(earlier, made)
		}
		w.setUndo("2d")
		w.enforce(w.service)
		r := w.request()
		w.withdrawToKeep(r.Nonce)
		w.wantKept(r.Nonce, "we need it")
		for i, want := range []request.State{request.StateWithdrawn, request.StateOpen, request.StateWithdrawn} {
			if got := w.history(earlier[i].Nonce).State; got != want {
				t.Errorf("request %d is %s, want %s", i, got, want)
			}
		}
	})
}

// requestTwice returns a request that destroys guest 105 at once, and a later one that has put it into the recycle bin.
func (w *world) requestTwice() (atOnce, recycled request.Request) {
	w.t.Helper()
	atOnce = w.request()
	w.setUndo("2d")
	w.enforce(w.service)
	recycled = w.request()
	w.setUndo("")
	w.enforce(w.service)
	return atOnce, recycled
}

func TestKeepRightAfterARestart(t *testing.T) {
	for name, c := range map[string]struct {
		building bool
		other    request.State
	}{
		"it withdraws other requests":              {false, request.StateWithdrawn},
		"it works while the list is being rebuilt": {true, request.StateOpen},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newLaterWorld(t)
				other, r := w.requestTwice()
				w.restart()
				w.building = c.building
				w.withdrawToKeep(r.Nonce)
				w.wantKept(r.Nonce, "we need it")
				if got := w.history(other.Nonce).State; got != c.other {
					t.Errorf("the other request is %s, want %s", got, c.other)
				}
			})
		})
	}
}

// An op in flight can't be voided. If it is interrupted, its request submits it again.
func TestKeepIsRefusedWhileAnotherDestroyIsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newLaterWorld(t)
		r := w.requestIn(2 * aDay)
		other := w.request()
		w.host.SetBusy(errors.New("the host is busy"))
		w.approveBoth(other)
		synctest.Wait() // the approval returns before its op has locked the guest
		_, err := w.desk.Withdraw(t.Context(), agent, r.Nonce, "we need it")
		if no, ok := errors.AsType[*request.UnavailableError](err); !ok || !strings.Contains(no.Why, "isn't kept yet") {
			t.Fatalf("got %v, want an error because of the other op", err)
		}
		w.engine.Wait(t.Context(), other.Nonce)
		w.withdrawToKeep(r.Nonce)
		w.host.SetBusy(nil)
		w.passHours(3)
		w.wantKept(r.Nonce, "we need it")
		if w.host.Launched(other.Nonce) != 0 {
			t.Error("the guest was destroyed after it was kept")
		}
	})
}

// The host can't change a guest while it is backed up, which can take hours.
func TestKeepDuringABackup(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		r := w.recycle()
		w.host.Change(105, func(g *op.Observed) { g.Lock = "backup" })
		w.withdrawToKeep(r.Nonce)
		for range 5 {
			w.reconcileUntilIdle()
		}
		if all, err := w.ops(t.Context()); err != nil || len(all) > 2 {
			t.Errorf("got %d ops within five minutes, %v; want no flood of failures", len(all), err)
		}
		if got := w.inBin(); got == nil || !strings.Contains(got.Why, "locked (backup)") {
			t.Errorf("got %+v, want a reason why it is still protected", got)
		}
		w.host.Change(105, func(g *op.Observed) { g.Lock = "" })
		w.passHours(3)
		w.wantKept(r.Nonce, "we need it")
	})
}

func TestKeepListsMissingDisks(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		r := w.request()
		w.passHours(3)
		w.host.Change(105, func(g *op.Observed) { g.Disks = &op.DisksSeen{Missing: []string{"local-lvm:vm-105-disk-0"}} })
		got, err := w.desk.Withdraw(t.Context(), agent, r.Nonce, "we need it")
		if want := "we need it; its storage has lost local-lvm:vm-105-disk-0"; err != nil || got.Why != want {
			t.Errorf("got %q, %v; want %q", got.Why, err, want)
		}
	})
}

func TestKeepLeavesAutostartOffIfDiskIsLost(t *testing.T) {
	for missing, wantOn := range map[string]bool{"scsi0 (local-lvm:vm-105-disk-0)": false, "ide2 (local:iso/a.iso)": true} {
		inBinWorld(t, func(t *testing.T, w *world) {
			w.host.Change(105, func(g *op.Observed) { g.Config.Autostart = true })
			r := w.request()
			w.passHours(3)
			w.host.Change(105, func(g *op.Observed) { g.Disks = &op.DisksSeen{Missing: []string{missing}} })
			got, err := w.desk.Withdraw(t.Context(), agent, r.Nonce, "we need it")
			w.passHours(3)
			if on := w.host.See(105).Config.Autostart; err != nil || on != wantOn || strings.Contains(got.Why, "autostart stays off") == on {
				t.Errorf("without %s: got autostart %t, %q, %v", missing, on, got.Why, err)
			}
		})
	}
}

func TestKeepSaysThatTheMarksOfAnotherStayRemain(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.host.Do(func(h *hosttest.Host) { h.Marks.Rejected = errors.New("detected modified configuration") })
		r := w.request()
		w.host.Change(105, func(g *op.Observed) { g.InBin, g.Protection = "0123abcd", true })

		got, err := w.desk.Withdraw(t.Context(), agent, r.Nonce, "we need it")
		if err != nil || !strings.Contains(got.Wait.Why, keeper.OtherMarksRemain) {
			t.Errorf("got %+v, %v", got.Wait, err)
		}
		w.wantState(bin.StateKept, "it is still protected")
	})
}

// People may have removed the line because they want the guest, and rely on its protection.
func TestStartedGuestWithoutItsLineStaysProtected(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.recycle()
		w.host.Change(105, func(g *op.Observed) { g.InBin, g.Status = "", "running" }) // with the guest's notes
		w.passHours(3)
		if w.wantState(bin.StateKept, "it is still protected"); !w.host.See(105).Protection {
			t.Error("its protection is gone")
		}
	})
}

// The service dies between the request and the write that marks the guest, or before it hears of that.
func TestNextLeaderPutsGuestIntoTheRecycleBin(t *testing.T) {
	slowtest.OnlyInCI(t)
	errAway := errors.New("the host is away")
	for name, fault := range map[string]func(*hosttest.Host){
		"not marked": func(h *hosttest.Host) { h.Marks.Rejected = errAway }, "marked": func(h *hosttest.Host) { h.Marks.Answer = errAway },
	} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.host.Do(fault)
				r := w.recycle()
				if got := w.inBin(); got == nil || !got.Since.IsZero() || got.Wait.State != bin.StateEntering || got.Why == "" {
					t.Errorf("got %+v, want it on its way", got)
				}
				w.passHours(12)
				w.restart()
				w.host.HealMarks()
				w.reconcileUntilIdle()
				if got := w.inBin(); got == nil || got.Since.IsZero() || !w.host.See(105).Protection {
					t.Errorf("got %+v, want it in the recycle bin", got)
				}
				// Its days begin only then.
				since := w.inBin().Since
				w.passHours(60)
				if l := w.host.Launches(); len(l) != 1 || l[0].Nonce != r.Nonce || l[0].At.Sub(since) < 48*time.Hour {
					t.Errorf("got %+v, want it destroyed two days after %s", l, since)
				}
			})
		})
	}
}

// The guest was kept by hand and requested again. The first request's day must not count.
func TestKeptGuestWaitsAnew(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		first := w.recycle()
		w.passHours(24)
		w.host.Change(105, func(g *op.Observed) { g.Protection = false })
		second := w.recycle()
		w.passHours(36)
		if w.host.Launched(first.Nonce)+w.host.Launched(second.Nonce) != 0 || !w.host.See(105).Protection {
			t.Error("it was destroyed on the day of the first request")
		}
		w.passHours(18)
		if w.host.Launched(second.Nonce) != 1 {
			t.Error("it was not destroyed on its day")
		}
	})
}

// Clients show the recycle bin if the policy has undo, and as long as guests are there.
func TestRecycleBinIsInUse(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		want := func(when string, want bool) {
			t.Helper()
			if got := w.desk.UsesBin(t.Context()); got != want {
				t.Errorf("%s: got %t", when, got)
			}
		}
		want("with undo", true)
		r := w.recycle()
		w.setUndo("")
		w.enforce(w.service)
		want("with a guest, and without undo", true)
		if _, err := w.desk.Withdraw(t.Context(), desk, r.Nonce, "it is needed"); err != nil {
			t.Fatal(err)
		}
		want("empty, and without undo", false)
	})
}

func TestStartOnAnotherNodeCounts(t *testing.T) {
	inBinWorld(t, func(_ *testing.T, w *world) {
		r := w.recycle()
		w.host.Change(105, func(g *op.Observed) { g.Node = "pve2" })
		w.passHours(27)
		w.host.Do(func(h *hosttest.Host) { h.History.Starts[105], h.History.OnOtherNode = clocktest.Clock{}.Now(), true })
		w.host.Change(105, func(g *op.Observed) { g.Node = "pve1" })
		w.passHours(30)
		w.wantKept(r.Nonce, "ci was started")
	})
}

// The service dies after it has marked the guest, and before that is on record.
func TestStartOnTheWayIntoTheRecycleBinCounts(t *testing.T) {
	for name, fault := range map[string]func(*hosttest.Host){
		"not marked": func(h *hosttest.Host) { h.Marks.Rejected = errors.New("the host is away") },
		"marked":     func(h *hosttest.Host) { h.Marks.Answer = errors.New("the host is away") },
	} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(_ *testing.T, w *world) {
				w.host.Do(fault)
				r := w.recycle()
				clocktest.Pass(time.Hour)
				w.startAndStop()
				clocktest.Pass(time.Hour)
				w.restart()
				w.host.HealMarks()
				w.passHours(54)
				w.wantKept(r.Nonce, "ci was started")
			})
		})
	}
}

// The service dies after it has marked the guest. People keep the guest before that is on record.
func TestProtectionRemovedOnTheWayIntoTheRecycleBinCounts(t *testing.T) {
	inBinWorld(t, func(_ *testing.T, w *world) {
		w.host.Do(func(h *hosttest.Host) { h.Marks.Answer = errors.New("the host is away") })
		r := w.recycle()
		w.store.Cut()
		w.host.Change(105, func(g *op.Observed) { g.Protection = false })
		w.host.HealMarks()
		w.restart()
		w.passHours(54)
		w.wantKept(r.Nonce, "ci is in use again")
	})
}

// The guest is started and stopped again while the host takes long to mark it.
func TestStartWhileGuestIsMarkedCounts(t *testing.T) {
	inBinWorld(t, func(_ *testing.T, w *world) {
		w.host.Marks.Delay = 25 * time.Second
		time.AfterFunc(10*time.Second, w.startAndStop)
		r := w.request()
		w.wantKept(r.Nonce, "ci was started")
	})
}

// The guest was used shortly before its destruction is requested again.
func TestNewRequestDoesNotHideAStart(t *testing.T) {
	inBinWorld(t, func(_ *testing.T, w *world) {
		w.recycle()
		w.passHours(30)
		w.startAndStop()
		clocktest.Pass(time.Hour)
		w.host.Do(func(h *hosttest.Host) { h.History.Slow = true })
		r := w.request()
		w.reconcileUntilIdle()
		w.host.Do(func(h *hosttest.Host) { h.History.Slow = false })
		w.passHours(3)
		w.wantKept(r.Nonce, "ci was started")
	})
}

// The people who request it again have looked at the guest.
func TestNewRequestReplacesLostTasks(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.recycle()
		w.host.Do(func(h *hosttest.Host) { h.History.Retention = 12 * time.Hour })
		w.passHours(54)
		w.wantState(bin.StateStranded, "can't check whether ci was used")
		r := w.recycle()
		w.host.Do(func(h *hosttest.Host) { h.History.Retention = 2 * aDay })
		w.passHours(45)
		w.wantState(bin.StateWaiting, "") // it may have been used, so its days have started again
		w.passHours(6)
		if w.host.Launched(r.Nonce) != 1 {
			t.Errorf("it wasn't destroyed: %+v", w.inBin())
		}
	})
}

// Only the desk knows whether the guest was used, so its writ can't be submitted by hand.
func TestWritForGuestInTheRecycleBinNeedsTheDesk(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		r := w.recycle()
		w.passHours(45)
		w.startAndStop()
		clocktest.Pass(4 * time.Hour)
		h := w.history(r.Nonce)
		raw, err := h.Envelope()
		if err != nil {
			t.Fatal(err)
		}
		got := w.engine.RunSignedJob(t.Context(), job.Submission{Intent: h.Order.Intent(), Envelope: raw, SubmittedBy: "agent"})
		if got.Outcome != job.Unavailable || !strings.Contains(got.Detail, "was not checked") || w.host.Launched(r.Nonce) != 0 {
			t.Errorf("got %+v, want it left to the desk", got)
		}
		w.passHours(6)
		w.wantKept(r.Nonce, "ci was started")
	})
}

func TestRenamedContainerStaysInTheRecycleBin(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.host.Change(105, func(g *op.Observed) {
			g.Type, g.SMBIOSUUID, g.VMGenID, g.MACs = op.LXC, "", "", []string{"BC:24:11:00:00:05"}
		})
		spec := destroy(105)
		spec.Intent.Target.Guest.Type = op.LXC
		r, err := w.desk.Make(t.Context(), agent, spec)
		if err != nil {
			t.Fatal(err)
		}
		w.approveBoth(r)
		w.host.Change(105, func(g *op.Observed) { g.Name = "shop" })
		w.passHours(60)
		if got := w.inBin(); got == nil || !strings.Contains(got.Why, "renamed") || w.host.Launched(r.Nonce) != 0 {
			t.Errorf("got %+v, want it still there", got)
		}
	})
}

func TestChangedUndoCounts(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		r := w.recycle()
		w.setUndo("47h")
		w.enforce(w.service)
		w.passHours(45)
		w.setUndo("49h")
		w.enforce(w.service)
		clocktest.Pass(time.Until(r.NotBefore.Add(30 * time.Minute)))
		w.reconcileUntilIdle()
		if w.host.Launched(r.Nonce) != 0 {
			t.Error("the later day doesn't count")
		}
		clocktest.Pass(time.Hour)
		w.reconcileUntilIdle()
		if w.host.Launched(r.Nonce) != 1 {
			t.Errorf("it was not destroyed on the later day: %+v", w.inBin())
		}
	})
}

func TestGuestsThatCannotGoIntoTheRecycleBin(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		for why, change := range map[string]func(*op.Observed){
			"the guest is protected": func(g *op.Observed) { g.Protection = true },
			"managed by HA":          func(g *op.Observed) { g.HAManaged = true },
			"stop it first":          func(g *op.Observed) { g.Status = "running" },
		} {
			before := w.host.See(105)
			w.host.Change(105, change)
			_, err := w.desk.Make(t.Context(), agent, destroy(105))
			var no *request.RefusedError
			if !errors.As(err, &no) || no.Reason != "not-now" || !strings.Contains(no.Why, why) {
				t.Fatalf("got %v, want it refused: %s", err, why)
			}
			if isRunning := w.host.See(105).Status == "running"; isRunning != (no.Remedy == "shut-down") {
				t.Errorf("%s: got the remedy %q", why, no.Remedy)
			}
			w.host.Change(105, func(g *op.Observed) { *g = before })
		}
		atOnce := destroy(105)
		atOnce.AtOnce = true
		if _, err := w.desk.Make(t.Context(), agent, atOnce); err == nil {
			t.Error("it can be destroyed at once, though each rule has undo")
		}
	})
}

func TestServiceWithoutRecycleBinLeavesGuestsThere(t *testing.T) {
	slowtest.OnlyInCI(t)
	inBinWorld(t, func(t *testing.T, w *world) {
		r := w.recycle()
		w.hasBin = false
		w.restart()
		w.passHours(60)
		if got := w.inBin(); got == nil || !w.host.See(105).Protection || w.host.Launched(r.Nonce) != 0 {
			t.Errorf("got %+v, want it still there", got)
		}
		w.hasBin = true
		w.restart()
		w.withdrawToKeep(r.Nonce)
		w.wantKept(r.Nonce, "we need it")
	})
}

// Services die, answers get lost and people use or keep the guest, at random. It is never destroyed early or after that, and
// in the end it is gone on record, kept, or still there and listed.
func TestRandomDaysInTheRecycleBin(t *testing.T) {
	slowtest.OnlyInCI(t)
	errAway := errors.New("the host is away")
	ends := make(map[string]int)
	for seed := range uint64(12) {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 1))
			w := newBinWorld(t)
			r := w.recycle()
			var wanted time.Time // since when it must not be destroyed any more
			wants := func() {
				if wanted.IsZero() && w.host.Launched(r.Nonce) == 0 {
					wanted = time.Now()
				}
			}
			for range 18 {
				clocktest.Pass(time.Duration(rng.IntN(5)) * time.Hour)
				switch rng.IntN(30) {
				case 0, 1, 2, 3:
					w.restart()
				case 4, 5:
					w.host.Do(func(h *hosttest.Host) { h.Marks.Answer = errAway })
				case 6, 7:
					w.host.Do(func(h *hosttest.Host) { h.Marks.Rejected = errAway })
				case 8, 9, 10, 11:
					w.host.HealMarks()
				case 12:
					w.startAndStop()
					wants()
				case 13:
					w.host.Change(105, func(g *op.Observed) { g.Protection = false })
					wants()
				case 14:
					if _, err := w.desk.Withdraw(t.Context(), agent, r.Nonce, "we need it"); err == nil {
						wants()
					}
				}
				w.reconcileUntilIdle()
			}
			w.host.HealMarks()
			w.passHours(30)
			for _, l := range w.host.Launches() {
				if l.At.Before(r.NotBefore) || !wanted.IsZero() {
					t.Errorf("seed %d: destroyed at %s, its day is %s, and it was wanted since %s", seed, l.At, r.NotBefore, wanted)
				}
			}
			g, listed := w.host.See(105), w.inBin() != nil
			switch state := w.history(r.Nonce).State; {
			case !g.Found && w.op(r.Nonce).State == op.StateSucceeded && !listed && state == request.StateSubmitted:
				ends["destroyed"]++
			case g.Found && !g.Protection && !listed && state == request.StateWithdrawn:
				ends["kept"]++
			case g.Found && g.Protection && listed && state == request.StateOpen:
				ends["still there"]++
			default:
				t.Errorf("seed %d: found %t, protected %t, listed %t, request %s", seed, g.Found, g.Protection, listed, state)
			}
		})
	}
	if len(ends) < 2 {
		t.Errorf("got only %v: too little has happened", ends)
	}
}

// A newer request replaces the older one, and with it what people have approved.
func TestOthersDoNotReplaceAnOrder(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		r := w.recycle()
		_, err := w.desk.Make(t.Context(), claude, destroy(105))
		no, ok := errors.AsType[*request.RefusedError](err)
		if !ok || no.Reason != "not-now" || !strings.Contains(no.Why, "another request for ci is open") {
			t.Errorf("got %v", err)
		}
		if _, err := w.desk.Keep(t.Context(), claude, op.Guest{Type: op.QEMU, VMID: 105}, ""); !errors.Is(err, request.ErrNotFound) {
			t.Errorf("keep: got %v", err)
		}
		if w.passHours(54); w.host.Launched(r.Nonce) != 1 {
			t.Errorf("not destroyed on its day: %s", w.history(r.Nonce).State)
		}
	})
}

// A destroy that was to run at once got lost before the guest was put into the recycle bin.
func TestGuestComesIntoTheRecycleBinAfterLostOp(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.setUndo("")
		w.enforce(w.service)
		w.host.Lossy.Store(true)
		lost := w.recycle()
		w.reconcileUntilIdle()
		w.setUndo("2d")
		w.enforce(w.service)
		r := w.request()
		w.passHours(3)
		if got := w.inBin(); w.op(lost.Nonce).State != op.StateLaunching || got == nil || !got.Since.IsZero() || got.Why == "" {
			t.Errorf("the lost op is %s, and the guest %+v; want it on its way", w.op(lost.Nonce).State, got)
		}
		w.host.Lossy.Store(false)
		w.passHours(6)
		if got := w.inBin(); got == nil || got.Since.IsZero() {
			t.Errorf("got %+v, want it in the recycle bin", got)
		}
		w.withdrawToKeep(r.Nonce)
		w.wantKept(r.Nonce, "we need it")
	})
}

// The guest is started and stopped again after the op was claimed, while it waits for the guest.
func TestStartBetweenClaimAndLaunchCounts(t *testing.T) {
	for name, ask := range map[string]func(*testing.T) (*world, request.Request){
		"in the recycle bin": func(t *testing.T) (*world, request.Request) { w := newBinWorld(t); return w, w.recycle() },
		"outside":            func(t *testing.T) (*world, request.Request) { w := newLaterWorld(t); return w, w.requestIn(2 * aDay) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, r := ask(t)
				w.store.Change(func(f *storetest.Faulty) {
					f.OnAppend = func(c storetest.AppendCall) storetest.Fault {
						if c.Events[0].Type == op.TypeStarted {
							w.startAndStop()
						}
						return 0
					}
				})
				w.passHours(54)
				w.wantKept(r.Nonce, "ci was started")
			})
		})
	}
}

// Both calls see a guest that isn't in the recycle bin yet, so each begins a stay of its own.
func TestGuestRequestedTwiceAtOnceCanBeKept(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.store.Change(func(f *storetest.Faulty) {
			f.Before = func(c storetest.AppendCall) {
				if _, made := request.NonceOfStream(string(c.Stream)); made {
					time.Sleep(time.Second)
				}
			}
		})
		var first sync.WaitGroup
		first.Go(func() { w.request() })
		time.Sleep(500 * time.Millisecond)
		second := w.request()
		first.Wait()
		w.passHours(3)
		w.wantState(bin.StateWaiting, "")
		if second.State != request.StateWithdrawn || !strings.Contains(second.Why, "at the same time") {
			t.Errorf("the second request is %s (%s)", second.State, second.Why)
		}
		w.withdrawToKeep(second.Nonce)
		w.wantKept(w.guest().Request, "we need it")
	})
}

// destroyFails lets the task that destroys guest 105 fail, and leave the guest there.
func (w *world) destroyFails(effect op.Effect, protected bool) {
	w.host.Do(func(h *hosttest.Host) {
		h.Finding = &host.Finding{Evidence: op.Evidence{Effect: effect, Reasons: []string{"looked at"}}}
		h.Launcher = func(h *hosttest.Host, l *op.Launching) (string, error) {
			h.Change(105, func(g *op.Observed) { g.Protection = protected })
			return h.StartTask(l, host.Task{Phase: host.TaskEnded, ExitStatus: "command 'lvremove' failed"}), nil
		}
	})
}

func TestGuestThatCouldNotBeDestroyedStaysInTheRecycleBin(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		r := w.recycle()
		w.destroyFails(op.EffectPartial, true)
		w.passHours(54)
		if got := w.inBin(); w.op(r.Nonce).State != op.StateFailed || got == nil || !strings.Contains(got.Why, "its operation has failed") {
			t.Fatalf("the op is %s, and the recycle bin lists %+v", w.op(r.Nonce).State, got)
		}
		w.restart()
		w.passHours(51)
		if w.inBin() == nil {
			t.Error("it isn't listed any more")
		}
		w.withdrawToKeep(r.Nonce)
		w.passHours(6)
		if g := w.host.See(105); w.inBin() != nil || g.Protection || w.history(r.Nonce).State != request.StateSubmitted {
			t.Errorf("after it was kept: %+v; listed %v, first request %s", g, w.inBin(), w.history(r.Nonce).State)
		}
	})
}

// The op that marked the guest is older than its second request.
func TestFailedDestroyOfSecondRequestIsNoProblem(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.recycle()
		w.passHours(6)
		r := w.recycleAgain()
		w.reconcileUntilIdle()
		w.destroyFails(op.EffectNone, true)
		clocktest.Pass(time.Until(r.RunsAt) + time.Minute)
		for range 3 {
			if err := w.desk.Reconcile(t.Context()); err != nil {
				t.Error(err)
			}
			clocktest.Pass(time.Minute)
		}
		if got := w.op(r.Nonce).State; got != op.StateFailedClean || w.inBin() == nil {
			t.Errorf("the op is %s, and the recycle bin lists %+v", got, w.inBin())
		}
	})
}

// A destroy that failed halfway has left the guest unprotected. The desk protects it again while people keep it.
func TestGuestKeptAfterFailedDestroyIsNotMarkedAgain(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		r := w.recycle()
		w.destroyFails(op.EffectPartial, false)
		clocktest.Pass(time.Until(r.NotBefore) + time.Minute)
		w.host.Hold = make(chan struct{})
		_ = w.desk.Reconcile(t.Context())
		close(w.host.Hold)
		clocktest.Pass(time.Minute)
		if got := w.op(r.Nonce).State; got != op.StateFailed || w.host.See(105).Protection {
			t.Fatalf("the op is %s, and the guest %+v; want it failed and unprotected", got, w.host.See(105))
		}
		w.host.Marks.Delay = 5 * time.Second
		time.AfterFunc(time.Second, func() { _ = w.desk.Reconcile(t.Context()) })
		w.withdrawToKeep(r.Nonce)
		w.passHours(6)
		if g := w.host.See(105); g.Protection || g.InBin != "" {
			t.Errorf("got %+v, want it kept", g)
		}
	})
}

// People remove the protection, and set it again before the guest is kept.
func TestKeepLeavesProtectionThatPeopleSet(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		r := w.recycle()
		w.passHours(3)
		w.host.Change(105, func(g *op.Observed) { g.Protection = false })
		w.host.Do(func(h *hosttest.Host) { h.Marks.Rejected = errors.New("the host is busy") })
		w.passHours(27)
		w.host.Change(105, func(g *op.Observed) { g.Protection = true })
		w.restart()
		w.host.Do(func(h *hosttest.Host) { h.Marks.Rejected = nil })
		w.passHours(6)
		if g := w.host.See(105); !g.Protection || w.inBin() != nil || w.history(r.Nonce).State != request.StateWithdrawn {
			t.Errorf("got %+v, %s; want it kept, and protected by people", g, w.history(r.Nonce).State)
		}
	})
}

// People void a lost destroy that was to run at once, while only the guest's protection holds it back.
func TestKeepWaitsForFenceOfVoidedOp(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.setUndo("")
		w.enforce(w.service)
		w.host.DatedFences = true
		w.host.OnLaunch = func(op.Nonce) error { w.host.Lossy.Store(true); return nil }
		w.host.Lossy.Store(true)
		lost := w.recycle()
		w.reconcileUntilIdle()
		w.host.Lossy.Store(false)
		for w.op(lost.Nonce).State.InFlight() {
			time.Sleep(time.Second)
		}
		if o := w.op(lost.Nonce); !o.FenceStands() {
			t.Fatalf("the lost op is %s without a fence", o.State)
		}
		if a := w.engine.Void(t.Context(), lost.Nonce, op.No{By: "desk", Reason: "not any more"}); a.Outcome != job.Voided {
			t.Fatalf("void: got %+v", a)
		}
		w.setUndo("2d")
		w.enforce(w.service)
		r := w.request()
		w.withdrawToKeep(r.Nonce)
		w.reconcileUntilIdle()
		got := w.inBin()
		if got == nil || !strings.Contains(got.Why, "we need it; it stays protected until") || got.Wait.ProtectedUntil.IsZero() {
			t.Errorf("got %+v, want a reason why it is still protected", got)
		}
		if !w.host.See(105).Protection {
			t.Error("the protection is gone while the lost request can still arrive")
		}
		w.passHours(3)
		w.wantKept(r.Nonce, "we need it")
	})
}

// The host takes long to change a guest, and the desk reconciles all requests meanwhile.
func TestGuestIsMarkedAndKeptOnceWhileRequestsAreReconciled(t *testing.T) {
	for name, c := range map[string]struct{ slow, patience time.Duration }{
		"the callers wait": {5 * time.Second, time.Minute}, "the callers give up": {25 * time.Second, time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			inBinWorld(t, func(t *testing.T, w *world) {
				w.host.Marks.Delay = c.slow
				reconciled, stop := context.WithCancel(t.Context())
				defer stop()
				go func() {
					for (clocktest.Clock{}).Wait(reconciled, request.ReconcileEvery) == nil {
						_ = w.desk.Reconcile(reconciled)
					}
				}()
				call, end := context.WithTimeout(t.Context(), c.patience)
				r, err := w.desk.Make(call, agent, destroy(105))
				if end(); err != nil {
					t.Fatal(err)
				}
				clocktest.Pass(time.Minute)
				if in := w.inBin(); in == nil || in.Since.IsZero() || in.Why != "" {
					t.Errorf("got %+v, want it in the recycle bin", in)
				}
				call, end = context.WithTimeout(t.Context(), c.patience)
				got, err := w.desk.Withdraw(call, agent, r.Nonce, "we need it")
				if end(); c.patience > c.slow && (err != nil || got.State != request.StateWithdrawn) {
					t.Errorf("got %s, %v; want it kept", got.State, err)
				}
				clocktest.Pass(time.Minute)
				w.wantKept(r.Nonce, "we need it")
				all, err := requesttest.ScannedViews{Ledger: w.memory}.OnGuest(t.Context(), 105, time.Time{})
				if err != nil || len(all) != 3 {
					t.Errorf("got %d ops, %v; want the void destroy, one op that marked the guest, and one that kept it", len(all), err)
				}
			})
		})
	}
}

// People keep the guest while another request for it is being made, and then protect it themselves.
func TestGuestKeptDuringANewRequest(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		first := w.request()
		w.passHours(12)
		w.host.OnNextPlan = func() {
			if _, err := w.desk.Withdraw(t.Context(), desk, first.Nonce, "we need it"); err != nil {
				t.Errorf("keep: %v", err)
			}
		}
		second := w.request()
		clocktest.Pass(time.Minute)
		w.host.Change(105, func(g *op.Observed) { g.Protection = true })
		if got, err := w.desk.Get(t.Context(), desk, second.Nonce); err != nil || got.State != request.StateWithdrawn {
			t.Errorf("the second request: got %s, %v; want it withdrawn", got.State, err)
			w.approveBoth(second)
		}
		w.passHours(60)
		if !w.host.See(105).Found || w.inBin() != nil {
			t.Errorf("got %+v, listed: %v; want it kept", w.host.See(105), w.inBin())
		}
	})
}

// The service's clock is set forward by a day and a half. The clocks are compared every minute, and this is in between.
func TestClockSetForwardDoesNotBringTheDayForward(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		r := w.recycle()
		w.passHours(45)
		clocktest.Pass(time.Until(r.NotBefore) + time.Minute)
		behind := func(d time.Duration) {
			w.host.Lock()
			defer w.host.Unlock()
			w.host.ClockBehind = d
		}
		behind(36 * time.Hour)
		_ = w.desk.Reconcile(t.Context())
		synctest.Wait()
		if w.host.Launched(r.Nonce) != 0 {
			t.Fatal("it was destroyed before its day")
		}
		behind(0)
		w.passHours(3)
		if w.host.Launched(r.Nonce) != 1 {
			t.Error("it was not destroyed once the clock was right again")
		}
	})
}

// Once the clock is corrected, such a record would hide every start until its time.
func TestClockSetForwardDoesNotRecordThatGuestStayedOff(t *testing.T) {
	inBinWorld(t, func(t *testing.T, w *world) {
		w.recycle()
		clocktest.Pass(25 * time.Hour)
		w.host.Lock()
		w.host.ClockBehind = 25 * time.Hour
		w.host.Unlock()
		_ = w.desk.Reconcile(t.Context())
		now, _ := w.host.Time(t.Context())
		if off := w.guest().Check.OffAt; off.After(now.Add(time.Minute)) {
			t.Errorf("it is %s, and the record says that the guest was off until %s", now, off)
		}
	})
}
