//go:build slow || long

package browser

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"
	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

// opensStale opens a view that hears of no change until the person has sent one, like a tab that was in the background.
func (p *person) opensStale(address, ready string) {
	p.t.Helper()
	p.rests()
	p.meets(`if (path.startsWith('/v1/changes') && !window.hasActed) await new Promise(done => addEventListener('acted', done))
		const answer = await real(path, options)
		if (options.method === 'GET') return answer
		if (answer.ok) window.accepted = path
		window.hasActed = dispatchEvent(new Event('acted'))
		return answer`)
	p.goes("#/" + address)
	p.sees(ready)
}

// posts sends a call past the page, as another tab would. It returns the answer's status.
func (p *person) posts(path, body string) int {
	p.t.Helper()
	return get[int](p, `(window.realFetch ?? fetch)(`+quoted(path)+`, {method: 'POST', headers: {'Content-Type': 'application/json'},
		body: `+quoted(body)+`}).then(a => a.status)`)
}

func (p *person) declinesElsewhere(nonce string) {
	p.t.Helper()
	if status := p.posts("/v1/requests/"+nonce+"/withdraw", `{"reason": "still needed"}`); status != 200 {
		p.t.Fatalf("the decline got status %d", status)
	}
}

func (p *person) freezesElsewhere(reason string) {
	p.t.Helper()
	if status := p.posts("/v1/freeze", fmt.Sprintf(`{"reason": %q}`, reason)); status != 200 {
		p.t.Fatalf("the freeze got status %d", status)
	}
}

// strands puts a new guest into the recycle bin, and changes it there. Any request makes writ look at it, which strands it.
func (s *site) strands(by *person, vmid int, name string) (nonce string) {
	nonce = s.removes(by, vmid, name)
	s.Sim.EditGuest(vmid, map[string]string{"cores": "7"})
	by.posts("/v1/requests", fmt.Sprintf(`{"intent": {"class": "guest-destroy", "target": {"guest": {"type": "qemu", "vmid": %d}}},
		"reason": "again", "role": "none"}`, vmid))
	return nonce
}

func (p *person) cookie() *network.Cookie {
	p.t.Helper()
	got, err := chromedp.Call(p.ctx, network.GetCookies, network.GetCookiesParams{})
	p.must(err)
	if len(got.Cookies) != 1 {
		p.t.Fatalf("got the cookies %v, want one", got.Cookies)
	}
	return got.Cookies[0]
}

// getsCookie gives all tabs of the browser another session, or none.
func (p *person) getsCookie(c *network.Cookie) {
	p.t.Helper()
	_, err := chromedp.Call(p.ctx, network.DeleteCookies, network.DeleteCookiesParams{Name: c.Name, URL: p.site})
	p.must(err)
	if c.Value != "" {
		_, err = chromedp.Call(p.ctx, network.SetCookie, network.SetCookieParams{Name: c.Name, Value: c.Value, URL: p.site})
		p.must(err)
	}
}

// An action is something that a button of the page changes.
type action struct {
	name, address, ready string
	opens, field, sends  string // the button that opens a form, and the form's field for a reason, are optional
}

// prepare does everything but the last click.
func (a action) prepare(p *person) {
	p.t.Helper()
	if a.opens != "" {
		p.clicks(a.opens)
	}
	if a.field != "" {
		p.fills(a.field, "INC-7")
		get[bool](p, `(document.activeElement.blur(), true)`)
	}
}

func (a action) do(p *person) {
	p.t.Helper()
	a.prepare(p)
	p.clicks(a.sends)
}

// everyAction has a row for each button that changes something. Its guests 200 and 201 have these requests, and 202 is stranded.
// The test for settling has the buttons that need an operation in flight.
func everyAction(first, second string) []action {
	both := "together/" + first + "," + second
	return []action{
		{"keep", "guest/200", "Keep it", "", "", "Keep it"},
		{"keep all", "bin", "Keep all 2", "", "", "Keep all 2"},
		{"destroy now", "bin", "Keep all 2", "Destroy now", "Reason", "Make the request"},
		{"request again", "guest/202", "Request again", "Request again", "", "Make the request"},
		{"approve", "request/" + first, "Switched off", "", "", "Approve: destroy"},
		{"decline", "request/" + first, "Switched off", "Decline", "Reason", "Decline for good"},
		{"approve together", both, "Approve all 2", "", "", "Approve all 2"},
		{"decline together", both, "Approve all 2", "Decline all 2", "Reason", "Decline all 2 for good"},
		{"request", "ask/qemu/199", "What this would do", "", "Reason", "Send the request"},
		{"end a freeze", "freeze", "End the freeze", "", "Why can it end?", "End the freeze"},
		{"freeze", "freeze", "End the freeze", "Freeze for another reason", "Reason", "Freeze now"},
		{"make a passkey", "you", "Sign out", "", "", "Make another passkey"},
		{"sign out", "you", "Sign out", "", "", "Sign out"},
	}
}

// readsNoMore holds the reads that a view starts by itself, until the person's next click. They would notice the sign-out first.
func (p *person) readsNoMore() {
	p.t.Helper()
	get[bool](p, `(() => {
		const fetch = window.fetch, click = new Promise(done => addEventListener('click', done, {capture: true}))
		window.fetch = (path, options) => click.then(() => fetch(path, options))
		return true
	})()`)
}

// isRefusedInOldTab tries an action after a sign-out in another tab, and after a colleague's sign-in.
func (a action) isRefusedInOldTab(s *site, p, colleague *person) {
	own := p.cookie()
	for why, cookie := range map[string]*network.Cookie{"has signed in.": colleague.cookie(), "signed in here.": {Name: own.Name}} {
		s.part(a.name+", "+why, func(t *testing.T) {
			defer p.getsCookie(own)
			p.opensStale(a.address, a.ready)
			a.prepare(p)
			p.readsNoMore()
			p.getsCookie(cookie)

			p.clicks(a.sends)
			p.sees("is no longer signed in", why, "Nothing was done", "Sign in with a passkey")
			p.seesNo("Authorization")
			if path := get[string](p, `window.accepted ?? ''`); path != "" {
				t.Errorf("the service has accepted %s", path)
			}
			if title := get[string](p, `document.title`); title != "Sign in · writ" {
				t.Errorf("the tab is called %q", title)
			}
		})
	}
}

func TestNoActionRunsAsAnotherPersonOrAfterASignOut(t *testing.T) {
	s, alice, bob, carol := startBusySite(t)
	actions := everyAction(s.removes(alice, 200, "ci-200"), s.removes(alice, 201, "ci-201"))
	alice.freezesElsewhere("INC-9")

	s.strands(carol, 202, "ci-202")

	for _, a := range actions {
		a.isRefusedInOldTab(s, bob, carol)
	}

	bob.open("/#/bin")
	bob.sees("Keep all 2")
	bob.getsCookie(carol.cookie())
	get[bool](bob, `document.dispatchEvent(new Event('visibilitychange'))`)
	bob.clicks("Continue as carol")
	bob.sees("Three guests can still be kept", "carol")
}

func TestActionsInAStaleTabSayWhatHappened(t *testing.T) {
	s, alice, bob, carol := startBusySite(t)
	opensStale := bob.opensStale

	s.part("keep, after the number was reused", func(t *testing.T) {
		s.removes(alice, 210, "old-shop")
		opensStale("bin", "old-shop")
		carol.open("/#/bin")
		carol.destroysNow("the pool is full")
		carol.clicks("Approve: destroy")
		carol.sees("Your approval is on record")
		alice.approves(get[string](carol, `location.hash`))
		alice.rests()
		carol.sees("old-shop was destroyed")
		carol.rests()
		s.removes(alice, 210, "new-shop")

		bob.clicks("Keep it")
		bob.sees("old-shop: The guest is already gone, so nothing was kept", "new-shop")
		bob.seesNo("was kept.")

		bob.clicks("Keep it")
		bob.sees("new-shop was kept")
	})

	s.part("destroy now, after a colleague", func(*testing.T) {
		s.removes(alice, 211, "cache")
		opensStale("bin", "Destroy now")
		carol.open("/#/bin")
		carol.destroysNow("the pool is full")
		carol.sees("Destroy cache?")

		bob.destroysNow("mine")
		bob.sees("carol requested it", "the pool is full")
		carol.clicks("Approve: destroy")
		carol.sees("Your approval is on record")
		alice.freezesElsewhere("INC-9")
		bob.do("reload", chromedp.Reload())
		bob.sees("alice has frozen writ", "The freeze doesn’t stop this request")
		carol.rests()

		bob.goes("#/guest/211")
		bob.sees("It is destroyed as soon as a request is approved", "1 approval missing", "Destroy cache now", "Destroy cache on its day")
		bob.goes("#/bin")
		bob.sees("At once, if approved", "1 approval missing")
		bob.seesNo("Not during the freeze", "in 14 days")
		bob.looks("hurried")
		bob.goes("#/freeze")
		bob.sees("cache (211), removed by alice: at once, if “Destroy now” is approved")
		bob.goes("#/bin")
		bob.clicks("See the request")
		bob.sees("Approve: destroy cache")
	})

	s.part("end a freeze, after another", func(*testing.T) {
		opensStale("freeze", "INC-9")
		carol.freezesElsewhere("INC-10")
		action{field: "Why can it end?", sends: "End the freeze"}.do(bob)
		bob.sees("frozen again", "End both freezes?", "INC-9", "INC-10")
		bob.looks("freezes")
		action{field: "Why can it end?", sends: "End both freezes"}.do(bob)
		bob.sees("The freeze has ended")
	})

	s.part("freeze, after a colleague", func(*testing.T) {
		opensStale("bin", "Freeze")
		carol.freezesElsewhere("INC-11")
		action{opens: "Freeze", field: "Reason", sends: "Freeze now"}.do(bob)
		bob.sees("bob has frozen writ")

		bob.goes("#/freeze")
		bob.sees("End both freezes?", "INC-11", "INC-7")
		action{field: "Why can it end?", sends: "End both freezes"}.do(bob)
		bob.sees("The freeze has ended")
	})

	s.part("request again, after a keep", func(*testing.T) {
		nonce := s.strands(carol, 215, "ci-215")
		opensStale("guest/215", "Request again")
		carol.declinesElsewhere(nonce)
		action{opens: "Request again", sends: "Make the request"}.do(bob)
		bob.sees("It is no longer stranded")
	})

	s.part("request, after a colleague", func(*testing.T) {
		s.addVM(212, "wiki")
		opensStale("ask/qemu/212", "Recycle bin Yes")
		bob.sees("Kept until " + time.Now().UTC().AddDate(0, 0, 14).Format("2 January"))
		earlier := alice.asksWhy(212, "cleanup")

		action{field: "Reason", sends: "Send the request"}.do(bob)
		bob.sees("Replace the request for wiki?")
		get[bool](bob, `(document.querySelector('dialog a').click(), true)`)
		bob.until("reads the earlier request", `() => location.hash === `+quoted(earlier))
		bob.sees("Approve: destroy wiki")
	})

	s.part("request, after the number was reused", func(*testing.T) {
		opensStale("ask/qemu/199", "What this would do")
		s.Sim.EditGuest(199, map[string]string{"name": "payroll"})
		action{field: "Reason", sends: "Send the request"}.do(bob)
		bob.sees("has another name")
	})

	s.part("approve, after a decline", func(*testing.T) {
		nonce := s.removes(alice, 110, "web-110")
		opensStale("request/"+nonce, "Approve: destroy")
		carol.declinesElsewhere(nonce)
		bob.clicks("Approve: destroy")
		bob.sees("carol declined it", "Nothing was recorded for you")
		bob.seesNo("Approve: destroy")
	})

	s.part("decline, after the last approval", func(*testing.T) {
		nonce := s.removes(alice, 111, "web-111")
		bob.open("/#/request/" + nonce)
		bob.clicks("Approve: destroy")
		bob.sees("Your approval is on record")
		opensStale("request/"+nonce, "You have approved")
		carol.approves("#/request/" + nonce)
		carol.sees("web-111 was destroyed")
		carol.rests()

		action{opens: "Decline", sends: "Decline for good"}.do(bob)
		bob.sees("web-111 was destroyed", "Nothing was recorded for you")
	})

	s.part("decline a running op, after its end", func(*testing.T) {
		nonce := s.removes(alice, 117, "web-117")
		hold, err := s.Sim.Inject(cluster.Fault{Kind: cluster.FaultHold, Point: cluster.PointQueue, Method: "DELETE", Path: "/nodes/*/qemu/117"})
		bob.must(err)
		defer hold.Release()
		bob.approves("#/request/" + nonce)
		carol.approves("#/request/" + nonce)
		<-hold.Reached()
		opensStale("op/"+nonce, "Decline")
		hold.Release()
		carol.sees("web-117 was destroyed")
		carol.rests()

		action{opens: "Decline", sends: "Decline for good"}.do(bob)
		bob.sees("web-117 was destroyed", "Too late")
		bob.seesNo("It may still run")
	})

	s.part("approve together, after a decline", func(*testing.T) {
		nonces := []string{s.removes(alice, 112, "web-112"), s.removes(alice, 113, "web-113"), s.removes(alice, 114, "web-114")}
		address := "together/" + strings.Join(nonces, ",")
		carol.open("/#/" + address)
		carol.clicks("Approve all 3")
		carol.sees("Your approval is on record")
		carol.rests()
		opensStale(address, "Approve all 3")
		alice.declinesElsewhere(nonces[1])

		bob.clicks("Approve all 3")
		bob.sees("Your approval stopped at web-113", "web-112 was destroyed", "Destroy web-113: the request was declined", "alice declined it")
		bob.looks("outcomes")
		bob.clicks("Approve it")
		bob.sees("What became of each", "web-112 was destroyed", "web-114 was destroyed")
	})

	s.part("approve together, after colleagues have approved one", func(*testing.T) {
		nonces := []string{s.removes(alice, 220, "ci-220"), s.removes(alice, 221, "ci-221"), s.removes(alice, 222, "ci-222")}
		s.enforce(strings.Replace(s.policy(), "holders: [bob, carol]\n    quorum: 2", "holders: [bob, carol]\n    quorum: 1", 1))
		bob.open("/#/together/" + strings.Join(nonces, ","))
		bob.sees("Approve all 3")
		carol.approves("#/request/" + nonces[0])
		carol.rests()

		bob.clicks("Approve all 2")
		bob.sees("Your approval is on record", "What became of each", "Destroy ci-220", "Destroy ci-222")
		bob.seesNo("None of your keys")
	})

	s.part("keep all and decline together, after a keep", func(*testing.T) {
		nonces := []string{s.removes(carol, 213, "ci-213"), s.removes(carol, 214, "ci-214")}
		opensStale("bin", "carol removed 2 guests")
		carol.declinesElsewhere(nonces[0])
		get[bool](bob, `(document.querySelector('[aria-label$="that carol removed"]').click(), true)`)
		bob.sees("ci-213 was kept", "ci-214 was kept")

		nonces = []string{s.removes(alice, 115, "web-115"), s.removes(alice, 116, "web-116")}
		opensStale("together/"+strings.Join(nonces, ","), "Approve all 2")
		carol.declinesElsewhere(nonces[0])
		action{opens: "Decline all 2", sends: "Decline all 2 for good"}.do(bob)
		bob.sees("What became of each", "carol declined it", "bob declined it")
	})
}
