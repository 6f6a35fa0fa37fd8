//go:build slow || long

package gateway

import (
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

const serialOnly = "base64=1,serial=aHVudGVyMg=="

func TestMachineWithoutUUIDIsDestroyed(t *testing.T) {
	const other = "0b9e2d3e-6b1a-4f5e-9d57-1f0c8d9a7b42"
	for name, c := range map[string]struct {
		before, meanwhile map[string]string // changes before and after the request
	}{
		"by its generation id": {},
		"by its MAC address":   {before: map[string]string{"vmgenid": ""}},
		"by its creation time": {before: map[string]string{"vmgenid": "", "net0": ""}},
		"another creation time": {
			before: map[string]string{"vmgenid": "", "net0": ""}, meanwhile: map[string]string{"meta": "ctime=1700000000"},
		},
		"another generation id": {meanwhile: map[string]string{"vmgenid": other}},
		"another MAC address": {
			before: map[string]string{"vmgenid": ""}, meanwhile: map[string]string{"net0": "virtio=BC:24:11:00:00:99"},
		},
		"a UUID by now": {meanwhile: map[string]string{"smbios1": "uuid=" + other}},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				w := servicetest.NewWorld(t)
				w.Sim.EditGuest(911, map[string]string{"smbios1": serialOnly})
				w.Sim.EditGuest(911, c.before)
				w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/911/config")
				a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/911")
				open := w.Requests()
				if len(open) != 1 {
					t.Fatalf("got %+v and %d requests, want one", a, len(open))
				}
				w.Sim.EditGuest(911, c.meanwhile)
				ended := w.Approved(open[0], a.Text())
				if _, there := w.Sim.Guest(911); there != (c.meanwhile != nil) {
					t.Errorf("the guest exists: %t; the task ended with %s", there, ended)
				}
				w.WantSound()
			})
		})
	}
}

func TestMachineWithoutUUIDGoesIntoRecycleBin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewRecyclingWorld(t)
		w.Sim.EditGuest(100, map[string]string{"smbios1": serialOnly})
		w.Sim.EditGuest(911, map[string]string{"smbios1": "", "vmgenid": ""})
		for _, vmid := range []int{100, 911} {
			if w.Remove(vmid); configValue(w, vmid, "protection") != "1" || len(w.Requests()) != 1 {
				t.Fatalf("guest %d: got requests %+v, want it in the recycle bin", vmid, w.Requests())
			}
			w.Sign(w.Requests()[0])
			w.Keep(vmid)
			w.Until("the end of its protection", func() bool { return configValue(w, vmid, "protection") != "1" })
		}
		w.WantSound()
	})
}

func TestStandingOrderCoversOwnMachineWithoutUUID(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.AllowOwn(5, op.GuestDestroy)
		cloneGuest(w, 300)
		w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/300/config", "smbios1="+url.QueryEscape(serialOnly))
		awaitTask(w, w.Gateway, w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/300").Text())
		if _, there := w.Sim.Guest(300); there {
			t.Error("the tool's own machine still exists")
		}
		// Another machine has the same name and MAC address, and no UUID either.
		for i, generation := range []string{"0b9e2d3e-6b1a-4f5e-9d57-1f0c8d9a7b42", ""} {
			path := fmt.Sprint("/nodes/pve1/qemu/", 301+i)
			cloneGuest(w, 301+i)
			w.Call(w.Gateway, "PUT", path+"/config", "smbios1="+url.QueryEscape(serialOnly))
			w.Sim.EditGuest(301+i, map[string]string{"vmgenid": generation})
			if a := w.Call(w.Gateway, "DELETE", path); w.Task(a.Text()) != "running" || len(w.Requests()) != i+1 {
				t.Errorf("generation id %q: got %+v, want a request for approval", generation, a)
			}
		}
		w.WantSound()
	})
}

func TestConfigurationReachesNeitherLogNorLedger(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		log, err := os.Create(filepath.Join(t.TempDir(), "log"))
		if err != nil {
			t.Fatal(err)
		}
		defer log.Close()
		w.Log = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		w.Start()
		for _, vmid := range []int{100, 911} {
			w.Sim.EditGuest(vmid, map[string]string{
				"smbios1": "serial=hunter2", "description": "hunter2",
				"args": "-fw_cfg string=hunter2", "ciuser": "hunter2", "sshkeys": "hunter2",
			})
		}
		w.Sim.EditGuest(100, map[string]string{"vmgenid": "", "net0": "", "meta": ""})
		if a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/100"); len(w.Requests()) > 0 {
			t.Errorf("a machine without any identity: got %+v, want a refusal", a)
		}
		w.Call(w.Gateway, "PUT", "/nodes/pve1/qemu/911/config", "smbios1=serial%3Dhunter2b&description=hunter2b")
		injectFault(w, cluster.Fault{
			Kind: cluster.TaskFail, VMID: 911, Text: "command '/usr/bin/kvm -id 911 -smbios 'type=1,serial=hunter2'' failed: exit code 1",
		})
		upid := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/911").Text()
		if ended := w.Approved(w.Requests()[0], upid); !strings.Contains(ended, "exit code 1") {
			t.Errorf("the task ended with %s, want the host's error", ended)
		}
		var all strings.Builder
		for e, err := range w.Service.Store.ReadAll(t.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
			if err != nil {
				t.Fatal(err)
			}
			all.WriteString(string(e.Data) + "\n")
		}
		if !strings.Contains(all.String(), "[redacted]' failed: exit code 1") {
			t.Error("the ledger lacks the task's error")
		}
		text, err := os.ReadFile(log.Name())
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(all.String() + string(text)) {
			if strings.Contains(line, "hunter2") {
				t.Errorf("a secret is in %s", line)
			}
		}
	})
}
