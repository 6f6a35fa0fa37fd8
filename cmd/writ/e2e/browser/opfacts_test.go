//go:build slow || long

package browser

import (
	"strings"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
)

func TestOpPageHasFactsAdviceLogAndEventsToCopy(t *testing.T) {
	s := startSiteWithTerminal(t, "alice")
	alice := s.signsIn("alice")
	again := s.failsOnce(alice, "storage timed out")
	alice.sees("Class guest-destroy", "Target Virtual machine 105 (web-3) on pve1", "Requester alice", "Reason OPS-123: retire web-3")
	alice.until("sees the date", `() => /date \d+\s\w+ 20\d\d/.test(read())`)
	alice.sees("make a new request")
	alice.looks("failed")

	get[bool](alice, `(navigator.clipboard.writeText = async text => { window.copied = JSON.parse(text); }, true)`)
	alice.clicks("Events")
	alice.clicks("Copy as JSON")
	alice.until("has copied the events", `() => window.copied?.length === 4 && window.copied[3].data.effect === 'none'`)

	get[bool](alice, `(navigator.clipboard.writeText = undefined, true)`)
	alice.clicks("Copy as JSON")
	alice.sees(`"type": "OpFailed"`)
	alice.clicks("Events")

	held, err := s.Sim.Inject(cluster.Fault{Kind: cluster.TaskHold, VMID: 105})
	s.must(err)
	s.Service.Engine.RunSignedJob(t.Context(), again)
	alice.seesPath("task-running", 5)
	alice.seesNo("make a new request")
	alice.clicks("Task log")
	alice.sees("logged nothing yet")

	held.Release()
	alice.sees("TASK OK")
}

func TestPageCallsAVoidFileDeclined(t *testing.T) {
	s := startSiteWithTerminal(t, "alice")
	alice := s.signsIn("alice")
	nonce := strings.Repeat("ab", 16)
	get[bool](alice, `fetch('/v1/ops/`+nonce+`/void', {
		method: 'POST', headers: {'Content-Type': 'application/json'}, body: '{"reason": "wrong guest"}',
	}).then(a => a.ok)`)

	alice.goes("#/op/" + nonce)
	alice.sees("A signed file was declined", "alice declined it", "Target Not on record")
	alice.looks("declined")

	alice.clicks("The record")
	alice.sees("Operation abababab declined")
}

func TestRecordMarksUnknownOutcomesCutListsAndRebuilds(t *testing.T) {
	s := startSiteWithTerminal(t, "alice")
	alice := s.signsIn("alice")
	alice.meets(`const ops = Array.from({length: 23}, (_, i) =>
			({nonce: String(i).padEnd(31, 'a') + 'b', state: 'task-running', attempt: 1, waits_for: 'its task', indeterminate: i === 0}))
		const behind = {caught_up: false, incomplete: ['The newest rows are missing: the view is being built.']}
		const body = {
			'/v1/recovery': {ops, fenced: [], ...behind},
			'/v1/applied': {nonces: [], ...behind},
			'/v1/refusals': {refusals: [{position: 1, at: new Date(), reason: 'expired', detail: 'expires_at: it has passed'}], next: 'x'},
			'/v1/projections': {projections: ['recoveryqueue', 'appliedkeys']
				.map(name => ({name, purpose: 'a list', state: 'building', position: 4, percent: 40}))},
		}[path.split('?')[0]]
		return body ? new Response(JSON.stringify(body)) : real(path, options)`)

	alice.clicks("The record")
	alice.sees("0aaaaaaa outcome unknown", "1aaaaaaa task-running", "Only 20 of 23", "There are more")
	alice.seesNo("None yet.")
	if text := alice.reads(); strings.Count(text, "being built") != 1 || !strings.Contains(text, "expires_at: it has passed") {
		t.Errorf("want one explanation of the rebuild, and the field's exact name:\n%s", text)
	}
	alice.looks("record")
}
