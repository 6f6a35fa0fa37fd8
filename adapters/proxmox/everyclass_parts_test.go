package proxmox_test

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/proxmox/executor"
	"github.com/writ-pve/writ/adapters/proxmox/proxmoxtest"
	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/op/optest"
)

// TestEveryClassHasADriver names what a new class lacks here. Other tests play its ops,
// and fail for the same reasons in many ways.
func TestEveryClassHasADriver(t *testing.T) {
	for _, c := range optest.Classes() {
		if executor.DriverOf(c) == nil {
			t.Errorf("%s has no driver: write one in adapters/proxmox/executor, and list it in drivers (class_driver.go)", c)
		}
	}
}

// Of each request, Proxmox VE's own description is there to compare with.
func TestEveryClassHasACallOfTheHost(t *testing.T) {
	contracts, err := proxmoxtest.Contracts()
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range class.All() {
		for on, r := range d.Requests {
			for _, contract := range contracts {
				if !contract.Describes(r.Method, r.Path) {
					t.Errorf("%s of a %s: add %s %s of PVE %s to testdata/contract, as its README.md says",
						d.Name, on, r.Method, r.Path, contract.Version())
				}
			}
		}
	}
}

// The simulator implements every call that a class makes.
func TestEveryClassIsSimulated(t *testing.T) {
	r := proxmoxtest.NewRig(t)
	// Nothing of these names is there, so a call that is known does nothing.
	names := strings.NewReplacer("{node}", "pve1", "{vmid}", "999", "{storage}", "none", "{volume}", "none:999/none.raw")
	for _, d := range class.All() {
		for on, q := range d.Requests {
			if q.Task != "" && len(cluster.WorkOf(q.Task)) == 0 {
				t.Errorf("%s of a %s: say in the map works (adapters/pvesim/cluster/effect.go) which effect a task %s is there to have",
					d.Name, on, q.Task)
			}
			path := regexp.MustCompile(`\{\w+\}`).ReplaceAllString(names.Replace(q.Path), "none")
			answer := make(chan pvesim.Response, 1)
			r.Sim.Serve(pvesim.Request{
				Node: "pve1", Method: q.Method, Path: "/api2/json" + path,
				Header: http.Header{"Authorization": {"PVEAPIToken=" + proxmoxtest.Token + "=" + proxmoxtest.Secret}},
			}, func(a pvesim.Response) { answer <- a })
			if a := <-answer; a.Status == http.StatusNotImplemented {
				t.Errorf("%s of a %s: write in adapters/pvesim/guest what the host does when it is asked for %s %s",
					d.Name, on, q.Method, q.Path)
			}
		}
	}
}

// One call of the host deletes volumes and backups, by tasks of one type.
func TestAnEffectIsOfTheClassThatItIsFor(t *testing.T) {
	for _, tt := range []struct {
		class op.Class
		kind  cluster.EffectKind
		want  bool
	}{
		{op.VolumeDelete, cluster.VolumeDeleted, true},
		{op.VolumeDelete, cluster.BackupDeleted, false},
		{op.BackupDelete, cluster.BackupDeleted, true},
		{op.BackupDelete, cluster.VolumeDeleted, false},
		{op.GuestDestroy, cluster.GuestDestroyed, true},
		{op.GuestDestroy, cluster.GuestStopped, false},
	} {
		in := op.Intent{Class: tt.class, Target: op.Target{Node: "pve1", Volume: "local:1"}}
		if tt.class.ActsOnGuest() {
			in.Target = op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 100}}
		}
		if got := proxmoxtest.Fulfils(tt.kind, in); got != tt.want {
			t.Errorf("%s is what a %s is for: got %t, want %t", tt.kind, tt.class, got, tt.want)
		}
	}
}
