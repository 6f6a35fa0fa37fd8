//go:build slow || long

package commands

import (
	"encoding/json"
	"flag"
	"fmt"
	"net/http"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

var hostDelay = flag.Duration("host-delay", 0, "delay the host's first answers to each service that a script starts")

// delayHost delays the cluster's answers by -host-delay, so that a script fails every time if it races with the service's first
// reads. Call end once the service has its address. Calls that arrive within one more delay are still late.
func delayHost(ts *testscript.TestScript) (end func()) {
	if *hostDelay == 0 || ts.Getenv("SIM_CA_FILE") == "" {
		return func() {}
	}

	hold := fmt.Sprintf(`{"kind":%q,"point":%q,"times":-1,"delay":%q}`, cluster.FaultHold, cluster.PointArrival, *hostDelay)
	var injected struct{ ID int }
	ts.Check(json.Unmarshal(askSim(ts, http.MethodPost, "/faults", hold), &injected))

	sim := simOf(ts)
	return func() {
		timer := time.AfterFunc(*hostDelay, func() {
			_, _ = sim.ask(http.MethodDelete, fmt.Sprint("/faults/", injected.ID), "") // the script may have ended
		})
		ts.Defer(func() { timer.Stop() })
	}
}
