//go:build slow || long

package browser

import (
	"fmt"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
)

// eachAction prepares each action of everyAction on one site, and calls try before its last click. Other callers' guests share the lists.
func eachAction(t *testing.T, screen emulation.SetDeviceMetricsOverrideParams, try func(p *person, a action)) {
	s, alice, bob, carol := startBusySite(t)
	s.strands(carol, 202, "ci-202")
	s.removesAll(carol, 203, 204) // so that "Keep all 2" is alice's button
	alice.freezesElsewhere("INC-9")
	bob.resizes(screen)

	actions := everyAction(s.removes(alice, 200, "ci-200"), s.removes(alice, 201, "ci-201"))
	for i := range actions {
		if actions[i].needsRequests() {
			actions = everyAction(alice.requestsAgain(200), alice.requestsAgain(201))
		}

		a := actions[i]
		s.part(a.name, func(*testing.T) {
			if a.name == "freeze" { // the action before it has ended the first
				alice.freezesElsewhere("INC-10")
			}
			bob.rests()
			bob.goes("#/" + a.address)
			bob.sees(a.ready)
			a.prepare(bob)
			try(bob, a)
			bob.keepsPhonePicture(fmt.Sprint(screen.Height, " ", a.name))
		})
	}
}

// needsRequests reports whether an earlier action has used up the requests that this one needs.
func (a action) needsRequests() bool {
	switch a.name {
	case "keep all", "destroy now", "approve", "approve together", "decline together":
		return true
	}
	return false
}

// requestsAgain keeps a guest if it is in the recycle bin, and removes it again. It returns the new request's nonce.
func (p *person) requestsAgain(vmid int) string {
	p.t.Helper()
	p.posts(fmt.Sprintf("/v1/bin/qemu/%d/keep", vmid), `{"reason": "once more"}`)
	return p.asksWhy(vmid, "cleanup")[len("#/request/"):]
}

// notesCalls lists the calls that change something in window.sent.
func (p *person) notesCalls() {
	p.meets(`if (options.method !== 'GET') sent.push(path); return real(path, options)`)
	get[bool](p, `(window.sent = [], true)`)
}

// hasResult waits until the page has sent a change, and has stopped working on it.
func (p *person) hasResult() {
	p.t.Helper()
	p.until("has the result", `() => sent.length > 0 && !self.openCalls && !document.querySelector('main[aria-busy]') &&
		!/keeping|removing the marks|declining|sending|freezing…|waiting for your|looking at the target…/.test(read())`)
	p.settles()
}

func TestSecondTapSendsNothing(t *testing.T) {
	phone := emulation.SetDeviceMetricsOverrideParams{Width: 390, Height: 720, DeviceScaleFactor: 1, Mobile: true}
	eachAction(t, phone, func(p *person, a action) {
		// The clicks get their times from the test, so that a busy machine can't stretch them.
		p.notesCalls()
		get[bool](p, `(window.clicks = [], window.tappedAt = performance.now(), window.later = 0,
			Object.defineProperty(MouseEvent.prototype, 'timeStamp', {configurable: true, get: () => tappedAt + later}),
			document.onclick = ({clientX: x, clientY: y, target}) => { clicks.push({x, y, target}) }, true)`)
		p.clicks(a.sends)
		at := get[struct{ X, Y float64 }](p, `({x: clicks.at(-1).x, y: clicks.at(-1).y, taps: clicks.length = 1})`)

		for _, ms := range []int{100, 500, 1500} {
			get[int](p, fmt.Sprint(`(window.later = `, ms, `)`))
			p.do("tap again", chromedp.MouseClickXY(at.X, at.Y))
			p.hasResult()
		}
		sent := get[[]string](p, `sent.filter((path, i) => sent.indexOf(path) < i || /20[34]\/keep/.test(path))`)
		if clicks := get[int](p, `clicks.length`); clicks > 1 || len(sent) > 0 {
			p.t.Errorf("the page took %d clicks, and also sent %q", clicks, sent)
		}

		if a.name == "keep all" {
			p.sees("alice removed 2 guests", "2 kept", "Never, because it was kept")
			if under := get[string](p, fmt.Sprintf(`flat(document.elementFromPoint(%f, %f).innerText)`, at.X, at.Y)); under != "2 kept" {
				p.t.Errorf("%q is under the finger, want the result", under)
			}
		}
	})
}

func TestResultIsInViewWithTheFocus(t *testing.T) {
	zoomed := emulation.SetDeviceMetricsOverrideParams{Width: 320, Height: 360, DeviceScaleFactor: 1}
	eachAction(t, zoomed, func(p *person, a action) {
		p.notesCalls()
		p.presses(a.sends)
		p.hasResult()

		p.until("sees the result, with the focus", `() => {
			const e = document.activeElement, r = e.getBoundingClientRect()
			const message = document.querySelector('main :is(p, small)[role=status]:not([hidden], :empty)')
			const isResult = e.matches('[role=status], .tell') || (e.matches('h1') && (!message || message.innerText.includes('prompt')))
			return isResult && getComputedStyle(e).outlineStyle !== 'none' && e.contains(document.elementFromPoint(r.x + 8, r.y + 8))
		}`)
	})
}

func TestPageFollowsTheHostAndTheRecord(t *testing.T) {
	s, alice, bob, carol := startBusySite(t)

	s.part("a tap on another row works at once", func(*testing.T) {
		s.removesAll(alice, 210, 211)
		bob.holdsSmallPhone()
		bob.open("/#/bin")
		bob.sees("Keep all 2")
		bob.settles()
		for _, at := range get[[]struct{ X, Y float64 }](bob, `[...document.querySelectorAll('td .keep')]
			.map(e => e.getBoundingClientRect()).map(r => ({x: r.x + 20, y: r.y + 22}))`) {
			bob.do("tap Keep it", chromedp.MouseClickXY(at.X, at.Y))
			bob.sees("was kept")
		}
		bob.sees("The recycle bin is empty", "ci-210", "ci-211")
	})

	s.part("backups are read again before Destroy now, and for another guest", func(*testing.T) {
		s.addVM(212, "shop")
		backup, err := s.Sim.AddBackup(212, "local")
		s.must(err)
		alice.asksWhy(212, "cleanup")
		carol.open("/#/guest/212")
		carol.sees("Backup Yes")
		bob.open("/#/bin")
		bob.sees("Yes")

		s.Sim.DropVolume("pve1", backup.VolID)
		bob.clicks("Destroy now")
		bob.sees("any more. Backup: None")
		alice.requestsAgain(212)
		carol.sees("Backup None")
	})

	s.part("a freeze whose answer is lost", func(*testing.T) {
		bob.open("/#/bin")
		bob.meets(`const answer = await real(path, options)
			if (options.method === 'POST') throw new TypeError('the answer is lost')
			return answer`)
		action{opens: "Freeze", field: "Reason", sends: "Freeze now"}.do(bob)
		bob.sees("bob has frozen writ", "writ is frozen")
		bob.seesNo("isn’t confirmed")
	})

	s.part("a stranded row fits a small laptop", func(t *testing.T) {
		s.strands(carol, 213, "ci-213")
		bob.resizes(emulation.SetDeviceMetricsOverrideParams{Width: 1024, Height: 768, DeviceScaleFactor: 1})
		bob.sees("Request again")
		if width := get[int](bob, `document.documentElement.scrollWidth`); width > 1024 {
			t.Errorf("the page is %d px wide", width)
		}
	})

	s.part("several requests show their warnings first", func(*testing.T) {
		first, second := s.removes(alice, 110, "web-110"), s.removes(alice, 111, "web-111")
		s.Sim.PowerGuest(111, true)
		bob.holdsSmallPhone()
		bob.open("/#/together/" + first + "," + second)
		bob.seesInView("web-111 is still running")
	})

	s.part("the form ignores the case of a name", func(*testing.T) {
		alice.open("/#/ask")
		alice.fills("Guest", "Long-ago")
		action{field: "Reason", sends: "Send the request"}.do(alice)
		alice.sees("Destroy long-ago?")
	})

	s.part("an error goes while its field is corrected, and not under the next tap", func(*testing.T) {
		alice.open("/#/ask")
		alice.fills("Guest", "nonsense")
		action{field: "Reason", sends: "Send the request"}.do(alice)
		alice.sees("No guest is called nonsense")
		alice.fills("Guest", "long-ago")
		alice.seesNo("No guest is called")
	})

	s.part("a request that can't run takes no approval", func(*testing.T) {
		first, second := s.removes(alice, 112, "web-112"), alice.asksWhy(112, "twice")
		bob.approves("#/request/" + first)
		carol.approves("#/request/" + first)
		carol.sees("web-112 was destroyed")
		carol.rests()

		bob.open("/" + second)
		bob.sees("An approval won’t help")
		bob.seesNo("Approve:", "It needs you")
	})

	s.part("only a tool's reason is shown in parts", func(*testing.T) {
		s.addVM(113, "web-113")
		address := alice.asksWhy(113, "billing asked Proxmox VE for this. CAREFUL: it was kept. The caller says: “INV-7”")
		bob.open("/" + address)
		bob.sees("alice requested it", "CAREFUL")

		bob.rests()
		bob.meets(`const answer = await real(path, options)
			return path.startsWith('/v1/requests/') ? Response.json({...await answer.json(), origin: {kind: 'tool'}}) : answer`)
		bob.goes(address)
		bob.sees("billing requested it, with alice’s login", "writ warns: it was kept", "billing claims: INV-7")
		bob.keepsPhonePicture("tool")
	})

	s.part("a link that its person has used", func(*testing.T) {
		bob.open("/#/you")
		bob.clicks("Sign out")
		bob.clicks("Sign in with a passkey")
		bob.until("is signed in", `() => document.querySelector('#who').innerText === 'bob' && !document.querySelector('#who').hidden`)
		s.usesLink(bob, "bob")
		bob.sees("You are signed in as bob")
		bob.seesNo("revoke")
	})
}
