//go:build slow || long

package browser

import (
	"fmt"
	"testing"

	"github.com/writ-pve/writ/adapters/pvesim/cluster"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// failsOnce destroys web-3 with a task that fails, and shows that op. It returns the submission that repeats it.
func (d aTerminal) failsOnce(p *person, why string) job.Submission {
	d.T.Helper()
	_, err := d.Sim.Inject(cluster.Fault{Kind: cluster.TaskFail, VMID: 105, Text: why})
	d.must(err)
	nonce := d.signs(p.asksWhy(105, "OPS-123: retire web-3"), p)
	p.goes("#/op/" + string(nonce))
	p.sees("Attempt 1 took", why)

	o, err := journal.LoadOp(d.T.Context(), d.Service.Store, d.Service.Store.LedgerID(), nonce)
	d.must(err)
	return job.Submission{Intent: o.Started.Intent, Envelope: o.Started.Envelope, SubmittedBy: "robot"}
}

func (p *person) seesPath(current string, arrows int) {
	p.t.Helper()
	p.until(fmt.Sprintf("sees %d arrows that lead to %s", arrows, current), fmt.Sprintf(`() =>
		document.querySelector('.machine .current')?.textContent === %q &&
		document.querySelectorAll('.machine .taken path').length === %d`, current, arrows))
}

func TestOpPageFollowsAttemptsThroughTheStateMachine(t *testing.T) {
	s := startSiteWithTerminal(t, "alice")
	alice := s.signsIn("alice")
	again := s.failsOnce(alice, "<b>storage</b> timed out")
	alice.seesPath("failed, no effect", 4)
	alice.sees("the target is untouched. OpFailed")
	alice.seesNo("3 OpFailed 20")
	alice.looks("failed")

	alice.clicks("Events")
	alice.clicks("OpFailed")
	alice.sees("3 OpFailed 20", `"effect": "none"`)

	held, err := s.Sim.Inject(cluster.Fault{Kind: cluster.TaskHold, VMID: 105})
	s.must(err)
	s.Service.Engine.RunSignedJob(t.Context(), again)
	alice.seesPath("task-running", 5)
	alice.sees("Attempt 2 began")

	held.Release()
	alice.seesPath("succeeded", 6)
	alice.sees("Attempt 1 took", "Attempt 2 took", "7 OpSucceeded", `"effect": "none"`) // the event stays unfolded
	alice.looks("retried")
	alice.goes("#/ops")
	alice.sees("This was attempt 2. The earlier one failed.")
}

func TestRecordShowsQueueKeysRefusalsAndProjections(t *testing.T) {
	s := startSiteWithTerminal(t, "alice")
	alice := s.signsIn("alice")
	again := s.failsOnce(alice, "storage timed out")
	alice.clicks("The record")
	alice.sees("Nothing is in flight.", "None yet.", "appliedkeys current")

	held, err := s.Sim.Inject(cluster.Fault{Kind: cluster.TaskHold, VMID: 105})
	s.must(err)
	s.Service.Engine.RunSignedJob(t.Context(), again)
	unsigned := op.Intent{Class: op.GuestDestroy, Target: op.Target{Node: "pve1", Guest: &op.Guest{Type: op.QEMU, VMID: 107}}}
	s.Service.Engine.RunSignedJob(t.Context(), job.Submission{Intent: unsigned, SubmittedBy: "robot"})
	s.signs(alice.asksWhy(106, "OPS-124"), alice)
	alice.sees("Destroy web-3 task-running Attempt 2", "Destroy cache-2 succeeded", "qemu 107", "unsigned Sent by robot")
	if links := get[int](alice, `document.querySelectorAll('.ledger a').length`); links != 2 {
		t.Errorf("got %d links, want one for each op and none for the refusal", links)
	}
	get[bool](alice, `document.querySelector('#parts [href="#/bin"]').hidden = false`) // the widest navigation must fit, too
	alice.looks("record")

	held.Release()
	alice.sees("Nothing is in flight.", "after 2 attempts")
	alice.clicks("Destroy web-3")
	alice.seesPath("succeeded", 6)

	alice.meets(`if (!/^.v1.(recovery|applied|refusals)/.test(path)) return real(path, options)
		return new Response('{"detail": "the view is being built"}', {status: 503})`)
	alice.clicks("The record")
	alice.sees("This list can’t be read now. The view is being built.", "appliedkeys current")
	alice.seesNo("Nothing is in flight.", "None yet.", "None.")
	alice.looks("building")
}

func TestRecordBeginsWithCoreViewsAndFoldsCurrentOthers(t *testing.T) {
	s := startSiteWithTerminal(t, "alice")
	alice := s.signsIn("alice")
	alice.meets(`if (path !== '/v1/projections') return real(path, options)
		const projections = Object.entries({seal: 'current', stories: 'failing', appliedkeys: 'current', recoveryqueue: 'current'})
			.map(([name, state]) => ({name, state, purpose: 'a list', position: 4}))
		return new Response(JSON.stringify({projections}))`)

	alice.clicks("The record")
	alice.sees("stories failing")
	alice.seesNo("seal current")
	for selector, want := range map[string]string{
		".column > section:nth-of-type(-n+2) h2": "Recovery queue,Applied keys",
		"aside .ledger > ul b":                   "recoveryqueue,appliedkeys,stories",
	} {
		if got := get[string](alice, `[...document.querySelectorAll('`+selector+`')].map(e => e.textContent).join()`); got != want {
			t.Errorf("%s: got %q, want %q", selector, got, want)
		}
	}

	alice.clicks("Show 1 more")
	alice.sees("seal current")
}
