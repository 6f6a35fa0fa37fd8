package host_test

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

func TestOfflineWarningNamesNodesButNoGuests(t *testing.T) {
	plan := op.Plan{Unknown: []op.PlanGap{
		{Kind: op.GapOffline, Unread: &op.UnreadList{{Node: "pve2", Guests: []string{"qemu/300", "lxc/301"}}}},
		{Kind: op.GapOffline, Unread: &op.UnreadList{{Node: "pve3", Guests: []string{"qemu/302"}}}},
	}}
	if got := host.OfflineWarning(plan); !strings.Contains(got, "pve2 and on node pve3") || strings.Contains(got, "30") {
		t.Error(got)
	}

	refused := op.PlanGap{Kind: op.GapRefused, Unread: plan.Unknown[0].Unread}
	if got := host.OfflineWarning(op.Plan{Unknown: []op.PlanGap{refused}}); got != "" {
		t.Error(got)
	}
}
