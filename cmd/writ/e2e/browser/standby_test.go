//go:build slow || long

package browser

import "testing"

// The service's tests show that a standby answers like this.
func TestPageShowsTheLeaderThatAStandbyNames(t *testing.T) {
	s := startSiteWithTerminal(t, "alice", "dave")
	alice := s.signsIn("alice")
	request := alice.asksWhy(105, "OPS-1: not needed")
	alice.meets(`if (path === '/v1/status') return Response.json({ok: true, attention: [
			{kind: 'standby', level: 'suggestion', text: 'This instance is a standby, and the leader is first', remedy: 'Ask it'}]})
		if (options.method === 'POST') return Response.json({detail: 'this instance is not the leader (the leader is first)'}, {status: 503})
		return real(path, options)`)
	alice.goes(request)
	alice.clicks("Decline")
	alice.clicks("Decline for good")
	alice.sees("This instance is not the leader (the leader is first)")
	alice.goes("#/")
	alice.sees("This instance is a standby, and the leader is first")
}
