package op

import (
	"errors"
	"fmt"
)

// Effect is what an attempt did to the host.
type Effect string

// The effects. None and Done are only recorded with proof.
const (
	EffectNone    Effect = "none"
	EffectDone    Effect = "done"
	EffectPartial Effect = "partial"
	EffectUnknown Effect = "unknown"
)

// Known reports whether the effect is valid.
func (e Effect) Known() bool {
	switch e {
	case EffectNone, EffectDone, EffectPartial, EffectUnknown:
		return true
	}
	return false
}

// FailureKind is the reason why an attempt failed.
type FailureKind string

// The kinds of failure.
const (
	// KindRefused: the gate's second check, right before launch, refused the operation.
	KindRefused FailureKind = "refused"
	// KindPrecondition: the host is not in the state that the document expects.
	KindPrecondition FailureKind = "precondition"
	// KindNoExecutor: this program can't run operations of the class.
	KindNoExecutor FailureKind = "no-executor"
	// KindInterrupted: a temporary problem occurred before anything was sent. The service stopped, or the
	// host was unreachable.
	KindInterrupted FailureKind = "interrupted"
	// KindRejected: the host rejected the request, and proved that it started nothing.
	KindRejected FailureKind = "rejected"
	// KindTaskFailed: the host's task ended with an error.
	KindTaskFailed FailureKind = "task-failed"
	// KindNotExecuted: recovery proved that the call never took effect.
	KindNotExecuted FailureKind = "not-executed"
	// KindGone: others removed the target. No longer recorded, but old ledgers contain it. A request that
	// the host has already accepted may hit the target's replacement, so such an operation now needs
	// manual resolution.
	KindGone FailureKind = "gone"
	// KindResolved: people settled an unknown outcome.
	KindResolved FailureKind = "resolved"
)

// Known reports whether the kind is valid.
func (k FailureKind) Known() bool {
	switch k {
	case KindRefused, KindPrecondition, KindNoExecutor, KindInterrupted, KindRejected, KindTaskFailed, KindNotExecuted,
		KindGone, KindResolved:
		return true
	}
	return false
}

// Evidence is what the host's state proves.
type Evidence struct {
	Effect  Effect   `json:"effect"`
	Reasons []string `json:"reasons"`
}

// NotVerified is in the record of every host-call that the host has answered, in place of evidence from the host's state.
const NotVerified = "writ did not verify the effect"

// ExitResolved is the exit status of an OpSucceeded that people settled.
const ExitResolved = "resolved"

// A Resolved is the signed resolution with which people settled an unknown outcome, and everything that an audit needs
// to repeat the decision. The event that ends the attempt contains it.
//
// A failure is recorded as OpFailed of kind resolved with the signed effect. A success is recorded as OpSucceeded with
// the exit status ExitResolved and evidence of effect done, whose reasons must state that it relies on the signers.
// OpSucceeded can't follow launching directly. So for an operation in launching, an adopted OpTaskRunning with an
// empty UPID precedes it in the same append: a crash between two appends would leave an operation with a task that
// was never seen. Propose the second event on the Op that the first Propose returns.
type Resolved struct {
	// Envelope is the resolution exactly as received.
	Envelope []byte `json:"envelope"`
	// PayloadSHA256 is the digest of the signed bytes.
	PayloadSHA256 Digest   `json:"payload_sha256"`
	Signers       []Signer `json:"signers"`
	Role          string   `json:"role"`
	// PolicySerial is the policy that allowed it.
	PolicySerial uint64 `json:"policy_serial"`
	Reason       string `json:"reason"` // as signed
}

// ResolutionIn returns the resolution in an event, and the effect that people signed; nil if the event has none.
func ResolutionIn(e Event) (*Resolved, Effect) {
	switch e := e.(type) {
	case *Succeeded:
		return e.Resolution, EffectDone
	case *Failed:
		return e.Resolution, e.Effect
	}
	return nil, ""
}

// ShowsDamage reports whether the attempt is known to be half done: by its effect or, if that is unknown, by what writ saw.
func (e *Failed) ShowsDamage() bool {
	return e.Effect == EffectPartial || (e.Evidence != nil && e.Evidence.Effect == EffectPartial)
}

// check rejects a resolution that no gate can have allowed. It accepts nil.
func (r *Resolved) check() error {
	switch {
	case r == nil:
		return nil
	case len(r.Envelope) == 0:
		return errors.New("resolution.envelope: empty")
	case len(r.Signers) == 0:
		return errors.New("resolution.signers: empty")
	case r.Role == "":
		return errors.New("resolution.role: empty")
	}
	return nil
}

// check rejects a contradictory success.
func (e *Succeeded) check() error {
	if e.Evidence.Effect != EffectDone {
		return fmt.Errorf("%s has evidence of effect %q, want done", TypeSucceeded, clip(string(e.Evidence.Effect)))
	}
	if e.Resolution != nil && e.ExitStatus != ExitResolved {
		return fmt.Errorf("%s has a resolution and exit status %q, want %s", TypeSucceeded, clip(e.ExitStatus), ExitResolved)
	}
	return e.Resolution.check()
}

// check rejects a contradictory failure. It accepts kind resolved without a resolution, which the gate never produced.
func (e *Failed) check() error {
	if !e.Kind.Known() || !e.Effect.Known() {
		return fmt.Errorf("%s has an unknown kind or effect: %q, %q", TypeFailed, clip(string(e.Kind)), clip(string(e.Effect)))
	}
	if e.Reason != "" && e.Kind != KindRefused {
		return fmt.Errorf("%s of kind %s has the gate's reason %q, which only %s may have", TypeFailed, e.Kind, clip(e.Reason), KindRefused)
	}
	if e.Resolution == nil {
		return nil
	}
	if e.Kind != KindResolved {
		return fmt.Errorf("%s of kind %s has a resolution, which only %s may have", TypeFailed, e.Kind, KindResolved)
	}
	return e.Resolution.check()
}
