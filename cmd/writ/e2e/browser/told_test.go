//go:build slow || long

package browser

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// seesTime checks that a part of the page shows an instant.
func (p *person) seesTime(selector string, want time.Time) {
	p.t.Helper()
	got := get[[]time.Time](p, `[...document.querySelectorAll(`+quoted(selector)+`)].map(t => t.dateTime)`)
	if !slices.ContainsFunc(got, want.Truncate(time.Millisecond).Equal) {
		p.t.Errorf("%s has the times %v, want %v", selector, got, want)
	}
}

func (s *site) opOf(nonce string) op.Op {
	s.T.Helper()
	o, err := journal.LoadOp(s.T.Context(), s.Service.Store, s.Service.Store.LedgerID(), op.Nonce(nonce))
	s.must(err)
	return o
}

func TestEveryViewTellsTheSameEnd(t *testing.T) {
	s := startSiteWithTerminal(t, "alice", "bob")
	alice, bob := s.signsIn("alice"), s.signsIn("bob")
	bob.rests()

	attempts := func(address, result string) {
		s.signs(address, alice)
		alice.goes(address)
		alice.sees(result)
	}
	for _, c := range []struct {
		name, attempt string
		vmid          int
		before        func(address string)
	}{
		{"before an attempt", "", 105, func(string) {}},
		{"after a blocked attempt", "The request was for cache-2", 106, func(address string) {
			s.reuses(106, "payments")
			attempts(address, "payments was spared")
		}},
		{"after a failed attempt", "It was still running", 107, func(address string) {
			s.Sim.PowerGuest(107, true)
			attempts(address, "db-2 was not destroyed")
		}},
	} {
		s.part("declined "+c.name, func(*testing.T) {
			address := alice.asksWhy(c.vmid, "cleanup")
			nonce, reason := path.Base(address), fmt.Sprint("we need ", c.vmid)
			c.before(address)
			bob.posts("/v1/requests/"+nonce+"/withdraw", fmt.Sprintf(`{"reason": %q}`, reason))
			end := s.opOf(nonce).Voided.At

			for _, view := range []string{"request/", "op/"} {
				alice.open("/#/" + view + nonce)
				alice.sees("the request was declined", c.attempt)
				alice.until("sees who has declined it, and why", `() => /^bob declined it [^:]+: “`+reason+`”/.test(
					document.querySelector('.lead').innerText)`)
				alice.seesTime(".lead time", end)
				alice.seesNo("its op is on record")
			}

			for _, view := range []string{"", "together/" + nonce} {
				alice.open("/#/" + view)
				alice.sees("bob declined it: “" + reason + "”. Declined")
				alice.seesTime(".list .end time", end)
			}
			alice.open("/#/ops")
			alice.sees("“" + reason + "” bob")
		})
	}

	s.part("a failure has the time of its end", func(*testing.T) {
		s.addVM(110, "slow")
		_, err := s.Sim.Inject(cluster.Fault{Kind: cluster.TaskFail, VMID: 110})
		s.must(err)
		address := alice.asksWhy(110, "cleanup")
		attempts(address, "slow was not destroyed")

		alice.seesTime(".steps li:last-child time", s.opOf(path.Base(address)).Failed.At)
	})

	s.part("a file names its submitter", func(*testing.T) {
		s.addVM(111, "filed")
		nonce := s.submitsFile(alice.asksWhy(111, "cleanup"), "carol", "runner")

		alice.open("/#/op/" + nonce)
		alice.sees("Requester carol, as the signed file says", "Submitted by runner")
		alice.looks("file")
		alice.open("/#/ops")
		alice.sees("carol submitted by runner")
	})

	s.part("a reused number is one warning", func(t *testing.T) {
		s.addVM(112, "old")
		nonce := path.Base(alice.asksWhy(112, "cleanup"))
		s.reuses(112, "new")

		alice.open("/#/together/" + nonce)
		alice.sees("old is another machine")
		if text := alice.reads(); strings.Count(text, "another machine") != 1 || strings.Contains(text, "has changed since") {
			t.Errorf("want one warning:\n%s", text)
		}
	})
}

// submitsFile signs a file that is like a request but for its requester, and submits it as a caller.
func (d aTerminal) submitsFile(address, requester, caller string) (nonce string) {
	d.T.Helper()
	h, err := request.Load(d.T.Context(), d.Service.Store, op.Nonce(path.Base(address)))
	d.must(err)

	doc := h.Order
	doc.Nonce, doc.RequestedBy = op.Nonce(strings.Repeat("cd", 16)), requester
	file, err := signedop.Seal(doc, d.key)
	d.must(err)

	d.Service.Engine.RunSignedJob(d.T.Context(), job.Submission{Intent: doc.Intent(), Envelope: file, SubmittedBy: caller})
	return string(doc.Nonce)
}

func TestLateAnswerNeverReplacesANewerOne(t *testing.T) {
	s, alice, bob, _ := startBusySite(t)
	s.removes(alice, 200, "ci-200")
	bob.open("/#/bin")
	bob.sees("One guest can still be kept")

	// The next list is from before the freeze, and is held until the page has had the time to ask for a newer one.
	bob.meets(`const answer = await real(path, options)
		if (path.startsWith('/v1/standing') && !window.deliver) {
			await new Promise(done => { window.deliver = done })
			window.freezes = []
			new MutationObserver(() => freezes.push(Boolean(document.querySelector('.frozen'))))
				.observe(document.body, {subtree: true, childList: true})
		}
		return answer`)
	s.removes(alice, 201, "ci-201")
	bob.until("waits for an answer", `() => Boolean(window.deliver)`)

	action{opens: "Freeze", field: "Reason", sends: "Freeze now"}.do(bob)
	bob.until("has frozen writ", `() => /writ is frozen|has frozen writ/.test(read())`)
	bob.settles()
	shown := get[bool](bob, `(shown => (deliver(), shown))(Boolean(document.querySelector('.frozen')))`)
	bob.settles()
	bob.sees("bob has frozen writ", "new removals still arrive")

	freezes := append([]bool{shown}, get[[]bool](bob, `window.freezes`)...)
	if first := slices.Index(freezes, true); slices.Contains(freezes[first:], false) {
		t.Errorf("the note about the freeze came and went: %v", freezes)
	}
}

func TestSecondTapConfirmsNothing(t *testing.T) {
	s, alice, bob, carol := startBusySite(t)
	s.strands(carol, 202, "ci-202")
	nonce := s.removes(alice, 110, "web-110")
	alice.holdsSmallPhone()

	for _, a := range []action{
		{address: "request/" + nonce, opens: "Decline", sends: "Decline for good"},
		{address: "guest/202", opens: "Request again", sends: "Make the request"},
	} {
		alice.open("/#/" + a.address)
		alice.sees(a.opens)
		alice.settles()

		// Both taps are in one task, so that no busy machine can put time between them.
		sent := get[bool](alice, `(() => {
			const button = text => [...document.querySelectorAll('button')].find(b => b.innerText === text)
			const {x, y} = button(`+quoted(a.opens)+`).getBoundingClientRect()
			const tap = text => button(text)
				.dispatchEvent(new MouseEvent('click', {bubbles: true, cancelable: true, detail: 1, clientX: x + 9, clientY: y + 9}))
			let sent = false
			addEventListener('submit', () => { sent = true }, true)
			tap(`+quoted(a.opens)+`)
			tap(`+quoted(a.sends)+`)
			return sent
		})()`)
		if sent {
			t.Errorf("a second tap has pressed %q", a.sends)
		}
	}

	alice.clicks("Make the request")
	alice.sees("Destroy ci-202?")
	bob.open("/#/request/" + nonce)
	bob.sees("Destroy web-110?")
}

func TestLinkOfAnotherPersonOffersToSignOut(t *testing.T) {
	s := startSiteWithTerminal(t, "alice", "dave")
	p := s.signsIn("alice")

	s.usesLink(p, "dave")
	p.sees("You are signed in as alice, and the link is for dave.")
	p.clicks("Sign out and continue")
	p.until("is signed in as dave", `() => document.querySelector('#who').innerText === 'dave'`)
}
