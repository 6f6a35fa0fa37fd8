package host_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

func TestOfflineWarningNamesNodesButNoGuests(t *testing.T) {
	plan := op.Plan{Unknown: []op.PlanGap{{Why: host.GapOffline + "qemu 300, lxc 301 on node pve2; qemu 302 on node pve3"}}}
	if got := host.OfflineWarning(plan); !strings.Contains(got, "pve2 and on node pve3") || strings.Contains(got, "30") {
		t.Error(got)
	}
	if got := host.OfflineWarning(op.Plan{Unknown: []op.PlanGap{{Why: "a timeout"}}}); got != "" {
		t.Error(got)
	}
}
