//go:build slow || long

package browser

import (
	"path"
	"testing"

	"github.com/writ-pve/writ/domain/op"
)

func TestPageDeclinesAnOrderThatCanRunAgain(t *testing.T) {
	s := startSiteWith(t, func(*site) []string { return nil }, emptyPolicy, "alice", "bob")
	alice, bob := s.signsIn("alice"), s.signsIn("bob")
	s.enforce(people(bob.enrols()) + `roles:
  operator: {holders: [bob], quorum: 1, max_lifetime: 24h, allow: [{classes: [guest-destroy], on: {vmids: [100-199]}}]}
`)

	for vmid, view := range map[int]string{105: "request", 106: "op"} {
		s.addVM(vmid, "shop")
		nonce := path.Base(alice.asksWhy(vmid, "cleanup"))
		s.Sim.PowerGuest(vmid, true)
		bob.open("/#/request/" + nonce)
		bob.clicks("Approve: destroy shop")
		bob.sees("It can be repeated")

		bob.goes("#/" + view + "/" + nonce)
		bob.sees(map[string]string{"request": "Everything that happened", "op": "Check it yourself"}[view])
		bob.looks(view)
		bob.clicks("Decline")
		bob.clicks("Decline for good")
		bob.sees("bob declined it")
		bob.seesNo("It can be repeated")

		if a := s.Service.Engine.Wait(t.Context(), op.Nonce(nonce)); a.State != op.StateVoided {
			t.Errorf("in the view %s: the op is %s", view, a.State)
		}
	}
}
