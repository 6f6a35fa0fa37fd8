//go:build slow || long

package browser

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// The page shows an op while it runs and its history afterwards, and finds it by any detail.
func TestAnOpTellsItsStory(t *testing.T) {
	s := startSiteWithTerminal(t, "alice")
	alice := s.signsIn("alice")
	held, err := s.Sim.Inject(cluster.Fault{Kind: cluster.TaskHold, VMID: 105})
	s.must(err)
	nonce := string(s.signs(alice.asksWhy(105, "OPS-123: <i>retire</i> web-3"), alice))
	alice.sees("Running", "web-3 is being destroyed", "Proxmox VE is carrying it out")
	alice.clicks("web-3 is being destroyed")
	alice.sees("What happened", "Proxmox VE started the task")
	alice.looks("runs")
	held.Release()
	alice.sees(
		"web-3 was destroyed", "Requester alice", "Reason OPS-123: <i>retire</i> web-3",
		"dave approved it", "Enough people had approved: dave, as operator",
		"DELETE /nodes/pve1/qemu/105", "UPID:pve1:", nonce, "writ audit why "+nonce[:8],
	)
	alice.clicks("Task log")
	alice.sees("TASK OK")
	alice.looks("done")

	s.signs(alice.asksWhy(106, "OPS-124: <i>too old</i>"), alice)
	alice.goes("#/ops")
	alice.sees("Two operations in 30 days", "cache-2 was destroyed", "web-3 was destroyed")
	for _, wanted := range []string{"105", "web-3", "OPS-123", nonce[:9]} {
		alice.goes("#/ops")
		alice.sees("cache-2 was destroyed")
		alice.fills("Search", wanted)
		alice.do("press Enter", pressEnter)
		alice.sees("Two matches for “"+wanted+"”", "web-3 was destroyed", "dave approved “Destroy web-3”")
		alice.seesNo("cache-2")
	}
	alice.fills("Search", nonce)
	alice.do("press Enter", pressEnter)
	alice.sees("web-3 was destroyed", "writ ops show")
	s.part("among many others", func(t *testing.T) { alice.findsItAmongMany() })
}

// findsItAmongMany reads a list with more than a page of operations.
func (p *person) findsItAmongMany() {
	p.t.Helper()
	if !get[bool](p, `await Promise.all(Array.from({length: 101}, (_, i) => fetch('/v1/ops/' + i.toString(16).padStart(32, '0') + '/void', {
		method: 'POST', headers: {'Content-Type': 'application/json'}, body: '{"reason": "a test"}',
	}))).then(all => all.every(a => a.ok))`) {
		p.t.Fatal("not all could be voided")
	}
	p.goes("#/ops")
	p.sees("103 operations in 30 days", "Show earlier activity")
	p.seesNo("web-3 was destroyed")
	p.clicks("Show earlier activity")
	p.clicks("web-3 was destroyed")
	p.sees("writ ops show")
	get[bool](p, `(history.back(), true)`)
	p.until("is back where the link was", `() => read().includes('web-3 was destroyed') && scrollY > 1000`)

	p.fills("Time", "Any time")
	p.until("can go on choosing",
		`() => location.hash === '#/ops////all' && document.activeElement.name === 'span' && document.activeElement.value === 'all'`)

	// In a long list, few may match on a page, or none.
	p.meets(`if (!path.startsWith('/v1/activity?') || path.includes('cursor')) return real(path, options)
		const page = await real(path.replace(/limit=\d+/, 'limit=1'), options).then(a => a.json())
		return new Response(JSON.stringify({...page, items: []}))`)
	p.goes("#/ops//done//month")
	p.sees("web-3 was destroyed")
	p.goes("#/ops/nothing///week")
	p.clicks("Look at any time")
	p.until("has looked at any time",
		`() => location.hash === '#/ops/nothing///all' && read().includes('nothing matches') && !read().includes('look at any time')`)
}

// If a request is lost, the page says that the outcome is unknown, shows the evidence, and links to
// where people settle it.
func TestAnOpThatNeedsAPerson(t *testing.T) {
	s := startSiteWithTerminal(t, "alice", "dave")
	alice := s.signsIn("alice")
	s.losesRequests("*")
	s.signs(alice.asksWhy(105, "OPS-123"), alice)
	alice.sees("One thing needs you", "Was web-3 destroyed?", "Outcome unknown")
	alice.goes("#/ops")
	alice.clicks("web-3 may have been destroyed")
	alice.sees("The outcome is unknown")
	alice.clicks("Look, and settle it")
	alice.sees("Was web-3 destroyed?", "the guest is still there", "This needs a person", "systemctl restart pvedaemon",
		"Open the tasks of pve1")
	get[bool](alice, `(document.querySelector('main summary').click(), true)`) // the form also has the words "the evidence"
	alice.sees("No task was found")
	alice.looks("unknown")

	// Dave has no passkey, and learns that before he fills in the form.
	dave := s.signsIn("dave")
	dave.clicks("Was web-3 destroyed?")
	dave.sees("What did you see?", "You have no passkey yet", "writ recovery settle ", "Make a passkey")
	dave.looks("form-without-passkey")
	dave.clicks("No one can tell any more")
	dave.fills("How do you know?", "INC-7")
	dave.clicks("Read what you would sign")
	dave.sees("What you sign", "unknown --key FILE", "Make a passkey")
	dave.seesNo("Your passkey’s prompt")
	dave.looks("settle-without-passkey")
	if signed := get[string](dave, `document.querySelector('.order').innerText`); !strings.Contains(signed, "web-3") {
		t.Errorf("the box to sign doesn't name the target: %s", signed)
	}
}

// The record says whether all is well, and how to check that.
func TestTheRecordIsVerifiedOnThePage(t *testing.T) {
	s := startSiteWithTerminal(t, "alice")
	alice := s.signsIn("alice")
	s.signs(alice.asksWhy(105, "OPS-123"), alice)
	alice.sees("web-3 was destroyed")
	alice.clicks("Check the record")
	alice.sees("Alarms", "None.", "writ audit verify")
	alice.clicks("Check it now")
	alice.sees("The record is sound", "Yes, checked today at", "one signature verified", "Check it again")
	if !get[bool](alice, `document.querySelector('#foot').hidden`) {
		t.Error("the record's page links to itself")
	}
	alice.until("sees it at the foot of the other pages",
		`() => flat(document.querySelector('#foot').textContent).startsWith('the record is sound, checked today at')`)
	if !get[bool](alice, `fetch([...document.querySelectorAll('a')].find(a => a.innerText.startsWith('The whole report')).href).then(a => a.json()).then(r => r.sound)`) {
		t.Error("the link to the report does not lead to it")
	}
	alice.sees("Completeness was not checked")
	get[bool](alice, `(HTMLAnchorElement.prototype.click = function () { window.downloaded = this.getAttribute('href'); }, true)`)
	get[bool](alice, `Object.entries({first: '2026-10-01', last: '2026-12-31', vmid: '105'}).every(([name, value]) =>
		Object.assign(document.querySelector('[name=' + name + ']'), {value}).dispatchEvent(new Event('input')))`)
	alice.clicks("Download the report")
	alice.until("downloads the period with its last day",
		`() => window.downloaded === '/v1/audit/period?from=2026-10-01&until=2027-01-01&vmid=105'`)
	if got := get[string](alice, `fetch(window.downloaded).then(a => a.text()).then(zip => zip.slice(0, 2))`); got != "PK" {
		t.Errorf("the download begins with %q, want an archive", got)
	}
	alice.looks("record")
}

// After signing out, the page shows nothing, and the used link doesn't work again.
func TestSigningOut(t *testing.T) {
	s := startSiteWithTerminal(t, "alice", "dave")
	alice := s.signsIn("alice")
	s.signsIn("dave")
	s.usesLink(alice, "alice") // once more, in the same browser
	alice.sees("Nothing needs you")
	s.usesLink(alice, "dave")
	alice.sees("The link works once and was used already", "writ token revoke dave")
	alice.open("/")
	alice.clicks("alice")
	alice.sees("See everything")
	alice.clicks("Sign out")
	alice.sees("Sign in", "writ token create YOU --web")
	alice.seesNo("Check the record")
	s.usesLink(alice, "alice")
	alice.sees("The link works once and was used already")
	if hash := get[string](alice, `location.hash`); hash != "#/sign-in" {
		t.Errorf("the link's secret is still in the address: %s", hash)
	}
}

// A program that looks at links in mail opens them, too. It must not use them up.
func TestALinkIsUsedByAClick(t *testing.T) {
	s := startSite(t, emptyPolicy, "alice")
	scanner := newPerson(t, s.url)
	scanner.open(strings.TrimPrefix(s.links["alice"], s.url))
	scanner.sees("This link works once")
	scanner.looks("sign-in")
	s.signsIn("alice")
}

// Who has to sign in on the way to something gets there with the link, in another tab as well.
func TestSigningInLeadsWhereOneWasGoing(t *testing.T) {
	s := startSite(t, emptyPolicy, "alice")
	p := newPerson(t, s.url)
	p.open("/#/ops")
	p.sees("Sign in", "writ token create YOU --web")
	s.usesLink(p, "alice")
	p.sees("No operations in 30 days", "alice")
}
