//go:build slow || long

package approvals

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/bubbletest"
	"github.com/writ-pve/writ/domain/request"
)

func TestStatusShowsUnreadableListsAsUnknown(t *testing.T) {
	var s status
	s.unread(listRequests, "requests", errors.New("down"))
	s.unread(listBin, "the recycle bin", &route.Problem{Reason: route.ScopeMissing})
	var screen writtest.Screen
	s.text(&screen)
	want := "1 thing needs attention:\n  Can't read requests: down\n\nWhich requests wait is unknown.\n\nWhat is in the recycle bin is unknown.\n"
	if screen.String() != want {
		t.Errorf("got:\n%s", screen.String())
	}
}

func TestStatusDoesNotWaitForLedgerThatIsDown(t *testing.T) {
	bubbletest.Run(t, func(t *testing.T) {
		service := bubbletest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			switch r.URL.Path {
			case "/v1/status":
				fmt.Fprint(w, `{"attention": [{"kind": "ledger", "level": "stopped", "text": "No ledger", "remedy": "Start it"}]}`)
			case "/v1/session", "/v1/bin":
				fmt.Fprint(w, `{}`)
			default:
				<-r.Context().Done()
			}
		}))
		s, err := readStatus(t.Context(), &apiclient.Client{Base: service.URL, HTTP: http.DefaultClient})
		if err != nil || s.OK || fmt.Sprint(s.Problems, s.Unknown) != "[No ledger. Start it] [running to_approve bin]" {
			t.Errorf("got %+v, %v", s, err)
		}
	})
}

func TestStatusOnlyOmitsRecycleBinThatIsKnownToBeUnused(t *testing.T) {
	policyWith := func(undo string) string {
		return `{"serial": 1, "policy": {"version": 1,
			"people": {"alice": {"keys": [
				{"key": "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFZD6LgOirRx7NBlz7Kr0VdA53qcMU8dsA5ydHvqab8W", "format": "ssh"}]}},
			"roles": {"operator": {"holders": ["alice"], "quorum": 1, "requester_counts": true, "max_lifetime": "1h",
				"allow": [{"classes": ["guest-destroy"], "on": {"vmids": ["100"]}` + undo + `}]}}}}`
	}
	plain := policyWith("")

	for name, tt := range map[string]struct{ policy, bin, want string }{ // an empty answer fails
		"no undo":           {plain, `{}`, ""},
		"undo":              {policyWith(`, "undo": "14d"`), `{}`, "The recycle bin is empty"},
		"unread policy":     {"", `{}`, "The recycle bin is empty"},
		"unread list":       {plain, "", "What is in the recycle bin is unknown"},
		"unreadable guest":  {plain, `{"unreadable": 1}`, "What is in the recycle bin is unknown"},
		"guest from before": {plain, `{"guests": [{"name": "web-1"}]}`, "1 guest is in the recycle bin"},
	} {
		t.Run(name, func(t *testing.T) {
			bubbletest.Run(t, func(t *testing.T) {
				answers := map[string]string{"/v1/policy/document": tt.policy, "/v1/bin": tt.bin}
				service := bubbletest.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					w.Header().Set("Content-Type", "application/json")
					switch answer, ok := answers[r.URL.Path]; {
					case !ok:
						fmt.Fprint(w, `{}`)
					case answer == "":
						w.WriteHeader(http.StatusInternalServerError)
					default:
						fmt.Fprint(w, answer)
					}
				}))

				s, err := readStatus(t.Context(), &apiclient.Client{Base: service.URL, HTTP: http.DefaultClient})
				if err != nil {
					t.Fatal(err)
				}
				var screen writtest.Screen
				s.text(&screen)

				got := screen.String()
				if strings.Contains(got, "recycle bin") != (tt.want != "") || !strings.Contains(got, tt.want) {
					t.Errorf("want %q about the recycle bin, got:\n%s", tt.want, got)
				}
			})
		})
	}
}

func TestSuggestionIsNoProblem(t *testing.T) {
	s := status{OK: true}
	s.addAttention(httpapi.ServiceStatus{Attention: []httpapi.AttentionEntry{{Level: "suggestion", Text: "New", Remedy: "Try it"}}}, nil)
	var screen writtest.Screen
	if s.text(&screen); len(s.Problems) > 0 || !strings.HasPrefix(screen.String(), "All is well.\nNew. Try it\n") {
		t.Errorf("got %q:\n%s", s.Problems, screen.String())
	}
}

func TestTerminalMarksRequestsWithoutUndo(t *testing.T) {
	for _, noUndo := range []bool{true, false} {
		r := requests.OpRequest{
			Nonce: strings.Repeat("a", 32), State: "open", NoUndo: noUndo, MaySign: []string{"ben"}, ExpiresAt: time.Now(),
			Status: statusIn("", ""),
		}
		var inStatus, inList, inRequest strings.Builder
		(&status{ToApprove: []requests.OpRequest{r}}).text(&inStatus)
		requestsText(&inList, requests.OpRequestList{Requests: []requests.OpRequest{r}}, time.Now())
		signersText(&inRequest, &r)
		for _, text := range []string{inStatus.String(), inList.String(), inRequest.String()} {
			if strings.Contains(text, "NO RECYCLE BIN") != noUndo || regexp.MustCompile(`\dT\d`).MatchString(text) {
				t.Errorf("no undo: %t; got:\n%s", noUndo, text)
			}
		}
	}
}

func TestStatusFitsOneScreen(t *testing.T) {
	s := status{Person: "ben", Page: "https://writ.example.org", Attention: []httpapi.AttentionEntry{
		{Level: "suggestion", Text: "Proxmox VE is now at 10.0", Remedy: "To check that writ works with it: sudo writ rehearse"},
	}}
	for i := range 100 {
		target, name := ops.Target{
			Node: "pve1", Guest: &ops.GuestBody{Type: "qemu", VMID: 100 + i},
		}, fmt.Sprintf("runner-%d.build.example.org", i)
		s.problem("The outcome of guest-destroy of %s is unknown. See writ recovery show 6f1c9a0e", shortTarget(target, name))
		r := requests.OpRequest{
			Nonce: "6f1c9a0e5d", Class: "snapshot-rollback", Target: target,
			Name: name, RequestedBy: "terraform@pve!production", Missing: "1 more",
			Status: &request.Status{Phase: request.PhaseWaiting, WaitsFor: request.NeedApproval, MissingApprovals: "1 more"},
		}
		mine := r
		mine.MaySign = []string{"ben"}
		s.addRequests([]requests.OpRequest{r, mine})
		s.Bin = append(s.Bin, requests.RecycledGuest{
			Target: target, Name: name, DestroyedAt: time.Now(), Missing: "1 more", NoBackup: true, Status: r.Status,
		})
	}
	var screen writtest.Screen
	s.text(&screen)
	screen.CheckWidth(t, "status")
	text := screen.String()
	if strings.Count(text, "\n") > 24 || !strings.Contains(text, "100 requests wait for your approval") ||
		!strings.Contains(text, "and 96 more: writ bin") {
		t.Errorf("want at most 24 lines that count everything:\n%s", text)
	}
}

func TestRequestsShowThePresentNodeOfAGuestThatWaits(t *testing.T) {
	target := ops.Target{Node: "pve1", Guest: &ops.GuestBody{Type: "qemu", VMID: 100}}
	r := requests.OpRequest{
		Nonce: strings.Repeat("a", 32), State: "open", Target: target, Wait: &requests.GuestWait{State: "waiting", Node: "pve2"},
	}
	var text strings.Builder
	requestsText(&text, requests.OpRequestList{Requests: []requests.OpRequest{r}}, time.Now())
	if !strings.Contains(text.String(), "qemu 100 on pve2") {
		t.Errorf("got:\n%s", &text)
	}
}

func TestBinWithUnreadableGuestIsNotEmpty(t *testing.T) {
	var text strings.Builder
	binText(&text, requests.RecycledList{Unreadable: 1})
	if got := text.String(); !strings.Contains(got, "1 guest has an unreadable record") || strings.Contains(got, "empty") {
		t.Errorf("got:\n%s", got)
	}
}
