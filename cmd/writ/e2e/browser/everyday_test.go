//go:build slow || long

package browser

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim"
	"github.com/writ-pve/writ/cmd/writ/e2e/writtest"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// usesEverydayWords checks what a page shows without a click.
func (p *person) usesEverydayWords(name string) {
	p.t.Helper()
	// These parts show engineers the ledger's own names.
	technical := get[[]string](p, `[...document.querySelectorAll('.machine text, .events, .ledger')]
		.flatMap(e => (e.innerText ?? e.textContent).split('\n'))`)
	for line := range strings.SplitSeq(p.reads(), "\n") {
		if slices.Contains(technical, line) {
			continue
		}
		if jargon.MatchString(line) || writtest.RawTime.MatchString(line) {
			p.t.Errorf("%s is not in everyday words: %s", name, line)
		}
	}
}

func TestEverydayWorkOnAPhone(t *testing.T) {
	s := startSiteWith(t, func(*site) []string { return []string{"WRIT_SERVE_PROXMOX_LISTEN=127.0.0.1:0"} }, emptyPolicy, "bob")
	bob := s.signsIn("bob")
	s.enforce(people(bob.enrols()) +
		"roles: {operator: {holders: [bob], quorum: 1, requester_counts: true, max_lifetime: 24h, allow: [{classes: [guest-destroy], on: {vmids: [180-189]}}]}}\n")
	s.sayingNoIsEasy(bob)
	s.activityShowsRefusedAttempts(bob)
}

// Decline stands next to Sign on a phone's first screen, and needs no reason.
func (s *site) sayingNoIsEasy(bob *person) {
	t := s.T
	var asked []string
	for i := range 4 {
		s.addVM(180+i, fmt.Sprint("runner-", i))
		asked = append(asked, strings.TrimPrefix(bob.asksWhy(180+i, "They are old"), "#/request/"))
	}
	const sideBySide = `() => {
		const [yes, no] = [...document.querySelectorAll('.decide button')].map(b => b.getBoundingClientRect())
		return no?.top === yes.top && no.bottom <= innerHeight && no.right <= innerWidth
	}`
	bob.isOnAPhone()
	bob.open("/#/request/" + asked[0])
	bob.sees("Approve: destroy runner-0")
	bob.until("sees Decline next to Sign", sideBySide)
	bob.clicks("Decline")
	bob.until("can confirm", `() => Boolean(document.querySelector('.first.decline:enabled'))`)
	bob.looks("decline")
	bob.clicks("Decline for good")
	bob.sees("runner-0: the request was declined", "bob declined it")
	bob.seesNo("no reason given")

	bob.isOnAPhone()
	bob.open("/#/together/" + strings.Join(asked[1:], ","))
	bob.sees("Approve all 3", "Lost for good: 3 guests, 3 disks with 12 GiB", "1 disk with 4 GiB")
	bob.until("sees Decline next to Sign", sideBySide)
	bob.looks("together")
	bob.clicks("Decline all 3")
	bob.fills("Reason", "still needed")
	bob.clicks("Decline all 3 for good")
	bob.sees("You declined three requests")
	for _, n := range asked {
		if h, err := request.Load(t.Context(), s.Service.Store, op.Nonce(n)); err != nil || h.State != request.StateWithdrawn {
			t.Errorf("request %s is %s, %v", n, h.State, err)
		}
	}
}

// Activity has refused attempts, and its first rows are on a phone's first screen.
func (s *site) activityShowsRefusedAttempts(bob *person) {
	t := s.T
	s.Sim.AddUser("ben@pve", "")
	s.Sim.Grant("/", "ben@pve", "PVEAuditor", true)
	_, err := s.Sim.AddToken("ben@pve!ci", pvesim.Token{Secret: "secret"})
	s.must(err)
	for _, token := range []string{"nobody@pve!ci=secret", "ben@pve!ci=secret"} {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodDelete, s.Gateway+"/api2/json/nodes/pve1/qemu/180", nil)
		s.must(err)
		r.Header = http.Header{"Authorization": {"PVEAPIToken=" + token}, "X-Forwarded-For": {"192.0.2.7"}}
		resp, err := writtest.Client.Do(r)
		s.must(err)
		resp.Body.Close()
	}
	bob.isOnAPhone()
	bob.open("/#/ops")
	bob.sees("Virtual machine 180 was not destroyed", "Permission check failed", "ben@pve!ci",
		"from 192.0.2.7 via 127.0.0.1", "A sign-in failed", "Unknown user", "Declined")
	bottom, screen := get[float64](bob,
		`document.querySelectorAll('td .what')[1].getBoundingClientRect().bottom`), get[float64](bob, `innerHeight`)
	if bottom > screen {
		t.Errorf("the second row's title ends at %v px, and the screen at %v px", bottom, screen)
	}
	bob.seesNo("They are old") // it would pass for the reason of the person who declined
	bob.looks("activity")
	bob.open("/#/ops//refused")
	bob.sees("A sign-in failed")
	bob.seesNo("the request was declined")
}
