package request

import (
	"bytes"
	"context"
	"errors"
	"strings"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

const (
	// maxSignatureBytes limits one signature. Those of passkeys are the longest, because the browser adds data.
	maxSignatureBytes = 4 << 10
	// maxBatchBytes has room for the largest batch.
	maxBatchBytes = 8 << 10
)

// Approve adds a person's signature. If it was the last one needed, the op is submitted, and the returned
// request says so. A signature that doesn't count is rejected, and nothing of it is recorded. Approve may be
// repeated with the same signature.
func (d *Desk) Approve(ctx context.Context, by Caller, n op.Nonce, s Signature) (Request, error) {
	if len(s.Signature) > maxSignatureBytes {
		return Request{}, refused(reasonMalformed, "signature", "%d bytes, at most %d are allowed", len(s.Signature), maxSignatureBytes)
	}
	if len(s.Batch) > maxBatchBytes {
		return Request{}, refused(reasonMalformed, "batch", "%d bytes, at most %d are allowed", len(s.Batch), maxBatchBytes)
	}

	epoch, err := d.acceptingEpochFor(leastDemanding)
	if err != nil {
		return Request{}, err
	}
	// The op may have been voided, or run with signatures that were collected elsewhere.
	closed, _, err := d.endIfDue(ctx, epoch, n)
	if err != nil {
		return Request{}, err
	}

	// The host is read before the request is locked, so that a silent one holds up no cancellation.
	var scope scopeCheck
	look := &host.Look{Began: d.cfg.Clock.Now()}
	if closed.State == StateOpen && !closed.isStanding() && closed.approvedWith(s.Key) == nil {
		scope = d.checkScope(host.WithLook(ctx, look), closed)
	}

	h, err := d.update(ctx, n, func(h History) (Event, error) {
		now, err := d.acceptingEpochFor(h.Order.Class)
		if err != nil {
			return nil, err
		}
		epoch = now
		if closed.State != StateOpen {
			h.State, h.End = closed.State, closed.End // this end may not be recorded yet
		}
		return d.approve(ctx, epoch, h, by, s, scope)
	})

	switch {
	case err != nil:
		err = d.correctNotOpen(ctx, n, err)
	case h.hasWait():
		d.advanceFor(d.signedBatch(ctx, s), epoch, h)
		return d.reload(ctx, n)
	default:
		h, err = d.submit(host.HandOn(d.signedBatch(ctx, s), look), epoch, h)
	}
	if err != nil {
		return Request{}, err
	}

	r := d.show(ctx, h)
	if isStop(h.Order) && r.OrderStatus().Outcome == OutcomeCanceled { // the approver must not believe that its removal goes on
		return Request{}, refused(reasonNotOpen, "", "the request has ended: %s", r.Why)
	}
	return r, nil
}

// approve returns the event that adds a signature; nil if it is recorded already.
func (d *Desk) approve(ctx context.Context, epoch uint64, h History, by Caller, s Signature, scope scopeCheck) (Event, error) {
	if h.isStanding() {
		return nil, refused(reasonNotOpen, "", "the guest was removed under a standing order, so this takes no approval. "+
			"To keep the guest, run writ keep")
	}

	if known := h.approvedWith(s.Key); known != nil {
		if bytes.Equal(known.Signature, s.Signature) {
			return nil, nil
		}
		// Most security keys never produce the same signature twice. But any caller can name a key, so the
		// signature must be valid.
		h.Approvals = nil
		_, err := d.verifyApproval(ctx, h, s)
		return nil, err
	}

	if h.State != StateOpen {
		return nil, h.notOpen()
	}
	if !d.cfg.Clock.Now().Before(h.Order.ExpiresAt) {
		return nil, refused(reasonNotOpen, "", "the request has expired: make a new one")
	}
	if err := d.canStillRun(ctx, h); err != nil {
		return nil, err
	}
	if scope.why != "" {
		return nil, refused(string(gate.OutOfScope), "", "%s. So no signature counts: request it again, or undo what has changed", scope.why)
	}

	approved, err := d.verifyApproval(ctx, h, s)
	if err != nil {
		return nil, err
	}
	approved.Header, approved.SubmittedBy = d.header(h, h.Made.Nonce, epoch), by.Name
	return approved, nil
}

// canStillRun refuses an approval that could not lead to a run, because of the guest's state.
func (d *Desk) canStillRun(ctx context.Context, h History) error {
	if !h.hasWait() {
		return nil
	}
	switch g, err := d.keeper.Load(ctx, bin.StreamOf(h.Order.Target)); {
	case err != nil || g.Request != h.Made.Nonce:
		return err
	case g.State == bin.StateStranded:
		return refused(reasonNotOpen, "", "%s", d.keeper.WaitOf(ctx, g).Why)
	case !g.DayIfApproved(d.cfg.Clock.Now()).Before(h.Order.ExpiresAt):
		return refused(reasonNotOpen, "",
			"it is too late: people get time to keep %s after a late approval, "+
				"and the request expires before that. Request it again", g.Name())
	}
	return nil
}

// advanceFor advances a request's guest after a person has made or approved the request. If a step fails, the request shows why,
// and Reconcile tries again.
func (d *Desk) advanceFor(ctx context.Context, epoch uint64, h History) {
	n := h.Made.Nonce
	g, err := d.assignOrder(ctx, epoch, h)
	if err != nil {
		d.setProblem(n, op.Because(err.Error()))
	} else if g.Request == n {
		_, _ = d.keeper.Advance(ctx, epoch, g.Stream)
	}
	for _, n := range []op.Nonce{n, g.Replaces()} {
		if n != "" {
			_, _, _ = d.endIfDue(ctx, epoch, n)
		}
	}
}

// verifyApproval returns the approval that a signature adds to those on record, or why it doesn't count.
func (d *Desk) verifyApproval(ctx context.Context, h History, s Signature) (*Approved, error) {
	p, err := d.policy(ctx)
	if err != nil {
		return nil, err
	}

	count, err := h.count(d.cfg.Clock.Now(), p, signedop.GivenSignature{KeyID: s.Key, Signature: s.Signature, Batch: s.Batch})
	var bad *signedop.MalformedError
	switch {
	case errors.As(err, &bad) && strings.HasSuffix(bad.Field, ".batch"):
		return nil, refused(reasonMalformed, "batch", "%s", bad.Why)
	case errors.As(err, &bad) && bad.Field == "envelope" && s.Batch != nil:
		return nil, refused(reasonTooLarge, "batch", "%s: sign fewer requests together", bad.Why)
	case errors.As(err, &bad):
		return nil, refused(reasonMalformed, bad.Field, "%s", bad.Why)
	case err != nil:
		return nil, err
	}

	worth := count.Signatures[len(count.Signatures)-1]
	if worth.Fault == gate.NotAHolder {
		return nil, refused(string(worth.Fault), "signature", "%[1]s does not hold the role %[2]s. "+
			"An administrator can add them with: writ invite %[1]s --role %[2]s (with --no-passkey for an SSH key)",
			worth.Person, h.Order.Role)
	}
	if worth.Fault != "" {
		return nil, refused(string(worth.Fault), "signature", "%s", worth.Why)
	}
	if err := d.refuseRenamedRequester(ctx, h, p, worth); err != nil {
		return nil, err
	}

	return &Approved{
		Person: worth.Person, Key: s.Key, OffWeb: worth.OffWeb,
		Signature: s.Signature, Batch: s.Batch, PolicySerial: p.Serial(),
	}, nil
}

// notOpen says why a request accepts no signatures.
func (h History) notOpen() error {
	switch e := h.End.(type) {
	case *Submitted:
		return refused(reasonNotOpen, "", "enough people have signed already: its op is on record")
	case *Withdrawn:
		return refused(reasonNotOpen, "", "the request has ended: %s", e.Reason)
	}
	return refused(reasonNotOpen, "", "the request has expired: make a new one")
}
