//go:build slow || long

package gateway

import (
	"fmt"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// A failingRestore would lose its machine. The way around is another storage if there is one, and otherwise to delete scsi1.
type failingRestore struct {
	backup, since settings
	advice        string
	otherStorage  string
}

func TestFailingRestoreIsRefusedBeforeShutdownAndAdviceWorks(t *testing.T) {
	const cloudInit = "local-lvm:vm-200-cloudinit,media=cdrom"
	for name, c := range map[string]failingRestore{
		"disk on a removed storage":       {since: settings{"scsi1": "old:vm-200-disk-1"}, advice: "detach scsi1"},
		"cloud-init on a removed storage": {since: settings{"scsi1": "old:vm-200-cloudinit,media=cdrom"}, advice: "detach scsi1"},

		"LUN":              {backup: settings{"scsi1": "san:0.0.1.scsi-36001,size=1G"}, advice: "another storage", otherStorage: "local-lvm"},
		"moved cloud-init": {backup: settings{"ide2": cloudInit}, since: settings{"ide2": "", "scsi1": cloudInit}, advice: "remove scsi1"},
	} {
		t.Run(name, func(t *testing.T) { bubbletest.Run(t, c.play) })
	}
}

func (c failingRestore) prepare(w *servicetest.World) request.Spec {
	w.Sim.AddStorage(pvesim.Storage{ID: "san", Type: "iscsi", Content: []string{"images"}})
	spec := restoreOfNewMachine(w, 200, "local-lvm", "")
	sitetest.NoError(w.T, w.Sim.AddVolume(pvesim.Volume{Node: "pve1", VolID: "local-lvm:vm-200-cloudinit", VMID: 200, Size: 4 << 20}))

	clocktest.Pass(time.Second) // a backup is named after its time
	w.Sim.EditGuest(200, c.backup)
	backup, err := w.Sim.AddBackup(200, "local")
	sitetest.NoError(w.T, err)
	spec.Intent.Params.Archive = backup.VolID

	w.Sim.EditGuest(200, c.since)
	w.Sim.PowerGuest(200, true)
	spec.ShutDown = true
	return spec
}

func (c failingRestore) play(t *testing.T) {
	t.Helper()
	w := newDestinationWorld(t)
	spec := c.prepare(w)

	_, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "alice"}, spec)
	wantMentioned(t, fmt.Sprint(err), c.advice)
	if g, _ := w.Sim.Guest(200); !g.Running || len(w.Requests()) > 0 {
		t.Fatalf("got running %t and %d requests, want a running machine and none", g.Running, len(w.Requests()))
	}

	spec.Intent.Params.Storage = c.otherStorage
	if c.otherStorage == "" {
		if got := w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/200/config", "delete=scsi1"); got.Status != "200 OK" {
			t.Fatalf("delete scsi1: got %+v", got)
		}
	}

	r := requestAtDesk(w, spec)
	forAllAtOnce(w.Requests(), w.Sign)
	clocktest.Pass(time.Minute)
	if o := recordedOp(w, r.Nonce); o.State != op.StateSucceeded {
		t.Errorf("got %q, want a restore: %+v", o.State, o.Failed)
	}
}

func TestLeftoverCloudInitImageCanBeDeletedAsAdvised(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		const image = "local-lvm:vm-200-cloudinit"
		w := newDestinationWorld(t)
		restore := failingRestore{backup: settings{"ide2": image + ",media=cdrom"}, since: settings{"ide2": ""}}.prepare(w)

		_, err := w.Service.Desk.Make(t.Context(), request.Caller{Name: "alice"}, restore)
		wantMentioned(t, fmt.Sprint(err), "writ request --class volume-delete --node pve1 --volume "+image+" --reason leftover")

		deletion := request.Spec{Reason: "leftover", Intent: op.Intent{Class: op.VolumeDelete, Target: op.Target{Node: "pve1", Volume: image}}}
		for _, spec := range []request.Spec{deletion, restore} {
			r := requestAtDesk(w, spec)
			forAllAtOnce(w.Requests(), w.Sign)
			clocktest.Pass(time.Minute)

			if o := recordedOp(w, r.Nonce); o.State != op.StateSucceeded {
				t.Fatalf("%s: got %q, want a success: %+v", spec.Intent.Class, o.State, o.Failed)
			}
		}
	})
}

// tryToApprove is World.Sign for an approval that may end its request.
func tryToApprove(w *servicetest.World, r request.Request) error {
	unsigned, err := signedop.Assemble(r.Document)
	sitetest.NoError(w.T, err)
	pae, err := signedop.PAEOf(unsigned)
	sitetest.NoError(w.T, err)
	signature, err := w.Bob.Sign(pae)
	sitetest.NoError(w.T, err)

	_, err = w.Service.Desk.Approve(w.T.Context(), request.Caller{Name: "bob"}, r.Nonce,
		request.Signature{Key: w.Bob.Key().Fingerprint, Signature: signature})
	return err
}

func TestStorageRemovedAfterRequestCancelsShutdown(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newDestinationWorld(t)
		// The disk is another guest's, so the plan is the same without its storage.
		r := requestAtDesk(w, failingRestore{since: settings{"scsi1": "thin:vm-999-disk-0"}}.prepare(w))
		shutdown, err := w.Service.Desk.Get(t.Context(), request.Caller{Name: "alice"}, r.After)
		sitetest.NoError(t, err)

		w.Sim.RemoveStorage("thin")
		w.Sign(r)
		wantMentioned(t, fmt.Sprint(tryToApprove(w, shutdown)), "detach scsi1")
		clocktest.Pass(time.Minute)

		if g, _ := w.Sim.Guest(200); !g.Running || len(w.Requests()) > 0 {
			t.Errorf("got running %t and %d open requests, want a running machine and none", g.Running, len(w.Requests()))
		}
	})
}
