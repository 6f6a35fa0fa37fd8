package esdb

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/internal/text"
)

// errTimeout means that a call exceeded Options.CallTimeout.
var errTimeout = errors.New("timeout: the database did not answer")

// A callError wraps a gRPC status, to keep gRPC's types out of other packages. It never proves that an
// append did not happen.
type callError struct {
	code codes.Code
	why  string

	hasNewPassword bool // a retry sends another password
}

// Is reports whether the database has rejected the login.
func (e *callError) Is(target error) bool {
	return target == eventstore.ErrLoginRejected && e.code == codes.Unauthenticated
}

func (e *callError) Error() string {
	switch e.code {
	case codes.Unauthenticated:
		return e.why + " (user or password is wrong or missing)"
	case codes.PermissionDenied:
		return e.why + " (the account needs permission to read $all and to write streams: " +
			"an administrator of the database grants it with writ store allow-account)"
	}
	return e.why
}

// A notLeaderError means that the node is not the leader.
type notLeaderError struct {
	leader string // host:port; empty if unknown
}

func (e *notLeaderError) Error() string {
	if e.leader == "" {
		return "the node is not the leader"
	}
	return "the node is not the leader; the leader is " + e.leader
}

// contextError returns errTimeout if a context ended because of our timeout, and otherwise the context's own
// error, which callers test for.
func contextError(ctx context.Context) error {
	if cause := context.Cause(ctx); errors.Is(cause, errTimeout) {
		return cause
	}
	return ctx.Err()
}

// callErrorOf wraps a gRPC error. It returns context errors unchanged.
func callErrorOf(err error) error {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	s := status.Convert(err)
	return &callError{code: s.Code(), why: fmt.Sprintf("%s: %s", s.Code(), clip(s.Message()))}
}

// maxMessageText limits the server's text in errors and logs.
const maxMessageText = 300

func clip(s string) string { return text.Clip(s, maxMessageText) }

// errDeleted means that the stream has a tombstone.
var errDeleted = errors.New("deleted permanently")

// deletedFrom replaces errDeleted by an error that names the stream.
func deletedFrom(stream eventstore.StreamID, err error) error {
	if errors.Is(err, errDeleted) {
		return &eventstore.CorruptError{Stream: stream, Why: "it was deleted permanently (tombstone)"}
	}
	return err
}

// failed interprets the error of a call, and gives up a connection that is no longer usable. began is the
// connection's time when the call started.
func (c *client) failed(ctx context.Context, l *nodeConn, began int64, err error, trailer metadata.MD) error {
	switch code := status.Code(err); {
	case ctx.Err() != nil:
		// A connection without any message during a whole call timeout is dead. Giving it up spares
		// other callers the same timeout. Callers with shorter timeouts count together.
		if l.silentSince(began) && (l.waitedInVain(began) >= c.target.callTimeout || errors.Is(contextError(ctx), errTimeout)) {
			c.giveUp(l, "")
		}
		return contextError(ctx)
	case first(trailer, "exception") == "not-leader":
		not := &notLeaderError{leader: leaderIn(trailer)}
		c.giveUp(l, not.leader)
		return not
	case first(trailer, "exception") == "stream-deleted":
		return errDeleted
	case code == codes.Unavailable && (!l.alive() || c.target.node == ""):
		// In a cluster, another node may be the leader now. A single node is only busy, and reconnecting
		// would not help.
		c.giveUp(l, "")
	case code == codes.OK:
		return &callError{code: codes.Unknown, why: "the call ended without an answer"}
	}
	return c.target.callErrorOf(err)
}

func first(md metadata.MD, key string) string {
	if v := md.Get(key); len(v) > 0 {
		return v[0]
	}
	return ""
}

func leaderIn(trailer metadata.MD) string {
	host, port := first(trailer, "leader-endpoint-host"), first(trailer, "leader-endpoint-port")
	n, err := strconv.ParseUint(port, 10, 16)
	isPort := err == nil && n != 0
	isHost := host != "" && len(host) <= 255
	if !isPort || !isHost {
		return ""
	}
	return net.JoinHostPort(host, port)
}

// noSuchPosition reports whether a call failed because there is no event at its start position.
// Subscriptions have a status for that. Reads return UNKNOWN, and only the text identifies the error.
func noSuchPosition(err error) bool {
	var call *callError
	if !errors.As(err, &call) {
		return false
	}
	isFromSubscription := call.code == codes.InvalidArgument
	isFromRead := call.code == codes.Unknown && strings.Contains(call.why, "InvalidPosition")
	return isFromSubscription || isFromRead
}

// permanent reports whether a retry would fail in the same way.
func permanent(err error) bool {
	var corrupt *eventstore.CorruptError
	var odd *replyError
	switch {
	case errors.As(err, &corrupt), errors.As(err, &odd), errors.Is(err, errDeleted):
		return true
	case errors.Is(err, eventstore.ErrClosed), errors.Is(err, eventstore.ErrStreamNotFound), errors.Is(err, eventstore.ErrNoEvent):
		return true
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded), errors.Is(err, errTimeout):
		return true
	}
	var call *callError
	if !errors.As(err, &call) {
		return false
	}
	switch call.code {
	case codes.Unauthenticated:
		return !call.hasNewPassword
	case codes.PermissionDenied, codes.InvalidArgument, codes.Unimplemented:
		return true
	}
	return false
}

// A replyError means that a server's answer is invalid. The outcome of the call is then unknown.
type replyError struct {
	why    string
	inside error // may be nil
}

func (e *replyError) Error() string {
	if e.inside != nil {
		return fmt.Sprintf("invalid answer from the server: %s: %s", e.inside, e.why)
	}
	return "invalid answer from the server: " + e.why
}

func (e *replyError) Unwrap() error { return e.inside }

func invalidReply(format string, args ...any) error {
	return &replyError{why: fmt.Sprintf(format, args...)}
}

// errorList prints several errors on one line.
type errorList []error

// joinErrors returns a single error unchanged.
func joinErrors(errs ...error) error {
	if len(errs) == 1 {
		return errs[0]
	}
	return errorList(errs)
}

func (s errorList) Error() string {
	said := make([]string, len(s))
	for i, err := range s {
		said[i] = err.Error()
	}
	return strings.Join(said, "; ")
}

func (s errorList) Unwrap() []error { return s }
