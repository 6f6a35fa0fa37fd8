package period

import (
	"strconv"
	"testing"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/audit"
)

func TestReportCountsRecreatedContainerAsAnotherGuest(t *testing.T) {
	in := op.Intent{Class: op.GuestStop, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.LXC, VMID: 105}}}
	r := replay{Report: &Report{Scope: Scope{VMID: 105}}, guests: audit.NewGuestRecord("105")}
	for i, uid := range []string{"aaaaaaaaaaaaaaaaaaaa", "aaaaaaaaaaaaaaaaaaaa", "bbbbbbbbbbbbbbbbbbbb"} {
		r.guests.Add(audit.GuestFact{
			Type: request.TypeMade, VMID: 105, Order: op.Nonce(strconv.Itoa(i)), Intent: &in,
			Identity: &op.Identity{UID: uid, MACs: []string{"BC:24:11:00:00:01"}},
		})
	}
	r.tellStories()
	if got := r.Guests(); got != 2 {
		t.Errorf("got %d guests, want 2", got)
	}
}

func TestReportDoesNotRepeatEvidence(t *testing.T) {
	evidence := &op.Evidence{Reasons: []string{"disk 0 is gone", "the guest is locked"}}
	if got := reasonsBesides("the target is half done: disk 0 is gone", evidence); got != "the guest is locked" {
		t.Errorf("got %q", got)
	}
}
