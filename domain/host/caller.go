package host

import (
	"context"
	"errors"

	"github.com/writ-pve/writ/domain/op"
)

// A Caller is the client that repeats an approved host-call at the gateway. It lends the op its credential while it waits for
// the answer. After that, its methods fail, and send nothing.
type Caller interface {
	// Look returns the present values of what the call replaces, encoded like op.Params.Old, and the digest of their
	// configuration if the call accepts one.
	Look(ctx context.Context) (old, digest string, err error)
	// Send sends a request once, and returns the UPID of its task, or "" if it has none. It returns the same errors as
	// Executor.Launch, or an *AnsweredError.
	Send(ctx context.Context, r op.Request) (upid string, err error)
}

// An AnsweredError is the host's own error for a host-call. The host has finished with the call, but may have done a part.
type AnsweredError struct{ Err error }

func (e *AnsweredError) Error() string { return e.Err.Error() }

// IsAnswered reports whether an error is or wraps an *AnsweredError.
func IsAnswered(err error) bool {
	_, is := errors.AsType[*AnsweredError](err)
	return is
}
