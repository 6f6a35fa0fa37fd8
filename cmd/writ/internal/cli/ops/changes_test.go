package ops

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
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

func TestChangesAreListedByOlderService(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		service := bubbletest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Query().Has("decisions") {
				w.Header().Set("Content-Type", "application/problem+json")
				w.WriteHeader(http.StatusBadRequest)
				fmt.Fprint(w, `{"status":400,"reason":"invalid","detail":"query.decisions: unknown query parameter"}`)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, `{"caught_up":true,"records_changes":true,"items":[{"gap":{"missed":1}}]}`)
		}))
		var out strings.Builder
		cmd := newChangesLsCmd(&app{&console.Console{Out: &out, Err: &out}})
		cmd.SetArgs([]string{"--url", service.URL})
		if err := cmd.ExecuteContext(t.Context()); err != nil || !strings.Contains(out.String(), "1 change until") {
			t.Errorf("got %q, error %v", &out, err)
		}
	})
}
