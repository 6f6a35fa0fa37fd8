package request

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/internal/text"
)

// Limits of a request.
const (
	// maxDocumentBytes leaves room for signatures in an envelope.
	maxDocumentBytes = signedop.MaxEnvelopeBytes / 2
	maxPlanBytes     = 128 << 10
	// listTimeout limits how long a new request waits until the open ones are counted.
	listTimeout = 10 * time.Second
	// MaxOpenOfAgent is how many open requests an AI agent may have, so that people can read them all.
	MaxOpenOfAgent = 5
)

// Make reads the target from the host, and records the document that orders the op, for people to sign. After an
// *UnavailableError that says so, the request may be recorded.
func (d *Desk) Make(ctx context.Context, by Caller, spec Spec) (Request, error) {
	epoch, err := d.acceptingEpochFor(spec.Intent.Class)
	if err != nil {
		return Request{}, err
	}
	// The view that lists the open requests may still be rebuilding.
	if err := d.initTermBriefly(ctx, epoch); err != nil {
		return Request{}, err
	}

	n := spec.Nonce
	if n == "" {
		n = op.NonceOf(d.cfg.Service.Random())
	} else if h, err := d.load(ctx, n); !errors.Is(err, ErrNotFound) {
		if err != nil {
			return Request{}, err
		}
		return d.showIfSameCall(ctx, h, spec)
	}

	// A removal that follows a stop goes into the recycle bin. That stop may have taken the last place for other requests.
	if err := d.reserveQuota(n, by, spec.In > 0 || spec.after != "", d.cfg.Clock.Now()); err != nil {
		return Request{}, err
	}

	var made, stop *Made
	if spec.ShutDown {
		made, stop, err = d.buildWithShutdown(ctx, epoch, n, by, spec)
	} else {
		spec.look = d.lookFor(ctx, spec.Intent)
		made, _, err = d.buildRequest(ctx, epoch, n, by, spec)
	}
	if stop != nil && err == nil {
		err = d.reserveQuota(stop.Nonce, by, false, d.cfg.Clock.Now())
	}
	if err != nil {
		d.releaseQuota(n)
		return Request{}, err
	}

	record := d.record
	if spec.AtGateway {
		record = d.recordCall
	}
	h, err := record(ctx, made)
	if err != nil {
		if stop != nil {
			d.releaseQuota(stop.Nonce)
		}
		return Request{}, err
	}

	// The shutdown comes second. Without it, the other op can't run and is withdrawn; on its own, it would stop a guest that
	// is never removed.
	if stop != nil && h.Order.After != stop.Nonce { // another call with this nonce was faster, and has its own shutdown
		d.releaseQuota(stop.Nonce)
	} else if stop != nil {
		if _, err := d.record(ctx, stop); err != nil {
			return Request{}, err
		}
	}

	if h.hasWait() {
		d.advanceFor(host.HandOn(ctx, spec.look), epoch, h)
		if now, err := d.load(ctx, n); err == nil {
			h = now
		}
	}
	return d.showIfSameCall(ctx, h, spec)
}

// showIfSameCall returns the request with the nonce of a call, which an earlier call may have made.
func (d *Desk) showIfSameCall(ctx context.Context, h History, spec Spec) (Request, error) {
	if h.Made.Call != spec.Call {
		return Request{}, refused(reasonKeyUsed, "",
			"the key was used for another request, %s; nothing was asked for. A new request needs a new key", h.Made.Nonce.Short())
	}
	return d.show(ctx, h), nil
}

// record appends the first event of a request whose quota is reserved.
func (d *Desk) record(ctx context.Context, made *Made) (History, error) {
	n := made.Nonce
	if err := d.recordDraft(ctx, made); err != nil {
		d.releaseQuota(n)
		return History{}, unavailable("the request can't be recorded: %v; nothing was asked for", err)
	}
	h, err := d.journal(n).Update(ctx, func(h History) (journal.Event, error) {
		if h.State != "" {
			return nil, nil // another call with this nonce was faster
		}
		return made, nil
	})
	switch {
	case errors.As(err, new(*journal.UnclearError)): // it still counts for the quota
		return h, unavailable("it is unclear whether the request was made: %v; look at the list before you ask again", err)
	case err != nil:
		d.releaseQuota(n)
		return h, unavailable("the request can't be recorded: %v; look at the list before you ask again", err)
	}
	d.updateCache(h)
	return h, nil
}

// buildRequest returns the first event of a request. Stopped reports whether the op is to stop a guest that is stopped already.
func (d *Desk) buildRequest(ctx context.Context, epoch uint64, n op.Nonce, by Caller, spec Spec) (made *Made, stopped bool, err error) {
	p, err := d.policy(ctx)
	if err != nil {
		return nil, false, err
	}
	if by.HostUser != "" {
		by.Owner = ownerOf(by.HostUser, p.Document().People)
	}

	d.keeper.Heartbeat() // so that the last outage ends before this request
	d.refreshWaitsAtRisk(ctx, epoch, spec.Intent)

	r, err := d.draft(ctx, p, n, by, spec)
	if err != nil {
		return nil, false, err
	}
	r.doc.After = spec.after
	if err := d.reviewObstacles(ctx, &r); err != nil {
		return nil, false, err
	}
	payload, err := encodeDocument(r.doc)
	if err != nil {
		return nil, false, err
	}

	if r.wait.wait > 0 {
		if err := d.reserveWaiting(n, by, d.cfg.Clock.Now()); err != nil {
			return nil, false, err
		}
	}
	head, err := d.confirmedHeader(ctx, epoch, spec, r.doc)
	if err != nil {
		return nil, false, err
	}

	if spec.Cover != nil { // last, because a use stays counted
		whyNot, err := d.cover(ctx, p, spec.Cover, &r)
		if err != nil {
			return nil, false, err
		}
		if whyNot != "" { // people will sign it, so they need the whole plan
			spec.Cover = nil
			spec.Reason = text.Shorten(signedop.TidyReason(spec.Reason+". "+whyNot), signedop.MaxReasonBytes)
			return d.buildRequest(ctx, epoch, n, by, spec)
		}
		if payload, err = encodeDocument(r.doc); err != nil {
			return nil, false, err
		}
	}

	alreadyStopped := r.doc.Expect.Status == "stopped" && r.doc.Intent().About().Requires(class.Running)
	return &Made{
		Header: head, AskedBy: by.Name, RequestedBy: r.doc.RequestedBy, Origin: cmp.Or(spec.Origin, Origin{Kind: FromOther}),
		Document: payload, DocumentSHA256: op.DigestOf(payload), Plan: r.plan, PolicySerial: p.Serial(),
		ByAgent: by.Agent, Call: spec.Call, draft: r.wait.drafted,
	}, alreadyStopped, nil
}

// refreshWaitsAtRisk compares the waits from which an op would take data with the host. The new order depends on whether the guest
// has changed, and must not be older than a keep that isn't on record yet.
func (d *Desk) refreshWaitsAtRisk(ctx context.Context, epoch uint64, in op.Intent) {
	owner := in.Target.Owner()
	if in.About().Takes == class.TakesNothing || owner == 0 {
		return
	}

	for _, stream := range slices.Compact([]string{bin.GuestStream(owner), bin.StreamOf(in.Target)}) {
		if g, err := d.keeper.Load(ctx, stream); err == nil && g.State.Active() {
			_ = d.keeper.Refresh(host.HandOn(ctx, nil), epoch, stream) // the engine checks all that again
		}
	}
}

// reviewObstacles refuses a draft whose obstacles will stay, and drops those that will be gone when its op runs.
func (d *Desk) reviewObstacles(ctx context.Context, r *draftRequest) error {
	if i := r.plan.Obstacles.Index(op.FieldRootOnly, op.FieldRestore, op.FieldStorageOff); i >= 0 { // no approval or shutdown cures these
		return refused(reasonNotNow, "", "%s", r.plan.Obstacles[i].Text)
	}

	if r.doc.After != "" {
		if err := d.checkPendingChanges(ctx, r.doc); err != nil {
			return err
		}
		r.doc.Expect.Status = "" // a strict request would expect the guest to be running after its shutdown
		r.plan.Obstacles = r.plan.Obstacles.Without(op.FieldStatus)
	}

	if r.doc.SetAside != "" {
		r.plan.Obstacles = r.plan.Obstacles.Without(op.FieldProtection) // an earlier request has put it into the recycle bin
	}
	r.plan.Obstacles = d.sparingWaitingClones(ctx, r.plan.Obstacles, r.seen.Clones)
	return nil
}

// confirmedHeader returns the header of a request's first event. It confirms the epoch, and also the time if the guest will wait.
func (d *Desk) confirmedHeader(ctx context.Context, epoch uint64, spec Spec, doc signedop.Document) (Header, error) {
	// Reading the host took time.
	if now, err := d.acceptingEpochFor(doc.Class); err != nil || now != epoch {
		return Header{}, unavailable("another instance leads by now, or launching is stopped; nothing was asked for")
	}

	head := d.header(History{}, doc.Nonce, epoch)
	if spec.In > 0 || doc.SetAside != "" {
		// The check for starts begins at the request's time. If the clock has just been set forward, it would miss all starts
		// until then.
		if err := d.cfg.Engine.CheckClock(host.WithLook(ctx, spec.look.OrNew(head.At))); err != nil {
			return Header{}, unavailable("can't confirm the time: %v; nothing was asked for", err)
		}
	}
	return head, nil
}

// encodeDocument returns the payload of a request, or refuses a document that can't be signed.
func encodeDocument(doc signedop.Document) ([]byte, error) {
	payload, err := doc.Encode()
	var bad *signedop.MalformedError
	switch {
	case errors.As(err, &bad) && bad.Field == "requested_by":
		return nil, refused(reasonMalformed, bad.Field, "%s: let the token name its owner", bad.Why)
	case errors.As(err, &bad):
		return nil, refused(reasonMalformed, bad.Field, "%s", bad.Why)
	case err == nil && len(payload) > maxDocumentBytes:
		return nil, refused(reasonTooLarge, "",
			"the writ would have %d bytes, at most %d are allowed: sign it on your own (writ sign)", len(payload), maxDocumentBytes)
	}
	return payload, err
}
