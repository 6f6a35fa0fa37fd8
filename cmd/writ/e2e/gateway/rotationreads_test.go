package gateway

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestOnlyRotationOfOwnDisksIgnoresUnreadableGuest(t *testing.T) {
	for name, c := range map[string]struct {
		snapshot, secondDisk string
		passes               bool
	}{
		"rotation":               {"auto1", "", true},
		"another standing order": {"manual", "", false},
		"another guest's disk":   {"auto1", "local-lvm:vm-301-disk-0", false},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewWorld(t)
				for vmid := 300; vmid <= 301; vmid++ {
					_, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: "shop", Disks: []string{"local-lvm:1"}})
					sitetest.NoError(t, err)
				}
				w.Sim.EditGuest(300, map[string]string{"scsi1": c.secondDisk})
				w.Sim.AddSnapshot(300, c.snapshot, "")
				_, err := w.Sim.Inject(cluster.Fault{Kind: cluster.FaultAnswer, Path: "/nodes/pve1/qemu/911/**", Status: 403, Times: -1})
				sitetest.NoError(t, err)
				w.Allow(signedop.On{}, signedop.Only{Snapshots: []string{"auto*"}}, 100, op.SnapshotDelete)
				w.Allow(signedop.On{VMIDs: []string{"300"}}, signedop.Only{}, 100, op.SnapshotDelete)
				r := rotation{w, "/nodes/pve1/qemu/300"}
				w.Call(w.Gateway, "GET", r.guest+"/config")
				if c.passes {
					r.does(rotator, w.Gateway, "DELETE", "/"+c.snapshot)
					return
				}
				a := w.Call(w.Gateway, "DELETE", r.guest+"/snapshot/"+c.snapshot)
				if open := w.Requests(); len(open) != 1 || !strings.Contains(string(open[0].Document), "qemu/911") {
					t.Errorf("got %+v and %d requests, want people asked because of guest 911", a, len(open))
				}
			})
		})
	}
}

func TestOnlyRotationTouchesWritsOwnGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		w.Conf.Self.Guests = []config.GuestRef{{Type: op.QEMU, VMID: 911}}
		w.Start()
		w.Allow(signedop.On{}, signedop.Only{Snapshots: []string{"auto*"}}, 100, op.SnapshotDelete)
		w.Allow(signedop.On{VMIDs: []string{"911"}}, signedop.Only{}, 100, op.SnapshotDelete, op.SnapshotRollback, op.GuestDestroy)
		r := rotation{w, "/nodes/pve1/qemu/911"}
		w.Call(w.Gateway, "GET", r.guest+"/config")
		w.Sim.AddSnapshot(911, "manual", "")
		w.Sim.AddSnapshot(911, "auto1", "")
		for _, call := range [][2]string{{"DELETE", "/snapshot/manual"}, {"POST", "/snapshot/auto1/rollback"}, {"DELETE", ""}} {
			a := w.Call(w.Gateway, call[0], r.guest+call[1])
			if a.Text() != "" {
				a.Status = w.Ended(a.Text())
			}
			if !strings.Contains(a.Status, "writ itself") {
				t.Errorf("%v: got %+v, want a refusal", call, a)
			}
		}
		r.does(rotator, w.Gateway, "DELETE", "/auto1")
		w.WantSound()
	})
}
