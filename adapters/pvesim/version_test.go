package pvesim_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
)

func TestUpgradeChangesVersion(t *testing.T) {
	r := newRig(t, pvesim.Pace{})
	reports := func(release string) bool {
		return strings.Contains(string(r.call("GET", "/version", admin, "").Body), `"release":"`+release+`"`)
	}
	check(t, "9.2 by default", reports("9.2"), true)
	must(t, r.sim.Upgrade("9.3"))
	check(t, "9.3 after the upgrade", reports("9.3"), true)
	if err := r.sim.Upgrade("7.0"); err == nil {
		t.Error("a release that isn't simulated was accepted")
	}
}
