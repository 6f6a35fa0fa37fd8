//go:build slow || long

package commands_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// addCustomer gives VMID 201 to a server, and backs it up several times. Its identity is new unless like has one.
func addCustomer(w *servicetest.World, name string, like pvesim.Guest, backups int) (g pvesim.Guest, volids []string) {
	w.T.Helper()
	g, err := w.Sim.AddGuest(pvesim.Guest{
		Kind: pvesim.QEMU, VMID: 201, Name: name, Disks: []string{"local-lvm:1"}, UUID: like.UUID, MACs: append(like.MACs, "")[:1],
	})
	sitetest.NoError(w.T, err)

	for range backups {
		clocktest.Pass(time.Second)
		backup, err := w.Sim.AddBackup(201, "local")
		sitetest.NoError(w.T, err)
		volids = append(volids, backup.VolID)
	}
	clocktest.Pass(time.Second)
	return g, volids
}

func destroyCustomer(w *servicetest.World) op.Nonce {
	w.T.Helper()
	r := askRemoval(w, op.QEMU, 201)
	w.Sign(r)
	w.Service.Engine.Wait(w.T.Context(), r.Nonce)
	return r.Nonce
}

func namesOfBackups(items []ops.PlanItem) (names []string) {
	for _, i := range items {
		names = append(names, i.Name)
	}
	return names
}

func erasureOf(w *servicetest.World, order op.Nonce) ops.GuestBackups {
	w.T.Helper()
	return get[ops.BackupList](w, "/v1/backups?order="+string(order[:8])).Guests[0]
}

func TestErasureOnlyListsTheBackupsOfTheDestroyedGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		_, earlier := addCustomer(w, "shop", pvesim.Guest{}, 1)
		w.Sim.DestroyGuest(201)
		_, own := addCustomer(w, "shop", pvesim.Guest{}, 14)
		order := destroyCustomer(w)
		_, later := addCustomer(w, "next-customer", pvesim.Guest{}, 13)

		got := erasureOf(w, order)
		if !slices.Equal(namesOfBackups(got.Backups), own) || !slices.Equal(namesOfBackups(got.Others), append(earlier, later...)) {
			t.Errorf("got %+v, want %v, and the rest among the others", got, own)
		}
		for _, other := range got.Others {
			if other.Kind != "other-backup" || !strings.Contains(other.Note, "of another guest") {
				t.Errorf("got %+v", other)
			}
		}

		byVMID := get[ops.BackupList](w, "/v1/backups?vmid=201").Guests[0]
		isPresents := func(i ops.PlanItem) bool { return strings.Contains(i.Note, "of the present guest") }
		if byVMID.Present == nil || byVMID.Present.Name != "next-customer" || !slices.ContainsFunc(byVMID.Backups, isPresents) {
			t.Errorf("by VMID: got %+v", byVMID)
		}

		_, err := w.Sim.Inject(cluster.Fault{Kind: cluster.FaultAnswer, Path: "/nodes/pve1/vzdump/extractconfig", Status: 500, Times: -1})
		sitetest.NoError(t, err)
		if got := erasureOf(w, order); len(got.Backups) > 0 || len(got.Others) != 28 || got.Others[0].Kind != "backup" {
			t.Errorf("with unreadable backups: got %+v", got)
		}
	})
}

func TestErasureSparesARestoredGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		first, own := addCustomer(w, "shop", pvesim.Guest{}, 2)
		order := destroyCustomer(w)
		_, later := addCustomer(w, "shop-again", first, 1)

		got := erasureOf(w, order)
		if len(got.Backups) > 0 || len(got.Others) != 3 || !strings.Contains(got.Others[0].Note, "shop-again") {
			t.Errorf("while it is back: got %+v", got)
		}

		w.Sim.DestroyGuest(201)
		got = erasureOf(w, order)
		if !slices.Equal(namesOfBackups(got.Backups), own) || !slices.Equal(namesOfBackups(got.Others), later) || got.Present != nil {
			t.Errorf("once it is gone again: got %+v", got)
		}
	})
}

func TestErasureSparesAPredecessorWithTheSameIdentity(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		first, earlier := addCustomer(w, "shop", pvesim.Guest{}, 2)
		firstOrder := destroyCustomer(w)
		_, own := addCustomer(w, "shop", first, 2)
		secondOrder := destroyCustomer(w)

		for order, want := range map[op.Nonce][]string{firstOrder: earlier, secondOrder: own} {
			if got := erasureOf(w, order); !slices.Equal(namesOfBackups(got.Backups), want) || len(got.Others) != 2 {
				t.Errorf("got %+v, want %v, and the rest among the others", got, want)
			}
		}
	})
}

func TestErasureNeedsAnOrderThatHasDestroyedAGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		_, backups := addCustomer(w, "shop", pvesim.Guest{}, 1)
		deletion := askDeletion(w, backups[0])
		w.Sign(deletion)
		w.Service.Engine.Wait(t.Context(), deletion.Nonce)
		open := string(askRemoval(w, op.QEMU, 201).Nonce)

		for query, want := range map[string]int{
			"order=" + open: 409, "order=" + string(deletion.Nonce): 409, "order=" + string(servicetest.NewNonce()): 409,
			"order=no-id": 422, "order=": 422, "vmid=201&order=" + open: 422,
		} {
			resp, err := http.Get(w.Service.URL + "/v1/backups?" + query)
			sitetest.NoError(t, err)
			resp.Body.Close()
			if resp.StatusCode != want {
				t.Errorf("%s: got %s, want %d", query, resp.Status, want)
			}
		}
	})
}

func askDeletion(w *servicetest.World, backup string) request.Request {
	w.T.Helper()
	r, err := w.Service.Desk.Make(w.T.Context(), request.Caller{Name: "alice"}, request.Spec{
		Intent: op.Intent{Class: op.BackupDelete, Target: op.Target{Node: "pve1", Volume: backup}}, Reason: "erasure",
	})
	sitetest.NoError(w.T, err)
	return r
}

func TestApproversAreWarnedIfAnExistingGuestLosesItsLastBackup(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		wantWarning := func(when string, r request.Request, want bool) {
			t.Helper()
			said := outputOf(w, "requests show "+string(r.Nonce))
			if strings.Contains(said, "WARNING: next-customer (qemu 201) may be left without a backup") != want {
				t.Errorf("%s: want a warning: %t\n%s", when, want, said)
			}
		}
		_, erased := addCustomer(w, "shop", pvesim.Guest{}, 2)
		w.Sim.DestroyGuest(201)
		_, own := addCustomer(w, "next-customer", pvesim.Guest{}, 2)

		older := askDeletion(w, own[0])
		wantWarning("a prune", older, false)
		newer := askDeletion(w, own[1])
		wantWarning("both together", older, true)
		wantWarning("an earlier guest's backup", askDeletion(w, erased[0]), false)

		run(w, "decline "+string(newer.Nonce), 0, "Declined")
		wantWarning("after a decline of the other one", older, false)

		newer = askDeletion(w, own[1])
		w.Sign(older)
		w.Service.Engine.Wait(t.Context(), older.Nonce)
		wantWarning("one after the other", newer, true)
	})
}
