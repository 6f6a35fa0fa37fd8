package service

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/slowtest"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/audit/period"
)

const toolToken = "terraform@pve!tf"

// newUndoWorld returns a world whose policy only allows standing orders with undo.
func newUndoWorld(t *testing.T) *gatewayWorld {
	t.Helper()
	w := newGatewaySite(t)
	policy, err := os.ReadFile(w.conf.Policy.Path)
	if err == nil {
		withUndo := strings.Replace(string(policy), "standing: true", "undo: 1s, standing_undo: true", 1)
		err = os.WriteFile(w.conf.Policy.Path, []byte(withUndo), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	w.conf.Host.Proxmox.User = simcluster.ServiceUser
	w.conf.Host.Proxmox.PasswordFile = writtest.File(t, "password", simcluster.AddServiceUser(w.sim)+"\n")
	w.start()
	return w
}

// allowRemovals adds a standing order with undo for a client.
func (w *gatewayWorld) allowRemovals(client, undo string) {
	w.t.Helper()
	now := time.Now().UTC().Truncate(time.Second)
	raw, err := signedop.SealStandingOrder(signedop.StandingOrder{
		Version: 1, Nonce: op.NonceOf(newClaim()), Audience: w.service.Audience, Client: client, Classes: []op.Class{op.GuestDestroy},
		On: signedop.On{VMIDs: []string{"100-9999"}}, Undo: undo, Limits: []signedop.Limit{{Ops: 20, Per: "1d"}},
		Role: "operator", RequestedBy: "alice", NotBefore: now, ExpiresAt: now.Add(time.Hour), Reason: "the bin empties itself",
	}, w.bob)
	if err == nil {
		_, err = w.service.standingDesk.Add(w.t.Context(), "laptop", raw)
	}
	if err != nil {
		w.t.Fatal(err)
	}
}

// newestRequest returns the newest open request for a guest.
func (w *gatewayWorld) newestRequest(vmid int) (newest request.Request) {
	w.t.Helper()
	for _, r := range w.requests() {
		if r.Plan.Target.Owner() == vmid && r.MadeAt.After(newest.MadeAt) {
			newest = r
		}
	}
	if newest.Nonce == "" {
		w.t.Fatalf("guest %d has no request", vmid)
	}
	return newest
}

// clickRemove removes a machine in the host's page, and returns its request and its task's log.
func (p page) clickRemove(vmid int) (request.Request, string) {
	p.w.t.Helper()
	a := p.call("DELETE", fmt.Sprint("/nodes/pve1/qemu/", vmid), "")
	upid := a.text()
	if upid == "" || p.w.ended(upid) != "OK" {
		p.w.t.Fatalf("remove guest %d: %s", vmid, a.body)
	}
	return p.w.newestRequest(vmid), p.w.log(upid)
}

func TestToolSeesRemovalUnderStandingOrderEndInRecycleBin(t *testing.T) {
	t.Parallel()
	w := newUndoWorld(t)
	w.allowRemovals(toolToken, "14d")
	log := w.log(w.remove(105))
	if !strings.Contains(log, "under bob's standing order") || strings.Contains(log, "Approve") {
		t.Errorf("log: %s", log)
	}
	if r := w.newestRequest(105); r.StandingOrder == "" || r.RunsAt.Sub(r.MadeAt).Round(time.Hour) != 14*24*time.Hour {
		t.Errorf("got %+v, want it to go in 14 days", r)
	}
	if a := w.call(w.gateway, "GET", "/nodes/pve1/qemu/105/config"); !strings.Contains(a.Status, "does not exist") {
		t.Errorf("the tool still sees the guest: %s", a.Status)
	}
	w.keep(105)
	if a := w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/105"); !strings.HasPrefix(a.Status, "400 refused by bob: production") {
		t.Errorf("got %+v, want bob's reason", a)
	}
	w.wantSound()
}

func TestOrderWithUndoCoversClicks(t *testing.T) {
	t.Parallel()
	w := newUndoWorld(t)
	alice := w.page("ui-alice")
	w.allowRemovals("ui-alice@pve", "14d")
	if r, _ := alice.clickRemove(105); r.StandingOrder == "" {
		t.Errorf("a guest that she has not read: got %s", r.Document)
	}
	w.sim.DestroyGuest(105)
	w.addGuest(105, "next")
	if r, _ := alice.clickRemove(105); r.StandingOrder == "" || !strings.Contains(string(r.Document), `"next"`) {
		t.Errorf("a reused number: got %s", r.Document)
	}
	alice.call("PUT", "/nodes/pve1/qemu/105/config", "protection=0") // which keeps it
	r, log := alice.clickRemove(105)
	if r.StandingOrder != "" || r.Missing == "" || !strings.Contains(string(r.Document), "next was kept by ui-alice") ||
		!strings.Contains(log, "because the guest was kept") {
		t.Errorf("a kept guest: got %s, and the log %s", r.Document, log)
	}
	w.wantSound()
}

func TestTokenIsNoClick(t *testing.T) {
	t.Parallel()
	for _, client := range []string{"terraform@pve", toolToken} { // the order is for the token's user, or for the token
		w := newUndoWorld(t)
		w.allowRemovals(client, "14d")
		r, err := http.NewRequestWithContext(t.Context(), http.MethodDelete, w.gateway+"/api2/json/nodes/pve1/qemu/105", nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("Authorization", "PVEAPIToken="+toolToken+"=secret")
		r.Header.Set("X-Requested-With", "XMLHttpRequest")
		w.ended(w.send(r).text())
		if got := w.newestRequest(105); got.StandingOrder != "" {
			t.Errorf("an order for %s covers a guest that the token has never read", client)
		}
	}
}

// report returns the auditor's page about one guest, or about all.
func (w *gatewayWorld) report(vmid int) string {
	w.t.Helper()
	var page strings.Builder
	noChanges := func(context.Context, io.Writer) error { return nil }
	r, err := period.Build(w.t.Context(), audit.NewStoreReader(w.service.Store), noChanges, period.Scope{VMID: vmid}, audit.Options{})
	if err == nil {
		err = r.Write(period.Origin{}, func(name string) (io.Writer, error) {
			if name == period.PageFile {
				return &page, nil
			}
			return io.Discard, nil
		})
	}
	if err != nil {
		w.t.Fatal(err)
	}
	return page.String()
}

func TestRecycleBinEmptiesItself(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	w := newUndoWorld(t)
	w.allowRemovals(toolToken, "1s")
	w.remove(105)
	w.until("the guest's end", func() bool {
		left, _, err := w.service.desk.UpdateAndListBin(t.Context(), request.Caller{Name: "test", ReadsAll: true})
		return err == nil && len(left) == 0
	})
	if _, there := w.sim.Guest(105); there {
		t.Error("the guest is still there")
	}
	w.wantSound()
	for _, vmid := range []int{0, 105} { // the report on one guest lists each operation
		page := w.report(vmid)
		if !strings.Contains(page, "Ran under bob&#39;s standing order") || strings.Contains(page, "pproved by bob") {
			t.Errorf("the report on VMID %d doesn't name the standing order in place of an approval", vmid)
		}
	}
}
