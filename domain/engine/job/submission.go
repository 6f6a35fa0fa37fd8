package job

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A Submission is an intent with the writ that authorizes it. Nothing in it is trusted.
type Submission struct {
	Intent   op.Intent
	Envelope []byte // the writ's bytes exactly as received
	// SubmittedBy is the authenticated caller. Only rules for benign classes use it.
	SubmittedBy string
	// Person is the name under which the caller would make a request. It is only set if the caller has brought a writ of its own,
	// and must then not be that writ's only signer, if the role demands a second person.
	Person string
	// Standing means that the writ names a standing order and comes from its program. The caller has
	// authenticated the program and counted the op.
	Standing bool
	// Recycling is the requested destroy for which the request desk puts a guest into the recycle bin, or keeps it.
	Recycling *signedop.Document
	// Pinning means that the recycle bin sets or lifts the temporary protection of a backup.
	Pinning bool
	// Caller is the client that repeats a host-call at the gateway.
	Caller host.Caller
	// Delegate, if set, sends the announced request of the attempt that this submission claims. Recovery never calls it.
	Delegate host.Delegate
	// NoExecutor ends the attempt after all checks, before its announcement.
	NoExecutor bool
	// BatchBegan is set by the request desk for ops that it submits together. They may share what is read about other guests
	// from then on. All of their approvals had reached the service by then.
	BatchBegan time.Time
	// WaitsOutLocks is set by the request desk if a temporary lock only interrupts the attempt.
	WaitsOutLocks bool
}

func (s Submission) clone() Submission {
	s.Envelope = bytes.Clone(s.Envelope)
	s.Intent = s.Intent.Clone()
	return s
}

// WhatNext tells the caller what to do after an answer that decides nothing. A signed writ takes effect at most
// once, however often it is delivered. Each delivery without one is an op of its own.
func (s Submission) WhatNext() string {
	if s.Standing {
		return "order it again"
	}
	if s.Caller != nil {
		return "repeat the call"
	}
	if s.Envelope == nil {
		return "see whether the op is among those on record before you order it again"
	}
	return "deliver the same writ again"
}

// Outcome is the result of a submission, or the state of an op.
type Outcome uint8

// The outcomes. Only with the first four, the op has taken effect or still may.
const (
	Succeeded      Outcome = iota + 1 // the effect is proven and on record
	AlreadyApplied                    // succeeded before; nothing was done now
	InFlight                          // claimed and still going on
	Indeterminate                     // in flight, waiting for recovery; submitting again changes nothing

	RefusedByGate // nothing was done; Reason says why
	Failed        // Failure says how, and with which effect
	Voided        // withdrawn before it ran
	QueueFull     // nothing was done; try again later
	Unavailable   // ledger or host don't answer; submitting the same writ again is safe
	Corrupt       // the op's stream is damaged; people must look
	Unknown       // no op with this nonce is on record
	Conflict      // the request doesn't fit the op's state; nothing was done
)

// String returns the outcome's name in the API.
func (o Outcome) String() string {
	switch o {
	case Succeeded:
		return "succeeded"
	case AlreadyApplied:
		return "already-applied"
	case InFlight:
		return "in-flight"
	case Indeterminate:
		return "indeterminate"
	case RefusedByGate:
		return "refused"
	case Failed:
		return "failed"
	case Voided:
		return "voided"
	case QueueFull:
		return "queue-full"
	case Unavailable:
		return "unavailable"
	case Corrupt:
		return "corrupt"
	case Unknown:
		return "unknown"
	case Conflict:
		return "conflict"
	}
	return "invalid outcome"
}

// An Answer is the result that the caller gets.
type Answer struct {
	Outcome Outcome
	Reason  gate.Reason // of RefusedByGate
	Cause   Cause       // of Indeterminate, if the job has found one
	Detail  string      // for people: what happened and what to do

	OpID    string // empty if there is no attempt
	Nonce   op.Nonce
	Attempt int
	State   op.State // zero if the op was not read
	UPID    string
	Failure *op.Failed // of Failed, or the one that has spent a refused writ
	Since   time.Time  // when the op entered its state
	// LeftBehind are volumes that should have been removed. Set for Succeeded and AlreadyApplied.
	LeftBehind []string
	// ExitStatus is how the host's task ended: "OK" or "WARNINGS: n". Set for Succeeded.
	ExitStatus string
	// Lasting is set if a void is Unavailable for another cause than an outage of the ledger.
	Lasting bool
	// MayHaveRun is set if the ledger was restored, and the order may have run after the backup. The engine's callers set it.
	MayHaveRun bool
	// Fenced is set if the op is Unavailable until a fence on its guest is lifted.
	Fenced bool
	// Uncertain is set if the op is Unavailable, but may be on record and run.
	Uncertain bool
	// NoFurtherAttempt is set if a void came too late for the attempt in flight, and is on record as an [op.LateNo].
	NoFurtherAttempt bool
	// Achieved says what a void has done although it couldn't void the op, as a sentence for people.
	Achieved string
}

// IsUnknown reports whether the answer leaves open what the op has done to the host, or will do. A refusal is final, so it never does.
func (a Answer) IsUnknown() bool {
	if a.Failure != nil && a.Outcome != RefusedByGate {
		return a.Failure.Effect == op.EffectUnknown
	}
	return a.Uncertain || a.Outcome == InFlight || a.Outcome == Indeterminate || a.Outcome == Corrupt
}

// AnswerFor returns the state of an op.
func AnswerFor(o *op.Op) Answer {
	a := Answer{OpID: o.OpID, Nonce: o.Nonce, Attempt: o.Attempt, State: o.State, Since: o.Since}
	if o.Running != nil {
		a.UPID = o.Running.UPID
	}

	switch o.State {
	case op.StateSucceeded:
		a.Outcome = Succeeded
		a.LeftBehind = o.Succeeded.Residue
		a.ExitStatus = o.Succeeded.ExitStatus
		a.Detail = "the effect is proven and on record"
		switch {
		case o.Succeeded.Resolution != nil:
			a.Detail = "it took effect, on the word of the people who settled it"
		case o.Started.Class.About().Unverified:
			a.Detail = "the host has reported success; " + op.NotVerified
		case len(a.LeftBehind) > 0:
			a.Detail = "it took effect"
		}
		a.Detail += o.Succeeded.DroppedNote() + leftBehind(o.Succeeded)
	case op.StateFailed, op.StateFailedClean:
		a.Outcome = Failed
		a.Failure = o.Failed
		a.Detail = o.Failed.Message
	case op.StateVoided:
		a.Outcome = Voided
		a.Detail = "it can never run: " + o.Voided.Reason
	case op.StateStarted, op.StateLaunching, op.StateTaskRunning:
		a.Outcome = InFlight
		a.Detail = "claimed and on record as " + o.State.String()
	case op.Absent:
		a.Outcome = Unknown
		a.Detail = "no such operation is on record"
	}
	return a
}

func leftBehind(e *op.Succeeded) string {
	volumes := e.Residue
	if len(volumes) == 0 {
		return ""
	}

	shown, more := volumes, ""
	if most := 10; len(volumes) > most {
		shown, more = volumes[:most], fmt.Sprintf(" and %d more", len(volumes)-most)
	}

	advice := "Look at their storage, then remove them"
	if g := e.Target.Guest; e.Class == op.RestoreOverwrite && g != nil && g.Type == op.QEMU {
		// Approvers were told that disks which the backup lacks would stay. The host doesn't attach them while any storage is off.
		advice = fmt.Sprintf("They may hold data that is in no backup. Once all storages are online, "+
			"run qm disk rescan --vmid %d to get them back as unused disks", g.VMID)
	}
	return ", but volumes are left behind: " + strings.Join(shown, ", ") + more + ". " + advice
}
