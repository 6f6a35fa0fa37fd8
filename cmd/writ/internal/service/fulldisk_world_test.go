//go:build slow || long

package service_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/disktest"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/viewtest"
)

// haltViews fills the disk, and rebuilds one view until a write fails. The runners of the other views are idle meanwhile.
func haltViews(w *servicetest.World, disk *disktest.Disk) {
	before := disk.Refused()
	disk.Fill(w.Conf, 0)
	w.Until("a failed write", func() bool {
		w.Service.View("status").Rebuild()
		return disk.Refused() > before
	})
	clocktest.Pass(time.Millisecond)
}

// currentRows returns a view's rows without its checkpoint.
func currentRows(ctx context.Context, view *projections.Runner) (map[string]string, error) {
	rows := make(map[string]string)
	return rows, view.ReadCurrent(ctx, func(now projections.ViewReader, _ eventstore.Cursor) error {
		for e, err := range now.Scan(ctx, "") {
			if err != nil {
				return err
			}
			if !strings.HasPrefix(e.Key, "!") {
				rows[e.Key] = string(e.Value)
			}
		}
		return nil
	})
}

func wantViewsEqualRebuild(w *servicetest.World) {
	t := w.T
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()

	for _, p := range w.Service.Projections() {
		rebuilt := projections.New(w.Service.Store, "memory", viewtest.NewMemory(), p, slog.New(slog.DiscardHandler))
		go func() { _ = rebuilt.Run(ctx) }()
		want, err := currentRows(ctx, rebuilt)
		sitetest.NoError(t, err)

		got, err := currentRows(ctx, w.Service.View(p.Name()))
		if err != nil || !maps.Equal(got, want) {
			t.Errorf("view %s has %d rows, which differ from the %d of a rebuild (error %v)", p.Name(), len(got), len(want), err)
		}
	}
}

func voidUnknownOp(w *servicetest.World) {
	if a := w.Service.Engine.Void(w.T.Context(), servicetest.NewNonce(), op.No{By: "bob", Reason: "lost"}); a.State != op.StateVoided {
		w.T.Fatalf("void: got %+v", a)
	}
	clocktest.Pass(time.Millisecond)
}

func TestViewsEqualRebuildAfterFullDisk(t *testing.T) {
	disktest.Run(t, func(t *testing.T, disk *disktest.Disk) {
		w := servicetest.NewWorld(t)
		voidUnknownOp(w) // its commits are only in memory, so the halt loses them
		haltViews(w, disk)

		for _, name := range service.ViewNames {
			view := w.Service.View(name)
			if _, err := currentRows(t.Context(), view); view.Lag().CaughtUp || !strings.Contains(fmt.Sprint(err), "no space left") {
				t.Errorf("view %s: got %+v and error %v, want it stopped by the disk", name, view.Lag(), err)
			}
		}

		disk.Free()
		clocktest.Pass(2 * time.Second)
		voidUnknownOp(w)
		wantViewsEqualRebuild(w)
	})
}

func TestReadCurrentMissesNoEventWhileViewsReopen(t *testing.T) {
	disktest.Run(t, func(t *testing.T, disk *disktest.Disk) {
		w := servicetest.NewRecyclingWorld(t)
		w.FillLedger()
		spent := w.Service.View("appliedkeys")
		before, err := currentRows(t.Context(), spent)
		sitetest.NoError(t, err)

		// Each round halts the views at once again, so the pauses grow as far as they can.
		for round := range 9 {
			voidUnknownOp(w)
			haltViews(w, disk)
			voidUnknownOp(w)
			clocktest.Pass(2 * time.Second)
			disk.Free()

			var rows map[string]string
			w.Until("the views", func() bool {
				rows, err = currentRows(t.Context(), spent)
				return err == nil
			})
			if len(rows) < len(before)+2 {
				t.Fatalf("round %d: got %d rows after two voids, and had %d before", round, len(rows), len(before))
			}
			before = rows
			wantViewsEqualRebuild(w)
		}
	})
}

func TestViewsWaitForRoomBeforeTheyReopen(t *testing.T) {
	disktest.Run(t, func(t *testing.T, disk *disktest.Disk) {
		w := servicetest.NewWorld(t)
		haltViews(w, disk)
		refused := disk.Refused()
		clocktest.Pass(10 * time.Minute)
		if got := disk.Refused(); got != refused {
			t.Errorf("the views have tried %d more writes on the full disk", got-refused)
		}

		_, status := askDuringBuild(w, "", "GET", w.Service.URL+"/v1/status", "")
		if !strings.Contains(status, "their disk is full") || strings.Contains(status, "being rebuilt") {
			t.Errorf("got the status %s, want it to name the full disk", status)
		}

		disk.Free()
		clocktest.Pass(2 * time.Second)
		if code, checks := askDuringBuild(w, "", "GET", w.Service.URL+"/readyz", ""); code != http.StatusOK {
			t.Errorf("with room again: got %d, %s", code, checks)
		}
	})
}

func TestDeletionsMayUseHalfOfTheReserve(t *testing.T) {
	disktest.Run(t, func(t *testing.T, disk *disktest.Disk) {
		w := servicetest.NewRecyclingWorld(t)
		desk, alice := w.Service.Desk, request.Caller{Name: "alice"}
		w.Allow(signedop.On{Storages: []string{"local-lvm"}}, signedop.Only{}, 5, op.VolumeDelete)
		const volume = "local-lvm:vm-9998-disk-0"
		sitetest.NoError(t, w.Sim.AddVolume(pvesim.Volume{Node: "pve1", VolID: volume, VMID: 9998, Content: "images", Format: "raw", Size: 1 << 30}))
		backup, err := w.Sim.AddBackup(911, "local")
		sitetest.NoError(t, err)
		deletion := request.Spec{Intent: op.Intent{Class: op.BackupDelete, Target: op.Target{Node: "pve1", Volume: backup.VolID}}, Reason: "old"}
		w.Sim.PowerGuest(911, true)
		stop := request.Spec{Intent: op.Intent{Class: op.GuestStop, Target: op.Target{Guest: &op.Guest{Type: op.QEMU, VMID: 911}}}, Reason: "hangs"}
		earlierStop, err := desk.Make(t.Context(), alice, stop)
		sitetest.NoError(t, err)

		wantRefused := func(what string, err error, advice string) {
			t.Helper()
			if _, isRefused := errors.AsType[*request.UnavailableError](err); !isRefused || !strings.Contains(err.Error(), advice) {
				t.Errorf("%s: got %v, want a refusal with %q", what, err, advice)
			}
		}
		half := w.Conf.Limits.DiskReserve / 2
		defer disk.Free()

		disk.Fill(w.Conf, half-1)
		_, err = desk.Make(t.Context(), alice, deletion)
		wantRefused("a deletion below half of the reserve", err, "at the host")

		disk.Fill(w.Conf, half)
		_, err = desk.Make(t.Context(), alice, stop)
		wantRefused("a request for a stop", err, "through writ")
		_, err = desk.Approve(t.Context(), alice, earlierStop.Nonce, request.Signature{})
		wantRefused("an approval of a stop", err, "through writ")

		r, err := desk.Make(t.Context(), alice, deletion)
		sitetest.NoError(t, err)
		w.Sign(r)
		if a := w.Service.Engine.Wait(t.Context(), r.Nonce); a.Outcome != job.Succeeded {
			t.Errorf("the approved deletion: got %+v", a)
		}

		a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/storage/local-lvm/content/"+url.PathEscape(volume))
		if a.Text() == "" || w.Ended(a.Text()) != "OK" {
			t.Errorf("the deletion under a standing order: got %+v", a)
		}
	})
}

func TestHeldGuestMovesOnWithinAMinuteOfRoom(t *testing.T) {
	disktest.Run(t, func(t *testing.T, disk *disktest.Disk) {
		w := servicetest.NewRecyclingWorld(t)
		spec := request.Spec{Intent: op.Intent{Class: op.GuestDestroy, Target: op.Target{Guest: &op.Guest{Type: op.QEMU, VMID: 911}}}, Reason: "old"}
		_, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "alice"}, spec)
		sitetest.NoError(t, err)
		isMarked := func() bool {
			g, _ := w.Sim.Guest(911)
			return g.Protection
		}
		w.Until("the marks", isMarked)

		disk.Fill(w.Conf, 1)
		_, _ = w.Service.Desk.Keep(t.Context(), request.Caller{Name: "bob", Voids: true}, *spec.Intent.Target.Guest, "production")
		clocktest.Pass(12 * time.Minute) // the keeper's pause has grown to over ten minutes by then
		if !isMarked() {
			t.Fatal("the marks were removed without room for that op")
		}

		disk.Free()
		w.Until("the removal of the marks", func() bool { return !isMarked() })
	})
}
