package describe_test

import (
	"testing"

	"github.com/writ-pve/writ/cmd/writ/internal/describe"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func TestOfRequest(t *testing.T) {
	plan := op.Plan{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}}
	for _, x := range []struct {
		e    request.Event
		want string
	}{
		{&request.Made{AskedBy: "bot", RequestedBy: "alice", Plan: plan}, "alice asks for guest-destroy of " + plan.Target.String() + ", by way of bot"},
		{&request.Approved{Person: "bob", HandedInBy: "desk"}, "signed by bob; submitted by desk"},
		{&request.Submitted{OpID: "9c0b"}, "enough people have signed: op 9c0b"},
		{&request.Withdrawn{By: "alice", Reason: "no"}, "withdrawn by alice: no"},
		{&request.Withdrawn{Reason: "the gate refuses it"}, "can no longer run: the gate refuses it"},
		{&request.Expired{}, "expired before enough people had signed"},
	} {
		if got := describe.OfRequest(x.e); got != x.want {
			t.Errorf("%s: got %q, want %q", x.e.Type(), got, x.want)
		}
	}
}
