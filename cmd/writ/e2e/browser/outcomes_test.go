//go:build slow || long

package browser

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
)

// reuses destroys a guest behind writ's back, and makes another one with its number.
func (s *site) reuses(vmid int, name string) {
	s.T.Helper()
	if !s.Sim.DestroyGuest(vmid) {
		s.T.Fatalf("there is no guest %d", vmid)
	}
	s.addGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: name, Disks: []string{"local-lvm:8"}, MACs: []string{""}})
}

// Outcomes differ at a glance, even without colour. The page explains the best one: another guest was spared.
func TestOutcomesDifferAtAGlance(t *testing.T) {
	s := startSiteWithTerminal(t, "alice")
	alice := s.signsIn("alice")
	for vmid, name := range map[int]string{110: "sandbox", 111: "mail-1"} {
		s.addVM(vmid, name)
	}
	s.signs(alice.asksWhy(105, "OPS-123"), alice)
	alice.sees("web-3 was destroyed")
	reused := alice.asksWhy(107, "OPS-126: scale down")
	s.reuses(107, "payments-db")
	blocked := s.signs(reused, alice)
	locked := alice.asksWhy(110, "OPS-127")
	s.Sim.EditGuest(110, map[string]string{"lock": "rollback"})
	s.signs(locked, alice)
	alice.open("/" + alice.asksWhy(111, "OPS-128"))
	alice.clicks("Decline")
	alice.fills("Reason", "Wrong machine.")
	alice.clicks("Decline for good")
	alice.sees("mail-1: the request was declined")
	s.losesRequests("*")
	s.signs(alice.asksWhy(106, "OPS-129"), alice)

	alice.goes("#/")
	alice.sees("Was cache-2 destroyed?", "payments-db was spared",
		"The request was for db-2, which had this number before.", "sandbox was not destroyed", "It was locked. Nothing was changed.")
	alice.goes("#/ops")
	alice.sees("Five operations in 30 days, one blocked", "cache-2 may have been destroyed", "mail-1: the request was declined")
	alice.looks("activity")
	if bars := get[int](alice, `document.querySelectorAll('.plot rect').length`); bars != 4 { // withdrawn ones never ran
		t.Errorf("the chart has %d bars, want one for each outcome", bars)
	}
	seen := make(map[string]int)
	for _, row := range get[[][]string](alice, `[...document.querySelectorAll('tbody tr:not(.day):has(a[href^="#/op/"])')].map(r =>
		[r.querySelector('use').getAttribute('href'), getComputedStyle(r.querySelector('.mark')).backgroundColor, r.querySelector('.state').innerText])`) {
		for _, mark := range row {
			seen[mark]++
		}
	}
	if len(seen) != 15 {
		t.Errorf("five outcomes have %d different signs, colours and words: %v", len(seen), seen)
	}
	for _, c := range [][2]string{{"Trouble 2", "cache-2 may have been destroyed"}, {"Not done", "payments-db was spared"}} {
		alice.clicks(c[0])
		alice.until("sees "+c[1]+" and one other",
			`() => document.querySelectorAll('tbody tr:not(.day)').length === 2 && read().includes(`+quoted(c[1])+`)`)
	}
	if hash := get[string](alice, `location.hash`); hash != "#/ops//blocked%2Crefused%2Cwithdrawn//month" {
		t.Errorf("the filter's address is %s", hash)
	}
	alice.clicks("payments-db was spared")
	alice.sees("Number 107", "107 (db-2)", "Reason OPS-126: scale down", "The request was for db-2",
		"It is now payments-db", "SMBIOS UUID", "sent nothing", "writ audit why "+string(blocked)[:8])
	alice.sees("Only if you still mean it")
	alice.looks("blocked")
	alice.clicks("History of payments-db")
	alice.sees("Switched off on pve1", "payments-db was spared", "Open in Proxmox VE")
	link := get[string](alice, `[...document.querySelectorAll('a')].find(a => a.innerText.startsWith('Open in Proxmox VE')).href`)
	if !strings.HasSuffix(link, "/#v1:0:=qemu/107") {
		t.Errorf("the link to the guest in Proxmox VE leads to %s", link)
	}
	alice.looks("guest")
	s.addVM(105, "web-9")
	alice.goes("#/guest/105")
	alice.sees("web-9", "writ has done nothing with it", "Other guests with this number")
	alice.seesNo("web-3 was destroyed")
	alice.clicks("web-3")
	alice.clicks("web-3 was destroyed.")
	alice.clicks("History of web-3")
	alice.sees("web-3 (qemu 105) was destroyed", "dave approved")
	alice.seesNo("web-9")
}

// Proxmox VE gives containers no unique ID, but a destroy still ends a history.
func TestHistoryOfContainerEndsWithItsDestroy(t *testing.T) {
	s := startSiteWithTerminal(t, "alice")
	alice := s.signsIn("alice")
	ct := pvesim.Guest{Kind: pvesim.LXC, VMID: 130, Name: "proxy", Disks: []string{"local-lvm:4"}, MACs: []string{""}}
	s.addGuest(ct)
	s.signs(alice.asksFor("guest-destroy", "lxc", 130, time.Hour), alice)
	alice.sees("proxy was destroyed")
	s.addGuest(ct)
	alice.goes("#/guest/130")
	alice.sees("Switched off on pve1 as container 130", "writ has done nothing with it", "Other guests with this number")
	alice.seesNo("proxy was destroyed")
}

// Requests that are alike share a row, which opens.
func TestAlikeRequestsShareARow(t *testing.T) {
	s := startSiteWithTerminal(t, "alice", "dave")
	alice, dave := s.signsIn("alice"), s.signsIn("dave")
	alice.asksWhy(105, "OPS-123: retire web-3")
	for i := range 3 {
		s.addVM(120+i, fmt.Sprintf("ci-runner-%d", i))
		alice.asksWhy(120+i, "Their branches are merged")
	}
	dave.sees("Two things need you", "Destroy web-3", "Destroy 3 guests", "Show all 3")
	dave.seesNo("ci-runner-1")
	alice.sees("Four requests wait for others")
	dave.clicks("Show all 3")
	dave.sees("ci-runner-0", "ci-runner-1", "ci-runner-2")
	dave.looks("group")
	dave.clicks("ci-runner-1")
	dave.sees("Destroy ci-runner-1?", "virtual machine 121")
	dave.seesNo("ci-runner-2")
}

// After an outage every view recovers automatically: one that was open, and one that was opened meanwhile.
func TestEveryViewRecoversFromAnOutage(t *testing.T) {
	s := startSiteWithTerminal(t, "alice")
	alice := s.signsIn("alice")
	nonce := string(s.signs(alice.asksWhy(105, "OPS-123"), alice))
	request := alice.asksWhy(106, "OPS-124")
	views := map[string]string{
		"#/": "Nothing needs you", "#/ops": "One operation in 30 days", "#/op/" + nonce: "web-3 was destroyed",
		request: "Destroy cache-2?", "#/request/" + nonce: "web-3 was destroyed",
		"#/guest/106": "cache-2", "#/ask/qemu/106": "What this would do",
		"#/settle/" + nonce: "There is nothing to settle", "#/you": "Your keys", "#/record": "Is the record sound?",
		"#/bin": "The recycle bin is empty", strings.Replace(request, "request", "together", 1): "Approve this request?",
	}
	recovers := func(address string) {
		t.Helper()
		alice.meetsNothing()
		get[bool](alice, `dispatchEvent(new Event('online'))`)
		alice.sees(views[address])
		alice.until("sees no warning", `() => document.querySelector('#notice').hidden && !read().includes('doesn’t answer')`)
	}
	for _, address := range slices.Sorted(maps.Keys(views)) {
		alice.meets(`throw new TypeError('no network')`)
		alice.goes("#/nowhere")
		alice.sees("There is no such page") // so that each address is opened again
		alice.goes(address)
		alice.sees("The service doesn’t answer")
		recovers(address)
		if address == "#/" { // the others follow the record in the same way
			alice.meets(`throw new TypeError('no network')`)
			get[bool](alice, `dispatchEvent(new Event('online'))`)
			alice.sees("What you see is from")
			recovers(address)
		}
	}
}
