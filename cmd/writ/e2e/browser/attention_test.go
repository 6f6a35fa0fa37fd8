//go:build slow || long

package browser

import "testing"

func TestNowPageListsWhatNeedsAttention(t *testing.T) {
	s := startSiteWithTerminal(t, "alice", "dave")
	alice, dave := s.signsIn("alice"), s.signsIn("dave")
	dave.sees("Nothing needs you")
	get[int](alice, `await fetch('/v1/freeze', {method: 'POST', headers: {'Content-Type': 'application/json'}, body: '{"reason": "strange deletes"}'}).then(a => a.status)`)
	dave.sees("One thing needs you", "alice has frozen standing orders", "end the freeze")

	request := alice.asksWhy(105, "OPS-1: not needed")
	dave.sees("Two things need you", "No recycle bin")
	if !get[bool](dave, `document.querySelector('li.harm .flag') !== null`) {
		t.Error("the request without undo has an ordinary row")
	}
	dave.looks("now")
	dave.goes(request)
	dave.sees("No recycle bin, no undo")
	dave.looks("request")

	dave.meets(`if (path === '/v1/status') return new Response('{"detail": "it failed"}', {status: 500}); return real(path, options)`)
	dave.goes("#/")
	dave.sees("What needs attention is unknown", "It failed.")

	dave.meets(`const answer = await real(path, options)
		return path.startsWith('/v1/activity') ? Response.json({...await answer.json(), caught_up: false}) : answer`)
	dave.goes("#/ops")
	dave.sees("This list is incomplete")
}

func TestActivityKeepsItsHeadlineBesideAnotherGateway(t *testing.T) {
	alice := startSite(t, emptyPolicy, "alice").signsIn("alice")
	alice.meets(`const answer = await real(path, options), incomplete = ['Changes of instance two are missing.']
		return path.startsWith('/v1/activity') ? Response.json({...await answer.json(), caught_up: true, incomplete}) : answer`)
	alice.goes("#/ops")
	alice.sees("operations in 30 days", "Changes of instance two are missing.")
}

func TestBinWithUnreadableGuestIsNotEmpty(t *testing.T) {
	alice := startSite(t, emptyPolicy, "alice").signsIn("alice")
	alice.meets(`if (path === '/v1/bin') return Response.json({guests: [], storages: [], unreadable: 1}); return real(path, options)`)
	alice.goes("#/bin")
	alice.sees("What is in the recycle bin is unknown", "One guest has an unreadable record")
}
