package requests

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/requests"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
)

func TestStatusNamesEachProblem(t *testing.T) {
	web := ops.Target{Node: "pve1", Guest: &ops.GuestBody{Type: "qemu", VMID: 100}}
	failing := func(check string) httpapi.Readiness {
		return httpapi.Readiness{Checks: map[string]string{"ledger": "ok", check: "failing"}}
	}
	for want, add := range map[string]func(*status){
		"can't reach Proxmox VE":      func(s *status) { s.addHealth(failing("host"), ops.Recovery{}) },
		"isn't ready (disk)":          func(s *status) { s.addHealth(failing("disk"), ops.Recovery{}) },
		"No operation starts: a copy": func(s *status) { s.addHealth(failing("launching"), ops.Recovery{Halted: "a copy"}) },
		"writ recovery show 6f1c9a0e": func(s *status) {
			s.addOps(ops.Recovery{Ops: []ops.RecoveryItem{{Nonce: "6f1c9a0e5d", Indeterminate: true}, {}}})
		},
		"web-1 (100) stays protected": func(s *status) {
			s.addOps(ops.Recovery{Fenced: []ops.FencedGuest{{Target: web, Name: "web-1", LeftToPeople: true}, {}}})
		},
		"alice has frozen":           func(s *status) { s.addFreeze(requests.StandingFreeze{Frozen: true, By: "alice"}) },
		"destroyed without approval": func(s *status) { s.addOps(ops.Recovery{Outside: []ops.Destroyed{{}}}) },
		"web-1 (100) is stuck": func(s *status) {
			s.addBin([]requests.RecycledGuest{{Target: web, Name: "web-1", Wait: requests.GuestWait{State: "stranded"}}, {}})
		},
		"Can't read requests: down": func(s *status) {
			s.unread("requests", errors.New("down"))
			s.unread("the recycle bin", &route.Problem{Reason: route.ScopeMissing})
		},
	} {
		var s status
		if add(&s); len(s.Problems) != 1 || !strings.Contains(s.Problems[0], want) {
			t.Errorf("got %q, want only %q", s.Problems, want)
		}
	}
}

func TestStatusFitsOneScreen(t *testing.T) {
	s := status{Rehearse: "10.0", Person: "ben", Page: "https://writ.example.org"}
	for i := range 100 {
		target, name := ops.Target{Node: "pve1", Guest: &ops.GuestBody{Type: "qemu", VMID: 100 + i}}, fmt.Sprintf("runner-%d.build.example.org", i)
		s.addOps(ops.Recovery{Ops: []ops.RecoveryItem{{Nonce: "6f1c9a0e5d", Class: "guest-destroy", Target: target, Name: name, Indeterminate: true}}})
		r := requests.OpRequest{Nonce: "6f1c9a0e5d", Class: "snapshot-rollback", Target: target, Name: name, RequestedBy: "terraform@pve!production", Missing: "1 more"}
		mine := r
		mine.MaySign = []string{"ben"}
		s.addRequests([]requests.OpRequest{r, mine})
		s.addBin([]requests.RecycledGuest{{Target: target, Name: name, DestroyedAt: time.Now(), Missing: "1 more", NoBackup: true}})
	}
	var screen writtest.Screen
	s.text(&screen)
	screen.CheckWidth(t, "status")
	text := screen.String()
	if strings.Count(text, "\n") > 24 || !strings.Contains(text, "100 requests wait for your approval") || !strings.Contains(text, "and 96 more: writ bin") {
		t.Errorf("want at most 24 lines that count everything:\n%s", text)
	}
}

func TestStatusSaysWhatHoldsBackAnOverdueGuest(t *testing.T) {
	const why = "its day has come, but it can't run: other guests have disks that stand on its own (local-lvm:vm-106-disk-0)"
	var s status
	target := ops.Target{Node: "pve1", Guest: &ops.GuestBody{Type: "qemu", VMID: 100}}
	s.addBin([]requests.RecycledGuest{{Target: target, Name: "web-1", Wait: requests.GuestWait{State: "due"}, Why: why}})
	var screen writtest.Screen
	s.text(&screen)
	screen.CheckWidth(t, "status")
	if text := screen.String(); !strings.Contains(text, "web-1 (100) is overdue") || !strings.Contains(text, "vm-106-disk-0") {
		t.Errorf("got:\n%s", text)
	}
}

func TestRequestsShowThePresentNodeOfAGuestThatWaits(t *testing.T) {
	target := ops.Target{Node: "pve1", Guest: &ops.GuestBody{Type: "qemu", VMID: 100}}
	r := requests.OpRequest{Nonce: strings.Repeat("a", 32), State: "open", Target: target, Wait: &requests.GuestWait{State: "waiting", Node: "pve2"}}
	var text strings.Builder
	requestsText(&text, requests.OpRequestList{Requests: []requests.OpRequest{r}}, time.Now())
	if !strings.Contains(text.String(), "qemu 100 on pve2") {
		t.Errorf("got:\n%s", &text)
	}
}
