//go:build slow || long

package approvals

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// morningRoutes are those of a service with five guests in its recycle bin. alice has requested 102 again, and 104 is on its way in.
func morningRoutes() map[string]any {
	routes := map[string]any{"GET /v1/requests": map[string]any{"requests": []any{}}}
	var list requests.RecycledList
	for i, g := range []requests.RecycledGuest{
		{RemovedBy: "terraform", Since: day.Add(-13 * time.Hour)},
		{RemovedBy: "terraform", Since: day.Add(-7 * time.Hour)},
		{RemovedBy: "terraform", Since: day.Add(-6 * time.Hour), AskedBy: "alice"},
		{RemovedBy: "ansible", Since: day.Add(-5 * time.Hour)},
		{RemovedBy: "terraform", Wait: requests.GuestWait{State: "entering", At: day}},
	} {
		g.Name, g.Target = fmt.Sprint("web-", i), ops.TargetOf(op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 100 + i}})
		list.Guests = append(list.Guests, g)
		routes[fmt.Sprintf("POST /v1/bin/qemu/%d/keep", 100+i)] = requests.OpRequest{
			Target: g.Target, Wait: &requests.GuestWait{State: "kept", Why: request.NoReason}, Status: statusIn("kept", ""),
		}
	}
	routes["GET /v1/bin"] = list
	return routes
}

func keptIn(out string) string {
	var vmids []string
	for _, m := range regexp.MustCompile(`(?m)^kept: qemu (\d+)`).FindAllStringSubmatch(out, -1) {
		vmids = append(vmids, m[1])
	}
	return strings.Join(vmids, " ")
}

func TestKeepTakesSeveralGuests(t *testing.T) {
	for args, want := range map[string]string{
		"101-103":                            "101 102 103",
		"--qemu 100,103-104":                 "100 103 104",
		"web-1 103 101":                      "101 103",
		"--removed-by terraform --since 12h": "101 102 104",
		"--removed-by terraform":             "100 101 102 104",
		"--since 2027-01-06T03:00Z":          "102 103 104",
		"--removed-by ansible --since 1d":    "103",
	} {
		if out, code := keepWith(t, morningRoutes(), strings.Fields(args)...); code != 0 || keptIn(out) != want {
			t.Errorf("%s: got %d and\n%swant %s kept", args, code, out, want)
		}
	}
}

func TestKeepOfSeveralNamesTheMistake(t *testing.T) {
	for args, want := range map[string]string{
		"":                                "name the guests",
		"--removed-by terrafrom":          `removed by ansible \(last at 2027-01-06 04:00.*terraform`,
		"--removed-by ansible --since 1h": "none in the recycle bin matches",
		"--removed-by= --since 12h":       "--removed-by is empty",
		"--removed-by terraform --since=": "--since is empty",
		"--since lately":                  `"lately" is neither a duration`,
		"--since -12h":                    `"-12h" is neither a duration`,
		"web-1 --since 12h":               "not both",
	} {
		out, code := keepWith(t, morningRoutes(), strings.Fields(args)...)
		if code == 0 || keptIn(out) != "" || !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("%s: got %d and %q, want %q", args, code, out, want)
		}
	}
}

func TestKeepGoesOnAfterFailure(t *testing.T) {
	routes := morningRoutes()
	routes["POST /v1/bin/qemu/101/keep"] = requests.OpRequest{
		Target: web1, Wait: &requests.GuestWait{State: "leaving"}, Status: statusIn("leaving", ""),
	}
	delete(routes, "POST /v1/bin/qemu/102/keep")
	out, code := keepWith(t, routes, "--removed-by", "terraform")
	if code != console.ExitTryAgain || keptIn(out) != "100 104" || !strings.Contains(out, "\nqemu 102: ") ||
		!strings.Contains(out, "2 of 4 kept. To try the rest again: writ keep 101 102\n") {
		t.Errorf("got %d and\n%s", code, out)
	}
	out, _ = keepWith(t, routes, "--removed-by", "terraform", "--json")
	var all outcomes
	if err := json.Unmarshal([]byte(out), &all); err != nil || len(all.Requests) != 4 || all.Requests[2].Problem == nil {
		t.Errorf("got %v for\n%s", err, out)
	}
}

func TestKeepBySelectionSaysWhatItCouldNotSee(t *testing.T) {
	for want, list := range map[string]requests.RecycledList{
		"lacks the scope read":             {Partial: true},
		"1 guest has an unreadable record": {Unreadable: 1},
	} {
		routes := morningRoutes()
		whole, _ := routes["GET /v1/bin"].(requests.RecycledList)
		list.Guests = whole.Guests
		routes["GET /v1/bin"] = list
		if out, _ := keepWith(t, routes, "--removed-by", "ansible"); keptIn(out) != "103" || !strings.Contains(out, want) {
			t.Errorf("got\n%swant 103 kept, and %q", out, want)
		}
	}
}

func TestKeepGoesOnAfterMisspeltName(t *testing.T) {
	out, code := keepWith(t, morningRoutes(), "web-1", "wbe-2", "web-3")
	if code != console.ExitFailed || keptIn(out) != "101 103" || !strings.Contains(out, `"wbe-2" isn't in the recycle bin`) {
		t.Errorf("got %d and\n%s", code, out)
	}
}

func TestKeepDoesNotCountDeclinedOrdersAsKept(t *testing.T) {
	routes := morningRoutes()
	routes["POST /v1/bin/qemu/101/keep"] = requests.OpRequest{Target: web1, Status: &request.Status{Outcome: request.OutcomeDeclined}}
	out, code := keepWith(t, routes, "101", "102")
	if code != 0 || !strings.HasPrefix(out, "declined: ") || keptIn(out) != "102" ||
		!strings.Contains(out, "1 guest isn't protected") || !strings.Contains(out, "1 guest is kept") {
		t.Errorf("got %d and\n%s", code, out)
	}
}
