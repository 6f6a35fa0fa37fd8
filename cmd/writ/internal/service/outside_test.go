package service

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/outside"
)

// watched waits until the service has recorded how far it read the tasks.
func (w *gatewayWorld) watched() {
	w.t.Helper()
	for {
		if head, err := w.service.Store.Head(w.t.Context(), outside.Stream); err == nil && head.Type == outside.TypeTasksRead {
			return
		}
		if err := (clock.System{}).Wait(w.t.Context(), 20*time.Millisecond); err != nil {
			w.t.Fatal(err)
		}
	}
}

// With a shared token, only the ledger shows which tasks are writ's.
func TestDestroyedWhileTheServiceWasOff(t *testing.T) {
	t.Parallel()
	w := newGatewaySite(t)
	upTo := w.collect()
	w.start()
	w.watched()
	if _, err := w.sim.Inject(cluster.Fault{Kind: cluster.FaultCut, After: true, Method: "DELETE", Path: "/nodes/*/qemu/105"}); err != nil {
		t.Fatal(err)
	}
	w.call(w.gateway, "DELETE", "/nodes/pve1/qemu/105")
	for _, r := range w.requests() {
		approve(t, w.service, w.bob, r)
		w.service.engine.Wait(t.Context(), r.Nonce) // the host's answer is lost
	}
	stopTest(t, w.service)
	if _, found := w.sim.Guest(105); found {
		t.Fatal("writ's own operation has not destroyed its guest")
	}
	w.call(w.host, "DELETE", "/nodes/pve1/qemu/911")
	w.start()
	all := slices.DeleteFunc(upTo(outside.TypeDestroyed), func(e notice.Event) bool { return e.Kind != notice.AlarmEvent })
	if len(all) != 1 {
		t.Fatalf("got %+v, want one alarm", all)
	}
	if e := all[0]; e.User != "terraform@pve!tf" || e.Target != "qemu 911 (node pve1)" || e.Node != "pve1" ||
		time.Since(e.Time) > time.Minute || !strings.Contains(e.Message, "destroyed outside writ") {
		t.Errorf("got %+v", e)
	}
	resp, err := http.Get(w.service.URL + "/v1/recovery") //nolint:noctx // the service ends with the test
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
	w.wantSound()
}
