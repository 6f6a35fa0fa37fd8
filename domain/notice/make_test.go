package notice_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin"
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
		request.Request{
			Nonce: "00112233445566778899aabbccddeeff", State: request.StateOpen, RequestedBy: "agent", MaySign: []string{"bob"},
			Status: &request.Status{Phase: request.PhaseWaiting},
		},
		signedop.Document{
			Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}, Reason: reason,
		},
	)
	if first, _, _ := strings.Cut(n.Text, "\n"); first != "agent says: “"+reason+"”" {
		t.Errorf("the text begins with %q, want the reason quoted", first)
	}
}

func TestNoticesNameAgents(t *testing.T) {
	r := request.Request{
		Nonce: "00112233445566778899aabbccddeeff", State: request.StateOpen,
		RequestedBy: "alice", AskedBy: "claude", ByAgent: true, MaySign: []string{"bob"},
		Status: &request.Status{Phase: request.PhaseWaiting, Guest: bin.StateWaiting},
	}
	n := notice.OfRequest(r, signedop.Document{Class: op.GuestDestroy, Reason: "unused"})
	r.Since, r.Wait = time.Now(), &request.Wait{State: bin.StateWaiting}
	recycled := notice.OfRecycled(request.Recycled{Request: r, Cause: "unused"}, time.Now())
	for _, text := range []string{n.Text, recycled[0].Text} {
		if !strings.HasPrefix(text, "AI agent claude, for alice, ") {
			t.Errorf("got %q, want it to name the agent", text)
		}
	}
}

// Among others, this is how people learn that an order would have hit another guest.
func TestNoticesOfFailuresSayWhy(t *testing.T) {
	const why = "payments-db was spared. The request was for worker-1, which had this number before"
	h := op.Header{
		Nonce: "00112233445566778899aabbccddeeff", OpID: "0a1b", Class: op.GuestDestroy,
		Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 107}},
	}
	n := notice.OfOp(&op.Failed{Header: h, Kind: op.KindPrecondition, Effect: op.EffectNone, Message: why}, signedop.Document{})
	if n == nil || n.Kind != notice.OpFailed || n.Text != why {
		t.Errorf("got %+v, want the text %q", n, why)
	}
}

// statusFor returns a status that fits a wait, and the approvals that are missing.
func statusFor(w request.Wait, missing string) *request.Status {
	s := &request.Status{Phase: request.PhaseWaiting, WaitsFor: request.NeedDay, Guest: w.State, RunsAt: w.Day, Why: w.Why}
	switch {
	case w.State == bin.StateLeaving:
		s.Phase, s.WaitsFor, s.Outcome = request.PhaseEnded, "", request.OutcomeKept
	case w.State == bin.StateStranded:
		s.Phase, s.WaitsFor = request.PhaseStranded, ""
	case w.State == bin.StateDestroying:
		s.Phase, s.WaitsFor = request.PhaseRunning, ""
	case missing != "":
		s.WaitsFor, s.MissingApprovals = request.NeedApproval, missing
	case w.Why == "no backup":
		s.WaitsFor = request.NeedBackup
	case w.State == bin.StateDue && w.Why != "":
		s.WaitsFor = request.NeedObstacle
	case w.State == bin.StateDue:
		s.WaitsFor = request.NeedLaunch
	}
	return s
}

func TestNoticesOfTheRecycleBin(t *testing.T) {
	since := time.Date(2026, 12, 23, 9, 0, 0, 0, time.UTC)
	day := since.Add(14 * 24 * time.Hour)
	const in, tomorrow, stays, lacks = "old-shop is in the recycle bin until 6 January 09:00 UTC", "old-shop is destroyed at 6 January 09:00 UTC", "old-shop can't be destroyed", "1 more person must sign"
	const moved = "The day of old-shop has moved to 6 January 09:00 UTC"
	before, after := day.Add(-time.Hour), day.Add(time.Hour)
	for name, c := range map[string]struct {
		now     time.Time
		wait    request.Wait
		missing string
		want    []string
	}{
		"on its way":       {since, request.Wait{State: bin.StateEntering}, "", nil},
		"there":            {since, request.Wait{State: bin.StateWaiting}, "", []string{in}},
		"a day before":     {before, request.Wait{State: bin.StateWaiting}, "", []string{in, tomorrow}},
		"its day has come": {after, request.Wait{State: bin.StateDue}, "", []string{in}},
		"being destroyed":  {after, request.Wait{State: bin.StateDestroying}, "", nil},
		"not approved":     {after, request.Wait{State: bin.StateWaiting}, lacks, []string{in, stays}},
		"held":             {after, request.Wait{State: bin.StateDue, Why: "it is locked"}, "", []string{"old-shop is in the recycle bin at least", stays}},
		"without a backup": {before, request.Wait{State: bin.StateWaiting, Why: "no backup"}, "", []string{in, tomorrow}},
		"lacks both":       {after, request.Wait{State: bin.StateWaiting, Why: "no backup"}, lacks, []string{in, stays}},
		"being kept":       {after, request.Wait{State: bin.StateLeaving, Why: "needed"}, "", nil},
		"stranded before its day": {
			since, request.Wait{State: bin.StateStranded, Cause: bin.StrandedChanged, Why: "it has a new disk"}, "", []string{stays},
		},
		"approved late": {
			before, request.Wait{State: bin.StateWaiting, Cause: bin.MovedByApproval, Why: "it was approved late"}, "", []string{in, moved},
		},
		"longer undo": {
			since, request.Wait{State: bin.StateWaiting, Cause: bin.MovedByUndo, Why: "the policy demands more"}, "", []string{in, moved},
		},
	} {
		r := request.Recycled{Guest: op.Guest{Type: op.QEMU, VMID: 110}, Node: "pve1", Name: "old-shop", Cause: "the new shop is live"}
		c.wait.Day = day
		r.Request = request.Request{
			Nonce: "7865daa7f1c94e0ab2d35c6e8f901a2b", SetAside: "1f2e", State: request.StateOpen,
			Since: since, NotBefore: since.Add(time.Hour), RequestedBy: "alice",
			Wait: &c.wait, Why: c.wait.Why, Missing: c.missing, NoBackup: c.wait.Why == "no backup", Status: statusFor(c.wait, c.missing),
		}
		got := notice.OfRecycled(r, c.now)
		right := len(got) == len(c.want) && (len(got) == 0 || strings.Contains(got[len(got)-1].Text, r.Why))
		for i := range min(len(got), len(c.want)) {
			right = right && strings.HasPrefix(got[i].Title, c.want[i]) && strings.HasSuffix(got[i].Text, "writ keep --qemu 110")
		}
		if !right {
			t.Errorf("%s: got %+v, want %q", name, got, c.want)
		}
	}
}

// A recipient gets each id once.
func TestEachSetbackOfAWaitHasItsOwnNotice(t *testing.T) {
	day := time.Date(2027, 1, 6, 9, 0, 0, 0, time.UTC)
	doc := signedop.Document{Target: op.Target{Node: "pve1", Volume: "local-lvm:vm-110-disk-1"}}
	ids := make(map[string]bool)
	for _, wait := range []request.Wait{
		{State: bin.StateWaiting, Day: day, Cause: bin.MovedByOutage, Why: "writ was down"},
		{State: bin.StateWaiting, Day: day.Add(time.Hour), Cause: bin.MovedByOutage, Why: "writ was down"},
		{State: bin.StateStranded, Day: day.Add(time.Hour), Cause: bin.StrandedExpired, Why: "its request has expired"},
	} {
		n := notice.OfWait(request.Request{Nonce: "7865daa7f1c94e0ab2d35c6e8f901a2b", Wait: &wait, Status: statusFor(wait, "")}, doc, day)
		if n == nil || ids[n.ID] || !strings.HasPrefix(n.Text, wait.Why+"\nTo keep it: writ decline 7865daa7") {
			t.Fatalf("%+v: got %+v after %v", wait, n, ids)
		}
		ids[n.ID] = true
	}
}

func TestNoticesOfWhatOthersDestroyed(t *testing.T) {
	target := op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}
	n := notice.OfOutside(op.ID{1}, &outside.Destroyed{Target: target, Name: "web-3", User: "root@pam", UPID: "UPID:x"})
	if n == nil || !n.Urgent() || !strings.Contains(n.Title, "web-3") || !strings.Contains(n.Title, "by root@pam") ||
		!strings.Contains(n.Text, "no_alarm_for") || !strings.Contains(n.Text, notice.ProtectionAdvice) {
		t.Errorf("got %+v", n)
	}
	if n := notice.OfOutside(op.ID{1}, &outside.Destroyed{Target: target, User: "root@pam", UPID: "UPID:x", Expected: true}); n != nil {
		t.Errorf("expected: got %+v", n)
	}
	if n := notice.OfOutside(op.ID{2}, &outside.TasksRead{}); n != nil {
		t.Errorf("without a gap: got %+v", n)
	}
	if n := notice.OfOutside(op.ID{2}, &outside.TasksRead{Missed: []outside.Gap{{Node: "pve1"}}}); n == nil ||
		!strings.Contains(n.Text, "node pve1") {
		t.Errorf("with a gap: got %+v", n)
	}
}

func TestRequestsWithSimilarNoncesGetDifferentIDs(t *testing.T) {
	r := request.Request{Nonce: "00112233445566778899aabbccddeeff", State: request.StateOpen, MaySign: []string{"bob"}, MadeAt: time.Now()}
	r.Status = &request.Status{Phase: request.PhaseWaiting}
	later := r
	later.Nonce, later.MadeAt = "00112233000000000000000000000000", r.MadeAt.Add(time.Minute)
	if a, b := notice.OfRequest(r, signedop.Document{}), notice.OfRequest(later, signedop.Document{}); a.ID == b.ID {
		t.Errorf("both have the id %s", a.ID)
	}
}

func TestNoticeOfAGuestThatIsHeldOnItsWayIntoTheRecycleBin(t *testing.T) {
	ordered := time.Date(2026, 12, 23, 9, 0, 0, 0, time.UTC)
	r := request.Recycled{Guest: op.Guest{Type: op.QEMU, VMID: 110}, Name: "old-shop"}
	r.Nonce, r.SetAside = "7865daa7f1c94e0ab2d35c6e8f901a2b", "1f2e"
	r.Wait = &request.Wait{State: bin.StateEntering, At: ordered, Why: "it is locked"}
	r.Status = statusFor(*r.Wait, "")
	if got := notice.OfRecycled(r, ordered.Add(time.Hour)); len(got) > 0 {
		t.Errorf("after an hour: got %+v", got)
	}
	if got := notice.OfRecycled(r, ordered.Add(25*time.Hour)); len(got) != 1 || !strings.Contains(got[0].Text, "it is locked") {
		t.Errorf("after a day: got %+v", got)
	}
}
