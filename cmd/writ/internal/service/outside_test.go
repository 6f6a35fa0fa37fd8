//go:build slow || long

package service_test

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/outside"
)

// With a shared token, only the ledger shows which tasks are writ's.
func TestDestroyedWhileTheServiceWasOff(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewSite(t)
		upTo := w.Collect()
		w.Start()
		w.Watched()
		if _, err := w.Sim.Inject(cluster.Fault{Kind: cluster.FaultCut, After: true, Method: "DELETE", Path: "/nodes/*/qemu/105"}); err != nil {
			t.Fatal(err)
		}
		w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105")
		for _, r := range w.Requests() {
			sitetest.Approve(t, w.Service.Desk, w.Bob, r)
			w.Service.Engine.Wait(t.Context(), r.Nonce) // the host's answer is lost
		}
		sitetest.Stop(t, w.Service)
		if _, found := w.Sim.Guest(105); found {
			t.Fatal("writ's own operation has not destroyed its guest")
		}
		w.Call(w.Host, "DELETE", "/nodes/pve1/qemu/911")
		w.Start()
		all := slices.DeleteFunc(upTo(outside.TypeDestroyed), func(e notice.Event) bool { return e.Kind != notice.AlarmEvent })
		if len(all) != 1 {
			t.Fatalf("got %+v, want one alarm", all)
		}
		if e := all[0]; e.User != "terraform@pve!tf" || e.Target != "qemu 911 (node pve1)" || e.Node != "pve1" ||
			time.Since(e.Time) > time.Minute || !strings.Contains(e.Message, "destroyed outside writ") {
			t.Errorf("got %+v", e)
		}
		resp, err := http.Get(w.Service.URL + "/v1/recovery") //nolint:noctx // the service ends with the test
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		var shown struct {
			Outside []struct{ User string } `json:"destroyed_outside"`
		}
		if err != nil || json.Unmarshal(body, &shown) != nil || len(shown.Outside) != 1 || shown.Outside[0].User != "terraform@pve!tf" {
			t.Errorf("got %s, %v, want what was destroyed", body, err)
		}
		w.WantSound()
	})
}
