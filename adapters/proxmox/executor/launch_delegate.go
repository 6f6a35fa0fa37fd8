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
}

func delegateOf(a host.Attempt) host.Delegate {
	if a.Delegate != nil {
		return a.Delegate
	}
	return a.Sender.Delegate()
}

// deliver sends a mutation, or hands it to a program's delegate. It returns the body of the host's answer.
func (x *executor) deliver(ctx context.Context, to delegation, t Attempt, m api.Mutation, as *api.Credential) ([]byte, error) {
	at := x.host.At(t.Node)
	if to.delegate == nil {
		return x.host.Send(ctx, at, m, as, x.host.Timeout)
	}
	if err := errors.Join(m.Check(), ctx.Err()); err != nil {
		return nil, api.NotSent(m, err)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, x.host.Timeout, fmt.Errorf("no result within %s", x.host.Timeout))
	announced := t.Announced.Request
	h := host.Handover{Announced: *t.Announced, URL: strings.TrimSuffix(at.URL.String()+announced.Path+"?"+announced.Query, "?")}
	// A program never gets root's ticket, nor the token for a guest in the recycle bin or for a request that differs from its announcement.
	if !t.ByRoot && !inBin(t) && m.Request == announced {
		h.Secret = string(as.Secret)
	}
	// The first receiver gets true, and the others wait until it closes the channel. Waiting in a sync.Once would stop a synctest clock.
	turn := make(chan bool, 1)
	turn <- true
	var sent *ownReply
	h.Send = func(caller context.Context) (string, error) {
		if <-turn {
			defer close(turn)
			sent = x.sendForDelegate(ctx, caller, to, t, m, as)
			return sent.upid, sent.reported
		}
		if sent != nil && sent.reported != nil {
			return "", sent.reported // so a program that retries still returns the evidence
		}
		return "", errors.New("the call was already sent, or its executor has returned")
	}
	upid, err := callDelegate(ctx, to.delegate, h)
	// The program may have left Send to another goroutine. This ends a running Send, waits for it, and disables a later one. Only then
	// does sent show whether writ's client was used.
	cancel()
	if <-turn {
		close(turn)
	}

	if sent != nil && sent.decides(upid, err) {
		return sent.body, sent.err
	}
	// Only Send has the token for a guest in the recycle bin, and lifts its protection. Recovery's fence would protect the guest again,
	// and so hide that people have removed the protection to keep it.
	noOtherWay := host.IsDefinite(err) || (err != nil && inBin(t))
	// From here on, only text leaves this function, so that no error of the program can pass for a refusal by the host. The text goes into
	// the log and the ledger.
	switch {
	case noOtherWay && upid == "" && (sent == nil || !sent.tried):
		return nil, withheld(m, &host.WithheldError{Why: "the program's executor: " + h.Redact(err.Error())})
	case err != nil:
		return nil, errors.New("the program's executor: " + h.Redact(err.Error()))
	case upid == "" && sent != nil:
		return nil, fmt.Errorf("the program's executor ignored an error: %v", sent.reported)
	case upid == "" && t.TaskType != "":
		return nil, errors.New("the program's executor returned no UPID")
	}
	return json.Marshal(map[string]string{"data": h.Redact(upid)})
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
	defer context.AfterFunc(caller, cancel)()
	r := new(ownReply)
	if err := caller.Err(); err != nil {
		r.err = withheld(m, &host.WithheldError{Why: "the program's executor: " + err.Error()})
	} else if r.err = to.beforeSend(ctx, m); r.err == nil {
		r.tried = true
		r.body, r.err = x.host.Send(ctx, x.host.At(t.Node), m, as, x.host.Timeout)
	}
	r.reported = r.err
	if r.err == nil && t.TaskType != "" {
		r.upid, r.reported = readUPID(r.body, x.driver.On(t.Target).NothingToDo, t)
	}
	return r
}

func (d delegation) beforeSend(ctx context.Context, m api.Mutation) error {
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
