package request_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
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
		askedBy string
		origin  request.OriginKind
		caller  string
		want    bool
	}{
		{"laptop", request.FromOther, "alice", true},
		{"laptop", request.FromOther, "alice@pve", true},
		{"laptop", request.FromOther, "bob", false},
		{"terraform", request.FromTool, "terraform", true},
		{"terraform", request.FromTool, "alice", false},
		{"agent", request.FromOther, "alice", false},
		{gate.Tokenless, request.FromOther, gate.Tokenless, false},
		{"root (local)", request.FromOther, "root (local)", false},
	} {
		var in request.Streams
		in.Request.Made = &request.Made{AskedBy: c.askedBy, RequestedBy: "alice", ByAgent: c.askedBy == "agent"}
		in.Request.Made.Origin.Kind = c.origin
		if got := in.IsRequester(c.caller); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestEachReasonCountsWithEachPersonsNewestFirst(t *testing.T) {
	in := destroy(105).Intent
	proposal := request.Proposal{Document: signedop.Document{Class: in.Class, Target: in.Target}}
	for said, want := range map[string]string{
		"carol:hold,dave:typo":                      "typo,hold",
		"carol:old,dave:typo,carol@pve:new":         "new,typo,old",
		"dave:hold,carol:a,carol:b,carol:c":         "c,hold,b,a",
		"carol:hold,carol@pve:hold":                 "hold",
		"carol:" + request.NoReason + ",carol:hold": "hold",
		"carol:hold,carol:" + request.NoReason:      "hold",
		"root (local):hold,root (local):typo":       "typo,hold",
		"root (local):hold,root (local):hold":       "hold",
	} {
		var open []*request.No
		for i, no := range strings.Split(said, ",") {
			by, reason, _ := strings.Cut(no, ":")
			open = append(open, &request.No{By: by, Reason: reason, At: time.Unix(int64(i), 0), Intent: in})
		}
		var got []string
		for _, no := range proposal.Objections(open) {
			got = append(got, no.Reason)
		}
		if strings.Join(got, ",") != want {
			t.Errorf("%s: got %q, want %s", said, got, want)
		}
	}
}

func TestWhichOpsAnObjectionOpposes(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2027, 1, n, 0, 0, 0, 0, time.UTC) }
	other := func(class op.Class) request.Proposal {
		return request.Proposal{Document: signedop.Document{Class: class, Target: destroy(105).Intent.Target}}
	}
	removal := func(requested, due int, stay op.Nonce) request.Proposal {
		p := other(op.GuestDestroy)
		p.RequestedAt, p.Document.NotBefore = day(requested), day(due)
		p.Document.SetAside, p.Document.AtOnce = stay, stay != "" && requested == due
		return p
	}
	voided := func(p request.Proposal) *request.Streams {
		var in request.Streams
		in.Op.Voided = &op.Voided{VoidedBy: "carol"}
		in.Request.Made, in.Request.Order = &request.Made{AskedBy: "alice"}, p.Document
		in.Request.Made.At = p.RequestedAt
		return &in
	}
	keep := voided(removal(1, 15, "a")).Keep(&bin.Kept{By: "carol"})
	notEarly, notNow := voided(removal(5, 5, "a")).Decline(), voided(removal(5, 5, "")).Decline()
	backup, rotation := other(op.BackupDelete), other(op.SnapshotDelete)
	backup.Document.Target = op.Target{Node: "pve1", Volume: "local:backup/vzdump-qemu-105-2027_01_01-00_00_00.vma.zst"}
	rotation.Rotation = true
	for name, c := range map[string]struct {
		no   *request.No
		op   request.Proposal
		want int
	}{
		"keep, backup":                  {keep, backup, 1},
		"keep, snapshot":                {keep, other(op.SnapshotDelete), 1},
		"keep, rotation":                {keep, rotation, 0},
		"keep, reboot":                  {keep, other(op.GuestReboot), 0},
		"decline, backup":               {notNow, backup, 0},
		"not early, the stay's destroy": {notEarly, removal(1, 15, "a"), 0},
		"not early, early again":        {notEarly, removal(6, 6, "a"), 1},
		"not early, another stay":       {notEarly, removal(6, 20, "b"), 1},
		"not now, the running wait":     {notNow, removal(1, 15, ""), 0},
		"not now, a later wait":         {notNow, removal(6, 20, ""), 1},
		"not now, an earlier duplicate": {notNow, removal(4, 4, ""), 1},
	} {
		if got := len(c.op.Objections([]*request.No{c.no})); got != c.want {
			t.Errorf("%s: got %d objections, want %d", name, got, c.want)
		}
	}
}
