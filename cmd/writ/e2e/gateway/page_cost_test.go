//go:build slow || long

package gateway

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
)

// Nodes answer three such reads at a time, and the page's user waits for some of them.
func TestClicksCostFewReads(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		w := servicetest.NewWorld(t)
		w.Sim.PowerGuest(911, true)
		alice := pageOf(w, "ui-alice")
		const background = 8 // the service's own reads, which can fall into the same time
		for _, click := range []struct {
			method, path string
			most         int
		}{
			{"POST", "/nodes/pve1/qemu/911/status/stop", 17 + background},
			{"POST", "/nodes/pve1/qemu/911/status/shutdown", 17 + background},
			{"DELETE", "/nodes/pve1/qemu/105?purge=1", 27 + background}, // it reads the configurations of all three guests
		} {
			w.Calls.Take()
			if a := alice.call(click.method, click.path, ""); a.Success != 1 {
				t.Errorf("%s %s: got %+v", click.method, click.path, a)
			}
			if all := w.Calls.Take(); len(all) > click.most {
				t.Errorf("%s %s: the host was asked %d times, want at most %d:\n%s",
					click.method, click.path, len(all), click.most, strings.Join(all, "\n"))
			}
		}
	})
}
