package host

import (
	"context"
	"strings"

	"github.com/writ-pve/writ/domain/op"
)

// A Delegate takes over the sending of an announced request. The Executor still prepares the launch, and calls the Delegate at most
// once for an attempt.
//
// A Delegate returns the same results as Executor.Launch. It marks an error as [Definite] only if it has sent nothing.
type Delegate func(ctx context.Context, h Handover) (upid string, err error)

// A Handover is the request that a [Delegate] gets.
type Handover struct {
	Announced op.Launching
	URL       string // with the announced query
	// Secret belongs to the announced credential. It is empty if only Send may send the request.
	Secret string
	// Send sends the request with the Executor's own client. It works once, and only until the Delegate returns. Its error is only
	// evidence if the Delegate returns or wraps it, without a task.
	Send func(ctx context.Context) (upid string, err error)
}

// A WithheldError means that the request was never offered to the host, because the Delegate or a check of the Attempt held it back.
// It only counts if Launch marks it as [Unreached].
type WithheldError struct {
	Why     string
	Failure *op.Failed // what to record; nil for a plain interruption
}

func (e *WithheldError) Error() string { return e.Why }

// Redact removes the secret from a text.
func (h Handover) Redact(text string) string {
	if h.Secret == "" {
		return text
	}
	return strings.ReplaceAll(text, h.Secret, "[redacted]")
}
