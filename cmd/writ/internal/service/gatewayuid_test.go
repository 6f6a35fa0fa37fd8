package service

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

func (w *gatewayWorld) upgradeHost() {
	w.t.Helper()
	if err := w.sim.Upgrade("9.3"); err != nil {
		w.t.Fatal(err)
	}
}

// makeContainer makes container 300 with a fixed name and MAC address, as tools do.
func (w *gatewayWorld) makeContainer(at string) {
	w.t.Helper()
	const form = "vmid=300&hostname=ci&ostemplate=local:vztmpl/a.tar.gz&rootfs=local-lvm:1&net0=name%3Deth0,hwaddr%3DBC:24:11:00:00:01"
	w.finished(at, w.call(at, "POST", "/nodes/pve1/lxc", form).text())
}

// destroyAndRestore replaces a machine by its backup, without the gateway.
func (w *gatewayWorld) destroyAndRestore(vmid int, archive string) {
	w.t.Helper()
	w.sim.DestroyGuest(vmid)
	w.behind.Add(-int64(10 * time.Millisecond)) // so that it gets another rtime
	w.finished(w.host, w.call(w.host, "POST", "/nodes/pve1/qemu", fmt.Sprint("vmid=", vmid), "archive="+url.QueryEscape(archive)).text())
}

func TestToolDoesNotOwnContainerThatOthersRecreated(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	w.upgradeHost()
	w.allowOwn(5, op.GuestDestroy)
	w.makeContainer(w.gateway)
	w.sim.DestroyGuest(300)
	w.makeContainer(w.host)
	a := w.call(w.gateway, "DELETE", "/nodes/pve1/lxc/300")
	if _, there := w.sim.Guest(300); !there || !strings.Contains(a.Status, "and this is ci (uid ") {
		t.Errorf("the container exists: %t; got %+v, want a refusal with both uids", there, a)
	}
}

func TestToolThatReadContainerIsRefusedItsSuccessor(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	w.upgradeHost()
	w.makeContainer(w.host)
	w.call(w.gateway, "GET", "/nodes/pve1/lxc/300/config")
	w.sim.DestroyGuest(300)
	w.makeContainer(w.host)
	if a := w.call(w.gateway, "DELETE", "/nodes/pve1/lxc/300"); !strings.Contains(a.Status, "was shown ci (uid ") {
		t.Errorf("got %+v, want a refusal with both uids", a)
	}
}

func TestApprovalToHandOverVolumeIsNotForRecreatedContainer(t *testing.T) {
	t.Parallel()
	w := newCallSite(t)
	w.upgradeHost()
	w.makeContainer(w.host)
	_, err := w.sim.AddGuest(pvesim.Guest{Kind: pvesim.LXC, VMID: 301, Name: "db", Disks: []string{"local-lvm:1", "local-lvm:1"}})
	if err != nil {
		t.Fatal(err)
	}
	w.start()
	const path, form = "/nodes/pve1/lxc/301/move_volume", "volume=mp0&target-volume=mp0&target-vmid=300"
	alice := w.page("alice")
	first := alice.asks("POST", path, form)
	w.sign(first)
	w.sim.DestroyGuest(300)
	w.makeContainer(w.host)
	if second := alice.asks("POST", path, form); second.Nonce == first.Nonce {
		t.Error("the approval for the old container counts for the new one")
	}
}

func TestStandingOrderCoversOwnGuestsAcrossHostUpgrade(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	w.allowOwn(5, op.GuestDestroy)
	w.clone(301)
	w.upgradeHost()
	w.backUp(301)
	w.clone(302)
	for _, vmid := range []int{301, 302} {
		w.finished(w.gateway, w.call(w.gateway, "DELETE", fmt.Sprint("/nodes/pve1/qemu/", vmid)).text())
		if _, there := w.sim.Guest(vmid); there {
			t.Errorf("the tool's own machine %d still exists", vmid)
		}
	}
	w.wantSound()
}

func TestPeopleDecideAboutRestoredSuccessorOfOwnGuest(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	w.upgradeHost()
	w.allowOwn(5, op.GuestDestroy)
	w.clone(301)
	w.destroyAndRestore(301, w.backUp(301).VolID)
	if a := w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/301"); a.text() == "" || len(w.requests()) != 1 {
		t.Errorf("got %+v, want a request for approval", a)
	}
}

func TestKeptGuestStaysKeptAfterRestore(t *testing.T) {
	t.Parallel()
	for name, backupHasUID := range map[string]bool{"with its uid": true, "with a new uid": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newRecyclingWorld(t)
			if backupHasUID {
				w.upgradeHost()
			}
			archive := w.backUp(105).VolID
			w.upgradeHost()
			w.sim.EditGuest(105, map[string]string{"cores": "2"}) // so that the keep has a uid
			w.keptByPeople(105)
			w.destroyAndRestore(105, archive)
			w.allowAll()
			w.call(w.gateway, "GET", "/nodes/pve1/qemu/105/config")
			w.wantAsked(w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/105"))
		})
	}
}

func TestNextIDSkipsLongRunsThatHostHasUsed(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	w := newGatewayWorld(t)
	w.upgradeHost()
	for vmid := 1001; vmid < 1210; vmid++ {
		if _, err := w.sim.AddGuest(pvesim.Guest{VMID: vmid}); err != nil {
			t.Fatal(err)
		}
		w.sim.DestroyGuest(vmid)
	}
	w.sim.SetOption("next-id", "enforce=1,unique=1,lower=1000,upper=1211")
	for _, want := range []string{"1000", "1210"} {
		if got := w.call(w.gateway, "GET", "/cluster/nextid"); got.text() != want {
			t.Errorf("got %+v, want %s", got, want)
		}
	}
	if got := w.call(w.gateway, "GET", "/cluster/nextid"); !strings.Contains(got.Status, "raise the upper limit of next-id") {
		t.Errorf("got %+v, want the advice for a full range", got)
	}
}

func TestNoOneIsAskedToFreeNumberThatHostWontReuse(t *testing.T) {
	t.Parallel()
	w := newRecyclingWorld(t)
	w.upgradeHost()
	w.sim.SetOption("next-id", "enforce=1,unique=1")
	w.remove(105)
	made := w.call(w.gateway, "POST", "/nodes/pve1/qemu", "vmid=105", "name=next")
	if !strings.Contains(made.Status, "next-id forbids this one for a new guest") || len(w.requests()) != 1 {
		t.Errorf("got %+v and %d requests, want a refusal and no second request", made, len(w.requests()))
	}
}
