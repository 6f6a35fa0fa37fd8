package job_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// inFlight returns an op whose call was sent. The argument is nil unless the host is known to have begun it.
func inFlight(running *op.TaskRunning) *op.Op {
	o := &op.Op{State: op.StateLaunching, Started: new(op.Started), Launching: &op.Launching{Node: "pve1"}, Running: running}
	if running != nil {
		o.State = op.StateTaskRunning
	}
	return o
}

func TestNoneNeedsAnOpThatNeverBegan(t *testing.T) {
	for name, c := range map[string]struct {
		running  *op.TaskRunning
		shown    host.Appearance
		possible bool
	}{
		"no task":                          {nil, host.LooksUntouched, true},
		"no task, but an effect":           {nil, host.LooksDamaged, false},
		"a task":                           {&op.TaskRunning{UPID: "UPID:1:"}, host.LooksUntouched, false},
		"an adopted effect without a task": {&op.TaskRunning{Adopted: true}, host.LooksUntouched, false},
	} {
		advice := job.Advise(inFlight(c.running), job.Doubt{Cause: job.CauseUnclear, Shown: host.Finding{Looks: c.shown}})
		if got := advice.Option(op.EffectNone); (got.Refusal == "") != c.possible {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

// A restore can bring back the very guest that a destroy has removed.
func TestTargetDoesNotRefuteASuccessfulTask(t *testing.T) {
	o := inFlight(&op.TaskRunning{UPID: "UPID:1:"})
	stillThere := job.Doubt{Cause: job.CauseNoHistory, Finding: host.Finding{NotDone: "the guest is still there"}}
	if got := job.Advise(o, stillThere).Option(op.EffectDone); got.Refusal == "" {
		t.Errorf("without a success: got %+v", got)
	}

	for name, success := range map[string]job.Result{
		"its task":    job.TaskAsked{Task: host.Task{Phase: host.TaskEnded, ExitStatus: "OK"}},
		"a duplicate": job.Probed{Finding: host.Finding{TaskSucceeded: true}},
		"its call":    job.LaunchDone{},
	} {
		var earlier job.Doubt
		earlier.Note(success)
		earlier.Note(job.Probed{})

		if got := job.Advise(o, earlier.Then(stillThere)).Option(op.EffectDone); got.Refusal != "" || !got.Advised {
			t.Errorf("after the success of %s: got %+v", name, got)
		}
	}
}

func TestAdviceWarnsBeforeEveryRestart(t *testing.T) {
	causes := []job.Cause{
		job.CauseUnreachable, job.CauseLateCall, job.CauseWorkerDied, job.CauseNoHistory, job.CauseWhichTask, job.CauseUnclear,
		job.CauseBeganLate, job.CauseRecord, job.CauseNoHost, job.CauseOldCopy,
	}

	for _, cause := range causes {
		said := strings.Join(job.Advise(inFlight(nil), job.Doubt{Cause: cause}).Lines(), "\n")
		before, _, restarts := strings.Cut(said, "restart")
		if restarts != (cause == job.CauseLateCall) || (restarts && !strings.Contains(before, "no running task")) {
			t.Errorf("%s: got %s", cause, said)
		}
	}
}

func TestAdviceOnlyBlamesANodeThatDoesNotAnswer(t *testing.T) {
	o := inFlight(&op.TaskRunning{UPID: "UPID:1:"})
	look := job.Doubt{Cause: job.CauseUnreachable}
	var remembered job.Doubt

	look.Note(job.Probed{Err: fmt.Errorf("probe: %w", &host.HiddenError{Err: errors.New("add that content")})})
	remembered = remembered.Then(look)
	if a := job.Advise(o, remembered); !strings.Contains(a.Why, "add that content") || strings.Contains(fmt.Sprint(a.Lines()), "answer") {
		t.Errorf("with a hidden target: got %q", a.Lines())
	}

	look.Note(job.TaskAsked{Err: errors.New("timeout")})
	remembered = remembered.Then(look)
	if a := job.Advise(o, remembered); strings.Contains(a.Why, "add that content") {
		t.Errorf("once the node is silent: got %q", a.Lines())
	}
}

func TestQueuedOpWithoutHostNamesVoid(t *testing.T) {
	queued := &op.Op{Nonce: "6f1c9a0e6f1c9a0e6f1c9a0e6f1c9a0e", State: op.StateStarted, Started: new(op.Started)}
	if got := job.Advise(queued, job.Doubt{Cause: job.CauseNoHost}).Next; !strings.Contains(got, "writ void 6f1c9a0e ") {
		t.Errorf("got %q", got)
	}
}
