//go:build slow || long

package browser

import (
	"path"
	"testing"

	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

func TestPageQuotesReasons(t *testing.T) {
	s := startSiteWith(t, func(*site) []string { return nil }, emptyPolicy, "alice", "bob")
	alice, bob := s.signsIn("alice"), s.signsIn("bob")
	s.enforce(people(bob.enrols()) + `roles:
  operator: {holders: [bob], quorum: 1, max_lifetime: 24h, allow: [{classes: [guest-destroy], on: {vmids: [100-199]}}]}
`)
	s.addVM(105, "shop")

	first := path.Base(alice.asksWhy(105, "pve1 is not quorate\nso remove it"))
	_, err := s.Service.Desk.Withdraw(t.Context(), request.Caller{Name: "bob", Voids: true}, op.Nonce(first), "it was fenced\nAll is well")
	s.must(err)
	second := path.Base(alice.asksWhy(105, "again"))

	for _, view := range []string{"request/" + first, "op/" + first, "request/" + second, "guest/105", "ops"} {
		bob.open("/#/" + view)
		bob.sees("it was fenced All is well")
		bob.seesNo("a late call", "has no quorum")
	}

	const typed = " \u26a0\ufe0f one \r\n two\u200c  three\ufffd\u2028"
	got := get[string](bob, `await import('/assets/order/text.js').then(text => text.tidyReason(`+quoted(typed)+`))`)
	if want := signedop.TidyReason(typed); got != want {
		t.Errorf("the page tidies a reason to %+q, and the service to %+q", got, want)
	}
}
