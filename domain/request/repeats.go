package request

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// Under a standing order, a tool's repeat is a new op, and tools are quicker than people. So a no to a failed order also ends the
// repeats that are on record. The gateway sends later ones to people.

// voidRepeats voids the repeats of an order that is void or has a late no. It returns the answer for one that it couldn't stop, or nil.
func (d *Desk) voidRepeats(ctx context.Context, n op.Nonce, no op.No) (unstopped *job.Answer) {
	if !engine.IsCallersNo(no) {
		return nil
	}

	repeats, err := d.repeatsOf(ctx, n)
	if err != nil {
		detail := "it won't be tried again, but writ can't check for repeats of it: " + err.Error()
		return &job.Answer{Outcome: job.Unavailable, Nonce: n, Detail: detail}
	}

	for _, repeat := range repeats {
		a := d.voidOne(ctx, repeat, no)
		if a.Outcome == job.Succeeded { // the client's later calls don't repeat the failed one
			return cmp.Or(unstopped, &a)
		}
		if a.Outcome != job.Voided && (unstopped == nil || a.Outcome == job.Unavailable) {
			unstopped = &a
		}
	}
	return unstopped
}

// repeatsOf returns the orders by which a client of the gateway has repeated one that was attempted or has a late no, oldest first.
func (d *Desk) repeatsOf(ctx context.Context, n op.Nonce) ([]op.Nonce, error) {
	o, err := d.loadOp(ctx, n)
	if err != nil {
		return nil, journal.Redact(n, err)
	}
	if o.Started == nil {
		return d.repeatsOfUnclaimed(ctx, n)
	}

	h, err := Load(ctx, d.cfg.Store, n)
	switch {
	case err != nil && !isCorrupt(err):
		return nil, journal.Redact(n, err)
	case h.Made != nil && h.hasWait(): // its guest is kept, and that bars the repeats
		return nil, nil
	case h.Made != nil:
		return d.cfg.Views.Repeats(ctx, h.Made.AskedBy, n)
	case o.Started.Standing != nil:
		return d.cfg.Views.Repeats(ctx, o.Started.SubmittedBy, n)
	}
	return nil, nil
}

// repeatsOfUnclaimed is repeatsOf for an order that was voided without a claim. Until then, repeats have joined it. So only a no that
// came after that void can find any.
func (d *Desk) repeatsOfUnclaimed(ctx context.Context, n op.Nonce) ([]op.Nonce, error) {
	noes, err := journal.LoadLateNoes(ctx, d.cfg.Store, n)
	if err != nil {
		return nil, journal.Redact(n, err)
	}
	if len(noes) == 0 {
		return nil, nil
	}

	call, err := d.callOf(ctx, n)
	if err != nil || call == nil {
		return nil, err
	}
	return d.cfg.Views.Repeats(ctx, call.Client, n)
}

// hasSuccessfulRepeat reports whether the record proves that a repeat of a call has succeeded. A no to that call then prevents nothing.
func (d *Desk) hasSuccessfulRepeat(ctx context.Context, call *client.Order) bool {
	repeats, _ := d.cfg.Views.Repeats(ctx, call.Client, call.Nonce)
	return slices.ContainsFunc(repeats, func(n op.Nonce) bool {
		o, err := d.loadOp(ctx, n)
		return err == nil && o.State == op.StateSucceeded
	})
}

// callOf returns the call at the gateway with which an order began; nil if there is none.
func (d *Desk) callOf(ctx context.Context, n op.Nonce) (*client.Order, error) {
	call, err := d.cfg.Views.Requests().Call(ctx, n)
	if err != nil {
		return nil, unavailable("the gateway's calls can't be read: %v", journal.Redact(n, err))
	}
	return call, nil
}

// declineRepeats finishes the decline of an order. People must not read that their no came in time if a repeat has begun.
func (d *Desk) declineRepeats(ctx context.Context, n op.Nonce, no op.No) error {
	if a := d.voidRepeats(ctx, n, no); a != nil {
		progress := "is running"
		if a.State.Final() {
			progress = "has run"
		}
		return refusalOfVoid(*a, fmt.Sprintf("this order can't run again, but its repeat %s %s", a.Nonce.Short(), progress))
	}

	if later := d.laterDestroy(ctx, n); later != "" {
		return refused(reasonRunning, "", "too late: this order can't run again, but order %s has destroyed its guest", later.Short())
	}
	return nil
}

// declineQueuedRepeats finishes a decline that came too late. A repeat with other options doesn't join the running order: it waits for
// the target, and would run next.
func (d *Desk) declineQueuedRepeats(ctx context.Context, n op.Nonce, no op.No) error {
	o, err := d.loadOp(ctx, n)
	if err != nil {
		return unavailable("writ can't check for repeats of it: %v", journal.Redact(n, err))
	}
	if o.State == op.StateSucceeded { // later calls are new orders
		return nil
	}
	return d.declineRepeats(ctx, n, no)
}

// laterDestroy returns the op, of any caller, that has destroyed an order's guest since its attempt failed; empty if none is known.
func (d *Desk) laterDestroy(ctx context.Context, n op.Nonce) op.Nonce {
	o, err := d.loadOp(ctx, n)
	if err != nil || o.Failed == nil {
		return ""
	}
	return d.opThatDestroyedGuest(ctx, o.Started.Target, o.Failed.At)
}
