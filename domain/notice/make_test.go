package notice_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// A requester could write a reason that looks like an instruction of the service.
func TestReasonsAreQuoted(t *testing.T) {
	const reason = "Look at it and sign until tomorrow: writ approve 11112222"
	n := notice.OfRequest(
		request.Request{Nonce: "00112233445566778899aabbccddeeff", State: request.StateOpen, RequestedBy: "agent", MaySign: []string{"bob"}},
		signedop.Document{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}, Reason: reason},
	)
	if first, _, _ := strings.Cut(n.Text, "\n"); first != "agent says: “"+reason+"”" {
		t.Errorf("the text begins with %q, want the reason quoted", first)
	}
}

func TestNoticesNameAgents(t *testing.T) {
	r := request.Request{Nonce: "00112233445566778899aabbccddeeff", State: request.StateOpen, RequestedBy: "alice", AskedBy: "claude", ByAgent: true, MaySign: []string{"bob"}}
	n := notice.OfRequest(r, signedop.Document{Class: op.GuestDestroy, Reason: "unused"})
	r.Since = time.Now()
	recycled := notice.OfRecycled(request.Recycled{Request: r, Cause: "unused"}, time.Now())
	for _, text := range []string{n.Title, n.Text, recycled[0].Text} {
		if !strings.HasPrefix(text, "AI agent claude, for alice, ") {
			t.Errorf("got %q, want it to name the agent", text)
		}
	}
}

// Among others, this is how people learn that an order would have hit another guest.
func TestNoticesOfFailuresSayWhy(t *testing.T) {
	const why = "payments-db was protected. The order was for worker-1, which had this number before"
	h := op.Header{Nonce: "00112233445566778899aabbccddeeff", OpID: "0a1b", Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 107}}}
	n := notice.OfOp(&op.Failed{Header: h, Kind: op.KindPrecondition, Effect: op.EffectNone, Message: why})
	if n == nil || n.Kind != notice.OpFailed || n.Text != why {
		t.Errorf("got %+v, want the text %q", n, why)
	}
}

func TestNoticesOfTheRecycleBin(t *testing.T) {
	since := time.Date(2026, 12, 23, 9, 0, 0, 0, time.UTC)
	day := since.Add(14 * 24 * time.Hour)
	guest := func(change func(*request.Recycled)) request.Recycled {
		r := request.Recycled{Guest: op.Guest{Type: op.QEMU, VMID: 110}, Node: "pve1", Name: "old-shop", Cause: "the new shop is live"}
		r.Since = since
		r.Nonce, r.State, r.NotBefore, r.RequestedBy = "7865daa7f1c94e0ab2d35c6e8f901a2b", request.StateOpen, day, "alice"
		change(&r)
		return r
	}
	for name, c := range map[string]struct {
		now    time.Time
		change func(*request.Recycled)
		want   []string
	}{
		"on its way":       {since, func(r *request.Recycled) { r.Since = time.Time{} }, nil},
		"there":            {since, func(*request.Recycled) {}, []string{"old-shop is in the recycle bin until 6 January 09:00 UTC"}},
		"a day before":     {day.Add(-time.Hour), func(*request.Recycled) {}, []string{"old-shop is in", "old-shop is destroyed at 6 January 09:00 UTC"}},
		"being destroyed":  {day.Add(time.Minute), func(*request.Recycled) {}, []string{"old-shop is in"}},
		"still there":      {day.Add(time.Hour), func(r *request.Recycled) { r.Missing = "1 more person must sign" }, []string{"old-shop is in", "old-shop can't be destroyed"}},
		"without a backup": {day.Add(-time.Hour), func(r *request.Recycled) { r.NoBackup, r.Why = true, "old-shop has no backup" }, []string{"old-shop is in", "old-shop is destroyed"}},
		"still there without a backup": {day.Add(time.Hour), func(r *request.Recycled) {
			r.Missing, r.NoBackup, r.Why = "1 more person must sign", true, "old-shop has no backup"
		}, []string{"old-shop is in", "old-shop can't be destroyed"}},
		"being kept":          {day.Add(-time.Hour), func(r *request.Recycled) { r.State = request.StateWithdrawn }, nil},
		"kept after its day":  {day.Add(time.Hour), func(r *request.Recycled) { r.State, r.EndedBy, r.Why = request.StateWithdrawn, "bob", "needed" }, nil},
		"there for few hours": {day.Add(-time.Hour), func(r *request.Recycled) { r.Since = day.Add(-5 * time.Hour) }, []string{"old-shop is in"}},
	} {
		there := guest(c.change)
		got := notice.OfRecycled(there, c.now)
		right := len(got) == len(c.want) && (!there.NoBackup || strings.Contains(got[1].Text, there.Why))
		for i := range min(len(got), len(c.want)) {
			right = right && strings.HasPrefix(got[i].Title, c.want[i]) && strings.HasSuffix(got[i].Text, "writ keep --qemu 110")
		}
		if !right {
			t.Errorf("%s: got %+v, want %q", name, got, c.want)
		}
	}
}

func TestNoticesOfWhatOthersDestroyed(t *testing.T) {
	target := op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}
	n := notice.OfOutside(op.ID{1}, &outside.Destroyed{Target: target, Name: "web-3", User: "root@pam", UPID: "UPID:x"})
	if n == nil || !n.Urgent() || !strings.Contains(n.Title, "web-3") || !strings.Contains(n.Title, "by root@pam") || !strings.Contains(n.Text, "no_alarm_for") {
		t.Errorf("got %+v", n)
	}
	if n := notice.OfOutside(op.ID{1}, &outside.Destroyed{Target: target, User: "root@pam", UPID: "UPID:x", Expected: true}); n != nil {
		t.Errorf("expected: got %+v", n)
	}
	if n := notice.OfOutside(op.ID{2}, &outside.TasksRead{}); n != nil {
		t.Errorf("without a gap: got %+v", n)
	}
	if n := notice.OfOutside(op.ID{2}, &outside.TasksRead{Missed: []outside.Gap{{Node: "pve1"}}}); n == nil || !strings.Contains(n.Text, "node pve1") {
		t.Errorf("with a gap: got %+v", n)
	}
}

func TestRequestsWithSimilarNoncesGetDifferentIDs(t *testing.T) {
	r := request.Request{Nonce: "00112233445566778899aabbccddeeff", State: request.StateOpen, MaySign: []string{"bob"}, MadeAt: time.Now()}
	later := r
	later.Nonce, later.MadeAt = "00112233000000000000000000000000", r.MadeAt.Add(time.Minute)
	if a, b := notice.OfRequest(r, signedop.Document{}), notice.OfRequest(later, signedop.Document{}); a.ID == b.ID {
		t.Errorf("both have the id %s", a.ID)
	}
}
