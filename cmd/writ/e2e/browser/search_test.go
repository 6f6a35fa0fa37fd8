//go:build browser

package browser

import "testing"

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
