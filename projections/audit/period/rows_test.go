package period

import (
	"testing"

	"github.com/writ-pve/writ/domain/op"
)

func TestReportCountsRecreatedContainerAsAnotherGuest(t *testing.T) {
	in := op.Intent{Class: op.GuestStop, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.LXC, VMID: 105}}}
	var r Report
	for _, uid := range []string{"aaaaaaaaaaaaaaaaaaaa", "aaaaaaaaaaaaaaaaaaaa", "bbbbbbbbbbbbbbbbbbbb"} {
		var row Operation
		row.launched(in, &op.Launching{Observed: op.Observed{UID: uid, MACs: []string{"BC:24:11:00:00:01"}}})
		r.Operations = append(r.Operations, &row)
	}
	if got := r.Guests(); got != 2 {
		t.Errorf("got %d guests, want 2", got)
	}
}
