//go:build slow || long

package gateway

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/audit"
	"github.com/writ-pve/writ/projections/audit/period"
)

const toolToken = "terraform@pve!tf"

// newestRequest returns the newest open request for a guest.
func newestRequest(w *servicetest.World, vmid int) (newest request.Request) {
	w.T.Helper()
	for _, r := range w.Requests() {
		if r.Plan.Target.Owner() == vmid && r.MadeAt.After(newest.MadeAt) {
			newest = r
		}
	}
	if newest.Nonce == "" {
		w.T.Fatalf("guest %d has no request", vmid)
	}
	return newest
}

// clickRemove removes a machine in the host's page, and returns its request and its task's log.
func (p page) clickRemove(vmid int) (request.Request, string) {
	p.w.T.Helper()
	a := p.call("DELETE", fmt.Sprint("/nodes/pve1/qemu/", vmid), "")
	upid := a.Text()
	if upid == "" || p.w.Ended(upid) != "OK" {
		p.w.T.Fatalf("remove guest %d: %s", vmid, a.Body)
	}
	return newestRequest(p.w, vmid), taskLog(p.w, upid)
}

func TestToolSeesRemovalUnderStandingOrderEndInRecycleBin(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewUndoWorld(t)
		w.AllowRemovals(toolToken, "14d")
		log := taskLog(w, w.Remove(105))
		if !strings.Contains(log, "under bob's standing order") || strings.Contains(log, "Approve") {
			t.Errorf("log: %s", log)
		}
		if r := newestRequest(w, 105); r.StandingOrder == "" || r.RunsAt.Sub(r.MadeAt).Round(time.Hour) != 14*24*time.Hour {
			t.Errorf("got %+v, want it to go in 14 days", r)
		}
		if a := w.Call(w.Gateway, "GET", "/nodes/pve1/qemu/105/config"); !strings.Contains(a.Status, "does not exist") {
			t.Errorf("the tool still sees the guest: %s", a.Status)
		}
		w.Keep(105)
		if a := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105"); !strings.HasPrefix(a.Status, "400 refused by bob: production") {
			t.Errorf("got %+v, want bob's reason", a)
		}
		w.WantSound()
	})
}

func TestOrderWithUndoCoversClicks(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewUndoWorld(t)
		alice := pageOf(w, "ui-alice")
		w.AllowRemovals("ui-alice@pve", "14d")
		if r, _ := alice.clickRemove(105); r.StandingOrder == "" {
			t.Errorf("a guest that she has not read: got %s", r.Document)
		}
		w.Sim.DestroyGuest(105)
		addGuest(w, 105, "next")
		if r, _ := alice.clickRemove(105); r.StandingOrder == "" || !strings.Contains(string(r.Document), `"next"`) {
			t.Errorf("a reused number: got %s", r.Document)
		}
		alice.call("PUT", "/nodes/pve1/qemu/105/config", "protection=0") // which keeps it
		r, log := alice.clickRemove(105)
		if r.StandingOrder != "" || r.Missing == "" || !strings.Contains(string(r.Document), "next was kept by ui-alice") ||
			!strings.Contains(log, "because the guest was kept") {
			t.Errorf("a kept guest: got %s, and the log %s", r.Document, log)
		}
		w.WantSound()
	})
}

func TestTokenIsNoClick(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		for _, client := range []string{"terraform@pve", toolToken} { // the order is for the token's user, or for the token
			w := servicetest.NewUndoWorld(t)
			w.AllowRemovals(client, "14d")
			r, err := http.NewRequestWithContext(t.Context(), http.MethodDelete, w.Gateway+"/api2/json/nodes/pve1/qemu/105", nil)
			if err != nil {
				t.Fatal(err)
			}
			r.Header.Set("Authorization", "PVEAPIToken="+toolToken+"=secret")
			r.Header.Set("X-Requested-With", "XMLHttpRequest")
			w.Ended(w.Send(r).Text())
			if got := newestRequest(w, 105); got.StandingOrder != "" {
				t.Errorf("an order for %s covers a guest that the token has never read", client)
			}
		}
	})
}

// auditReport returns the auditor's page about one guest, or about all.
func auditReport(w *servicetest.World, vmid int) string {
	w.T.Helper()
	var page strings.Builder
	noChanges := func(context.Context, io.Writer) error { return nil }
	r, err := period.Build(w.T.Context(), audit.NewStoreReader(w.Service.Store), noChanges, period.Scope{VMID: vmid}, audit.Options{})
	if err == nil {
		err = r.Write(period.Origin{}, func(name string) (io.Writer, error) {
			if name == period.PageFile {
				return &page, nil
			}
			return io.Discard, nil
		})
	}
	if err != nil {
		w.T.Fatal(err)
	}
	return page.String()
}

func TestRecycleBinEmptiesItself(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewUndoWorld(t)
		w.AllowRemovals(toolToken, "1s")
		w.Remove(105)
		w.Until("the guest's end", func() bool {
			left, _, err := w.Service.Desk.UpdateAndListBin(t.Context(), request.Caller{Name: "test", ReadsAll: true})
			return err == nil && len(left) == 0
		})
		if _, there := w.Sim.Guest(105); there {
			t.Error("the guest is still there")
		}
		w.WantSound()
		for _, vmid := range []int{0, 105} { // the report on one guest lists each operation
			page := auditReport(w, vmid)
			if !strings.Contains(page, "Ran under bob&#39;s standing order") || strings.Contains(page, "pproved by bob") {
				t.Errorf("the report on VMID %d doesn't name the standing order in place of an approval", vmid)
			}
		}
	})
}
