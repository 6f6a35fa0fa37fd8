//go:build slow || long

package ops

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/cmd/writ/internal/console"
)

func TestRefusedAttemptsShowUserAddressAndReason(t *testing.T) {
	for want, c := range map[string]ops.ChangeItem{
		"ben@pve from 192.0.2.7 via ::1\trefused\tPOST /x: no shells": {
			User: "ben@pve", Address: "::1", ForwardedFor: "192.0.2.7", Method: "POST", Path: "/x", Reason: "no shells",
		},
		"unknown user from ::1\trefused\tPOST /x: sign-in failed": {
			Address: "::1", Method: "POST", Path: "/x", Reason: "sign-in failed",
		},
		"-\trefused\t7 more attempts": {Count: 7, Reason: "7 more attempts"},
	} {
		c.Outcome = "refused"
		if got := activityRow(ops.ActivityItem{Change: &c}); !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestApprovedCallShowsItsValues(t *testing.T) {
	o := ops.OpItem{Title: "Change backup job nightly", Values: []string{`enabled: "0" becomes "1"`}, Signers: []string{"alice"}}
	const want = `Change backup job nightly (enabled: "0" becomes "1"), approved by alice`
	if got := activityRow(ops.ActivityItem{Op: &o}); !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRetriedOpShowsTimeOfItsEffect(t *testing.T) {
	o := ops.OpItem{Began: time.Unix(0, 0), Retried: time.Unix(3600, 0)}
	if got, want := activityRow(ops.ActivityItem{Op: &o}), console.ExactTime(o.Retried); !strings.HasPrefix(got, want) {
		t.Errorf("got %q, want the time %s", got, want)
	}
}

func TestChangesSaysThatServiceIsTooOld(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		service := bubbletest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusUnprocessableEntity)
			fmt.Fprint(w, `{"status":422,"reason":"bad-request","errors":[{"location":"query.decisions","message":"unknown query parameter"}]}`)
		}))
		var out strings.Builder
		cmd := newChangesLsCmd(&app{&console.Console{Out: &out, Err: &out}})
		cmd.SetArgs([]string{"--url", service.URL})
		if err := cmd.ExecuteContext(t.Context()); !apiclient.IsTooOld(err) {
			t.Errorf("got %q, error %v", &out, err)
		}
	})
}

func TestChangesSendsValidFiltersAndRejectsOthers(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		service := bubbletest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusForbidden)
			_ = json.NewEncoder(w).Encode(map[string]any{"status": 403, "reason": "forbidden", "detail": r.URL.RawQuery})
		}))

		for flags, want := range map[string]string{
			"--cursor abc":           "cursor=abc",
			"--outcome done":         "outcome=done",
			"--outcome declined":     "state=declined",
			"--from 7d":              "from=2026-11-1",
			"--outcome done,odd":     `--outcome "odd" is not one of`,
			"--state odd":            `--state "odd" is not one of`,
			"--until odd":            `--until "odd": `,
			"--node=":                "--node",
			"--guest web --vmid 100": "--guest",
			"--token-file missing":   "missing",
		} {
			var out strings.Builder
			cmd := newChangesLsCmd(&app{&console.Console{Out: &out, Err: &out, Now: time.Now}})
			cmd.SetOut(&out)
			cmd.SetErr(&out)
			cmd.SetArgs(append(strings.Fields(flags), "--url", service.URL))
			if err := cmd.ExecuteContext(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %v, want %q", flags, err, want)
			}
		}
	})
}

func TestChangesWarnsOfRowsThatUntilLeavesOut(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		service := bubbletest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, `{"caught_up":true,"records_changes":true,"items":[{"gap":{"missed":1}}]}`)
		}))

		var out, warnings strings.Builder
		cmd := newChangesLsCmd(&app{&console.Console{Out: &out, Err: &warnings, Now: time.Now, JSON: true}})
		cmd.SetArgs([]string{"--url", service.URL, "--until", "1999-11-23 09:00"})
		if err := cmd.ExecuteContext(t.Context()); err != nil || !strings.Contains(warnings.String(), "use --until") {
			t.Errorf("got %q, error %v", &warnings, err)
		}
	})
}
