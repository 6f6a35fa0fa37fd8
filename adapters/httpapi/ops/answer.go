package ops

import (
	"cmp"
	"net/http"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
)

// An Answer is the response to a successful submission: the op's recorded state.
type Answer struct {
	Outcome    string    `json:"outcome" enum:"succeeded,already-applied,in-flight,indeterminate" doc:"The result of the submission. indeterminate: it is unknown whether the operation took effect. People must settle that; submitting the writ again changes nothing."`
	OpID       string    `json:"op_id" doc:"The id of the attempt. It is not secret."`
	NonceShort string    `json:"nonce_short" doc:"The first digits of the nonce."`
	Nonce      string    `json:"nonce,omitempty" doc:"The full nonce of an operation that was submitted without a writ. The service generates it. Use it to look up the operation; it authorizes nothing."`
	Attempt    int       `json:"attempt" doc:"The number of the attempt, from 1."`
	State      string    `json:"state" enum:"started,launching,task-running,succeeded" doc:"The operation's state on record."`
	UPID       string    `json:"upid,omitempty" doc:"The host's task, if known."`
	Detail     string    `json:"detail" doc:"What happened, for people."`
	LeftBehind []string  `json:"left_behind,omitempty" nullable:"false" doc:"Volumes of the target that remain, outside any configuration. The operation does not run again. After a restore, they may hold data that the backup lacks."`
	Warnings   []string  `json:"warnings,omitempty" nullable:"false" doc:"Warnings about the writ under the current policy, for people. They don't stop the operation."`
	Since      time.Time `json:"since" doc:"The time of the operation's newest event."`
}

// stateName returns the API's name for a state. Both failure states are called failed; the effect distinguishes them.
func stateName(s op.State) string {
	switch s {
	case op.StateFailedClean:
		return op.StateFailed.String()
	case op.Absent, op.StateStarted, op.StateLaunching, op.StateTaskRunning, op.StateSucceeded, op.StateFailed, op.StateVoided:
		return s.String()
	}
	return "" // the op was not read
}

// Result converts the engine's answer to a status and a body, or to a problem.
func Result(a job.Answer) (status int, body Answer, p *route.Problem) {
	switch a.Outcome {
	case job.Succeeded, job.AlreadyApplied:
		status = http.StatusOK
	case job.InFlight, job.Indeterminate:
		status = http.StatusAccepted
	case job.RefusedByGate, job.Failed, job.Voided, job.QueueFull, job.Unavailable, job.Corrupt, job.Unknown, job.Conflict:
		return 0, Answer{}, Refusal(a)
	default:
		return 0, Answer{}, Refusal(job.Answer{Outcome: job.Corrupt})
	}
	return status, Answer{
		Outcome: a.Outcome.String(), OpID: a.OpID, NonceShort: a.Nonce.Short(), Attempt: a.Attempt,
		State: stateName(a.State), UPID: a.UPID, Detail: a.Detail, Since: a.Since.UTC(),
		LeftBehind: a.LeftBehind,
	}, nil
}

// Refusal returns the problem for an unsuccessful outcome.
func Refusal(a job.Answer) *route.Problem {
	status, reason := refusalStatus(a)
	p := route.NewProblem(status, reason, a.Detail)
	p.OpID = a.OpID
	p.Attempt = a.Attempt
	p.MayHaveRun = a.MayHaveRun
	p.State = stateName(a.State)
	p.Detail = cmp.Or(p.Detail, "the engine returned no outcome; read the op's state")
	if a.Nonce != "" {
		p.NonceShort = a.Nonce.Short()
	}
	if a.Failure != nil {
		p.Effect = string(a.Failure.Effect)
	}
	return p
}

func refusalStatus(a job.Answer) (status int, reason string) {
	switch a.Outcome {
	case job.RefusedByGate:
		return GateStatus(a.Reason), string(a.Reason)
	case job.Failed:
		return failureStatus(a.Failure)
	case job.Voided:
		return http.StatusConflict, string(gate.NonceSpent)
	case job.Conflict:
		if a.State == 0 {
			// A job holds the op, so its state was not read.
			return http.StatusConflict, route.Held
		}
		return http.StatusConflict, route.Conflict
	case job.QueueFull:
		return http.StatusTooManyRequests, route.QueueFull
	case job.Unavailable:
		return http.StatusServiceUnavailable, route.Unavailable
	case job.Corrupt, job.Unknown, job.Succeeded, job.AlreadyApplied, job.InFlight, job.Indeterminate:
		// The op was claimed, but its record is missing, so the outcome is unknown.
	}
	return http.StatusInternalServerError, route.Corrupt
}

// GateStatus returns the HTTP status for a reason of the gate.
func GateStatus(r gate.Reason) int {
	switch r {
	case gate.NonceReused, gate.NonceSpent, gate.TooEarly:
		return http.StatusConflict
	case gate.Malformed:
		return http.StatusUnprocessableEntity
	case gate.UnknownClass, gate.Unsigned, gate.BadSignature, gate.UnknownKey, gate.KeyRevoked, gate.KeyExpired,
		gate.QuorumNotMet, gate.RoleNotPermitted, gate.OutOfScope, gate.WrongAudience, gate.Expired, gate.NotYetValid,
		gate.LifetimeTooLong, gate.IntentMismatch, gate.NotPermitted, gate.Self, gate.Benign, gate.Signed,
		gate.Standing, gate.StandingVoid, gate.StandingFrozen, gate.NotCovered, gate.LimitReached:
	}
	return http.StatusForbidden
}

// failureStatus returns the HTTP status for a failed attempt.
func failureStatus(f *op.Failed) (status int, reason string) {
	if f == nil {
		return http.StatusFailedDependency, string(op.KindTaskFailed)
	}
	switch f.Kind {
	case op.KindRefused:
		// The gate refused the op in its second check, right before launch.
		if f.Reason != "" {
			return http.StatusForbidden, f.Reason
		}
		return http.StatusForbidden, string(f.Kind)
	case op.KindPrecondition, op.KindGone:
		return http.StatusPreconditionFailed, string(f.Kind)
	case op.KindInterrupted, op.KindNotExecuted:
		// The request never reached the host. The same writ may be sent again.
		return http.StatusServiceUnavailable, string(f.Kind)
	case op.KindNoExecutor, op.KindRejected, op.KindTaskFailed, op.KindResolved:
	}
	return http.StatusFailedDependency, string(f.Kind)
}
