//go:build slow || long

package gateway

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/op"
)

func upgradeHost(w *servicetest.World) {
	w.T.Helper()
	if err := w.Sim.Upgrade("9.3"); err != nil {
		w.T.Fatal(err)
	}
}

// makeContainer makes container 300 with a fixed name and MAC address, as tools do.
func makeContainer(w *servicetest.World, at string) {
	w.T.Helper()
	const form = "vmid=300&hostname=ci&ostemplate=local:vztmpl/a.tar.gz&rootfs=local-lvm:1&net0=name%3Deth0,hwaddr%3DBC:24:11:00:00:01"
	awaitTask(w, at, w.Call(at, "POST", "/nodes/pve1/lxc", form).Text())
}

// destroyAndRestore replaces a machine by its backup, without the gateway.
func destroyAndRestore(w *servicetest.World, vmid int, archive string) {
	w.T.Helper()
	w.Sim.DestroyGuest(vmid)
	w.Behind.Add(-int64(10 * time.Millisecond)) // so that it gets another rtime
	awaitTask(w, w.Host, w.Call(w.Host, "POST", "/nodes/pve1/qemu", fmt.Sprint("vmid=", vmid), "archive="+url.QueryEscape(archive)).Text())
}

func TestToolDoesNotOwnContainerThatOthersRecreated(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		upgradeHost(w)
		w.AllowOwn(5, op.GuestDestroy)
		makeContainer(w, w.Gateway)
		w.Sim.DestroyGuest(300)
		makeContainer(w, w.Host)
		a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/lxc/300")
		if _, there := w.Sim.Guest(300); !there || !strings.Contains(a.Status, "and this is ci (uid ") {
			t.Errorf("the container exists: %t; got %+v, want a refusal with both uids", there, a)
		}
	})
}

func TestToolThatReadContainerIsRefusedItsSuccessor(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		upgradeHost(w)
		makeContainer(w, w.Host)
		w.Call(w.Gateway, "GET", "/nodes/pve1/lxc/300/config")
		w.Sim.DestroyGuest(300)
		makeContainer(w, w.Host)
		if a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/lxc/300"); !strings.Contains(a.Status, "knows this number as ci (uid ") {
			t.Errorf("got %+v, want a refusal with both uids", a)
		}
	})
}

func TestApprovalToHandOverVolumeIsNotForRecreatedContainer(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := newCallSite(t)
		upgradeHost(w)
		makeContainer(w, w.Host)
		_, err := w.Sim.AddGuest(pvesim.Guest{Kind: pvesim.LXC, VMID: 301, Name: "db", Disks: []string{"local-lvm:1", "local-lvm:1"}})
		if err != nil {
			t.Fatal(err)
		}
		w.Start()
		const path, form = "/nodes/pve1/lxc/301/move_volume", "volume=mp0&target-volume=mp0&target-vmid=300"
		alice := pageOf(w, "alice")
		first := alice.asks("POST", path, form)
		w.Sign(first)
		w.Sim.DestroyGuest(300)
		makeContainer(w, w.Host)
		if second := alice.asks("POST", path, form); second.Nonce == first.Nonce {
			t.Error("the approval for the old container counts for the new one")
		}
	})
}

func TestStandingOrderCoversOwnGuestsAcrossHostUpgrade(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.AllowOwn(5, op.GuestDestroy)
		cloneGuest(w, 301)
		upgradeHost(w)
		backUp(w, 301)
		cloneGuest(w, 302)
		for _, vmid := range []int{301, 302} {
			awaitTask(w, w.Gateway, w.Call(w.Gateway, "DELETE", fmt.Sprint("/nodes/pve1/qemu/", vmid)).Text())
			if _, there := w.Sim.Guest(vmid); there {
				t.Errorf("the tool's own machine %d still exists", vmid)
			}
		}
		w.WantSound()
	})
}

func TestPeopleDecideAboutRestoredSuccessorOfOwnGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		upgradeHost(w)
		w.AllowOwn(5, op.GuestDestroy)
		cloneGuest(w, 301)
		destroyAndRestore(w, 301, backUp(w, 301).VolID)
		if a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/301"); a.Text() == "" || len(w.Requests()) != 1 {
			t.Errorf("got %+v, want a request for approval", a)
		}
	})
}

func TestKeptGuestStaysKeptAfterRestore(t *testing.T) {
	for name, backupHasUID := range map[string]bool{"with its uid": true, "with a new uid": false} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewRecyclingWorld(t)
				if backupHasUID {
					upgradeHost(w)
				}
				archive := backUp(w, 105).VolID
				upgradeHost(w)
				w.Sim.EditGuest(105, map[string]string{"cores": "2"}) // so that the keep has a uid
				keptByPeople(w, 105)
				destroyAndRestore(w, 105, archive)
				allowAll(w)
				w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/105/config")
				wantAsked(w, w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105"))
			})
		})
	}
}

func TestNextIDSkipsLongRunsThatHostHasUsed(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		upgradeHost(w)
		for vmid := 1001; vmid < 1210; vmid++ {
			if _, err := w.Sim.AddGuest(pvesim.Guest{VMID: vmid}); err != nil {
				t.Fatal(err)
			}
			w.Sim.DestroyGuest(vmid)
		}
		w.Sim.SetOption("next-id", "enforce=1,unique=1,lower=1000,upper=1211")
		for _, want := range []string{"1000", "1210"} {
			if got := w.Call(w.Gateway, "GET", "/cluster/nextid"); got.Text() != want {
				t.Errorf("got %+v, want %s", got, want)
			}
		}
		if got := w.Call(w.Gateway, "GET", "/cluster/nextid"); !strings.Contains(got.Status, "raise the upper limit of next-id") {
			t.Errorf("got %+v, want the advice for a full range", got)
		}
	})
}

func TestNoOneIsAskedToFreeNumberThatHostWontReuse(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		upgradeHost(w)
		w.Sim.SetOption("next-id", "enforce=1,unique=1")
		w.Remove(105)
		made := w.Call(w.Gateway, "POST", "/nodes/pve1/qemu", "vmid=105", "name=next")
		if !strings.Contains(made.Status, "next-id forbids this one for a new guest") || len(w.Requests()) != 1 {
			t.Errorf("got %+v and %d requests, want a refusal and no second request", made, len(w.Requests()))
		}
	})
}
