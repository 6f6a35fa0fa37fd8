//go:build slow || long

package browser

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
)

// withUndo has bob approve destroys. Most guests spend two weeks in the recycle bin, and 108 some seconds. 109 waits for a backup.
const withUndo = `roles:
  operator:
    holders: [bob]
    quorum: 1
    max_lifetime: 24h
    allow:
      - {classes: [guest-destroy, guest-shutdown], on: {vmids: [100-107]}, undo: 14d}
      - {classes: [guest-destroy], on: {vmids: [108]}, undo: 5s}
      - {classes: [guest-destroy], on: {vmids: [109]}, undo: 1s, backup: exists}
`

// People regret a destroy on the page, and another one happens on its day.
func TestTheRecycleBin(t *testing.T) {
	s := startSiteWith(t, func(s *site) []string {
		password := simcluster.AddServiceUser(s.Sim)
		return []string{
			"WRIT_HOST_PROXMOX_USER=" + simcluster.ServiceUser,
			"WRIT_HOST_PROXMOX_PASSWORD_FILE=" + writtest.File(t, "password", password+"\n"), "WRIT_SERVE_PROXMOX_LISTEN=127.0.0.1:0",
		}
	}, emptyPolicy, "alice", "bob")
	for vmid, name := range map[int]string{104: "ci-4", 105: "old-shop", 106: "cache-2", 107: "db-2", 108: "build-7", 109: "wiki"} {
		s.addGuest(pvesim.Guest{
			Kind: pvesim.QEMU, VMID: vmid, Name: name, Disks: []string{"local-lvm:4"}, MACs: []string{""}, Running: vmid == 107,
		})
	}
	_, err := s.Sim.AddBackup(106, "local")
	s.must(err)
	alice, bob := s.signsIn("alice"), s.signsIn("bob")
	alice.open("/")
	alice.sees("Request an operation")
	alice.seesNo("Recycle bin")
	s.enforce(people(bob.enrols()) + withUndo)
	alice.sees("Recycle bin") // without a reload

	shop := alice.asksWhy(105, "OPS-130: the new shop is live")
	bob.open("/" + shop)
	bob.sees("Destroy old-shop?", "In the recycle bin until", "1 approval missing", "Lost for good on",
		"Undo until then", "There is no backup", "Approve: destroy old-shop")
	bob.seesNo("No recycle bin")
	s.frameIsSigned(bob, shop)
	bob.looks("request")
	bob.clicks("Approve: destroy old-shop")
	bob.sees("old-shop is in the recycle bin", "You have approved")
	bob.seesNo("approval missing", "Expires")
	bob.looks("approved")
	s.agentsGuestStays(bob, 104, "ci-4")
	bob.open("/" + shop)

	alice.asksWhy(106, "OPS-127: cache moved")
	alice.open("/")
	alice.sees("Destroy cache-2", "Keep one of these 2", "1 approval missing")
	alice.looks("now")
	alice.clicks("cache-2")
	alice.goes("#/guest/106")
	alice.sees("In the recycle bin until", "Switched off")
	alice.looks("guest")
	alice.clicks("Recycle bin")
	alice.sees("Two guests can still be kept", "old-shop", "OPS-130", "cache-2", "1 approval missing", "None", "Yes")
	alice.looks("bin")
	alice.clicks("Keep it")
	alice.sees("old-shop was kept", "One guest can still be kept")
	if g, there := s.Sim.Guest(105); !there || g.Protection {
		t.Errorf("the host has %+v", g)
	}
	bob.sees("old-shop was kept", "alice kept it")
	alice.goes("#/ops")
	alice.sees("old-shop was kept", "Kept", "One guest is in the recycle bin", "bob approved “Destroy old-shop”", "bob got a passkey")
	alice.until("sees the keep once", `() => read().split('old-shop was kept').length === 2`)
	s.part("with changes by other tools", func(t *testing.T) { s.changesAreShown(t, alice) })

	build := alice.asksWhy(108, "Replaced by build-9")
	bob.open("/" + build)
	bob.clicks("Approve: destroy build-7")
	bob.sees("build-7 was destroyed")
	if s.hasGuest(108) || !s.hasGuest(106) {
		t.Error("another guest was destroyed")
	}
	bob.clicks("Everything that happened")
	bob.sees("It was put into the recycle bin", "bob approved it")
	bob.clicks("History of build-7")
	bob.sees("build-7 (qemu 108) was destroyed", "after it had been in the recycle bin since", "bob approved it")
	bob.looks("gone")

	alice.goes("#/guest/106")
	s.keeps(alice, 106, "cache-2")
	alice.sees("cache-2 was kept")
	alice.seesNo("no reason given")
	alice.goes("#/ops/cache-2///month")
	alice.sees("for “cache-2”", "cache-2 was kept")
	alice.goes("#/ops")
	alice.sees("operations in 30 days")
	alice.goes("#/ops//guest-set-aside//month")
	alice.until("sees only what was put there",
		`() => location.hash === '#/ops//guest-set-aside//month' && read().includes('cache-2 was put into the recycle bin') && !read().includes('was kept')`)
	s.part("the shutdown comes first", func(t *testing.T) { s.bothOrdersAreShown(t, alice, bob) })
	alice.goes("#/")
	alice.sees("db-2, 4 GiB")
	s.keeps(alice, 107, "db-2")

	wiki := alice.asksWhy(109, "OPS-131: the new wiki is live")
	bob.open("/" + wiki)
	bob.clicks("Approve: destroy wiki")
	get[bool](alice, `await (async () => {
		for (;;) { // writ looks for the backup on its own, which open pages only notice with the next event
			const bin = await fetch('/v1/bin').then(a => a.json())
			if (bin.guests.some(g => g.no_backup)) return true
			await new Promise(next => setTimeout(next, 200))
		}
	})()`)
	alice.goes("#/bin")
	alice.sees("wiki", "No backup", "Wiki is only destroyed once it is backed up (backup: exists): none was made since")
}

// changesAreShown has a tool change a guest through the gateway.
func (s *site) changesAreShown(t *testing.T, p *person) {
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPut,
		s.Gateway+"/api2/json/nodes/pve1/qemu/109/config", strings.NewReader("memory=4096"))
	s.must(err)
	r.Header.Set("Authorization", "PVEAPIToken=writ@pve!writ=secret")
	r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	answer, err := writtest.Client.Do(r)
	s.must(err)
	answer.Body.Close()
	if answer.StatusCode != http.StatusOK {
		t.Fatal(answer.Status)
	}
	// Only a full disk makes a gap.
	p.meets(`const answer = await real(path, options)
		if (!path.startsWith('/v1/activity?')) return answer
		const page = await answer.json(), at = new Date(Date.now() - 60_000).toISOString()
		return new Response(JSON.stringify({...page, items: [...page.items, {gap: {from: at, until: at, missed: 12}}]}))`)
	p.goes("#/")
	p.goes("#/ops")
	p.sees("wiki was changed", "memory: 512 → 4096", "Accepted", "writ@pve!writ",
		"from 127.0.0.1", "Twelve changes until", "could not be recorded", "old-shop was kept")
	p.clicks("wiki was changed")
	p.sees("PUT /nodes/pve1/qemu/109/config", "memory=4096 (was 512)", "Proxmox VE accepted it.")
	p.looks("activity")
	p.meetsNothing()
	p.fills("Show", "Operations")
	p.until("sees only operations", `() => read().includes('old-shop was kept') && !read().includes('wiki was changed')`)
	p.fills("Show", "Other changes")
	p.until("sees only changes", `() => read().includes('wiki was changed') && !read().includes('old-shop was kept')`)
	p.goes("#/ops")
}

// keeps clicks once, and stays on the page.
func (s *site) keeps(p *person, vmid int, name string) {
	s.T.Helper()
	before := get[string](p, `location.hash`)
	p.meets(`return options.method === 'POST' ? Response.json({reason: 'unavailable', detail: 'NOT SAFE'}, {status: 503}) : real(path, options)`)
	p.clicks("Keep it")
	p.sees("NOT SAFE. Trying again") // the database is electing a leader
	p.meetsNothing()
	p.sees(name + " was kept.")
	if g, there := s.Sim.Guest(vmid); !there || g.Protection {
		s.T.Errorf("the host has %+v", g)
	}
	if now := get[string](p, `location.hash`); now != before {
		s.T.Errorf("to keep %s, the page went from %s to %s", name, before, now)
	}
}

// A running guest is shut down first. People see both orders, each with its own time.
func (s *site) bothOrdersAreShown(t *testing.T, alice, bob *person) {
	made := get[struct {
		Nonce, After string
		NotBefore    time.Time `json:"not_before"`
	}](alice, `await fetch('/v1/requests', {method: 'POST', headers: {'Content-Type': 'application/json'}, body: JSON.stringify({
		intent: {class: 'guest-destroy', target: {guest: {type: 'qemu', vmid: 107}}}, reason: 'OPS-131: moved', shut_down: true,
	})}).then(a => a.json())`)
	if made.After == "" {
		t.Fatalf("got %+v, want a request with a shutdown", made)
	}
	bob.open("/#/request/" + made.Nonce)
	bob.sees("Destroy db-2?", "It is on its way into the recycle bin", "Approve it with the shutdown")
	bob.seesNo("protected in Proxmox VE", "is another machine")
	today := time.Now().UTC()
	for _, page := range []string{"request", "together"} {
		if page == "together" {
			bob.clicks("Approve it with the shutdown")
			bob.sees("Approve two requests together?")
		}
		text := bob.readsFrames()
		for _, want := range []string{
			"Shut down virtual machine 107", "Destroy virtual machine 107", "Valid from " + utcText(made.NotBefore),
			fmt.Sprintf("Valid from %d %s %d", today.Day(), today.Month(), today.Year()), made.After,
		} {
			if !strings.Contains(text, want) {
				t.Errorf("%s: %q is not in the frames:\n%s", page, want, text)
			}
		}
		bob.looks(page)
	}
	bob.clicks("Approve all 2")
	bob.sees("Nothing is left to approve here")
	bob.goes("#/request/" + made.Nonce)
	bob.sees("db-2 is in the recycle bin")
}

func TestDestroyingAGuestInTheBinNow(t *testing.T) {
	s := startSiteWith(t, func(s *site) []string {
		password := simcluster.AddServiceUser(s.Sim)
		return []string{
			"WRIT_HOST_PROXMOX_USER=" + simcluster.ServiceUser,
			"WRIT_HOST_PROXMOX_PASSWORD_FILE=" + writtest.File(t, "password", password+"\n"),
		}
	}, emptyPolicy, "alice", "bob")
	for vmid, name := range map[int]string{105: "old-shop", 106: "cache-2"} {
		s.addGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: vmid, Name: name, Disks: []string{"local-lvm:4"}, MACs: []string{""}})
	}
	alice, bob := s.signsIn("alice"), s.signsIn("bob")
	policy := people(bob.enrols()) + withUndo
	s.enforce(policy)
	alice.asksWhy(105, "OPS-130: the new shop is live")
	alice.asksWhy(106, "OPS-127: cache moved")
	alice.goes("#/bin")
	alice.sees("Space that it holds", "local-lvm", "8 GiB")
	alice.seesNoDayIfUnknownOrHeld()
	alice.destroysNow("the pool is full")
	alice.sees("no role may destroy it at once", "operator-now:")
	alice.looks("refused")

	s.enforce(policy + get[string](alice, `document.querySelector('pre').textContent`) + "\n")
	action{opens: "Destroy now", sends: "Make the request"}.do(alice) // the refusal hasn't discarded the reason
	alice.sees("Destroy old-shop?")
	bob.open("/" + get[string](alice, `location.hash`))
	bob.sees("At once, no recycle bin", "the pool is full", "old-shop is in the recycle bin")
	if !get[bool](bob, `document.querySelector('.band') !== null && document.querySelector('button.first.harm') !== null`) {
		t.Error("the request looks like one that waits")
	}
	bob.seesNo("Undo until then", "protected in Proxmox VE")
	bob.looks("request")
	if !s.hasGuest(105) {
		t.Fatal("it was destroyed before the approval")
	}
	bob.clicks("Approve: destroy old-shop")
	bob.sees("old-shop was destroyed")
	if s.hasGuest(105) || !s.hasGuest(106) {
		t.Error("another guest was destroyed")
	}
}

// destroysNow asks to destroy the first guest in the recycle bin. Without a reason, the question stays open.
func (p *person) destroysNow(reason string) {
	p.t.Helper()
	p.clicks("Destroy now")
	p.clicks("Make the request")
	p.fills("Reason", reason)
	p.clicks("Make the request")
}

// seesNoDayIfUnknownOrHeld shows the recycle bin as if both guests were being destroyed, one with an unknown outcome.
func (p *person) seesNoDayIfUnknownOrHeld() {
	p.t.Helper()
	p.meets(`const answer = await real(path, options)
		if (path !== '/v1/bin') return answer
		const bin = await answer.json()
		for (const g of bin.guests) Object.assign(g, {status: {phase: 'running', guest: 'destroying'}, outcome_unknown: g.name === 'old-shop'})
		return new Response(JSON.stringify(bin))`)
	redraw := func() {
		p.goes("#/ops")
		p.until("leaves the recycle bin", `() => !read().includes(flat('Space that it holds'))`)
		p.goes("#/bin")
	}
	redraw()
	p.until("sees which outcome is unknown", `() => [...document.querySelectorAll('[data-label=Destroyed]')]
		.map(day => day.parentNode.querySelector('.what').textContent + ': ' + day.firstChild.textContent).sort().join() ===
		'cache-2: Now,old-shop: Unknown'`)
	p.meetsNothing()
	p.meets(`const answer = await real(path, options)
		if (path !== '/v1/bin') return answer
		const bin = await answer.json()
		for (const g of bin.guests) g.status.waits_for = g.name === 'old-shop' ? 'unfreeze' : 'resume'
		return new Response(JSON.stringify(bin))`)
	redraw()
	p.sees("Not during the freeze", "Not while writ is halted")
	p.meetsNothing()
	redraw()
	p.sees("Destroy now")
}

func TestRequestingAStrandedGuestAgain(t *testing.T) {
	s := startSiteWith(t, func(s *site) []string {
		password := simcluster.AddServiceUser(s.Sim)
		return []string{
			"WRIT_HOST_PROXMOX_USER=" + simcluster.ServiceUser,
			"WRIT_HOST_PROXMOX_PASSWORD_FILE=" + writtest.File(t, "password", password+"\n"),
		}
	}, emptyPolicy, "alice", "bob")
	alice, bob := s.signsIn("alice"), s.signsIn("bob")
	s.enforce(people(bob.enrols()) + withUndo + "      - {classes: [guest-destroy], on: {vmids: [110]}}\n")
	for _, c := range []struct {
		vmid       int
		wait, page string
		then       string
	}{
		{104, "", "#/bin", "In the recycle bin until"},
		{105, "", "#/guest/105", "In the recycle bin until"},
		{106, "", "its request", "In the recycle bin until"},
		{110, "in: '3d'", "its request", "at the earliest"},
	} {
		name := fmt.Sprint("shop-", c.vmid)
		s.addGuest(pvesim.Guest{Kind: pvesim.QEMU, VMID: c.vmid, Name: name, Disks: []string{"local-lvm:4"}, MACs: []string{""}})
		post := `fetch('/v1/requests', {method: 'POST', headers: {'Content-Type': 'application/json'}, body: JSON.stringify({
			intent: {class: 'guest-destroy', target: {guest: {type: 'qemu', vmid: %d}}}, reason: 'OPS-130', %s})}).then(a => a.json())`
		first := get[string](alice, "(await "+fmt.Sprintf(post, c.vmid, c.wait)+").nonce")
		s.Sim.EditGuest(c.vmid, map[string]string{"cores": "7"})
		// Any request makes writ look at the guest, even one that it refuses.
		get[bool](alice, "Boolean(await "+fmt.Sprintf(post, c.vmid, "role: 'none'")+")")
		alice.goes(strings.Replace(c.page, "its request", "#/request/"+first, 1))
		alice.sees("its configuration has changed", "Request again")
		alice.looks(fmt.Sprint("stranded-", c.vmid))
		alice.clicks("Request again")
		alice.clicks("Make the request")
		alice.sees("Destroy "+name+"?", "Requested again: OPS-130", "An earlier request", c.then)
		alice.seesNo("Request again")
	}
}
