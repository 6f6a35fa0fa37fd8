//go:build slow || long

package gateway

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
)

func addBackupShare(w *servicetest.World) {
	w.Sim.AddStorage(pvesim.Storage{ID: "nas", Type: "nfs", Server: "nas", Export: "/nas", Shared: true, Content: []string{"backup"}})
}

// takeCalls returns how many of the calls since the last take contain a text.
func takeCalls(w *servicetest.World, part string) int {
	return strings.Count(strings.Join(w.Calls.Take(), "\n"), part)
}

func TestSilentStorageDelaysNoPinsOnOtherStorages(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, earlier := newPinSite(t, 1)
		addBackupShare(w)
		addJob(w, "nas", "storage=nas&vmid=101,102,103,104&prune-backups=keep-last%3D7")
		w.Behind.Store(int64(time.Minute))
		for vmid := 101; vmid <= 104; vmid++ {
			_, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: fmt.Sprint("app-", vmid), Disks: []string{"local-lvm:1"}})
			sitetest.NoError(t, err)
			backup, err := w.Sim.AddBackup(vmid, "nas")
			sitetest.NoError(t, err)
			earlier = append(earlier, backup.VolID)
		}
		w.Behind.Store(0)

		// Without the right, no pin is tried. So all five guests are due in one round.
		const role = "WritServiceStorage"
		w.Sim.AddRole(role, "Datastore.Audit", "Datastore.AllocateSpace")
		w.Start()
		for vmid := 101; vmid <= 105; vmid++ {
			w.Remove(vmid)
		}
		w.Stop()
		w.Sim.AddRole(role, "Datastore.Audit", "Datastore.AllocateSpace", "Datastore.Allocate")
		silenceShare(w, "nas")
		w.Start()
		wantProtected(w, earlier[0])

		clocktest.Pass(2 * time.Minute)
		w.Sim.EditStorage("nas", func(s *pvesim.Storage) { s.Silent = false })
		clocktest.Pass(time.Minute - pinTime)
		wantProtected(w, earlier...)
	})
}

func TestListOfBackupsAsksASilentStorageOnce(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addBackupShare(w)
		gaps := func() (counts []int) {
			var list ops.BackupList
			readService(w, "/v1/backups?vmid=105,911,912", &list)
			for _, g := range list.Guests {
				counts = append(counts, len(g.Unknown))
			}
			return counts
		}

		injectFault(w, cluster.Fault{
			Kind: cluster.FaultAnswer, Method: "GET", Path: "/nodes/*/storage/nas/*", Status: http.StatusInternalServerError, Reason: "bad file",
		})
		if got := fmt.Sprint(gaps()); got != "[1 0 0]" {
			t.Errorf("after an error for the first guest, the guests have %s gaps", got)
		}

		silenceShare(w, "nas")
		w.Calls.Take()
		if got, lists := fmt.Sprint(gaps()), takeCalls(w, "/storage/nas/"); got != "[1 1 1]" || lists != 1 {
			t.Errorf("the guests have %s gaps, after %d lists of the silent storage", got, lists)
		}
	})
}

func TestRequiredSearchUsesNoRememberedSilence(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addBackupShare(w)
		silenceShare(w, "nas")
		look := w.Service.Host.ReadOnce(t.Context())
		if plan, err := w.Service.Host.PlanBackups(look, 105); err != nil || len(plan.Unknown) != 1 {
			t.Fatalf("got the gaps %+v, %v", plan.Unknown, err)
		}

		w.Sim.EditStorage("nas", func(s *pvesim.Storage) { s.Silent = false })
		storages, err := w.Service.Host.Storages(look)
		sitetest.NoError(t, err)
		if _, unseen, err := w.Service.Host.BackupsOf(look, "pve1", 105, storages); err != nil || len(unseen) > 0 {
			t.Errorf("the storage is back, and the search misses %+v: %v", unseen, err)
		}
	})
}

func TestReaderThatHangsUpKeepsItsPlaceAndReadsNoMore(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		addBackupShare(w)
		silenceShare(w, "nas")
		c, err := apiclient.Local(w.Conf)
		sitetest.NoError(t, err)

		w.Calls.Take()
		for range 5 {
			ctx, hangUp := context.WithTimeout(t.Context(), time.Second)
			_ = c.Get(ctx, "/v1/backups?vmid=105,911", new(ops.BackupList))
			hangUp()
		}
		if lists := takeCalls(w, "/storage/nas/"); lists != 2 {
			t.Errorf("the host has %d open lists, want one for each of the two places", lists)
		}

		clocktest.Pass(15 * time.Second)
		if reads := takeCalls(w, "/qemu/911/"); reads > 0 {
			t.Errorf("the next guest was read %d times after the reader had hung up", reads)
		}
		readService(w, "/v1/backups?vmid=105", new(ops.BackupList))
	})
}
