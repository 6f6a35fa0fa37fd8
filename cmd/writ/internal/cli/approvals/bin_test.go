//go:build slow || long

package approvals

import (
	"encoding/json"
	"errors"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

var (
	day   = time.Date(2027, 1, 6, 9, 0, 0, 0, time.UTC)
	web1  = ops.TargetOf(op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 100}})
	nonce = "7865daa7f1c94e0ab2d35c6e8f901a2b"
)

// statusIn returns a status that fits the state of an approved order's guest.
func statusIn(state, why string) *request.Status {
	s := &request.Status{Phase: request.PhaseWaiting, WaitsFor: request.NeedDay, Guest: bin.State(state), RunsAt: day, Why: why}
	switch {
	case s.GuestKept():
		s.Phase, s.WaitsFor, s.Outcome = request.PhaseEnded, "", request.OutcomeKept
	case s.Guest == bin.StateStranded:
		s.Phase, s.WaitsFor = request.PhaseStranded, ""
	case s.Guest == bin.StateDestroying:
		s.Phase, s.WaitsFor = request.PhaseRunning, request.NeedTask
	case s.Guest == bin.StateDue && why != "":
		s.WaitsFor = request.NeedObstacle
	case s.Guest == bin.StateDue:
		s.WaitsFor = request.NeedLaunch
	}
	return s
}

// The request is open in all of them, so only the recorded state tells them apart.
func TestBinShowsRecordedState(t *testing.T) {
	for _, c := range []struct{ state, why, want string }{
		{"entering", "web-1 can't be put into the recycle bin yet: it is locked", "2027-01-06 09:00 UTC"},
		{"waiting", "its day has moved", "2027-01-06 09:00 UTC"},
		{"due", "", "as soon as possible"},
		{"due", "it is locked", "not yet: see below"},
		{"destroying", "", "now"},
		{"stranded", "web-1 is not as it was", "no: request it again, or keep it"},
		{"leaving", "it still has the marks", "no: it was kept"},
	} {
		var text strings.Builder
		binText(&text, requests.RecycledList{
			Guests: []requests.RecycledGuest{
				{State: "open", Target: web1, DestroyedAt: day, Wait: requests.GuestWait{State: c.state}, Why: c.why, Status: statusIn(c.state, c.why)},
			},
			Storages: []requests.StorageSpace{{Storage: "ceph", Size: 3 << 30}},
		})
		want := c.state + " +" + c.want + " (?s:.*)" + c.why + "(?s:.*)\nceph +3(.0)? GiB"
		if !regexp.MustCompile(want).MatchString(text.String()) {
			t.Errorf("got\n%swant %q", text.String(), want)
		}
	}
}

func TestGuestWithUnknownOutcomeIsNotCalledDestroyed(t *testing.T) {
	guests := []requests.RecycledGuest{{Target: web1, Name: "web-1", Wait: requests.GuestWait{State: "destroying"}, OutcomeUnknown: true}}
	guests[0].Status = statusIn("destroying", "")
	var text strings.Builder
	binText(&text, requests.RecycledList{Guests: guests})
	(&status{Bin: guests}).binText(&text)
	if got := text.String(); regexp.MustCompile(`\bnow\b`).MatchString(got) || strings.Count(got, "unknown") != 3 { // the size, too
		t.Errorf("got\n%s", got)
	}
}

// keepAt runs writ keep against a service that has these routes, and returns its output and exit code.
func keepAt(t *testing.T, routes map[string]any) (string, int) {
	t.Helper()
	return keepWith(t, routes, "--qemu", "100")
}

// keepWith is keepAt with other arguments. The time is that of day.
func keepWith(t *testing.T, routes map[string]any, args ...string) (string, int) {
	t.Helper()
	service := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		answer, ok := routes[r.Method+" "+r.URL.Path]
		if w.Header().Set("Content-Type", "application/json"); !ok {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusNotFound)
			answer = route.NewProblem(http.StatusNotFound, route.NotFound, route.NoSuchPath)
		}
		if err := json.NewEncoder(w).Encode(answer); err != nil {
			t.Error(err)
		}
	})
	var out strings.Builder
	c := &console.Console{Out: &out, Err: &out, Now: func() time.Time { return day }}
	cmd := newKeepCmd(&app{c})
	cmd.Flags().BoolVar(&c.JSON, "json", false, "")
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	var err error
	bubbletest.Run(t, func(t *testing.T) {
		cmd.SetArgs(append([]string{"--url", bubbletest.Serve(t, service).URL}, args...))
		err = cmd.ExecuteContext(t.Context())
	})
	if exit, ok := errors.AsType[*console.ExitError](err); ok {
		return out.String(), exit.Code
	} else if err != nil {
		return err.Error(), console.ExitFailed
	}
	return out.String(), console.ExitOK
}

func TestKeepExitsZeroOnlyIfGuestIsKept(t *testing.T) {
	for _, c := range []struct {
		wait requests.GuestWait
		code int
		says string
	}{
		{requests.GuestWait{State: "kept", Why: request.NoReason}, 0, "^kept: qemu 100 on pve1\n$"},
		{
			requests.GuestWait{State: "kept", Why: "it is needed; its storage has lost local:snippets/a.yaml"},
			0, "^kept: .*\n.*lost local:snippets/a.yaml",
		},
		{
			requests.GuestWait{State: "leaving", ProtectedUntil: day},
			0,
			"stays protected until 2027-01-06 09:00 UTC, because a lost call",
		},
		{
			requests.GuestWait{State: "leaving", Why: "no reason given; the guest is locked"},
			8,
			"^leaving: .* can't be destroyed any more, but it still has the marks.*\nthe guest is locked",
		},
		{requests.GuestWait{State: "waiting"}, 8, "^waiting: "},
	} {
		answer := requests.OpRequest{Target: web1, Wait: &c.wait, Status: statusIn(c.wait.State, c.wait.Why)}
		out, code := keepAt(t, map[string]any{"POST /v1/bin/qemu/100/keep": answer})
		if code != c.code || !regexp.MustCompile(c.says).MatchString(out) {
			t.Errorf("%+v: got %d and %q, want %d and %q", c.wait, code, out, c.code, c.says)
		}
	}
}

func TestKeepSaysNotSafeIfServiceIsTooOld(t *testing.T) {
	withoutRemover := requests.RecycledList{Guests: []requests.RecycledGuest{{Nonce: nonce, Target: web1, Name: "web-1", AskedBy: "ci"}}}
	for _, routes := range []map[string]any{{}, {"GET /v1/bin": withoutRemover, "GET /v1/requests": requests.OpRequestList{}}} {
		for _, args := range []string{"--qemu 100", "--qemu 100,101", "web-1", "--removed-by ci"} {
			out, code := keepWith(t, routes, strings.Fields(args)...)
			if code != console.ExitFailed || !strings.Contains(out, "too old") || !strings.Contains(out, "NOT SAFE") {
				t.Errorf("%s with %d routes: got %d and %q", args, len(routes), code, out)
			}
		}
	}
}

func TestApproverReadsTheRealDay(t *testing.T) {
	r := requests.OpRequest{
		State: "open", SetAside: nonce, Target: web1, NotBefore: day,
		RunsAt: day.Add(24 * time.Hour), Wait: &requests.GuestWait{State: "waiting"}, Status: statusIn("waiting", ""),
	}
	r.Status.RunsAt = r.RunsAt
	var text strings.Builder
	if signersText(&text, &r); !strings.Contains(text.String(), "on 2027-01-07 09:00 UTC at the earliest") {
		t.Errorf("got %q, want the day after not_before", text.String())
	}
	text.Reset()
	r.Wait.State, r.Status = "stranded", statusIn("stranded", "")
	if signersText(&text, &r); strings.Contains(text.String(), "2027") || !strings.Contains(text.String(), "stranded") {
		t.Errorf("got %q, want no day for a stranded guest", text.String())
	}
}

func TestApproveNamesTheWayOutOfAStrandedOrder(t *testing.T) {
	var text strings.Builder
	approvedText(&text, &requests.OpRequest{
		State: "open", Why: "keep it", Wait: &requests.GuestWait{State: "stranded", Why: "keep it"}, Status: statusIn("stranded", "keep it"),
	})
	if got := text.String(); !strings.HasPrefix(got, "signed: ") || !strings.Contains(got, "stranded: keep it") {
		t.Errorf("got %q", got)
	}
}

func TestBinPromisesNoTimeBeforeAShutdown(t *testing.T) {
	g := requests.RecycledGuest{Status: &request.Status{Phase: request.PhaseWaiting, WaitsFor: request.NeedShutdown}}
	if got := destroyed(&g); !strings.HasSuffix(got, "if shut down") {
		t.Errorf("got %q", got)
	}
}
