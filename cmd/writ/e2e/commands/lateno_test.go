//go:build slow || long

package commands_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/audit/period"
)

func addShop(w *servicetest.World, vmid int) {
	_, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: "shop", Disks: []string{"local-lvm:1", "local-lvm:2"}})
	sitetest.NoError(w.T, err)
	clocktest.Pass(15 * time.Second)
}

func askRemoval(w *servicetest.World, kind op.GuestType, vmid int) request.Request {
	in := op.Intent{Class: op.GuestDestroy, Target: op.Target{Guest: &op.Guest{Type: kind, VMID: vmid}}}
	r, err := w.Service.Desk.Make(w.T.Context(), request.Caller{Name: "alice"}, request.Spec{Intent: in, Reason: "unused"})
	sitetest.NoError(w.T, err)
	return r
}

func failNextDestroy(w *servicetest.World, stage, text string) {
	_, err := w.Sim.Inject(cluster.Fault{Kind: cluster.TaskFail, TaskType: "qmdestroy", Stage: stage, Text: text})
	sitetest.NoError(w.T, err)
}

// approveAndHold approves a destroy, whose task then hangs.
func approveAndHold(w *servicetest.World, r request.Request) (release func()) {
	held, err := w.Sim.Inject(cluster.Fault{Kind: cluster.TaskHold, TaskType: "qmdestroy"})
	sitetest.NoError(w.T, err)
	w.Sign(r)
	clocktest.Pass(10 * time.Second)

	return func() {
		held.Release()
		clocktest.Pass(time.Minute)
	}
}

func failCleanly(w *servicetest.World, vmid int) op.Nonce {
	r := askRemoval(w, op.QEMU, vmid)
	failNextDestroy(w, cluster.StageLock, "can't lock file")
	approveAndHold(w, r)()
	return r.Nonce
}

func voidAs(w *servicetest.World, name string, n op.Nonce) {
	w.Service.Desk.Void(w.T.Context(), n, op.No{By: name, Reason: name + " needs it"})
}

func exceptionTexts(w *servicetest.World, kind period.Kind) (texts []string) {
	for _, x := range reportOf(w).Exceptions {
		if x.Kind == kind {
			texts = append(texts, x.Text)
		}
	}
	return texts
}

func TestDeclineByNameEndsAllOrdersDespiteABadName(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addShop(w, 200)
		failed := failCleanly(w, 200)
		open := askRemoval(w, op.QEMU, 200).Nonce

		run(w, "decline typo shop", 2, fmt.Sprintf("order     %.8s", string(failed)))

		for _, n := range []op.Nonce{failed, open} {
			run(w, "status "+string(n), 5, "declined by")
		}
	})
}

func TestDeclineByNameNeverGuesses(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addShop(w, 200)
		addShop(w, 201)
		failed := failCleanly(w, 200)

		failCleanly(w, 201)
		run(w, "decline shop", 2, "2 guests are named shop")
		askRemoval(w, op.QEMU, 201)
		askRemoval(w, op.QEMU, 201)
		run(w, "decline 201", 2, "2 open requests")

		w.Call(w.Host, "PUT", "/nodes/pve1/qemu/200/config", "name=store")
		clocktest.Pass(time.Minute)
		run(w, "decline store", 0, string(failed[:8]))
	})
}

func TestCallersOnlyFindTheOrdersThatTheyMayDecline(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		failCleanly(w, 911)

		for _, c := range []struct {
			by   request.Caller
			want int
		}{
			{request.Caller{Name: "alice"}, 1},
			{request.Caller{Name: "bob", Approves: true, ReadsAll: true}, 1},
			{request.Caller{Name: "eve", ReadsAll: true}, 0},
			{request.Caller{Name: "eve", Voids: true}, 0},
		} {
			if found, err := w.Service.Desk.Declinable(t.Context(), c.by, "target"); err != nil || len(found) != c.want {
				t.Errorf("%+v finds %d orders, want %d: %v", c.by, len(found), c.want, err)
			}
		}
	})
}

func TestKeepAcceptsMachinesAndContainersTogether(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		_, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.LXC, VMID: 200, Name: "dns", Disks: []string{"local-lvm:1"}, MACs: []string{""}})
		sitetest.NoError(t, err)
		askRemoval(w, op.LXC, 200)
		askRemoval(w, op.QEMU, 911)

		run(w, "keep --qemu 911 --lxc 200", 0, "2 guests are kept")
	})
}

func callDestroy(w *servicetest.World) (upid string) {
	w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/200/config")
	upid = w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/200").Text()
	w.Until("the request", func() bool { return len(w.Requests()) > 0 })
	return upid
}

// stopOwnCall lets the tool remove guest 200, and stop that task while it waits for approval.
func stopOwnCall(w *servicetest.World) op.Nonce {
	upid := callDestroy(w)
	n := w.Requests()[0].Nonce

	w.Call(w.Gateway, "DELETE", "/nodes/pve1/tasks/"+upid)
	return n
}

func TestKeepOnlyMarksUndeclinedCallsOnThePresentGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		keep := func(by request.Caller) error {
			_, err := w.Service.Desk.Keep(t.Context(), by, op.Guest{Type: op.QEMU, VMID: 200}, "")
			return err
		}

		addShop(w, 200)
		onFormerGuest := stopOwnCall(w)
		w.Call(w.Host, "DELETE", "/nodes/pve1/qemu/200")
		clocktest.Pass(time.Minute)
		w.Call(w.Gateway, "POST", "/nodes/pve1/qemu", "vmid=200", "name=shop", "scsi0=local-lvm:1")
		clocktest.Pass(time.Minute)
		call := stopOwnCall(w)

		ofPerson := askRemoval(w, op.QEMU, 200).Nonce
		sitetest.NoError(t, keep(request.Caller{Name: "alice"})) // who may not decline the call
		sitetest.NoError(t, keep(request.Caller{Name: "carol", Voids: true}))
		if keep(request.Caller{Name: "dave", Voids: true}) == nil {
			t.Error("the third keep has found an order")
		}

		for n, want := range map[op.Nonce]int{onFormerGuest: 0, ofPerson: 0, call: 1} {
			s, err := w.Service.Desk.Status(t.Context(), request.Caller{ReadsAll: true}, n)
			if err != nil || len(s.LateNoes) != want {
				t.Errorf("got %+v, %v; want %d late noes", s, err, want)
			}
		}
	})
}

func TestKeepIgnoresACallWhoseRepeatHasSucceeded(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addShop(w, 200)
		w.Call(w.Host, "POST", "/nodes/pve1/qemu/200/snapshot", "snapname=clean")
		clocktest.Pass(time.Minute)
		rollBack := func() (upid string) {
			w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/200/config")
			upid = w.Call(w.Gateway, "POST", "/nodes/pve1/qemu/200/snapshot/clean/rollback").Text()
			w.Until("the request", func() bool { return len(w.Requests()) > 0 })
			return upid
		}

		w.Call(w.Gateway, "DELETE", "/nodes/pve1/tasks/"+rollBack())
		repeat := rollBack()
		w.Sign(w.Requests()[0])
		if exit := w.Ended(repeat); exit != "OK" {
			t.Fatalf("the repeat has ended with %q", exit)
		}

		run(w, "keep 200", 1, "no open order")
	})
}

func TestApproversNoToAStoppedCallEndsItsRepeat(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addShop(w, 200)
		stopped := stopOwnCall(w)
		repeat := callDestroy(w)

		decline(w, request.Caller{Name: "bob", Approves: true}, stopped, "still needed")

		if exit := w.Ended(repeat); !strings.Contains(exit, "still needed") {
			t.Errorf("the repeat has ended with %q", exit)
		}
		w.WantSound()
	})
}

func TestLateNoesAreObjections(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addShop(w, 200)
		first := askRemoval(w, op.QEMU, 200)
		failNextDestroy(w, "free:1", "")

		release := approveAndHold(w, first)
		voidAs(w, "alice", first.Nonce) // the requester doesn't object
		voidAs(w, "carol", first.Nonce)
		release()
		voidAs(w, "dave", first.Nonce)

		run(w, "status "+string(first.Nonce), 7, "carol said no while it was running, too late")
		run(w, "status "+string(first.Nonce), 7, "dave said no after it had ended")
		run(w, "audit why "+string(first.Nonce), 0, "dave said no after the order had ended")

		second := askRemoval(w, op.QEMU, 200)
		wantLastNo(w, request.Caller{Name: "bob", ReadsAll: true}, second, "dave needs it")
		wantLastNo(w, request.Caller{Name: "eve"}, second, "")

		release = approveAndHold(w, second)
		voidAs(w, "erin", second.Nonce)
		release()

		for kind, want := range map[period.Kind][]string{period.LateNo: {"carol", "erin"}, period.Overruled: {"dave", "carol"}} {
			if got := exceptionTexts(w, kind); !slices.EqualFunc(got, want, strings.HasPrefix) {
				t.Errorf("%s: got %q, want %v", kind, got, want)
			}
		}
		wantLateNoColumn(w, "erin: “erin needs it”")
	})
}

func wantLateNoColumn(w *servicetest.World, want string) {
	dir := filepath.Join(w.T.TempDir(), "report")
	run(w, "audit report --out "+dir, 0, "")

	csv, err := os.ReadFile(filepath.Join(dir, "operations.csv"))
	if err != nil || !strings.Contains(string(csv), ","+want+"\n") {
		w.T.Errorf("no row ends with %s: %v\n%s", want, err, csv)
	}
}

func TestLateNoIsNoExceptionIfTheAttemptHadNoEffect(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		r := askRemoval(w, op.QEMU, 911)
		failNextDestroy(w, cluster.StageLock, "can't lock file")

		release := approveAndHold(w, r)
		voidAs(w, "carol", r.Nonce)
		release()

		run(w, "status "+string(r.Nonce), 5, "carol said no while it was running, so it won't be tried again")
		if got := exceptionTexts(w, period.LateNo); len(got) > 0 {
			t.Errorf("got %q", got)
		}
	})
}
