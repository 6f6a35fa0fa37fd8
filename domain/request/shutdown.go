package request

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/bin/keeper"
	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// A request for a running guest consists of two: its shutdown, and the op that needs it stopped. The second names the nonce
// of the first (After). Each has its own document, approvals and op.

const (
	// shutdownPollInterval is how often an approved op looks whether its guest has been stopped.
	shutdownPollInterval = 5 * time.Second
	// shutdownRecordTimeout is how long the shutdown may be missing on record. If the service crashes before it records that, the
	// other request can't run, and is withdrawn.
	shutdownRecordTimeout = time.Minute
	shutdownNotRecorded   = "writ was interrupted before it could request the guest's shutdown: make a new request"
)

// buildWithShutdown makes a request for an op, and one for the shutdown that it needs. If the guest is stopped already, it only
// makes the first.
func (d *Desk) buildWithShutdown(ctx context.Context, epoch uint64, n op.Nonce, by Caller, spec Spec) (*Made, *Made, error) {
	if spec.Intent.Class.Known() && !spec.Intent.About().Requires(class.Stopped) {
		return nil, nil, refused(reasonMalformed, "shut_down", "%s needs no stopped guest: leave it out", spec.Intent.Class)
	}
	stop := Spec{
		Intent: op.Intent{
			Class: op.GuestShutdown, Target: spec.Intent.Target.Clone(),
			Params: op.Params{ForceStop: spec.Intent.Params.ForceStop, Timeout: spec.Intent.Params.Timeout},
		},
		Reason: spec.Reason, Origin: spec.Origin, ValidFor: spec.ValidFor, Strict: spec.Strict, Means: spec.Means,
	}
	spec.Intent.Params.ForceStop, spec.Intent.Params.Timeout = nil, nil
	first, stopped, err := d.buildRequest(ctx, epoch, op.NonceOf(d.cfg.Service.Random()), by, stop)
	if err != nil {
		return nil, nil, err
	}
	if stopped {
		made, _, err := d.buildRequest(ctx, epoch, n, by, spec)
		return made, nil, err
	}
	spec.after = first.Nonce
	made, _, err := d.buildRequest(ctx, epoch, n, by, spec)
	return made, first, err
}

// checkPendingChanges refuses a document that expects a configuration which its own shutdown would change. An unreadable host
// proves nothing.
func (d *Desk) checkPendingChanges(ctx context.Context, doc signedop.Document) error {
	if doc.Expect.Digest == "" || doc.SetAside != "" { // the recycle bin has its own checks
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, shortHostTimeout)
	defer cancel()
	seen, err := observe(ctx, d.cfg.Host, keeper.MarkIntent(doc.Target), host.Skip{}) // which reads pending changes
	if err == nil && len(seen.Config.PendingUntilStop) > 0 {
		return refused(reasonNotNow, "", "the request expects the guest's exact configuration, but the shutdown would apply "+
			"pending changes (%s): revert them, or stop the guest first", strings.Join(seen.Config.PendingUntilStop, ", "))
	}
	return nil
}

// AfterStop returns the spec of a request that waits until another request's op has stopped its guest.
func (s Spec) AfterStop(stop op.Nonce) Spec {
	s.after = stop
	return s
}

// WouldRecycle reports whether a request would put its guest into the recycle bin once that is stopped. It records nothing. The
// error says why such a request would be refused.
func (d *Desk) WouldRecycle(ctx context.Context, by Caller, spec Spec) (bool, error) {
	// Make checks these two as well, but by then the guest has been stopped.
	if _, err := d.acceptingEpoch(); err != nil {
		return false, err
	}
	if err := d.CheckQuota(by.Name); err != nil {
		return false, err
	}
	p, err := d.policy(ctx)
	if err != nil {
		return false, err
	}
	if by.HostUser != "" {
		by.Owner = ownerOf(by.HostUser, p.Document().People)
	}
	r, err := d.draft(ctx, p, spec.Nonce, by, spec.AfterStop(spec.Nonce))
	return r.doc.SetAside != "", err
}

// whyShutdownFailed returns why an op can't run any more because its guest's shutdown has ended without success; empty if it still
// can, or if the shutdown can't be read. Unrecorded reports that the shutdown has no request on record.
func (d *Desk) whyShutdownFailed(ctx context.Context, h History) (why op.Obstacle, unrecorded bool) {
	if h.Order.After == "" {
		return op.Obstacle{}, false
	}

	stop, err := d.loadOp(ctx, h.Order.After)
	if err != nil || job.Stopped(&stop, h.Order.Target.Guest) {
		return op.Obstacle{}, false
	}

	var itsRequest History
	if interrupted(&stop) || stop.State == op.Absent {
		if itsRequest, err = Load(ctx, d.cfg.Store, h.Order.After); err != nil {
			return op.Obstacle{}, false
		}
	}

	switch {
	case interrupted(&stop): // it is retried while its request is open
		if itsRequest.End != nil {
			why = op.Because("the guest's shutdown could not start in time: make a new request")
		}
	case stop.State == op.StateVoided && stop.Voided.VoidedBy == bin.ByStop:
		why = op.Because(stop.Voided.Reason)
	case stop.State == op.StateVoided:
		why = op.Because("the guest's shutdown was declined: " + stop.Voided.Reason)
	case stop.State == op.StateFailedClean && stop.Failed.Kind == op.KindPrecondition: // force wouldn't help
		why = op.Becausef("the guest's shutdown has failed: %s; make a new request", stop.Failed.Message)
	case stop.State == op.StateFailed || stop.State == op.StateFailedClean:
		why = op.Becausef("the guest's shutdown has failed: %s; "+
			"make a new request, and add force_stop only if the guest ignores shutdowns", stop.Failed.Message)
	case stop.State == op.StateSucceeded:
		why = op.Becausef("%s %s did not stop this guest", stop.Started.Class, h.Order.After.Short())
	case stop.State != op.Absent:
	case itsRequest.State == StateExpired:
		why = op.Because("the guest's shutdown was not approved in time")
	case itsRequest.State == "" && d.cfg.Clock.Now().Sub(h.Made.At) >= shutdownRecordTimeout:
		return op.Because(shutdownNotRecorded), true
	}
	return why, false
}

// requestAfter is findRequestAfter for callers that can do without the answer: a view that is being rebuilt must not hold up every stop.
func (d *Desk) requestAfter(ctx context.Context, stop signedop.Document) History {
	h, _ := d.findRequestAfter(ctx, stop)
	return h
}

// findRequestAfter returns the removal or restore for which a stop was requested, even if that has ended. It is zero if there is none.
func (d *Desk) findRequestAfter(ctx context.Context, stop signedop.Document) (History, error) {
	if !isStop(stop) {
		return History{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()

	var unread error
	for q := (Query{Guest: strconv.Itoa(stop.Target.Owner()), Limit: MaxPage}); ; {
		nonces, next, unlisted := d.Nonces(ctx, q)
		for _, n := range nonces {
			switch h, err := d.load(ctx, n); {
			case isCorrupt(err): // such a request can't run
			case err != nil:
				unread = err
			case h.Order.After == stop.Nonce:
				return h, nil
			case h.End != nil && h.Made.At.Before(stop.NotBefore): // the rest is older still
				return History{}, unread
			}
		}

		if unlisted != nil || next == "" {
			return History{}, cmp.Or(unlisted, unread)
		}
		q.After = next
	}
}

// The document of a removal or restore demands a shutdown that has succeeded, and so does the audit.
const alreadyOff = "the guest is already off, so its removal or restore can't follow this shutdown: make a new request"

// holdShutdown reports whether a shutdown must not be submitted now. It voids the shutdown if the removal or restore that needs it
// can't run, and postpones it while the destination of that restore is unproven.
func (d *Desk) holdShutdown(ctx context.Context, stop History, o *op.Op, next History, seen op.Observed) (bool, error) {
	if seen.Status == "stopped" {
		return true, d.cancelShutdown(ctx, stop, alreadyOff)
	}

	what := "restore"
	if isDeletion(next.Order) {
		what = "removal"
	}

	failure, unproven := d.forecast(ctx, next)
	switch {
	case failure != "":
		return true, d.cancelShutdown(ctx, stop, "the guest wasn't shut down, because its "+what+" can't run: "+failure)
	case unproven.Exists():
		d.waitForDestination(ctx, stop, o, unproven)
		return true, nil
	}
	return false, nil
}

func (d *Desk) cancelShutdown(ctx context.Context, stop History, why string) error {
	defer d.recheckAll() // the next request ends with its shutdown
	return d.void(ctx, stop.Made.Nonce, op.No{By: bin.ByStop, Reason: why})
}

// forecast returns why a request wouldn't run even if its guest were off; empty if nothing proves that. Hours can pass between the
// request and its shutdown, in which the guest and the policy may change. Unproven says why a restore couldn't be sent yet.
func (d *Desk) forecast(ctx context.Context, h History) (failure string, unproven op.Obstacle) {
	timeout := shortHostTimeout
	if h.Order.Class == op.RestoreOverwrite {
		timeout = hostTimeout // its backup server has a queue, and a silent destination takes ten seconds
	}
	ctx, cancel := context.WithTimeout(d.cfg.Host.ReadOnce(ctx), timeout)
	defer cancel()

	p, _ := d.policy(ctx) // without it, the status predicts nothing
	in, err := d.loader().Load(ctx, h.Made.Nonce)
	if err != nil {
		return "", whyUnproven(h, op.Observed{}, err)
	}
	if facts, err := d.cfg.Host.Facts(ctx, h.Order.Target); err == nil {
		in.Facts = facts
	}
	if s := StatusOf(in, p, d.cfg.Clock.Now()); s.IsOver() || s.Blocked {
		return cmp.Or(s.Why, "it has ended"), op.Obstacle{}
	}

	doc := h.Order
	if doc.Expect.WritID == string(doc.SetAside) { // the guest has no marks yet
		doc.Expect.WritID = ""
	}
	doc.SetAside = ""
	seen, found, err := d.observeFor(ctx, doc, h.Made.Plan, timeout)
	unproven = whyUnproven(h, seen, err)
	switch {
	case err != nil || !seen.Found || seen.HasTemporaryLock():
		return "", unproven
	case h.hasWait():
		return whyWaitFails(h, in.Guest, seen, found), unproven
	}
	return whyFailsOnceStopped(doc, seen), unproven
}

// whyWaitFails returns why the wait of a request's guest would end without its op; empty if nothing proves that.
func whyWaitFails(h History, g bin.Guest, seen op.Observed, found op.Obstacles) string {
	fatal := []string{op.FieldExpect} // other obstacles only delay a waiting guest
	if h.inBin() {
		fatal = append(fatal, op.FieldProtection)
	}
	if i := found.Index(fatal...); i >= 0 {
		return found[i].String()
	}

	if g.Request != h.Made.Nonce {
		return ""
	}
	return g.ChangedSinceRequest(seen)
}

// whyFailsOnceStopped returns the first obstacle that neither a shutdown nor time can cure; empty if there is none.
func whyFailsOnceStopped(doc signedop.Document, seen op.Observed) string {
	seen.Status = "stopped"
	if lasting := host.Unmet(doc.Intent(), doc, seen).Without(op.FieldLock, "node", "quorum"); len(lasting) > 0 {
		return lasting[0].String()
	}
	return ""
}

const waitsForShutdown = "it waits until the guest has been shut down"

// awaitsShutdown reports whether an op still has to wait for its guest's shutdown.
func (rd *Reader) awaitsShutdown(ctx context.Context, h History) (bool, error) {
	if h.Order.After == "" {
		return false, nil
	}
	stop, err := rd.loadOp(ctx, h.Order.After)
	if err != nil {
		return false, unavailable("the shutdown can't be read: %v", journal.Redact(h.Order.After, err))
	}
	return !job.Stopped(&stop, h.Order.Target.Guest), nil
}

// withdrawShutdown voids the shutdown that belongs to a request, unless it has begun. This comes first: without it, the other op
// can't run either, even if the service crashes in between.
func (d *Desk) withdrawShutdown(ctx context.Context, epoch uint64, h History, no op.No) error {
	stop := h.Order.After
	if stop == "" || h.State != StateOpen {
		return nil
	}
	if err := d.voidUnlessSpent(ctx, stop, no); err != nil {
		return err
	}
	// If the service crashed between recording both, there is no such request.
	if _, _, err := d.endIfDue(ctx, epoch, stop); err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	return nil
}
