package executor

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/domain/host"
)

// A delegation is a program's delegate, with the steps that its Send takes before the request.
type delegation struct {
	delegate host.Delegate               // nil: writ sends the request itself
	check    func(context.Context) error // see host.Attempt.BeforeSend
	prepare  func(context.Context) error
	leave    func() error // see host.Attempt.OnLeaving
}

// sendThroughDelegate hands a mutation to a program's delegate. It returns the body of the host's answer.
func (x *executor) sendThroughDelegate(ctx context.Context, to delegation, t Attempt, m api.Mutation, as *api.Credential) ([]byte, error) {
	if err := errors.Join(m.Check(), ctx.Err()); err != nil {
		return nil, api.NotSent(m, err)
	}

	ctx, cancel := context.WithTimeoutCause(ctx, x.host.Timeout, fmt.Errorf("no result within %s", x.host.Timeout))
	once := newSingleSend(func(caller context.Context) *ownReply { return x.sendForDelegate(ctx, caller, to, t, m, as) })
	handover := x.handoverOf(t, m, as)
	handover.Send = once.send

	upid, err := callDelegate(ctx, to.delegate, handover)

	// The program may have left Send to another goroutine. Only once that has ended does sent show whether writ's client was used.
	cancel()
	sent := once.finish()

	if sent != nil && sent.decides(upid, err) {
		return sent.body, sent.err
	}
	return delegateReport{upid: upid, err: err, sent: sent}.result(t, m, handover)
}

// handoverOf returns what a program learns about the call.
func (x *executor) handoverOf(t Attempt, m api.Mutation, as *api.Credential) host.Handover {
	announced := t.Announced.Request
	address := x.host.At(t.Node).URL.String() + announced.Path + "?" + announced.Query
	handover := host.Handover{Announced: *t.Announced, URL: strings.TrimSuffix(address, "?")}

	// A program never gets root's ticket, nor the token for a guest in the recycle bin or for a request that differs from its announcement.
	if !t.ByRoot && !inBin(t) && m.Request == announced {
		handover.Secret = string(as.Secret)
	}
	return handover
}

// A singleSend lets a delegate send the call at most once, and only until finish. It works like a sync.Once, but waiting in one of those
// would stop the clock of a synctest bubble.
type singleSend struct {
	do    func(context.Context) *ownReply
	first chan bool // the first receiver gets true, and the others wait until it closes the channel
	reply *ownReply // set before that
}

func newSingleSend(do func(context.Context) *ownReply) *singleSend {
	s := &singleSend{do: do, first: make(chan bool, 1)}
	s.first <- true
	return s
}

// send is host.Handover.Send.
func (s *singleSend) send(caller context.Context) (upid string, _ error) {
	isFirst := <-s.first
	if isFirst {
		defer close(s.first)
		s.reply = s.do(caller)
		return s.reply.upid, s.reply.reported
	}

	if s.reply != nil && s.reply.reported != nil {
		return "", s.reply.reported // so a program that retries still returns the evidence
	}
	return "", errors.New("the call was already sent, or its executor has returned")
}

// finish waits for a running send, and disables a later one. It returns nil if there was none.
func (s *singleSend) finish() *ownReply {
	isFirst := <-s.first
	if isFirst {
		close(s.first)
	}
	return s.reply
}

// A delegateReport is what a delegate has returned, when writ's own reply doesn't decide the launch.
type delegateReport struct {
	upid string
	err  error
	sent *ownReply // nil if the delegate didn't call Send
}

// result converts the report to the host's answer. All errors but the first are ambiguous, and leave the op to recovery.
//
// Only the text of the program's error is kept, so that it can't pass for a refusal by the host. That text goes into the log and the
// ledger, so it must not hold the secret.
func (r delegateReport) result(t Attempt, m api.Mutation, handover host.Handover) ([]byte, error) {
	switch {
	case r.provesNothingSent(t):
		return nil, withheld(m, &host.WithheldError{Why: "the program's executor: " + handover.Redact(r.err.Error())})
	case r.err != nil:
		return nil, errors.New("the program's executor: " + handover.Redact(r.err.Error()))
	case r.upid == "" && r.sent != nil:
		return nil, fmt.Errorf("the program's executor ignored an error: %v", r.sent.reported)
	case r.upid == "" && t.TaskType != "":
		return nil, errors.New("the program's executor returned no UPID")
	}
	return json.Marshal(map[string]string{"data": handover.Redact(r.upid)})
}

// provesNothingSent reports whether the delegate has failed before any request left.
func (r delegateReport) provesNothingSent(t Attempt) bool {
	sendTried := r.sent != nil && r.sent.tried
	if r.err == nil || r.upid != "" || sendTried {
		return false
	}

	// Only Send has the token for a guest in the recycle bin, so the program had no other way. For other guests, it must say so.
	return inBin(t) || host.IsDefinite(r.err)
}

// withheld is like api.NotSent, but keeps the type of its cause, which must not come from the program.
func withheld(m api.Mutation, cause error) error {
	return &api.RequestError{Method: m.Request.Method, Path: m.Request.Path, Err: cause}
}

// An ownReply is the result of a request that writ's own client has sent for a delegate.
type ownReply struct {
	tried bool // false: Send has held the request back
	body  []byte
	err   error

	// What the delegate was told.
	upid     string
	reported error
}

// sendForDelegate ends with either context, so a program can't extend the launch's deadline.
func (x *executor) sendForDelegate(ctx, caller context.Context, to delegation, t Attempt, m api.Mutation, as *api.Credential) *ownReply {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stopWatching := context.AfterFunc(caller, cancel)
	defer stopWatching()

	if err := to.beforeSend(ctx, caller, m); err != nil {
		return &ownReply{err: err, reported: err}
	}

	r := &ownReply{tried: true}
	r.body, r.err = x.host.Send(ctx, x.host.At(t.Node), m, as, x.host.Timeout)

	r.reported = r.err
	if r.err == nil && t.TaskType != "" {
		r.upid, r.reported = readUPID(r.body, x.driver.On(t.Target).NothingToDo, t)
	}
	return r
}

// beforeSend checks the target again, and prepares it. After an error, nothing was sent.
func (d delegation) beforeSend(ctx, caller context.Context, m api.Mutation) error {
	if err := caller.Err(); err != nil {
		return withheld(m, &host.WithheldError{Why: "the program's executor: " + err.Error()})
	}

	if d.check != nil {
		switch err := d.check(ctx); {
		case ctx.Err() != nil: // err would blame whatever was read last
			return withheld(m, &host.WithheldError{Why: "the executor's context ended while Send was checking the target"})
		case err != nil:
			return withheld(m, err)
		}
	}

	if err := d.prepare(ctx); err != nil {
		return api.NotSent(m, err)
	}
	if err := d.leave(); err != nil {
		return withheld(m, err)
	}
	return nil
}

// decides reports whether the reply is the launch's result, given what the delegate has returned. An accepted request stays accepted,
// even if the delegate fails afterwards. But a delegate that doesn't pass an error on may have sent the request in another way.
func (r *ownReply) decides(upid string, err error) bool {
	if r.reported == nil {
		return upid == "" || upid == r.upid
	}
	return upid == "" && errors.Is(err, r.reported)
}

// callDelegate survives a delegate that panics or ignores its deadline. Such a delegate may still send the request later. That is
// the same as a request that is delayed on the network, and the fence stops it.
func callDelegate(ctx context.Context, to host.Delegate, h host.Handover) (string, error) {
	var upid string
	err := errors.New("it ended its goroutine") // as t.Fatal does
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() {
			if p := recover(); p != nil {
				err = fmt.Errorf("panic: %v", p)
			}
		}()
		upid, err = to(ctx, h)
	}()

	select {
	case <-done:
		return upid, err
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
}
