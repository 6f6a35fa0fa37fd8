package inprocess

import (
	"errors"
	"fmt"
	"strings"

	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

var (
	// ErrNoExecutor means that the op was authorized, but that there was no executor for it. Nothing was sent, and the writ can run later.
	ErrNoExecutor = errors.New("there is no executor")
	// ErrUnknown means that the op may have taken effect, or still may. Pass the same writ again to learn more. Don't repeat a benign
	// op, because that would be a new one.
	ErrUnknown = errors.New("the outcome is unknown")
)

// A JobResult says what was decided and done.
type JobResult struct {
	Decision Decision
	// Executed means that this call ran the op, and that its effect is proven, even if the executor returned an error.
	Executed bool
	// AlreadyApplied means that the writ has taken effect through another call. The executor wasn't called.
	AlreadyApplied bool
	// Err is nil only with Executed or AlreadyApplied. It wraps the executor's error, [ErrNoExecutor], [ErrUnknown] and the context's error,
	// where they apply. Its text never contains the token.
	Err error
	// Answer has the details, such as the op's nonce, its task, and the effect of a failure. If a failure has spent the writ, every
	// later refusal has it in Answer.Failure. Such a refusal is final, and never wraps [ErrUnknown]. The same goes for
	// Answer.MayHaveRun, which marks a writ that may have run after the backup from which the ledger was restored.
	Answer job.Answer
}

// A Decision is the gate's verdict. It is zero if there is none, for example because the host can't be reached.
type Decision struct {
	Allowed bool
	Reason  gate.Reason // signed or benign, or why the op was refused, such as intent-mismatch
}

// decisionOf reads the verdict from the engine's answer. Only an op that the gate has allowed is ever claimed.
func decisionOf(a job.Answer, intent op.Intent) Decision {
	switch {
	case a.Outcome == job.RefusedByGate:
		return Decision{Reason: a.Reason}
	case a.Outcome == job.Voided:
		return Decision{Reason: gate.NonceSpent}
	case a.Failure != nil && a.Failure.Kind == op.KindRefused: // at the second look
		return Decision{Reason: gate.Reason(a.Failure.Reason)}
	case a.OpID == "", a.Outcome == job.Unavailable && !a.Uncertain: // nothing was claimed
		return Decision{}
	case intent.Class.Benign():
		return Decision{Allowed: true, Reason: gate.Benign}
	}
	return Decision{Allowed: true, Reason: gate.Signed}
}

// result combines the engine's answer with what the executor has returned. interrupted is why the wait ended early, or nil.
func (x *execution) result(a job.Answer, intent op.Intent, interrupted error) JobResult {
	x.mu.Lock()
	defer x.mu.Unlock()

	r := JobResult{Decision: decisionOf(a, intent), Answer: a}
	if a.Outcome == job.Succeeded || a.Outcome == job.AlreadyApplied {
		r.Executed = a.OpID == x.opID
		r.AlreadyApplied = !r.Executed
		return r
	}

	text, causes := a.Outcome.String()+": "+a.Detail, []error{x.err, interrupted}
	if a.IsUnknown() {
		causes = append(causes, ErrUnknown)
	}
	if a.Failure != nil && a.Failure.Kind == op.KindNoExecutor {
		causes = append(causes, ErrNoExecutor)
	}

	if x.err != nil && !strings.Contains(text, x.err.Error()) {
		text += "; the executor: " + x.err.Error()
	}
	if x.upid != "" && x.upid != a.UPID {
		text += fmt.Sprintf("; the executor returned the task %.300q, which is not on record as this attempt's: "+
			"check what it did before you repeat the op", x.upid)
	}
	if interrupted != nil {
		text += "; the wait has ended: " + interrupted.Error()
	}

	r.Err = &redactedError{text, errors.Join(causes...)}
	return r
}
