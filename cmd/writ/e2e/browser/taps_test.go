//go:build slow || long

package browser

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/cmd/writ/internal/simcluster"
)

// busyRoles has a recycle bin for the guests from 200 on, which two people can empty.
const busyRoles = `roles:
  operator:
    holders: [bob, carol]
    quorum: 2
    max_lifetime: 24h
    allow:
      - {classes: [guest-destroy], on: {vmids: [100-199]}}
      - {classes: [guest-destroy], on: {vmids: [200-299]}, undo: 14d}
  owner:
    holders: [alice, bob, carol]
    quorum: 2
    requester_counts: true
    max_lifetime: 24h
    allow: [{classes: [guest-destroy], on: {vmids: [200-299]}}]
  resolver:
    holders: [alice, bob, carol]
    quorum: 2
    max_lifetime: 1h
    resolve: true
  oncall:
    holders: [bob]
    quorum: 1
    requester_counts: true
    max_lifetime: 1h
    unfreeze: true
`

// startBusySite starts a site with busyRoles. Everyone has a passkey.
func startBusySite(t *testing.T) (s *site, alice, bob, carol *person) {
	t.Helper()
	s = startSiteWith(t, func(s *site) []string {
		password := writtest.File(t, "password", simcluster.AddServiceUser(s.Sim))
		return []string{"WRIT_HOST_PROXMOX_USER=" + simcluster.ServiceUser, "WRIT_HOST_PROXMOX_PASSWORD_FILE=" + password}
	}, emptyPolicy, "alice", "bob", "carol")
	alice, bob, carol = s.signsIn("alice"), s.signsIn("bob"), s.signsIn("carol")
	s.enforce(people(alice.enrols(), bob.enrols(), carol.enrols()) + busyRoles)

	for _, p := range s.people {
		p.rests()
	}
	return s, alice, bob, carol
}

// rests opens a view that doesn't follow the record, so that the browser costs nothing while others work.
func (p *person) rests() {
	p.t.Helper()
	p.open("/#/nowhere")
	p.sees("There is no such page")
}

// removes adds a guest, and has a person request its destroy. It returns the request's nonce.
func (s *site) removes(by *person, vmid int, name string) string {
	s.T.Helper()
	s.addVM(vmid, name)
	return strings.TrimPrefix(by.asksWhy(vmid, "cleanup"), "#/request/")
}

// holdsSmallPhone resizes the browser to what a phone leaves between its bars.
func (p *person) holdsSmallPhone() {
	p.t.Helper()
	p.resizes(emulation.SetDeviceMetricsOverrideParams{Width: 390, Height: 720, DeviceScaleFactor: 1, Mobile: true})
}

// missedTaps scrolls through a view, and lists the controls in view that a tap misses. A bar that stays on the screen may hide the content
// behind it, but nothing may show through the bar, and each control must be free at some position.
const missedTaps = `(() => {
	const controls = [...document.querySelectorAll('a[href], button, input, select, summary')]
		.filter(e => e.checkVisibility({visibilityProperty: true}) && e.id !== 'skip')
	const barOf = e => e && (['sticky', 'fixed'].includes(getComputedStyle(e).position) ? e : barOf(e.parentElement))
	const nameOf = e => flat(e.getAttribute('aria-label') || e.innerText || e.outerHTML).slice(0, 60)
	const missed = new Set(), reached = new Set(), before = scrollY
	for (let top = 0; top < document.documentElement.scrollHeight - innerHeight + 37; top += 37) {
		scrollTo(0, top)
		for (const e of controls) {
			const r = e.getClientRects()[0], y = r.y + r.height / 2
			if (y < 0 || y >= innerHeight) continue
			for (const part of [0.1, 0.5, 0.9]) {
				const hit = document.elementFromPoint(r.x + r.width * part, y)
				if (e.contains(hit)) reached.add(e)
				else if (hit && (barOf(e) || !barOf(hit))) missed.add(nameOf(e) + ' is covered by ' + nameOf(hit))
			}
		}
	}
	scrollTo(0, before)
	return [...missed, ...controls.filter(e => !reached.has(e)).map(e => nameOf(e) + ' is never free')]
})()`

// canTapEverything checks that no control covers another, at the browser's present size.
func (p *person) canTapEverything(view string) {
	p.t.Helper()
	p.settles()
	for _, missed := range get[[]string](p, missedTaps) {
		p.t.Errorf("%s: %s", view, missed)
	}
}

// taps taps the button with a text or label where it is. Unlike clicks, it doesn't scroll.
func (p *person) taps(text string) {
	p.t.Helper()
	find := `[...document.querySelectorAll('button:enabled, a.button')]
		.findLast(e => [e.innerText, e.ariaLabel ?? ''].some(t => flat(t).startsWith(flat(` + quoted(text) + `))))`
	p.until("sees the button "+text, `() => Boolean(`+find+`)`)
	p.settles()

	at := get[struct{ X, Y, Screen float64 }](p, `(r => ({x: r.x + r.width / 2, y: r.y + r.height / 2, screen: innerHeight}))(`+
		find+`.getBoundingClientRect())`)
	if at.Y < 0 || at.Y > at.Screen {
		p.t.Fatalf("%q is out of view, at %.0f px", text, at.Y)
	}
	get[bool](p, `dispatchEvent(new PointerEvent('pointermove'))`) // the finger comes from elsewhere, so this is no second tap
	p.do("tap "+text, chromedp.MouseClickXY(at.X, at.Y))
}

// scrollsTo brings the element that a selector names to the middle of the screen.
func (p *person) scrollsTo(selector string) {
	p.t.Helper()
	p.settles()
	p.until("scrolls to "+selector, `() => {
		const e = document.querySelector(`+quoted(selector)+`)
		e?.scrollIntoView({block: 'center'})
		return Boolean(e)
	}`)
}

// seesInView waits until a text is on the screen, and nothing covers it.
func (p *person) seesInView(text string) {
	p.t.Helper()
	p.until(fmt.Sprintf("sees %q without scrolling", text), `() => [...document.querySelectorAll('h1, h2, p, small, li, dd')].some(e => {
		const r = e.getBoundingClientRect()
		return flat(e.innerText).includes(flat(`+quoted(text)+`)) && !e.matches('.unseen') &&
			e.contains(document.elementFromPoint(r.x + 4, r.y + 8))
	})`)
}

// The tests of single views click with scrolling, and have short lists.
func TestEveryViewWorksOnAPhoneWithLongLists(t *testing.T) {
	s, alice, bob, carol := startBusySite(t)
	var nonces []string
	for vmid := 200; vmid < 230; vmid++ {
		nonces = append(nonces, s.removes(alice, vmid, fmt.Sprint("ci-", vmid)))
	}
	atOnce := s.removes(alice, 110, "web-110")
	bob.holdsSmallPhone()

	s.part("no control covers another", func(*testing.T) {
		for _, v := range []struct{ address, text string }{
			{"", "Destroy 30 guests"},
			{"bin", "Keep all 31"},
			{"ops", "ci-229 was put into the recycle bin"},
			{"guest/200", "Keep it"},
			{"request/" + nonces[0], "Approve: destroy"},
			{"together/" + strings.Join(nonces, ","), "Approve all 30"},
			{"op/" + get[string](bob, `fetch('/v1/ops').then(a => a.json()).then(list => list.ops[0].nonce)`), "What happened"},
			{"settle/" + atOnce, "nothing to settle"},
			{"ask/qemu/200", "already in the recycle bin"},
			{"record", "Download the report"},
			{"freeze", "Nothing is frozen"},
			{"people", "Approves as"},
			{"you", "Your keys"},
			{"sign-in", "Sign in with a passkey"},
		} {
			bob.open("/#/" + v.address)
			bob.sees(v.text)
			bob.canTapEverything(v.address)
			bob.keepsPhonePicture(strings.Split(v.address, "/")[0])
			get[bool](bob, `(document.querySelectorAll('details').forEach(d => d.open = true), true)`)
			bob.canTapEverything(v.address + ", unfolded")
		}
	})

	s.part("large text", func(*testing.T) {
		bob.open("/#/people")
		bob.sees("Approves as")
		get[string](bob, `(document.querySelector('#who').textContent = 'alexandra', document.documentElement.style.fontSize = '24px')`)
		bob.canTapEverything("people, with large text")
	})

	s.part("a reload and Back keep the place", func(*testing.T) {
		bob.open("/")
		bob.clicks("Show all 30")
		get[bool](bob, `(scrollTo(0, 400), true)`)
		const isBack = `() => document.querySelector('main details')?.open && scrollY === 400`
		bob.do("reload", chromedp.Reload())
		bob.until("is at the same place", isBack)

		bob.goes("#/people")
		bob.sees("Approves as")
		bob.do("reload", chromedp.Reload())
		bob.sees("Approves as")
		get[bool](bob, `(history.back(), true)`)
		bob.until("is back at the same place", isBack)
	})

	s.part("an error is in view", func(*testing.T) {
		bob.open("/#/ask")
		bob.fills("Guest", "nonsense")
		bob.fills("Reason", "OPS-1")
		get[bool](bob, `(document.querySelector('button.first').scrollIntoView({block: 'end'}), scrollBy(0, -16), true)`)
		bob.taps("Send the request")
		bob.seesInView("No guest is called nonsense")

		bob.open("/#/record")
		bob.scrollsTo("form button")
		bob.meets(`if (path === '/v1/audit/report') throw new TypeError('no network'); return real(path, options)`)
		get[bool](bob, `(HTMLAnchorElement.prototype.click = () => {}, true)`) // no file is needed
		bob.taps("Download the report")
		bob.sees("The download has begun")
		bob.clicks("Check it now")
		bob.sees("The service doesn’t answer")
		bob.seesNo("The download has begun")

		bob.scrollsTo("form button")
		bob.meets(`throw new TypeError('no network')`)
		bob.taps("Download the report")
		bob.seesInView("Nothing was downloaded")
		bob.seesInView("The service doesn’t answer. What you see is from")
	})

	s.part("a keep in the middle of the list", func(*testing.T) {
		bob.open("/#/bin")
		bob.scrollsTo(`[aria-label="Keep it: ci-215"]`)
		bob.taps("Keep it: ci-215")
		bob.seesInView("ci-215 was kept")
		bob.keepsPhonePicture("kept")
		if top := get[float64](bob, `scrollY`); top < 500 {
			t.Errorf("the list has jumped to %.0f px", top)
		}
	})

	s.part("an approval and a decline", func(*testing.T) {
		carol.holdsSmallPhone()
		carol.open("/#/request/" + atOnce)
		carol.taps("Approve: destroy")
		carol.seesInView("Your approval is on record")
		carol.clicks("Show details")
		carol.taps("Decline")
		carol.taps("Decline for good")
		carol.seesInView("the request was declined")
		carol.rests()
	})

	s.part("the emergency stop", func(*testing.T) {
		bob.open("/#/bin")
		bob.taps("Freeze")
		bob.fills("Reason", "INC-9")
		bob.keepsPhonePicture("question")
		bob.taps("Freeze now")
		bob.seesInView("bob has frozen writ")
		bob.canTapEverything("the frozen recycle bin")
		bob.keepsPhonePicture("frozen")

		bob.taps("Keep all 29")
		bob.seesInView("29 guests were kept")
		bob.seesInView("bob has frozen writ")
	})
}
