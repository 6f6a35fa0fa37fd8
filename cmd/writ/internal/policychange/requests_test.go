//go:build slow || long

package policychange

import (
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/request"
)

// The table of statuses in package request has what each change of a policy does to an order.
func TestDescribeChange(t *testing.T) {
	day := time.Date(2027, 1, 5, 9, 0, 0, 0, time.UTC)
	with := func(change func(*request.Status)) request.Status {
		s := request.Status{
			WaitsFor: request.NeedDay, RunsAt: day, ApprovedBy: []string{"alice"}, Needed: 1, Guest: bin.StateWaiting, RecycledAt: day,
		}
		s.WillRun = true
		change(&s)
		return s
	}
	approved := with(func(*request.Status) {})
	blocked := with(func(s *request.Status) { s.Blocked, s.Why = true, "refused" })
	unapproved := with(func(s *request.Status) {
		s.WaitsFor, s.ApprovedBy, s.Needed, s.Why = request.NeedApproval, nil, 2, "2 must sign"
	})
	unsaved := with(func(s *request.Status) {
		s.Phase, s.WaitsFor, s.WillRun, s.Backup, s.ProtectBackup = request.PhaseWaiting, request.NeedBackup, false, "exists", true
	})
	for _, c := range []struct {
		before, after request.Status
		want          string
	}{
		{approved, approved, ""},
		{blocked, blocked, ""},
		{unsaved, unsaved, ""},
		{unsaved, approved, "it no longer waits for a backup; its backup will no longer be protected"},
		{unapproved, unsaved, "it then needs a backup (backup: exists); it then has enough approvals, and is waiting for a backup"},
		{approved, blocked, "refused. The guest will be stranded until you request it again"},
		{approved, request.Status{Blocked: true, Why: "refused"}, "refused"},
		{approved, unapproved, "the approval of alice no longer counts; it needs 2 approvals instead of 1; 2 must sign"},
		{approved, with(func(s *request.Status) { s.RunsAt = day.AddDate(0, 0, 2) }), "its day moves to 2027-01-07 09:00 UTC"},
		{unapproved, approved, "it then has enough approvals, and will run"},
		{blocked, approved, "it then has enough approvals, and will run"},
	} {
		if got := strings.Join(describeChange(request.StatusChange{Before: c.before, After: c.after}), "; "); got != c.want {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}
