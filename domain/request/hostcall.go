package request

import (
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// The desk has no credential for a host-call, so the last approval doesn't submit it. The request stays open until its caller
// repeats the call.

// awaitsCall is the Why of such a request.
func awaitsCall(h History) string {
	return fmt.Sprintf("enough people have signed. It runs when %s repeats the call in Proxmox VE", h.Order.Params.Caller)
}

// RunCall submits an approved host-call with the credential of its repeated call. The gate compares the intent of that call with
// what people have signed, and the nonce prevents a second run.
func (d *Desk) RunCall(ctx context.Context, n op.Nonce, in op.Intent, as host.Caller) error {
	epoch, err := d.acceptingEpoch()
	if err != nil {
		return err
	}

	h, _, err := d.endIfDue(ctx, epoch, n)
	switch {
	case err != nil:
		return err
	case h.State == StateSubmitted:
		return nil // another repetition was faster
	case h.State != StateOpen:
		return d.correctNotOpen(ctx, n, h.notOpen())
	}

	if c, _ := in.Params.ParseCall(); c.Topic == class.Unprotection && in.Target.Guest != nil {
		if err := d.CheckFences(ctx, in.Target.Guest.VMID); err != nil {
			return err
		}
	}

	p, err := d.policy(ctx)
	if err != nil {
		return err
	}
	if count, err := h.count(d.cfg.Clock.Now(), p); err == nil && !count.Enough && h.needsTwoSigners(p) { // the gate would accept one
		return refused(string(gate.QuorumNotMet), "", "%s", count.Missing)
	}

	raw, err := h.Envelope()
	if err != nil {
		return err
	}
	a := d.cfg.Engine.RunSignedJob(ctx, job.Submission{Intent: in, Envelope: raw, SubmittedBy: in.Params.Caller, Caller: as})
	switch a.Outcome { //nolint:exhaustive // the others are in the op's record
	case job.QueueFull, job.Unavailable, job.Corrupt:
		return unavailable("%s", a.Detail)
	case job.RefusedByGate:
		if !isTemporary(a.Reason) {
			if err := d.voidRefused(ctx, n, enoughHadSigned, a); err != nil {
				return err
			}
		}
		return refused(string(a.Reason), "", "%s", a.Detail)
	}

	d.markDirty(n) // Reconcile records its end
	return nil
}

// CheckFences returns an error while a guest's protection may still stop a lost call. The engine only knows the fences of ops
// that people haven't settled or voided.
func (d *Desk) CheckFences(ctx context.Context, vmid int) error {
	until, err := d.keeper.FencedUntil(ctx, vmid, &op.Op{})
	if err == nil && d.cfg.Clock.Now().Before(until) {
		return unavailable("the guest stays protected until %s, as a lost call may still arrive: try again after that",
			until.UTC().Format(time.RFC3339))
	}
	return err
}
