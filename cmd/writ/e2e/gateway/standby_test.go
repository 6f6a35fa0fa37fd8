//go:build slow || long

package gateway

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/sitetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

// A tool reaches the standby. Its error must not look like a success to tools. The standby also shows the leader's tasks.
func TestStandbyGatewayRejectsOrders(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w, first, second := servicetest.NewReplicas(t)
		w.Conf = &first
		w.Start()
		upid := w.Call(w.Gateway, "DELETE", "/nodes/pve1/qemu/105").Text()
		if !strings.HasPrefix(upid, "UPID:") {
			t.Fatalf("the leader returned %q, want a task", upid)
		}

		follower, err := servicetest.Start(t, &second)
		if err != nil {
			t.Fatal(err)
		}
		defer sitetest.Stop(t, follower)
		w.Gateway = follower.GatewayURL
		for _, path := range []string{"/nodes/pve1/qemu/105", "/nodes/pve1/qemu/911/?purge=1"} {
			a := w.Call(w.Gateway, "DELETE", path)
			if !strings.HasPrefix(a.Status, "500 this instance of writ is not the leader") || string(a.Data) != "null" {
				t.Errorf("DELETE %s: got %+v", path, a)
			}
		}
		if got := w.Task(upid); got != "running" {
			t.Errorf("the leader's task is %q", got)
		}
		if len(w.Requests()) != 1 || countDestroyed(w) != 0 {
			t.Errorf("%d requests, and %d guests destroyed", len(w.Requests()), countDestroyed(w))
		}
		approveAll(w)
		if got := w.Task(upid); got != "OK" || countDestroyed(w) != 1 {
			t.Errorf("approved, the task has ended as %q, with %d guests destroyed", got, countDestroyed(w))
		}
	})
}
