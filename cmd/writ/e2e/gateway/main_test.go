package gateway

import (
	"flag"
	"os"
	"runtime/debug"
	"testing"

	"github.com/writ-pve/writ/cmd/writ/e2e/machinetest"
	"github.com/writ-pve/writ/cmd/writ/e2e/servicetest"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

func TestMain(m *testing.M) {
	machinetest.Isolate()
	// Tests mostly wait, so run more of them in parallel than there are processors.
	if err := flag.Set("test.parallel", "4"); err != nil {
		panic(err)
	}
	debug.SetGCPercent(400) // there is memory enough, and little time
	os.Exit(m.Run())
}

// A gatewayWorld adds the helpers that only these tests need.
type gatewayWorld struct{ *servicetest.World }

func newGatewaySite(t *testing.T, nodes ...string) *gatewayWorld {
	t.Helper()
	return &gatewayWorld{servicetest.NewSite(t, nodes...)}
}

func newGatewayWorld(t *testing.T, nodes ...string) *gatewayWorld {
	t.Helper()
	return &gatewayWorld{servicetest.NewWorld(t, nodes...)}
}

func newRecyclingWorld(t *testing.T, roles ...string) *gatewayWorld {
	t.Helper()
	return &gatewayWorld{servicetest.NewRecyclingWorld(t, roles...)}
}

func newReplicas(t *testing.T) (w *gatewayWorld, first, second config.Config) {
	t.Helper()
	shared, first, second := servicetest.NewReplicas(t)
	return &gatewayWorld{shared}, first, second
}

func newReplicasWithOutage(t *testing.T) (w *gatewayWorld, first, second config.Config, outage func()) {
	t.Helper()
	shared, first, second, outage := servicetest.NewReplicasWithOutage(t)
	return &gatewayWorld{shared}, first, second, outage
}

func newUndoWorld(t *testing.T) *gatewayWorld {
	t.Helper()
	return &gatewayWorld{servicetest.NewUndoWorld(t)}
}
