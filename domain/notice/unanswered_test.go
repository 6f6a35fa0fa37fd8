package notice_test

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/notice"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

func TestRequestGetsOneReminder(t *testing.T) {
	r, d := requestFor(1, "old")
	r.MadeAt = time.Date(2027, 1, 25, 0, 0, 0, 0, time.UTC)
	r.ExpiresAt = r.MadeAt.Add(24 * time.Hour)
	after := func(hours int) *notice.Notice {
		return notice.OfReminder(r, d, r.MadeAt.Add(time.Duration(hours)*time.Hour))
	}
	if after(11) != nil || after(24) != nil {
		t.Error("got a reminder before half of the time, or after the expiry")
	}
	if n := after(12); n == nil || n.ID != after(23).ID || n.ID == notice.OfRequest(r, d).ID {
		t.Errorf("got %+v, want one reminder with an id of its own", n)
	}
	r.Wait = &request.Wait{Day: r.MadeAt.Add(4 * time.Hour)}
	if after(2) == nil {
		t.Error("no reminder before the guest's day")
	}
	if r.MaySign = nil; after(12) != nil {
		t.Error("got a reminder of an approved request")
	}
}

func TestNoticeOnlyWarnsOfRequestsWithoutUndo(t *testing.T) {
	r, d := requestFor(1, "old")
	warns := func() bool { return strings.HasPrefix(notice.OfRequest(r, d).Title, "NO RECYCLE BIN: ") }
	if !warns() {
		t.Error("no warning of a destroy at once")
	}
	if d.SetAside = r.Nonce; warns() {
		t.Error("got a warning of a guest that waits")
	}
	if d.AtOnce = true; !warns() {
		t.Error("no warning of a destroy that ends the wait")
	}
	if d.Class, d.SetAside, d.AtOnce = op.GuestShutdown, "", false; warns() {
		t.Error("got a warning of a shutdown")
	}
}

func TestPlainRewordsTimesButNotNames(t *testing.T) {
	got := notice.Plain("pbs:backup/vm/100/2027-01-25T16:28:01Z stays until 2027-01-25T16:28:01Z.")
	if want := "pbs:backup/vm/100/2027-01-25T16:28:01Z stays until 25 January 2027, 16:28 UTC."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestOnlyLapsedRequestsGetNoticeOfExpiry(t *testing.T) {
	r, d := requestFor(1, "old")
	r.State, r.SetAside, r.EndedAt = request.StateWithdrawn, r.Nonce, r.MadeAt.Add(24*time.Hour)
	r.Status = &request.Status{Phase: request.PhaseEnded, Outcome: request.OutcomeExpired}
	if n := notice.OfExpiry(r, d); n == nil || n.Title != "Destroy web-1: the request expired" {
		t.Errorf("without a first approval: got %+v", n)
	}
	if r.Status.Outcome = request.OutcomeDeclined; notice.OfExpiry(r, d) != nil {
		t.Error("a declined request counts as expired")
	}
	doubted := r
	doubted.Status = &request.Status{Phase: request.PhaseEnded, Outcome: request.OutcomeExpired, MayHaveRun: true}
	if n := notice.OfExpiry(doubted, d); n == nil || !strings.Contains(n.Text, request.MayHaveRunText) {
		t.Errorf("after a restore: got %+v", n)
	}
	if r.State = request.StateExpired; notice.OfExpiry(r, d) == nil {
		t.Error("no notice of an expired request")
	}
}
