//go:build slow || long

package gateway

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/engine/job"
)

// letPass replaces the rules under without_approval.
func letPass(w *servicetest.World, rules string) {
	w.T.Helper()
	editPolicy(w, func(text string) string {
		text, _, _ = strings.Cut(text, "\nwithout_approval:")
		return text + "\nwithout_approval: " + rules + "\n"
	})
	if _, err := w.Service.ReloadPolicy(w.T.Context()); err != nil {
		w.T.Fatal(err)
	}
}

// stops clicks Stop on a running guest, and reports whether the host got the call.
func (p page) stops(vmid int) bool {
	p.w.T.Helper()
	p.w.Sim.PowerGuest(vmid, true)
	upid := p.call("POST", fmt.Sprintf("/nodes/pve1/qemu/%d/status/stop", vmid), "").Text()
	if !sitetest.IsHostsTask(upid) {
		return false
	}
	awaitTask(p.w, p.w.Host, upid)
	return !isRunning(p.w, vmid)
}

func TestStopReadsOnlyWhatItsRuleNeeds(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t, "pve1", "pve2")
		w.Sim.AddPool("test", "")
		w.Sim.SetPool(105, "test")
		alice := pageOf(w, "ui-alice")
		letPass(w, "[{classes: [guest-stop], on: {storages: [local-lvm]}}]")
		if !alice.stops(105) {
			t.Error("a rule for storages doesn't let the stop pass")
		}
		sitetest.HangStorageAndNode(t, w.Sim)
		const other = ", {classes: [guest-stop], on: {storages: [tank]}}]"
		for rules, most := range map[string]int{
			sitetest.SetupsPowerRule: sitetest.MostReadsBeforeStop,
			"[{classes: [guest-stop], on: {vmids: [105]}, only: {names: [web-3]}}" + other: sitetest.MostReadsBeforeStop,
			"[{classes: [guest-stop], on: {pools: [test]}}" + other:                        sitetest.MostReadsBeforeStop + 1,
		} {
			letPass(w, rules)
			var reads []int
			for range 3 { // the service's own reads can fall into the same time
				w.Calls.Take()
				if !alice.stops(105) {
					t.Fatalf("%s: the guest is still running", rules)
				}
				reads = append(reads, sitetest.ReadsBeforeStop(w.Calls.Take()))
			}
			if slices.Min(reads) > most {
				t.Errorf("%s: got %v reads, want at most %d", rules, reads, most)
			}
		}
	})
}

func TestStopNeedsApprovalIfOnlyExcludesTheGuest(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		alice := pageOf(w, "ui-alice")
		for _, only := range []string{"names: [db]", "tags: [test]", "nodes: [pve2]"} {
			if letPass(w, "[{classes: [guest-stop], on: {vmids: [105]}, only: {"+only+"}}]"); alice.stops(105) {
				t.Errorf("%s: the stop passed", only)
			}
		}
	})
}

func TestCallsPassWhileStorageAndNodeHang(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t, "pve1", "pve2")
		mustAddGuest(w, pvesim.Guest{Kind: pvesim.LXC, VMID: 120, Node: "pve1", Name: "ct", Disks: []string{"local-lvm:1"}})
		letPass(w, sitetest.SetupsPowerRule)
		alice := pageOf(w, "ui-alice")
		sitetest.HangStorageAndNode(t, w.Sim)
		const vm = "/nodes/pve1/qemu/105"
		for _, c := range [][3]string{
			{"POST", vm + "/status/reset"},
			{"POST", vm + "/status/reboot"},
			{"POST", vm + "/status/shutdown", "forceStop=1"},
			{"POST", vm + "/status/start"},
			{"POST", vm + "/snapshot", "snapname=before"},
			{"PUT", vm + "/config", "cores=2"},
			{"PUT", vm + "/config", "protection=1"},
			{"PUT", vm + "/config", "protection=0"},
			{"PUT", "/nodes/pve1/lxc/120/config", "hostname=other"},
			{"POST", "/nodes/pve1/lxc/120/status/stop"},
			{"POST", "/nodes/pve1/stopall", "vms=105"},
			{"POST", "/cluster/bulk-action/guest/shutdown", "vms=105"},
			{"POST", "/nodes/pve1/qemu", "vmid=130"},
		} {
			w.Sim.PowerGuest(105, !strings.HasSuffix(c[1], "start"))
			w.Sim.PowerGuest(120, true)
			a := alice.call(c[0], c[1], c[2])
			if a.Success != 1 || (a.Text() != "" && !sitetest.IsHostsTask(a.Text())) {
				t.Fatalf("%v: got %s, want the host's answer", c, a.Body)
			}
			awaitTask(w, w.Host, a.Text())
		}
		w.Sim.PowerGuest(911, true)
		if a := w.Call(w.Gateway, "POST", "/nodes/pve1/qemu/911/status/stop"); !sitetest.IsHostsTask(a.Text()) {
			t.Errorf("a tool's stop: got %+v, want the host's task", a)
		}
	})
}

func TestStopPassesAtStandby(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, first, second := servicetest.NewReplicas(t)
		w.Conf = &first
		w.Start()
		standby, err := servicetest.Start(t, &second)
		if err != nil {
			t.Fatal(err)
		}
		defer sitetest.Stop(t, standby)
		w.Gateway = standby.GatewayURL
		alice := pageOf(w, "ui-alice")
		if letPass(w, sitetest.SetupsPowerRule); !alice.stops(105) {
			t.Error("the standby refuses a stop that the leader's policy lets pass")
		}
		if a := w.Call(w.Gateway, "POST", "/nodes/pve1/qemu/911/status/stop"); !strings.Contains(a.Status, "not the leader") {
			t.Errorf("a tool's stop: got %+v, want a refusal", a)
		}
		if letPass(w, "[]"); alice.stops(105) {
			t.Error("the standby goes by a policy that was replaced")
		}
	})
}

func TestStopPassesWithoutDatabase(t *testing.T) {
	t.Parallel()
	w, first, second, outage := servicetest.NewReplicasWithOutage(t)
	w.Patience = 0
	w.Conf = &first
	w.Start()
	letPass(w, "[{classes: [guest-stop], on: {vmids: [100-199]}}]")
	standby, err := servicetest.Start(t, &second)
	if err != nil {
		t.Fatal(err)
	}
	leader, alice := w.Service, pageOf(w, "ui-alice")
	defer func() {
		w.Service = nil
		_, _ = leader.Stop(servicetest.AlreadyCanceled()), standby.Stop(servicetest.AlreadyCanceled()) // they can't resign
	}()
	outage()
	for _, alice.at = range []string{leader.GatewayURL, standby.GatewayURL} {
		began := time.Now()
		for _, path := range []string{"/cluster/resources", "/nodes/pve1/qemu/105/status/current", "/cluster/tasks"} {
			if a := alice.call("GET", path, ""); a.Success != 1 {
				t.Errorf("%s: got %s", path, a.Body)
			}
		}
		if took := time.Since(began); took > 8*time.Second { // a read that waits for the database takes 10 s
			t.Errorf("%s: the page took %s to load", alice.at, took)
		}
		if !alice.stops(105) {
			t.Errorf("%s: the guest is still running", alice.at)
		}
	}
	for _, vmid := range []int{105, 911} { // with and without a rule
		w.Sim.PowerGuest(vmid, true)
		began := time.Now()
		a := w.Call(w.Gateway, "POST", fmt.Sprintf("/nodes/pve1/qemu/%d/status/stop", vmid))
		if took := time.Since(began); !strings.HasPrefix(a.Status, "500") || took > 15*time.Second || !isRunning(w, vmid) {
			t.Errorf("a tool's stop of %d: got %+v after %s, want a refusal within seconds", vmid, a, took)
		}
	}
}

func TestApprovedStopOverrulesOwnShutdown(t *testing.T) {
	for name, hasServiceUser := range map[string]bool{"service user": true, "shared token": false} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewSite(t)
				if host := &w.Conf.Host.Proxmox; hasServiceUser {
					host.User, host.PasswordFile = simcluster.ServiceUser, writtest.File(t, "password", simcluster.AddServiceUser(w.Sim)+"\n")
				}
				mustAddGuest(w, pvesim.Guest{Kind: pvesim.QEMU, VMID: 110, Name: "installer", Disks: []string{"local-lvm:1"}, Running: true, Deaf: true})
				w.Start()
				alice := pageOf(w, "ui-alice")
				alice.call("POST", "/nodes/pve1/qemu/110/status/shutdown", "forceStop=1&timeout=600")
				shutdown := w.Requests()[0]
				w.Sign(shutdown)
				w.Until("the shutdown's task", func() bool { return len(w.Sim.Running()) > 0 })
				alice.call("POST", "/nodes/pve1/qemu/110/status/stop", "overrule-shutdown=1")
				stop := w.Requests()[0]
				w.Sign(stop)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				if a := w.Service.Engine.Wait(ctx, stop.Nonce); a.Outcome != job.Succeeded || isRunning(w, 110) {
					t.Fatalf("the stop: got %+v", a)
				}
				if a := w.Service.Engine.Wait(ctx, shutdown.Nonce); a.Outcome != job.Failed ||
					!strings.Contains(a.Detail, "a stop overruled that") {
					t.Errorf("the shutdown: got %+v, want it to have ended", a)
				}
				w.WantSound()
			})
		})
	}
}
