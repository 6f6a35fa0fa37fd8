package inprocess

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// An Executor sends one call to Proxmox VE, with [Send] or with the program's own client. It returns the UPID of the host's task, or ""
// if the call has no task. writ checks the target before, and follows the task and verifies the result afterwards.
//
// The program's own client must send exactly this call with this token, immediately and only once: without a retry, a fallback or a
// redirect. An Executor is called at most once for an attempt, and concurrently for different ops. ctx has the deadline of a launch.
// Its job holds the target's lock, so [Service.RunJob] rejects ctx for the same target.
//
// After an error, a panic or a timeout, the call may have reached the host, so recovery finds out what happened. The only exceptions
// are [ErrNotSent], a refusal that Send has seen, and a guest in the recycle bin whose call Send has not sent.
//
// An Executor only serves the job that it is passed with. writ itself sends the calls for requests, the recycle bin and the gateway.
type Executor func(ctx context.Context, call Call) (upid string, err error)

// ErrNotSent is what an [Executor] returns or wraps if it is certain that no byte of the call has left the program. The attempt
// then fails without an effect, and the same writ can run again. Once [Send] has sent the call, ErrNotSent proves nothing.
var ErrNotSent = errors.New("the executor sent nothing")

// A Call is a request to the API of Proxmox VE that the ledger has announced. It has no body.
type Call struct {
	Intent op.Intent         // what the gate has allowed
	Op     signedop.Document // what people have signed; zero for a benign op
	OpID   string            // identifies the attempt

	Method string
	URL    string // with all parameters in its query

	// TokenID and Secret are the attempt's API token, for the header "Authorization: PVEAPIToken=TokenID=Secret". Recovery finds the
	// task by this token, and revokes the token to stop a late call. An installation without tokens for attempts passes its shared
	// token. Don't log Secret.
	//
	// Both are empty if only [Send] may send the call, such as the wipe of a disk.
	TokenID, Secret string

	handover *host.Handover
}

// Send is writ's own [Executor], with the installation's certificates and timeouts. Pass it to [Service.RunJob], or call it from
// your executor and return its results. If the host refuses the call, the op then fails at once, and the writ can run again.
//
// If writ's last look at the target is more than six seconds old, Send first repeats the checks. If one fails, Send returns an error,
// and the attempt fails without an effect. Send neither renews the attempt's token nor extends the deadline.
// The repeated checks aren't recorded. So after a crash, people must settle a volume's deletion that began over ten seconds after the
// first check, because another volume may have had the name by then.
//
// Send sends only the announced call, once, and only while the executor is running. You may wrap its error with %w.
func Send(ctx context.Context, call Call) (upid string, err error) {
	h := call.handover
	if h == nil || call.Method != h.Announced.Request.Method || call.URL != h.URL {
		return "", fmt.Errorf("%w: pass Send the call that the executor got, unchanged", ErrNotSent)
	}
	return h.Send(ctx)
}

// An execution remembers what an executor has returned, because the ledger only holds text. The executor may outlive its caller.
type execution struct {
	mu   sync.Mutex
	opID string // empty until the executor is called
	upid string
	err  error
}

// delegateTo returns the function through which the engine calls an executor.
func (x *execution) delegateTo(exec Executor, intent op.Intent, doc signedop.Document) host.Delegate {
	return func(ctx context.Context, h host.Handover) (upid string, err error) {
		call := Call{Intent: intent, Op: doc, OpID: h.Announced.OpID, Method: h.Announced.Request.Method, URL: h.URL, handover: &h}
		if h.Secret != "" {
			call.TokenID, call.Secret = h.Announced.Credential, h.Secret
		}
		x.note(call.OpID, "", errors.New("it has not returned"))
		if upid, err = exec.callSafely(ctx, call); err != nil {
			err = &redactedError{h.Redact(err.Error()), err}
		}
		x.note(call.OpID, h.Redact(upid), err)
		switch {
		case errors.Is(err, ErrNotSent):
			return upid, host.Definite(err)
		case host.IsDefinite(err):
			return upid, errors.New(err.Error()) // a program has no other way to claim that nothing was sent
		}
		return upid, err
	}
}

func (x *execution) note(opID, upid string, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.opID, x.upid, x.err = opID, upid, err
}

// callSafely turns a panic into an error, so that the job's caller learns of it.
func (exec Executor) callSafely(ctx context.Context, call Call) (upid string, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	return exec(ctx, call)
}

// A redactedError wraps an error whose own text may contain a token.
type redactedError struct {
	text  string
	cause error
}

func (e *redactedError) Error() string { return e.text }

func (e *redactedError) Unwrap() error { return e.cause }
