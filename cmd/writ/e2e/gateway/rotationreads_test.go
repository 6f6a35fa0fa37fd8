//go:build slow || long

package gateway

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/clocktest"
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

// startRotation returns a tool that has deleted one snapshot, and may delete auto2. Each attempt gets its own token.
func startRotation(t *testing.T) rotation {
	w := servicetest.NewSite(t)
	host := &w.Conf.Host.Proxmox
	host.URL, host.Nodes = bubbletest.Serve(t, w.HostHandler()).URL, nil
	host.User, host.PasswordFile = simcluster.ServiceUser, writtest.File(t, "password", simcluster.AddServiceUser(w.Sim))
	w.Start()
	w.Allow(signedop.On{}, signedop.Only{Snapshots: []string{"auto*"}}, 100, op.SnapshotDelete)
	r := rotation{w, "/nodes/pve1/qemu/911"}
	w.Call(w.Gateway, "GET", r.guest+"/config")
	w.Sim.AddSnapshot(911, "auto1", "")
	w.Sim.AddSnapshot(911, "auto2", "")
	r.does(rotator, w.Gateway, "DELETE", "/auto1") // the first op also logs in
	return r
}

func TestRotationCostsFewCalls(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		r := startRotation(t)
		var calls []string
		r.Intercept(func(call *http.Request) { calls = append(calls, call.Method+" "+call.RequestURI) })
		r.CallAs(rotator, r.Gateway, "DELETE", r.guest+"/snapshot/auto2")
		clocktest.Pass(500 * time.Millisecond)
		r.Intercept(nil)
		t.Logf("%d calls:\n%s", len(calls), strings.Join(calls, "\n"))
		if len(calls) > 45 || r.times()["auto2"] != 0 {
			t.Error("want the snapshot deleted with at most 45 calls")
		}
	})
}

// The desk, the second look and the last look each list the guest's disks. None may trust the configuration that the one before has read.
func TestRotationNoticesGuestReplacedDuringAnyLook(t *testing.T) {
	for look := 1; look <= 3; look++ {
		bubbletest.Run(t, func(t *testing.T) {
			r, lists := startRotation(t), 0
			r.Intercept(func(call *http.Request) {
				if !strings.HasSuffix(call.URL.Path, "/content") {
					return
				}
				if lists++; lists == look {
					r.Sim.EditGuest(911, map[string]string{"name": "another", "smbios1": "uuid=5c6f2d3e-6b1a-4f5e-9d57-1f0c8d9a7b42"})
				}
			})
			r.CallAs(rotator, r.Gateway, "DELETE", r.guest+"/snapshot/auto2")
			clocktest.Pass(10 * time.Second)
			if r.Intercept(nil); lists < look || r.times()["auto2"] == 0 {
				t.Errorf("look %d of %d: got the snapshots %v, want auto2 spared", look, lists, r.times())
			}
		})
	}
}
