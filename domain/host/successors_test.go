package host_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestOnlyApproversCanAcceptLossOfSuccessorsAddress(t *testing.T) {
	first := op.Successor{Interface: op.Interface{MAC: "BC:24:11:00:00:05", Bridge: "vnet1"}, Guest: op.Guest{Type: op.QEMU, VMID: 106}}
	later, other := first, first
	later.Guest.VMID, other.MAC = 107, "BC:24:11:00:00:06"
	warned := op.Plan{Remains: []op.PlanItem{first.PlanItem()}}
	for name, c := range map[string]struct {
		doc     signedop.Document
		plan    op.Plan
		now     op.Successor
		blocked bool
	}{
		"no warning":        {now: first, blocked: true},
		"a warning":         {plan: warned, now: first},
		"a later successor": {plan: warned, now: later},
		"another address":   {plan: warned, now: other, blocked: true},
		"a standing order":  {doc: signedop.Document{StandingOrder: "1"}, plan: warned, now: first, blocked: true},
	} {
		got := host.UnwarnedSuccessors(c.doc, c.plan, op.Observed{Successors: []op.Successor{c.now}})
		if got.Has(op.FieldAddress) != c.blocked {
			t.Errorf("%s: got %q, want an obstacle: %t", name, got, c.blocked)
		}
	}
}
