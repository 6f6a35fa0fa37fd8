// Package refusal has the two errors with which the desks and the keeper of the recycle bin turn a caller down.
package refusal

import "fmt"

// Reasons that the request desk and the keeper share.
const (
	InFlight = "in-flight" // too late: the op is on record
	NotFound = "not-found" // the target
)

// A RefusedError is a permanent error.
type RefusedError struct {
	Reason string // one word for programs, such as self-approval or too-many-requests
	Field  string // the field that is wrong; empty if none is
	Why    string // what is wrong, and what to do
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
	// Halted means that a retry only helps after people have ended the service's halt.
	Halted bool
}

// Unavailable returns a temporary error.
func Unavailable(format string, args ...any) *UnavailableError {
	return &UnavailableError{Why: fmt.Sprintf(format, args...)}
}

func (e *UnavailableError) Error() string { return e.Why }
