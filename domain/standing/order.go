package standing

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
)

// Order counts an op under a standing order of the client that covers it, and submits it. Called again
// with the same nonce, it returns the op's state, or submits the document that was counted.
func (d *Desk) Order(ctx context.Context, a ClientOp) (job.Answer, error) {
	epoch, err := d.checkAcceptingFor(a.Intent.Class)
	if err != nil {
		return job.Answer{}, err
	}

	// An op never begins twice, even after a failure without effect.
	switch now := d.cfg.Engine.Status(ctx, a.Nonce); now.Outcome { //nolint:exhaustive // the others are the op's state
	case job.Unknown:
	case job.Unavailable:
		return job.Answer{}, unavailable("%s", now.Detail)
	default:
		return now, nil
	}

	orders, err := d.histories(ctx, a.Client)
	if err != nil {
		return job.Answer{}, err
	}
	destroys := a.Intent.Class == op.GuestDestroy
	for _, h := range orders {
		switch use := h.Use(a.Nonce); {
		case use > 0 && destroys && h.hasUndo():
			return job.Answer{}, d.viaBin(a)
		case use > 0:
			return d.submitCounted(ctx, a.Client, h.Made.Order, use, a.Nonce)
		}
	}

	if a.OnlyRotation {
		orders = slices.DeleteFunc(orders, func(h History) bool { return !h.isRotation() })
	}
	if a.OnlyResets {
		orders = slices.DeleteFunc(orders, func(h History) bool { return h.Made == nil || !h.Order.Unverified().ResetsPools() })
	}
	deciders, waits, err := d.decidersOf(ctx, a, orders)
	switch {
	case err != nil:
		return job.Answer{}, err
	case len(orders) == 0, a.OnlyUndo && !waits:
		return job.Answer{}, fmt.Errorf("%w for %s", ErrNone, a.Client)
	}

	// An order for other classes must not hide why the right one doesn't apply, such as a keep that only the other one lifts.
	lacksClass := func(h History) bool { return !h.hasClass(a.Intent.Class) }
	if forClass := slices.DeleteFunc(slices.Clone(deciders), lacksClass); len(forClass) > 0 {
		deciders = forClass
	}

	var usable []History
	lifted := false
	for _, h := range deciders {
		lifts, err := d.liftsAll(ctx, h, a.Keeps)
		if err != nil {
			return job.Answer{}, err
		}
		lifted = lifted || lifts
		if lifts && h.Made.At.After(a.Since) {
			usable = append(usable, h)
		}
	}

	switch {
	case len(a.Keeps) > 0 && !lifted:
		return job.Answer{}, ErrKept
	case a.Declined && destroys:
		return job.Answer{}, fmt.Errorf("%w: people have declined the same call before, or the guest's shutdown or stop", ErrNotCovered)
	case a.Declined:
		return job.Answer{}, fmt.Errorf("%w: people have declined the same call before", ErrNotCovered)
	case len(usable) == 0:
		return job.Answer{}, fmt.Errorf("%w: none was added since people were asked for it", ErrNotCovered)
	case waits:
		return job.Answer{}, d.viaBin(a)
	}
	return d.runAtOnce(ctx, epoch, a, usable, orders)
}

// runAtOnce submits an op under the first usable order that covers it. Orders for rotation come first, because they need fewer reads.
func (d *Desk) runAtOnce(ctx context.Context, epoch uint64, a ClientOp, usable, all []History) (_ job.Answer, err error) {
	rotates := func(h History) bool { return h.isRotation() && a.Intent.Class == op.SnapshotDelete }
	others := slices.DeleteFunc(slices.Clone(usable), rotates)
	rotations := slices.DeleteFunc(usable, func(h History) bool { return !rotates(h) })

	var w candidate
	var why []string
	for i, h := range slices.Concat(rotations, others) {
		switch i { // the target is read once for each kind of order
		case len(rotations):
			w, err = d.readCandidate(ctx, epoch, a, host.Skip{})
		case 0:
			// The gate continues this look. The engine reads everything again once it holds the guest.
			look := host.HandedOn(ctx).OrNew(d.cfg.Clock.Now())
			ctx = host.HandOn(ctx, look)
			w, err = d.readCandidate(host.WithLook(ctx, look), epoch, a, host.Skip{Routine: true})
		}
		if err != nil {
			return job.Answer{}, err
		}

		w.noteOtherUses(all)
		order := h.Made.Order
		doc, use, err := d.countUse(ctx, w, order)
		var no notCovered
		switch {
		case errors.As(err, &no):
			why = append(why, fmt.Sprintf("standing order %s: %s", order.Short(), no))
			continue
		case err != nil:
			return job.Answer{}, err
		case doc == nil:
			return d.submitCounted(ctx, a.Client, order, use, a.Nonce)
		}
		return d.submit(ctx, a.Client, *doc)
	}

	return job.Answer{}, fmt.Errorf("%w: %s", ErrNotCovered, strings.Join(why, "; "))
}

// histories reads the standing orders that can matter for an op of a client, newest first.
func (rd *Reader) histories(ctx context.Context, name string) ([]History, error) {
	orders, err := rd.cfg.Book.ordersFor(ctx, name)
	all := make([]History, len(orders))
	for i := 0; i < len(orders) && err == nil; i++ {
		all[i], err = rd.cfg.Book.History(ctx, orders[i])
	}
	if err != nil {
		return nil, unavailable("%v; nothing was done", err)
	}
	return all, nil
}

// LiftsKeeps reports whether one of a client's active standing orders lifts all of some keeps, whichever classes it covers.
func (d *Desk) LiftsKeeps(ctx context.Context, client string, keeps []Kept) (bool, error) {
	orders, err := d.histories(ctx, client)
	if err != nil {
		return false, err
	}
	for _, h := range orders {
		lifts, err := d.liftsAll(ctx, h, keeps)
		if err != nil {
			return false, err
		}
		if !lifts {
			continue
		}
		if s, err := d.Get(ctx, h.Made.Order); err != nil || s.State == StateActive {
			return err == nil, err
		}
	}
	return false, nil
}

// liftsAll reports whether a standing order is on record, and lifts all of some keeps.
func (d *Desk) liftsAll(ctx context.Context, h History, keeps []Kept) (bool, error) {
	if h.Made == nil {
		return false, nil
	}
	for _, k := range keeps {
		guest, err := signedop.IdentityOf(k.Guest)
		if err != nil {
			return false, nil //nolint:nilerr // no standing order can list such a guest
		}
		switch lifted, err := k.LiftedBy(ctx, d.cfg.Store, h.Order.Unverified(), guest); {
		case err != nil:
			return false, unavailable("the guest's keep can't be read: %v; nothing was done", journal.Redact(h.Made.Order, err))
		case !lifted:
			return false, nil
		}
	}
	return true, nil
}

// document returns the op's document under a standing order. It expects the target as it was seen.
func (d *Desk) document(w candidate, order signedop.StandingOrder) (signedop.Document, error) {
	from := d.cfg.Clock.Now().UTC().Truncate(time.Second)
	if w.removal != nil {
		doc := removalUnder(order, *w.removal, from)
		return doc, doc.Check()
	}
	doc := signedop.Document{
		Version: signedop.Version, Nonce: w.Nonce, Audience: order.Audience,
		Class: w.Intent.Class, Target: w.Intent.Target, Params: w.Intent.Params, Expect: signedop.ExpectSeen(w.Intent, w.Seen, false),
		Role: order.Role, RequestedBy: w.Client, NotBefore: from, ExpiresAt: from.Add(gate.LaunchWithin),
		Reason: "ordered by the program itself, as a standing order allows", StandingOrder: order.Nonce,
	}
	if w.Address != "" {
		doc.Reason += ", from " + w.Address
	}
	doc.Reason = signedop.WithCallerReason(doc.Reason, w.Reason)
	if order.ExpiresAt.Before(doc.ExpiresAt) {
		doc.ExpiresAt = order.ExpiresAt
	}
	return doc, doc.Check()
}

// notCovered says why a standing order doesn't cover an op.
type notCovered string

func (e notCovered) Error() string { return string(e) }

// countUse counts the op under a standing order that is on record, and returns its document and the number of
// the use. The document is nil if the op was counted before. A notCovered error means that the order doesn't cover
// the op, and that nothing was counted.
func (d *Desk) countUse(ctx context.Context, w candidate, order op.Nonce) (*signedop.Document, int, error) {
	h, err := d.cfg.Book.History(ctx, order)
	if err != nil {
		return nil, 0, unavailable("%v; nothing was done", err)
	}

	terms := h.Order.Unverified()
	if terms.Only.OwnSnapshots && w.Intent.Class == op.SnapshotDelete {
		switch made, err := client.SnapshotOnRecord(ctx, d.cfg.Store, d.cfg.Clock, w.Seen.VMID, w.Intent.Params.Snapshot); {
		case err != nil:
			return nil, 0, unavailable("the snapshot's record can't be read: %v; nothing was done", err)
		case made != nil && made.Client == w.Client:
			w.snapshot = &made.Snapshot
		}
	}

	unlock, err := d.lockRenewals(ctx, terms)
	if err != nil {
		return nil, 0, err
	}
	defer unlock()

	r, err := d.cfg.Book.Registry(ctx)
	var renewals lineage
	if err == nil {
		renewals, err = d.cfg.Book.lineageOf(ctx, d.cfg.Book.History, r, h)
	}
	if err != nil {
		return nil, 0, unavailable("%v; nothing was done", err)
	}

	var doc signedop.Document
	h, err = d.cfg.Book.orderJournal(order).Update(ctx, func(h History) (journal.Event, error) {
		if h.Use(w.Nonce) > 0 {
			return nil, nil
		}
		if voided := recordOf(h, r).Voided; voided != "" {
			return nil, notCovered("it was revoked " + voided + ": sign a new one")
		}
		if why := renewals.whyNoUse(h, d.cfg.Clock.Now()); why.Exists() {
			return nil, notCovered(why.String())
		}
		if !d.cfg.Clock.Now().Before(terms.ExpiresAt) {
			return nil, notCovered("it expired at " + terms.ExpiresAt.Format(time.RFC3339))
		}

		var err error
		if doc, err = d.document(w, terms); err != nil {
			return nil, notCovered(err.Error())
		}
		return d.usedEvent(w, doc, h, r)
	})
	var no notCovered
	switch {
	case errors.As(err, new(*journal.UnclearError)):
		return nil, 0, unavailable("it is unclear whether the op was counted under its standing order: %v", err).AdviseRetry()
	case errors.As(err, &no), errors.As(err, new(*NotReadyError)):
		return nil, 0, err
	case err != nil:
		return nil, 0, unavailable("the op can't be counted under its standing order: %v; nothing was done", err)
	}

	use := h.Use(w.Nonce)
	if payload, err := doc.Encode(); err == nil && h.Uses[use-1].Document == op.DigestOf(payload) {
		return &doc, use, nil
	}
	return nil, use, nil // an earlier call counted it
}

// usedEvent returns the event that counts the op, if the gate would then allow the op.
func (d *Desk) usedEvent(w candidate, doc signedop.Document, h History, r Registry) (journal.Event, error) {
	payload, err := doc.Encode()
	if err != nil {
		return nil, notCovered(err.Error())
	}
	e := &Used{
		Header: d.header(w.epoch, h.at), Nonce: w.Nonce, Document: payload, DocumentSHA256: op.DigestOf(payload),
		Own: w.own, Snapshot: w.snapshot, PolicySerial: w.policy.Serial(),
	}
	if w.DestroyedHere != nil {
		at := w.DestroyedHere.UTC()
		e.DestroyedHere = &at
	}
	use, err := e.ForGate(doc.StandingOrder)
	if err != nil {
		return nil, notCovered(err.Error())
	}
	if err := d.checkCovered(w, doc, recordOf(h, r).With(use), e.At); err != nil {
		return nil, err
	}
	return e, nil
}

// checkCovered returns an error unless the gate would allow a counted op: now, or on the day of its guest.
func (d *Desk) checkCovered(w candidate, doc signedop.Document, record gate.StandingRecord, now time.Time) error {
	raw, err := signedop.Seal(doc)
	if err != nil {
		return notCovered(err.Error())
	}
	submission := gate.Submission{Intent: doc.Intent(), Envelope: raw, Caller: w.Client, Standing: &record}
	if why := gate.CoverageObstacle(now, w.policy, d.cfg.Identity.Site, submission, w.facts); why.Exists() {
		return notCovered(why.String())
	}
	// Otherwise the op would fail, and stay counted. The request desk has checked that a removal can begin.
	if why := host.Unmet(doc.Intent(), doc, w.Seen); len(why) > 0 && w.removal == nil {
		return &NotReadyError{Why: why.Strings(), Obstacles: why}
	}
	return nil
}

// submit hands a counted op to the engine.
func (d *Desk) submit(ctx context.Context, name string, doc signedop.Document) (job.Answer, error) {
	raw, err := signedop.Seal(doc)
	if err != nil {
		return job.Answer{}, err
	}
	answer := d.cfg.Engine.RunSignedJob(ctx, job.Submission{Intent: doc.Intent(), Envelope: raw, SubmittedBy: name, Standing: true})
	if answer.Outcome == job.RefusedByGate {
		// Something has changed since it was counted.
		return job.Answer{}, fmt.Errorf("%w any more: %s", ErrNotCovered, answer.Detail)
	}
	return answer, nil
}

// submitCounted submits the document of an op that was counted before a crash or a lost answer.
func (d *Desk) submitCounted(ctx context.Context, name string, order op.Nonce, use int, n op.Nonce) (job.Answer, error) {
	doc, _, err := d.countedDocument(ctx, order, use, n)
	switch {
	case err != nil:
		return job.Answer{}, err
	case !d.cfg.Clock.Now().Before(doc.ExpiresAt):
		return job.Answer{}, fmt.Errorf("%w any more: it was counted, and did not begin in time", ErrNotCovered)
	}
	return d.submit(ctx, name, doc)
}

// countedDocument reads the document of a use, and when it was counted.
func (d *Desk) countedDocument(ctx context.Context, order op.Nonce, use int, n op.Nonce) (doc signedop.Document, at time.Time, _ error) {
	for e, err := range d.cfg.Store.ReadStream(ctx, eventstore.StreamID(Stream(order)), eventstore.Revision(use)) {
		if err != nil {
			return doc, at, unavailable("the op's document can't be read: %v", journal.Redact(order, err))
		}
		event, err := Decode(e.Type, e.Data)
		used, ok := event.(*Used)
		if err != nil || !ok || used.Nonce != n {
			break
		}
		counted, err := request.ParseDocument(used.Document)
		if err != nil {
			break
		}
		return counted, used.At, nil
	}
	return doc, at, unavailable("the op's document is not where it was counted")
}
