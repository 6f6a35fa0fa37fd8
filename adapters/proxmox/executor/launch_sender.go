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

// deliver sends a mutation, and returns the body of the host's answer. It uses a program's sender only for a plain call. A sender
// never gets root's ticket, a guest in the recycle bin, or a request that differs from its announcement.
func (x *executor) deliver(ctx context.Context, sender host.Sender, t Attempt, m api.Mutation, as *api.Credential) ([]byte, error) {
	at := x.host.At(t.Node)
	if sender == nil || t.ByRoot || inBin(t) || m.Request != t.Announced.Request {
		return x.host.Send(ctx, at, m, as, x.host.Timeout)
	}
	if err := m.Check(); err != nil {
		return nil, api.NotSent(m, err)
	}
	url := strings.TrimSuffix(at.URL.String()+m.Request.Path+"?"+m.Request.Query, "?")
	upid, err := x.callSender(ctx, sender, t, url, as.Secret)

	// Only text leaves this function, so that no error of the program can pass for a refusal by the host. The text goes into the log
	// and the ledger.
	redact := strings.NewReplacer(string(as.Secret), api.Redacted).Replace
	switch {
	case host.IsDefinite(err) && upid == "":
		return nil, api.NotSent(m, errors.New(redact(err.Error())))
	case err != nil:
		return nil, errors.New("the program's executor: " + redact(err.Error()))
	case upid == "" && t.TaskType != "":
		return nil, errors.New("the program's executor returned no UPID")
	}
	return json.Marshal(map[string]string{"data": redact(upid)})
}

// callSender survives a sender that panics or ignores its deadline. Such a sender may still send the request later. That is
// the same as a request that is delayed on the network, and the fence stops it.
func (x *executor) callSender(ctx context.Context, sender host.Sender, t Attempt, url string, secret api.Secret) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, x.host.Timeout)
	defer cancel()
	type result struct {
		upid string
		err  error
	}
	done := make(chan result, 1)
	go func() {
		defer func() {
			if p := recover(); p != nil {
				done <- result{err: fmt.Errorf("panic: %v", p)}
			}
		}()
		upid, err := sender(ctx, *t.Announced, url, string(secret))
		done <- result{upid, err}
	}()
	select {
	case r := <-done:
		return r.upid, r.err
	case <-ctx.Done():
		return "", fmt.Errorf("no result within %s", x.host.Timeout)
	}
}
