//go:build slow || long

package commands

import (
	"net/http"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/domain/clocktest"
)

func TestContainerIsNotShutDownForAnOpThatItsPendingChangesWouldFail(t *testing.T) {
	// Reading a container with environment variables takes more rights.
	withBackedUpGuest(t, pvesim.LXC, map[string]string{"env": "A=1"}, func(w *servicetest.World, archive string) {
		t := w.T
		_, err := w.Sim.AddToken("root@pam!edit", pvesim.Token{Secret: "secret"})
		must(t, err)
		w.Sim.PowerGuest(200, true)
		clocktest.Pass(time.Minute)
		restore := restoreFlags(archive, "--lxc", "200", "--shut-down")
		early := requestWith(t, restore...)

		w.Sim.Do(t.Context(), pvesim.Request{
			Method: http.MethodPut, Path: "/api2/json/nodes/pve1/lxc/200/config", Query: "nameserver=192.0.2.53",
			Header: http.Header{"Authorization": {"PVEAPIToken=root@pam!edit=secret"}},
		})
		said, _ := runs(t, append([]string{"request", "--reason", "test"}, restore...)...)
		wantSaid(t, said, "pending changes (nameserver)")

		runs(t, "approve", early, "--key", w.Path("key"), "--yes")
		clocktest.Pass(time.Minute)
		if g, _ := w.Sim.Guest(200); !g.Running || g.Config["nameserver"] != "" {
			t.Fatalf("got %+v, want it running, with the change pending", g)
		}

		// The recycle bin expects no exact configuration, so that removal goes ahead.
		mustRun(t, "approve", requestWith(t, "--lxc", "200", "--shut-down"), "--key", w.Path("key"), "--yes")
		clocktest.Pass(time.Minute)
		if g, _ := w.Sim.Guest(200); !g.Protection || g.Config["nameserver"] == "" {
			t.Errorf("got %+v, want it in the recycle bin, with the change applied", g)
		}
	})
}
