// Package refusal has the two errors with which the desks and the keeper of the recycle bin turn a caller down.
package refusal

import (
	"errors"
	"fmt"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// Reasons that the request desk and the keeper share.
const (
	InFlight = "in-flight" // too late: the op is on record
	NotFound = "not-found" // the target
)

// RemedyShutDown means that the request needs a shutdown of its guest first.
const RemedyShutDown = "shut-down"

// A RefusedError is a permanent error.
type RefusedError struct {
	Reason string // one word for programs, such as self-approval or too-many-requests
	Field  string // the field that is wrong; empty if none is
	Why    string // what is wrong, and what to do
	Remedy string // a code for an option that would help, which each interface names in its own way; empty if there is none
}

// Refused returns a permanent error.
func Refused(reason, field, format string, args ...any) *RefusedError {
	return &RefusedError{Reason: reason, Field: field, Why: fmt.Sprintf(format, args...)}
}

func (e *RefusedError) Error() string {
	if e.Field == "" {
		return e.Why
	}
	return fmt.Sprintf("%s: %s", e.Field, e.Why)
}

// An UnavailableError is temporary: another instance leads, or the host or the ledger can't be reached. Nothing was
// done, unless Why says otherwise.
type UnavailableError struct {
	Why string
	// Cause is Why without its warning about a guest; empty if Why has no such warning.
	Cause string
	// Halted means that a retry only helps after people have ended the service's halt.
	Halted bool
	// Damaged means that a record is damaged, or needs a newer version. A retry doesn't help.
	Damaged bool
	// Lasting means that the cause is no outage of the ledger, so a quick retry is unlikely to help.
	Lasting bool
}

// Unavailable returns a temporary error. The errors among the arguments decide whether a retry can help.
func Unavailable(format string, args ...any) *UnavailableError {
	e := &UnavailableError{Why: fmt.Sprintf(format, args...)}
	for _, arg := range args {
		cause, _ := arg.(error)
		if inner, ok := errors.AsType[*UnavailableError](cause); ok {
			e.Halted, e.Damaged, e.Lasting = inner.Halted, inner.Damaged, inner.Lasting
		} else if errors.As(cause, new(*op.CorruptStreamError)) || errors.As(cause, new(*eventstore.CorruptError)) {
			return Damaged(e.Why)
		}
	}
	return e
}

// IsLasting reports whether an error is an UnavailableError that a quick retry won't end.
func IsLasting(err error) bool {
	e, ok := errors.AsType[*UnavailableError](err)
	return ok && (e.Halted || e.Damaged || e.Lasting)
}

// Damaged returns the error for a record that this version can't read.
func Damaged(why string) *UnavailableError {
	return &UnavailableError{Why: why + "; a retry won't help: check the ledger with writ audit verify", Damaged: true}
}

// AdviseRetry adds the advice to try again, if that can help.
func (e *UnavailableError) AdviseRetry() *UnavailableError {
	if !e.Halted && !e.Damaged {
		e.Why += "; try again"
	}
	return e
}

func (e *UnavailableError) Error() string { return e.Why }
