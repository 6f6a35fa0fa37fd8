package orders

import (
	"context"
	"errors"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

const withoutNetworkCard = "standing orders recognise a container by its uid or MAC address, and this one has no uid and no network card: " +
	"approve this request, and create such containers with a disconnected card (link_down=1)"

// removeContainer is askPeople for the destroy of a container. Only a stopped guest can wait in the recycle bin, so force becomes a
// stop, and then a removal without force.
func (d *Desk) removeContainer(ctx context.Context, p preparation) error {
	unidentified := len(p.call.seen.MACs) == 0 && p.call.seen.RTime == 0 // only a guest with a uid has an rtime
	if unidentified && p.call.kept == nil && (!p.call.by.Page || p.verdict.cover != nil) {
		p.verdict = verdict{why: op.Because(withoutNetworkCard)}
	}

	if force := p.order.Intent.Params.Force; force == nil || !*force || p.call.seen.Status != "running" {
		return d.askPeople(ctx, p)
	}

	// Like the host, check the removal first: a refused call must leave the container running.
	var recycles bool
	err := d.withSpec(ctx, p, func(by request.Caller, spec request.Spec) (err error) {
		recycles, err = d.cfg.Requests.WouldRecycle(ctx, by, spec)
		return err
	})
	if err != nil {
		return err
	}
	if !recycles {
		return d.askPeople(ctx, p)
	}

	ctx = host.HandOn(ctx, nil)       // that look shows the container running
	p.call.by.Reason = p.order.Reason // the stop gets the removal's reason, even if a repeat has another
	if p.call.after, err = d.stopForRemoval(ctx, p.call); err != nil {
		return err
	}
	if p.call.after != "" {
		p.verdict = verdict{why: op.Because("the container is running, and its stop needs approval first: " + d.whereToApprove(p.call.after))}
	}

	p.order = new(*p.order)
	p.order.Intent.Params.Force = nil
	return afterStop(d.askPeople(ctx, p), p.call.after)
}

// afterStop adds to a removal's error what its stop has done. The nonce is empty unless the stop waits for approval.
func afterStop(err error, stop op.Nonce) error {
	done := "the container was stopped"
	if stop != "" {
		done = "the container's stop is requested (writ decline " + stop.Short() + ")"
	}
	if _, final := errors.AsType[*RefusedError](err); final {
		return refused("%s, but it can't be removed: %v", done, err)
	} else if err != nil {
		return unavailable("%s, but it isn't removed yet: %v", done, err)
	}
	return nil
}

// stopForRemoval treats the stop as the client's own call. If that waits for approval, it returns the nonce of its request.
func (d *Desk) stopForRemoval(ctx context.Context, call opCall) (op.Nonce, error) {
	if call.by.PassStop == nil { // after a crash, the caller's right to stop the guest can't be checked
		return "", refused("writ was interrupted before it stopped the container: repeat the call")
	}

	stop := op.Intent{Class: op.GuestStop, Target: call.in.Target}
	if passed, err := call.by.PassStop(stop); passed || err != nil {
		return "", err
	}

	call.by.OnRefusal = nil // the removal's refusal is recorded
	t, err := d.Order(ctx, call.by, stop)
	if no, ok := errors.AsType[*RefusedError](err); ok {
		return "", refused("force: the container can't be stopped: %s", no.Why)
	} else if err != nil {
		return "", err
	}

	if err := d.awaitPrepared(ctx, t.Order.Nonce); err != nil {
		return "", err
	}
	if d.task(ctx, t.Order).Phase == Running {
		d.cfg.Engine.Wait(ctx, t.Order.Nonce)
	}

	switch t, err = d.Task(ctx, call.by.Client, t.Order.UPID); {
	case err != nil:
		return "", err
	case t.Phase == Waiting:
		return t.Order.Nonce, nil
	case t.Phase != Ended:
		return "", unavailable("the container is still being stopped")
	case !host.Succeeded(t.Exit):
		return "", refused("force: the container can't be stopped: %s", t.Exit)
	}
	return "", nil
}
