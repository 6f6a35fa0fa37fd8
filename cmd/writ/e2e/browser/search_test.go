//go:build slow || long

package browser

import (
	"testing"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
)

func TestActivityTellsGuestsApart(t *testing.T) {
	s, alice, bob, _ := startBusySite(t)

	s.removes(alice, 210, "shop")
	s.Sim.DestroyGuest(210)
	if status := bob.posts("/v1/bin/qemu/210/keep", `{"reason": "in use"}`); status != 412 {
		t.Fatalf("the keep got status %d", status)
	}
	s.removes(alice, 210, "shop")
	alice.rests()

	bob.isOnAPhone()
	bob.open("/#/ops/VM%20210")
	bob.sees("Two different guests match", "bob tried to keep shop, but it was gone")
	bob.seesNo("shop was kept")
	bob.until("shows the VMID in each row of an operation", `() => [...document.querySelectorAll('a.what[href^="#/op/"]')]
		.every(a => a.nextElementSibling.innerText.startsWith('VM\u00a0210'))`)
	bob.looks("namesakes")

	bob.clicks("shop (VM")
	bob.sees("bob tried to keep shop", "Other guests with this number")
}

func TestActivityShowsAChangeAtTheGatewayAtOnce(t *testing.T) {
	s := startSiteWith(t, func(*site) []string { return []string{"WRIT_SERVE_PROXMOX_LISTEN=127.0.0.1:0"} }, emptyPolicy, "bob")
	s.addVM(180, "shop")
	bob := s.signsIn("bob")
	bob.meets(`window.waitsForGateway ||= path.includes('after=') && path.includes('gateway=true')
		return real(path, options)`)
	bob.goes("#/ops")
	bob.until("waits for the gateway", `() => window.waitsForGateway`)

	s.toolCalls("PUT", "/nodes/pve1/qemu/180/config?cores=7")
	bob.sees("cores:")
}

// The service takes half a minute to notice a destroy, so the test adds its row.
func TestDestroyOutsideWritLinksToItsOwnStory(t *testing.T) {
	s, alice, bob, _ := startBusySite(t)

	s.removes(alice, 210, "old-shop")
	during := get[string](bob, `new Date().toISOString()`)
	s.Sim.DestroyGuest(210)
	bob.posts("/v1/bin/qemu/210/keep", `{"reason": "in use"}`)
	s.removes(alice, 210, "new-shop")
	alice.rests()

	bob.meets(`if (!path.startsWith('/v1/activity')) return real(path, options)
		const at = ` + quoted(during) + `, target = {node: 'pve1', guest: {type: 'qemu', vmid: 210}}
		return Response.json({items: [{destroyed_outside: {target, name: 'old-shop', user: 'root@pam', upid: 'UPID', time: at, found: at}}]})`)
	bob.goes("#/ops")
	bob.clicks("old-shop was destroyed outside writ")
	bob.sees("bob tried to keep old-shop")
}

func TestActivityHasEveryOrderAndRefusal(t *testing.T) {
	s, alice, bob, carol := startBusySite(t)
	s.addVM(210, "old-shop")
	alice.asksWhy(210, "INV-17 is unpaid")
	s.addVM(110, "web-110")
	destroy := alice.asksWhy(110, "INV-170 is unpaid")
	bob.approves(destroy)
	carol.approves(destroy)
	carol.sees("web-110 was destroyed")

	s.addVM(204, "payroll")
	unsigned := op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 204}}}
	s.Service.Engine.RunSignedJob(t.Context(), job.Submission{Intent: unsigned, SubmittedBy: "stranger"})
	alice.rests()
	carol.rests()

	s.part("a waiting removal is found by its reason", func(*testing.T) {
		bob.open("/#/ops/INV-17")
		bob.sees("old-shop", "INV-17 is unpaid")
		bob.seesNo("web-110")
	})

	s.part("a move into the recycle bin has its removal's reason, and links to it", func(*testing.T) {
		bob.open("/#/ops/old-shop")
		bob.clicks("old-shop was put into the recycle bin")
		bob.sees("Requester alice", "INV-17 is unpaid")
		bob.clicks("Read the request")
		bob.sees("Destroy old-shop?", "If you decline, it is kept")
	})

	s.part("a refused writ is shown as a claim", func(*testing.T) {
		bob.open("/#/ops")
		bob.clicks("Not done")
		bob.sees("A writ was refused", "Its sender claimed", "stranger")
		bob.open("/#/guest/204")
		bob.sees("Refused writs", "only claimed this number")
	})

	s.part("today's destroys", func(*testing.T) {
		bob.open("/#/ops////today")
		bob.sees("old-shop", "today")
		bob.clicks("Destroyed")
		bob.until("only sees the destroy", `() => read().includes('web-110 was destroyed') && !read().includes('old-shop')`)
	})
}
