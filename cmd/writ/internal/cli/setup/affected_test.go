package setup

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/slowtest"
)

const aDay = 24 * time.Hour

// approvedByRequester returns alice's request for a guest that has been in the recycle bin for 4 of its 14 days.
func approvedByRequester(now time.Time) requests.OpRequest {
	since, day := now.Add(-4*aDay), now.Add(10*aDay)
	return requests.OpRequest{
		Nonce: strings.Repeat("ab", 16), State: "open", Role: everydayRole, RequestedBy: "alice", Class: string(op.GuestDestroy),
		Target: ops.TargetOf(op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 105}}), Name: "old-shop",
		SetAside: strings.Repeat("cd", 16), SetAsideAt: since, RunsAt: day, ExpiresAt: day.Add(7 * aDay),
		Wait: &requests.GuestWait{State: "waiting", Since: since, Day: day}, Approvals: []requests.Approval{{Person: "alice"}},
	}
}

func TestEffectOfAPolicyChangeOnARequest(t *testing.T) {
	now := time.Date(2027, 1, 5, 9, 0, 0, 0, time.UTC)
	undo := func(days int) func(policyDraft) {
		return func(p policyDraft) { p.setRecycleBin(time.Duration(days) * aDay) }
	}
	secondPerson := func(p policyDraft) { p.Set("false", "roles", everydayRole, "requester_counts") }
	same := func(*requests.OpRequest) {}
	for name, c := range map[string]struct {
		change  func(policyDraft)
		request func(*requests.OpRequest)
		want    string // empty: it isn't affected
	}{
		"a much longer undo":     {undo(30), same, "expires on 2027-01-22 09:00 UTC, before its new day, 2027-01-31 09:00 UTC"},
		"a slightly longer undo": {undo(16), same, "its day moves to 2027-01-17 09:00 UTC"},
		"its days began again":   {undo(20), func(r *requests.OpRequest) { r.Wait.Since = now }, "will be stranded"},
		"a shorter undo":         {undo(7), same, ""},
		"no recycle bin":         {undo(0), same, ""},
		"a later day anyway":     {undo(16), func(r *requests.OpRequest) { r.RunsAt = now.Add(15 * aDay) }, ""},
		"stranded already":       {undo(30), func(r *requests.OpRequest) { r.Wait.State = "stranded" }, ""},
		"another role":           {undo(30), func(r *requests.OpRequest) { r.Role = ownerRole }, ""},
		"another class":          {undo(30), func(r *requests.OpRequest) { r.Class = string(op.SnapshotDelete) }, ""},
		"outside the bin":        {undo(30), func(r *requests.OpRequest) { r.SetAside = "" }, "will be refused"},
		"not in the bin yet":     {undo(30), func(r *requests.OpRequest) { r.Wait, r.SetAsideAt = nil, time.Time{} }, "may expire"},
		"a second person":        {secondPerson, same, "the approval of alice no longer counts"},
		"approved by another":    {secondPerson, func(r *requests.OpRequest) { r.Approvals[0].Person = "ben" }, ""},
	} {
		p, r := defaultPolicy(t, allGuests), approvedByRequester(now)
		before := p.Document()
		c.change(p)
		c.request(&r)
		got := strings.Join(affectedRequests(tightenings(before, p.Document()), []requests.OpRequest{r}, now), "\n")
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// serveRequest answers on the socket of the site's service, which has one open request.
func (s site) serveRequest(r requests.OpRequest) {
	s.t.Helper()
	path := s.config().SocketPath()
	must(s.t, os.MkdirAll(filepath.Dir(path), 0o700))
	socket, err := net.Listen("unix", path)
	must(s.t, err)
	server := &httptest.Server{
		Listener: socket, Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, call *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			var answer any = struct{}{}
			if call.URL.Path == "/v1/requests" {
				answer = requests.OpRequestList{Requests: []requests.OpRequest{r}}
			}
			_ = json.NewEncoder(w).Encode(answer)
		})},
	}
	server.Start()
	s.t.Cleanup(server.Close)
}

func TestSetupAndInviteFirstNameAffectedRequests(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	s := newSite(t)
	s.setup(0, "", "--yes", "--certificate", "none", "--recycle-bin", "14d")
	before := s.files()
	s.setup(2, "This can affect open requests", "--recycle-bin", "30d") // the service isn't running

	s.serveRequest(approvedByRequester(time.Now()))
	s.setup(2, "abababab  guest-destroy of qemu 105 (old-shop) on pve1: it expires on", "--recycle-bin", "30d")
	_, said := writtest.Run(t, Commands, "invite", "ben", "--second-person", "yes", "--config", s.path("writ.yaml"))
	if !strings.Contains(said, "(old-shop) on pve1: the approval of alice no longer counts") {
		t.Errorf("invite says:\n%s", said)
	}
	if s.files() != before {
		t.Errorf("the files have changed:\n%s", s.files())
	}
}
