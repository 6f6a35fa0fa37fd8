package op

import (
	"errors"
	"fmt"
)

// A FieldError rejects the value of a field. Callers that know the field by another name, such as a flag or a query
// parameter, take it apart with [FieldOf].
type FieldError struct {
	Field string // such as target.guest.vmid
	Err   error
}

// Error implements error.
func (e *FieldError) Error() string { return e.Field + ": " + e.Err.Error() }

// Unwrap returns what is wrong with the value.
func (e *FieldError) Unwrap() error { return e.Err }

// FieldErrorf returns a *FieldError. It formats like [fmt.Errorf].
func FieldErrorf(field, format string, args ...any) error {
	return &FieldError{Field: field, Err: fmt.Errorf(format, args...)}
}

// FieldOf returns the field that an error is about, and what is wrong with it. If the error isn't about a field, FieldOf
// returns "" and the error itself.
func FieldOf(err error) (field string, cause error) {
	if e, ok := errors.AsType[*FieldError](err); ok {
		return e.Field, e.Err
	}
	return "", err
}

// WithoutField returns what is wrong, for a caller that names the field itself.
func WithoutField(err error) error {
	_, cause := FieldOf(err)
	return cause
}
