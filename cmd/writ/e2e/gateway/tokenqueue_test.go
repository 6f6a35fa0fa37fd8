//go:build slow || long

package gateway

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/adapters/pvesim/storage"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// The law of these tests: writ's own queue never makes an outcome unknown.

// newDeletionWorld returns a world with a recycle bin, the backup server tank, and the shares nas and stuck for backups.
func newDeletionWorld(t *testing.T) *servicetest.World {
	t.Helper()
	w := servicetest.NewSite(t)
	editPolicy(w, strings.NewReplacer("9999]}", "9999]}, undo: 14d", "tank]}", "tank, nas, stuck]}").Replace)
	w.Conf.Host.Proxmox.User = simcluster.ServiceUser
	w.Conf.Host.Proxmox.PasswordFile = writtest.File(t, "password", simcluster.AddServiceUser(w.Sim)+"\n")

	addDatastore(w, "tank", "vault", storage.BackupServer{})
	for _, name := range []string{"nas", "stuck"} {
		w.Sim.AddStorage(pvesim.Storage{ID: name, Type: "nfs", Server: name, Export: "/" + name, Shared: true, Content: []string{"backup"}})
	}
	addPastTask(w)

	w.Start()
	return w
}

// requestDeletion adds a backup to a storage, or a disk to local-lvm, and requests its deletion.
func requestDeletion(w *servicetest.World, store string, vmid int) request.Request {
	in := op.Intent{Class: op.VolumeDelete, Target: op.Target{Node: "pve1", Volume: fmt.Sprintf("local-lvm:vm-%d-disk-0", vmid)}}
	if store == "local-lvm" {
		sitetest.NoError(w.T, w.Sim.AddVolume(pvesim.Volume{VolID: in.Target.Volume, Node: "pve1", VMID: vmid, Size: 1 << 30}))
	} else {
		clocktest.Pass(time.Second) // backups are named by their time
		backup, err := w.Sim.AddBackup(100, store)
		sitetest.NoError(w.T, err)
		in.Class = op.BackupDelete
		in.Target.Volume = backup.VolID
	}
	return requestAtDesk(w, request.Spec{Intent: in, Reason: "too old"})
}

func delayCalls(w *servicetest.World, method, path string, delay time.Duration) {
	injectFault(w, cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointArrival, Method: method, Path: path, Delay: delay, Times: -1})
}

func delayChangesOfUsers(w *servicetest.World, delay time.Duration) {
	delayCalls(w, "PUT", "/access/acl", delay)
	for _, method := range []string{"POST", "PUT", "DELETE"} {
		delayCalls(w, method, "/access/users/**", delay)
	}
}

func TestBatchOfDeletionsOnBusyHostSucceeds(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newDeletionWorld(t)
		var deletions, hanging []request.Request
		for i := range 40 {
			store := []string{"local", "local-lvm", "nas", "tank"}[i%4]
			deletions = append(deletions, requestDeletion(w, store, 400+i))
		}
		for range 3 {
			hanging = append(hanging, requestDeletion(w, "stuck", 0))
		}
		restore := requestAtDesk(w, restoreOfNewMachine(w, 200, "local-lvm", "local-lvm"))
		requestAtDesk(w, sitetest.Destroy105())

		delayChangesOfUsers(w, 500*time.Millisecond)
		failedLists["late 596"].replace(w, listOf("stuck"))
		forAllAtOnce(hanging, w.Sign)
		forAllAtOnce(deletions, w.Sign)
		clocktest.Pass(time.Second)

		began := time.Now()
		w.Sign(restore)
		w.Keep(105)
		if g, _ := w.Sim.Guest(105); g.Protection || time.Since(began) > 30*time.Second {
			t.Errorf("got protection %t after %s, want a guest that is kept", g.Protection, time.Since(began))
		}

		for _, r := range append(deletions, restore) {
			if a := w.Service.Engine.Wait(t.Context(), r.Nonce); a.Outcome != job.Succeeded || a.Attempt != 1 {
				t.Errorf("%s: got %s in attempt %d: %s", r.Plan.Target, a.Outcome, a.Attempt, a.Detail)
			}
		}
		if took := time.Since(began); took > 90*time.Second {
			t.Errorf("got %s, want that the hanging storage holds up no other", took)
		}
	})
}

func TestOnlyDelayAfterLastReadMakesDeletionUnknown(t *testing.T) {
	for _, c := range []struct {
		store               string
		perChange, onItsWay time.Duration
		want                job.Outcome
	}{
		{"local", 6 * time.Second, 7 * time.Second, job.Succeeded},
		{"local", 6 * time.Second, 12 * time.Second, job.Indeterminate},
		{"tank", 6 * time.Second, 7 * time.Second, job.Succeeded},
		{"tank", 2 * time.Second, 8 * time.Second, job.Indeterminate}, // a short wait doesn't lead to another read
	} {
		play := func(t *testing.T) {
			w := newDeletionWorld(t)
			r := requestDeletion(w, c.store, 0)
			delayChangesOfUsers(w, c.perChange)
			delayCalls(w, "DELETE", listOf(c.store)+"/**", c.onItsWay)

			w.Sign(r)
			if a := w.Service.Engine.Wait(t.Context(), r.Nonce); a.Outcome != c.want {
				t.Errorf("got %s, want %s: %s", a.Outcome, c.want, a.Detail)
			}
		}
		t.Run(fmt.Sprint(c.store, "/", c.perChange, "/", c.onItsWay), func(t *testing.T) { bubbletest.Run(t, play) })
	}
}
