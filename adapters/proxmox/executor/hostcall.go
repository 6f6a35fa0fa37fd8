package executor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/adapters/proxmox/inventory"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// callExecutor carries out host-calls. The attempt's caller reads the old values and sends the request. The service only
// identifies the target, and leaves the attempt's token in the register.
type callExecutor struct{ host *Launcher }

// Observe implements host.Executor. The survey is as quick as a last look, so both read everything but the tasks.
func (x callExecutor) Observe(ctx context.Context, a host.Attempt) (op.Observed, error) {
	if err := a.Intent.Check(); err != nil {
		return op.Observed{}, fmt.Errorf("look at the target: %w", err)
	}

	seen, err := x.readTarget(ctx, a.Intent.Target)
	if err != nil || !seen.Found {
		return seen, err
	}

	if a.Survey != nil {
		seen.Recreated = a.Survey.Recreated
	} else if err := observeRecreation(ctx, x.host.Cluster, a, &seen); err != nil {
		return op.Observed{}, err
	}

	if a.Survey != nil && x.host.Service == nil && len(x.host.Nodes) < 2 {
		state, err := x.host.StateBeforeLaunch(ctx, seen.Node)
		if err != nil {
			return op.Observed{}, err
		}
		seen.Quorate = state.Quorate
	}

	if a.Planned {
		if seen.Plan, err = x.host.Digest(ctx, a, seen); err != nil {
			return op.Observed{}, err
		}
	}

	if a.Caller == nil {
		return seen, nil
	}
	old, digest, err := a.Caller.Look(ctx)
	switch {
	case err != nil:
		return op.Observed{}, fmt.Errorf("read the old values: %w", err)
	case a.Intent.Target.Guest == nil:
		seen.Digest = digest
	case digest != "" && digest != seen.Digest:
		return op.Observed{}, errors.New("the guest's configuration is being changed")
	}
	seen.Old = old
	return seen, nil
}

func (x callExecutor) readTarget(ctx context.Context, t op.Target) (op.Observed, error) {
	h := x.host
	if t.Guest != nil {
		return h.ReadGuest(ctx, t)
	}
	state, err := h.State(ctx, h.At(t.Node))
	if err != nil {
		return op.Observed{}, fmt.Errorf("read %s: %w", t, err)
	}
	seen := op.Observed{Node: t.Node, Quorate: state.Quorate}
	seen.NodeOnline, seen.Found = state.Online[t.Node]
	if seen.Found && t.Volume != "" {
		if seen.Volume, _, err = h.ReadVolume(ctx, t.Node, t.Volume); err != nil && !inventory.IsNoStorage(err, t.Storage()) {
			return op.Observed{}, fmt.Errorf("read %s: %w", t, err)
		}
		seen.Found = seen.Volume != nil
	}
	return seen, nil
}

// Request implements host.Executor. It adds the digest of the last look to the signed call, so that the host refuses the call
// after any later change. The credential is the attempt's token, by which the register finds the op; it sends nothing.
func (x callExecutor) Request(a host.Attempt, seen op.Observed) (op.Request, string, error) {
	c, err := a.Intent.Params.ParseCall()
	if err != nil {
		return op.Request{}, "", fmt.Errorf("make the request: %w", err)
	}
	if c.Digest && seen.Digest != "" {
		c.Form.Set("digest", seen.Digest)
	}
	credential, err := x.host.credentialFor(a)
	return op.Request{Method: c.Method, Path: c.At, Query: c.Form.Encode()}, credential, err
}

// Launch implements host.Executor.
func (x callExecutor) Launch(ctx context.Context, a host.Attempt, announced *op.Launching) (string, error) {
	h := x.host
	want, credential, err := x.Request(a, announced.Observed)
	isAnnounced := announced.Request == want && announced.Credential == credential && announced.Nonce == a.Nonce
	if err != nil || a.Caller == nil || !isAnnounced {
		refusal := errors.New("launch: refused before anything was sent: the announcement isn't this attempt's call")
		return "", host.Definite(errors.Join(refusal, err))
	}

	if !h.claimLaunch(announced.OpID) {
		return "", fmt.Errorf("launch: the request of op id %s may already have been sent, and its outcome is unknown",
			announced.OpID)
	}

	if err := x.prepare(ctx, a, announced); err != nil {
		if host.IsDefinite(err) && api.Unavailable(err) {
			err = host.Unreached(err)
		}
		return "", fmt.Errorf("prepare the launch: %w", err)
	}

	if err := afterToken(ctx, a); err != nil {
		return "", err
	}
	if err := onLeaving(a); err != nil {
		return "", host.Unreached(err)
	}

	upid, err := a.Caller.Send(ctx, announced.Request)
	if err != nil || upid == "" {
		return "", err
	}
	if u, err := api.ParseUPID(upid); err != nil || u.User != a.Intent.Params.Caller {
		return "", fmt.Errorf("launch: the host answered with %s, which is not a task of %s", api.Clip(upid),
			a.Intent.Params.Caller)
	}
	return upid, nil
}

// prepare makes the attempt's token, whose name keeps another copy of the ledger from sending the call again. The token gets no
// rights, because the class has none. That takes time, so the old values are read once more.
func (x callExecutor) prepare(ctx context.Context, a host.Attempt, announced *op.Launching) error {
	if x.host.Service == nil {
		return nil
	}
	unchanged := func(ctx context.Context, _ *inventory.Cluster, _ Attempt) error {
		old, _, err := a.Caller.Look(ctx)
		if err == nil && old != a.Intent.Params.Old {
			err = errors.New("the values that the call replaces have changed since people signed it")
		}
		return err
	}
	t := Attempt{Announced: announced, Class: announced.Class, Target: announced.Target, Node: announced.Node}
	if g := announced.Target.Guest; g != nil {
		t.Guest = *g
	}
	_, err := x.host.tokenIssuer(&Driver{Recheck: unchanged}, t, a).issue(ctx)
	return err
}

// FindTasks implements host.Executor. The caller's other tasks look just like the attempt's.
func (callExecutor) FindTasks(context.Context, *op.Launching) (host.TaskSearch, error) {
	return host.TaskSearch{Reasons: []string{"its task would be the caller's own"}}, nil
}

// Fence implements host.Executor.
func (callExecutor) Fence(context.Context, *op.Launching, *op.Fenced) (host.Fence, error) {
	return host.Fence{
		Reasons: []string{"a host-call has no fence: it was sent with its caller's credential, which writ can't revoke"},
	}, nil
}

// LiftFence implements host.Executor.
func (callExecutor) LiftFence(context.Context, *op.Launching, *op.Fenced, time.Time) (host.Lifting, error) {
	return host.Lifting{}, host.Definite(errors.New("a host-call has no fence"))
}

// PrecedesEffect implements host.Executor.
func (callExecutor) PrecedesEffect(string) bool { return false }

// Probe implements host.Executor.
func (callExecutor) Probe(context.Context, *op.Launching, string, []string) (host.Finding, error) {
	return host.Finding{Evidence: op.Evidence{Effect: op.EffectUnknown, Reasons: []string{op.NotVerified}}}, nil
}
