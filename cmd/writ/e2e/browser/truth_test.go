//go:build slow || long

package browser

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

func (p *person) hasTyped(field, want string) {
	p.t.Helper()
	if got := get[string](p, `document.querySelector('[name=`+field+`]')?.value ?? 'no such field'`); got != want {
		p.t.Errorf("the field %s has %q, want %q", field, got, want)
	}
}

// claims fills in the form for settling.
func (p *person) claims(answer, why, asker string) {
	p.t.Helper()
	p.clicks(answer)
	p.fills("How do you know?", why)
	p.fills("Who asked you", asker)
}

func TestSettleShowsEveryAnswerAndKeepsWhatIsTyped(t *testing.T) {
	s, alice, bob, carol := startBusySite(t)
	nonce := s.removes(alice, 108, "web-108")
	s.losesRequests("108")
	bob.approves("#/request/" + nonce)
	carol.approves("#/request/" + nonce)

	// Each view takes the short id of a guest's history.
	bob.open("/#/op/" + nonce[:8])
	bob.sees("web-108 may have been destroyed", "The outcome is unknown")
	carol.open("/#/request/" + nonce[:8])
	carol.sees("web-108 may have been destroyed")
	carol.seesNo("Don’t approve this")
	for _, p := range []*person{bob, carol} {
		p.open("/#/settle/" + nonce[:8])
		p.sees("What did you see?")
	}

	carol.claims("It was done in part", "a disk is missing", "bob")
	carol.do("reload", chromedp.Reload())
	carol.sees("What did you see?", "Virtual machine 108 (web-108) on pve1")
	carol.hasTyped("why", "a disk is missing")
	bob.claims("No one can tell", "the node burned down", "alice")
	bob.clicks("Read what you would sign")
	bob.meets(`const answer = await real(path, options)
		if (options.method === 'POST') throw new TypeError('the answer is lost')
		return answer`)
	bob.clicks("Sign: no one can tell")
	bob.sees("Your signature is on record")
	bob.meetsNothing()

	carol.sees("bob signed: No one can tell", "the node burned down")
	carol.hasTyped("why", "a disk is missing")
	carol.clicks("Read bob’s answer")
	carol.clicks("I saw something else")
	carol.sees("What did you see?")
	carol.hasTyped("why", "a disk is missing")
	carol.hasTyped("asked", "bob")

	carol.clicks("Read what you would sign")
	carol.sees("People disagree")
	carol.clicks("Sign: it was done in part")
	carol.sees("Your signature is on record")

	for _, a := range []action{
		{"settle", "settle/" + nonce, "disagree", "Read carol’s answer", "", "Sign: it was done in part"},
		{"decline a running op", "op/" + nonce, "The outcome is unknown", "Decline", "Reason", "Decline for good"},
	} {
		a.isRefusedInOldTab(s, alice, bob)
	}

	alice.open("/")
	alice.sees("People disagree", "bob signed “no one can tell”", "carol signed “it was done in part”")
	alice.clicks("Was web-108 destroyed?")
	alice.sees("The signed answers disagree", "a disk is missing", "the node burned down")
	alice.looks("answers")
	alice.clicks("Read bob’s answer")
	alice.sees("names you as having asked")
	alice.seesNo("Sign: no one", "The last signature is yours")

	alice.clicks("Read carol’s answer")
	alice.clicks("Sign: it was done in part")
	alice.sees("It is settled")
	carol.sees("It is settled", "Your signature is on record")
	bob.sees("It is settled", "It has ended without the answer that you signed")

	bob.open("/#/op/" + nonce)
	bob.sees("settled it", "What happened")
	if text := bob.reads(); strings.Count(strings.ToLower(text), "a disk is missing") != 1 {
		t.Errorf("want the reason once:\n%s", text)
	}
}

func TestMessagesEndWithTheirCause(t *testing.T) {
	s, alice, bob, carol := startBusySite(t)

	s.part("a keep whose answer is lost", func(*testing.T) {
		s.removes(alice, 200, "ci-200")
		bob.open("/#/bin")
		bob.meets(`const answer = await real(path, options)
			if (options.method === 'POST') throw new TypeError('the answer is lost')
			return answer`)
		bob.clicks("Keep it")
		bob.sees("ci-200 was kept")
		bob.seesNo("Keep it again")
	})

	s.part("a keep while the host is down", func(t *testing.T) {
		s.removes(alice, 202, "ci-202")
		bob.open("/#/bin")
		bob.sees("None")
		outage := s.failReads("/nodes/pve1/qemu/202/config")
		bob.clicks("Keep it")
		bob.sees("still has the marks")

		outage.Remove()
		if status := alice.posts("/v1/bin/qemu/202/keep", `{"reason": "so that writ tries again at once"}`); status != 200 {
			t.Fatalf("the second keep got status %d", status)
		}
		bob.sees("ci-202 was kept")
		bob.seesNo("still has the marks")
	})

	s.part("a decline that doesn't arrive", func(*testing.T) {
		const reason = "ask 👨\u200d💻 1\ufe0f\u20e3 first"
		address := "#/request/" + s.removes(alice, 201, "ci-201")
		carol.approves(address)
		bob.open("/" + address)
		bob.clicks("Decline")
		bob.fills("Reason", reason)
		bob.meets(`if (options.method === 'POST') throw new TypeError('no network'); return real(path, options)`)
		bob.clicks("Decline for good")
		bob.sees("It is not on record yet")
		bob.hasTyped("reason", reason)
		bob.seesNo("Approve: destroy")

		bob.meetsNothing()
		bob.clicks("Decline for good")
		carol.sees("ci-201 was kept", reason)
		carol.rests()
	})

	s.part("a service that hangs", func(*testing.T) {
		bob.open("/#/people")
		bob.sees("Approves as")
		bob.meets(`if (window.hangs === false) return real(path, options)
			return new Promise((done, fail) => {
				options.signal.addEventListener('abort', fail)
				addEventListener('answers', () => real(path, options).then(done, fail))
			})`)
		bob.clicks("Activity")
		bob.sees("The service doesn’t answer. What you see is from")
		bob.clicks("Recycle bin")
		bob.until("has left", `() => location.hash === '#/bin'`)
		if get[bool](bob, `document.querySelector('#notice').hidden`) {
			t.Error("a click has removed the warning")
		}

		get[bool](bob, `(window.hangs = false, dispatchEvent(new Event('answers')))`)
		bob.sees("The recycle bin is empty")
		bob.seesNo("doesn’t answer")
	})

	s.part("metrics that can't be read", func(*testing.T) {
		bob.meets(`return path === '/metrics' ? new Response('', {status: 503}) : real(path, options)`)
		bob.goes("#/record")
		bob.sees("Is the record sound?", "Notices Unknown")
	})
}

func TestActivityAgreesWithItsCountsAndFollowsRenames(t *testing.T) {
	s, alice, bob, carol := startBusySite(t)
	s.removes(alice, 200, "old-name")
	bob.open("/#/bin")
	bob.clicks("Keep it")
	bob.sees("old-name was kept")

	s.Sim.EditGuest(200, map[string]string{"name": "new-name"})
	alice.asksWhy(200, "cleanup")
	bob.destroysNow("the pool is full")
	bob.clicks("Approve: destroy")
	bob.sees("Your approval is on record")
	carol.approves(get[string](bob, `location.hash`))
	carol.sees("new-name was destroyed")

	bob.goes("#/ops")
	bob.fills("Search", "old-name")
	bob.clicks("Done")
	bob.sees("for “old-name”", "new-name was destroyed")
	bob.seesNo("old-name was kept")

	for _, filter := range []string{"done", "guest-destroy"} {
		bob.open("/#/ops//" + filter)
		bob.sees("operations in 30 days")
		count := get[string](bob, `document.querySelector('.filters [aria-current] small').innerText`)
		if rows := get[string](bob, `String(document.querySelectorAll('tbody tr:not(.day)').length)`); rows != count {
			t.Errorf("the filter %s counts %s, and has %s rows", filter, count, rows)
		}
	}

	open := s.removes(alice, 110, "web-110")
	bob.fills("Search", open)
	bob.do("press Enter", pressEnter)
	bob.sees("Destroy web-110?")
	get[bool](bob, `(history.back(), true)`)
	bob.sees("operations in 30 days")
}

func TestFormsAndAddressesExplainThemselves(t *testing.T) {
	s := startSiteWithTerminal(t, "alice", "dave")
	alice := s.signsIn("alice")

	for _, address := range []string{"#/together", "#/guest/web", "#/op"} {
		alice.open("/" + address)
		alice.sees("There is no such page")
	}

	alice.open("/#/ask/qemu/105")
	alice.sees("Recycle bin No: there is no undo")
	alice.fills("Reason", "for 👨\u200d💻")
	alice.sees("it will read: “for 👨💻”")
	for _, reason := range []string{" ", strings.Repeat("ä", 600)} {
		alice.fills("Reason", reason)
		if get[bool](alice, `document.querySelector('form').checkValidity()`) {
			t.Errorf("the form takes the reason %.10q", reason)
		}
	}

	alice.rests()
	alice.meets(`return path === '/v1/guests' ? Response.json({detail: 'node pve1 is off'}, {status: 503}) : real(path, options)`)
	alice.goes("#/ask")
	alice.fills("Guest", "web-3")
	action{field: "Reason", sends: "Send the request"}.do(alice)
	alice.sees("The guests can’t be listed", "pve1 is off")

	alice.goes(strings.TrimPrefix(s.links["alice"], s.url+"/"))
	alice.sees("Sign in?")
	alice.clicks("Now")
	alice.sees("Nothing needs you")

	dave := newPerson(t, s.url)
	dave.open(strings.TrimPrefix(s.links["dave"], s.url))
	dave.sees("Sign in?")
	dave.do("reload", chromedp.Reload())
	dave.sees("Open the link again")
	s.usesLink(dave, "dave")
	dave.sees("Nothing needs you")
}
