package servicetest

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// NewRecyclingWorld returns a world with a recycle bin. Roles are added to its policy.
func NewRecyclingWorld(t *testing.T, roles ...string) *World {
	t.Helper()
	w := NewSite(t)
	policy, err := os.ReadFile(w.Conf.Policy.Path)
	if err == nil {
		wider := strings.NewReplacer("on: {vmids: [100-9999]}", "on: {vmids: [100-9999]}, undo: 14d", "tank]}", "tank]}, standing: true",
			"roles: {", "roles: {"+strings.Join(roles, ""))
		err = os.WriteFile(w.Conf.Policy.Path, []byte(wider.Replace(string(policy))), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	w.Conf.Host.Proxmox.User, w.Conf.Host.Proxmox.PasswordFile = simcluster.ServiceUser, writtest.File(t,
		"password", simcluster.AddServiceUser(w.Sim)+"\n")
	w.Start()
	return w
}

// Ended waits for the end of a task, and returns its exit status.
func (w *World) Ended(upid string) (exit string) {
	w.T.Helper()
	w.Until("the end of "+upid, func() bool { exit = w.Task(upid); return exit != "running" })
	return exit
}

func (w *World) Until(what string, happened func() bool) {
	w.T.Helper()
	ctx, cancel := context.WithTimeout(w.T.Context(), time.Minute)
	defer cancel()
	for !happened() {
		if (clock.System{}).Wait(ctx, 10*time.Millisecond) != nil {
			w.T.Fatalf("still waiting for %s; open requests: %d", what, len(w.Requests()))
		}
	}
}

// Remove lets the tool put a machine into the recycle bin.
func (w *World) Remove(vmid int) (upid string) {
	w.T.Helper()
	path := fmt.Sprint("/nodes/pve1/qemu/", vmid)
	w.Call(w.Gateway, "GET", path+"/config")
	a := w.Call(w.Gateway, "DELETE", path+"?purge=1")
	if a.Text() == "" || w.Ended(a.Text()) != "OK" {
		w.T.Fatalf("remove guest %d: got %+v", vmid, a)
	}
	return a.Text()
}

func (w *World) Keep(vmid int) {
	w.T.Helper()
	defer bubbletest.Tick()
	_, err := w.Service.Desk.Keep(w.T.Context(), request.Caller{Name: "bob", Voids: true},
		op.Guest{Type: op.QEMU, VMID: vmid}, "production")
	if err != nil {
		w.T.Fatal(err)
	}
}

// Sign approves a request, whose op may have to wait.
func (w *World) Sign(r request.Request) {
	w.T.Helper()
	sitetest.Sign(w.T, w.Service.Desk, w.Bob, r)
	bubbletest.Tick()
}
