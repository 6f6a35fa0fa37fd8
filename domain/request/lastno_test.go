package request_test

import (
	"testing"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func TestNoFollowsTheGuestAndItsSnapshot(t *testing.T) {
	on := func(node, snapshot string) op.Intent {
		target := op.Target{Node: node, Guest: &op.Guest{Type: op.LXC, VMID: 105}}
		return op.Intent{Class: op.SnapshotDelete, Target: target, Params: op.Params{Snapshot: snapshot}}
	}
	container := func(name, mac string) bin.Identity {
		return bin.Identity{Type: op.LXC, Name: name, MACs: []string{mac}}
	}
	no := request.No{Intent: on("pve1", "old"), Guest: container("db", "A")}
	for name, c := range map[string]struct {
		in    op.Intent
		guest bin.Identity
		want  bool
	}{
		"renamed and migrated": {on("pve2", "old"), container("scratch", "A"), true},
		"recreated":            {on("pve1", "old"), container("db", "B"), false},
		"another snapshot":     {on("pve1", "new"), container("db", "A"), false},
	} {
		if got := no.IsAbout(c.in, c.guest); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestOnlyTheRequesterWithdrawsWithoutSayingNo(t *testing.T) {
	for _, c := range []struct {
		askedBy, reason, caller string
		want                    bool
	}{
		{"laptop", "retired", "alice", true},
		{"laptop", "retired", "alice@pve", true},
		{"laptop", "retired", "bob", false},
		{"terraform", "terraform" + request.AskedHost, "terraform", true},
		{"terraform", "terraform" + request.AskedHost, "alice", false},
		{"agent", "retired", "alice", false},
		{gate.Tokenless, "retired", gate.Tokenless, false},
	} {
		var in request.Streams
		in.Request.Made = &request.Made{AskedBy: c.askedBy, RequestedBy: "alice", ByAgent: c.askedBy == "agent"}
		in.Request.Order.Reason = c.reason
		if got := in.IsRequester(c.caller); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}
