package service

import (
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
)

// hostCalls are the requests that reached the host.
type hostCalls struct {
	mu  sync.Mutex
	all []string // guarded by mu
	// changes are terraform's writes, except for those by which the gateway identifies it.
	changes []string
	arrives func() // called when one of these arrives; optional
}

func (c *hostCalls) note(r pvesim.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.all = append(c.all, r.Method+" "+r.Path+"?"+r.Query)
	path := strings.TrimPrefix(r.Path, "/api2/json")
	if r.Method != http.MethodGet && path != "/version" && strings.Contains(r.Header.Get("Authorization"), "terraform@pve!") {
		c.changes = append(c.changes, r.Method+" "+strings.TrimSuffix(path, "/"))
		if c.arrives != nil {
			c.arrives()
		}
	}
}

// take returns the requests since the last call.
func (c *hostCalls) take() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := c.all
	c.all = nil
	return all
}

// Nodes answer three such reads at a time, and the page's user waits for some of them.
func TestClicksCostFewReads(t *testing.T) {
	t.Parallel()
	w := newGatewayWorld(t)
	w.sim.PowerGuest(911, true)
	alice := w.page("ui-alice")
	const background = 8 // the service's own reads, which can fall into the same time
	for _, click := range []struct {
		method, path string
		most         int
	}{
		{"POST", "/nodes/pve1/qemu/911/status/stop", 17 + background},
		{"POST", "/nodes/pve1/qemu/911/status/shutdown", 17 + background},
		{"DELETE", "/nodes/pve1/qemu/105?purge=1", 27 + background}, // it reads the configurations of all three guests
	} {
		w.calls.take()
		if a := alice.call(click.method, click.path, ""); a.Success != 1 {
			t.Errorf("%s %s: got %+v", click.method, click.path, a)
		}
		if all := w.calls.take(); len(all) > click.most {
			t.Errorf("%s %s: the host was asked %d times, want at most %d:\n%s",
				click.method, click.path, len(all), click.most, strings.Join(all, "\n"))
		}
	}
}
