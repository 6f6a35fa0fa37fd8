package request

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

func (rd *Reader) loader() Loader {
	c := rd.cfg
	return Loader{Store: c.Store, StandingOrders: c.StandingOrders, Frozen: c.StandingOrders.CheckNotFrozen, Rollbacks: c.Rollbacks()}
}

// Status returns the status of an order that the caller may see, with or without a request.
func (rd *Reader) Status(ctx context.Context, by Caller, n op.Nonce) (Status, error) {
	in, err := rd.loadOrder(ctx, by, n)
	if err != nil {
		return Status{}, err
	}
	if !by.mayReadOrder(&in) {
		return Status{}, ErrNotFound
	}

	var p *gate.Policy
	if in.Request.State == StateOpen {
		if p, err = rd.policy(ctx); err != nil && rd.halt().Why == "" { // an old copy of the ledger has no policy in force
			return Status{}, err
		}
	}

	in = rd.withFindings(ctx, in)
	s := StatusOf(in, p, rd.cfg.Clock.Now())
	if by.ReadsAll && (in.Undecided || s.NeedsPeople) {
		s.Advice = in.Advice
	}
	return s, nil
}

// loadOrder reads the streams of an order, and its call if the caller may see that.
func (rd *Reader) loadOrder(ctx context.Context, by Caller, n op.Nonce) (Streams, error) {
	in, err := rd.loader().Load(ctx, n)
	if err == nil && by.ReadsAll && in.Request.State == "" && in.Op.Started == nil {
		in.Call, err = rd.cfg.Views.Requests().Call(ctx, n)
	}

	if err != nil && !isCorrupt(err) {
		return in, unavailable("the order can't be read: %v", journal.Redact(n, err))
	}
	return in, err
}

// mayReadOrder reports whether an order exists, and the caller may see it.
func (c Caller) mayReadOrder(in *Streams) bool {
	return in.Exists() && (c.ReadsAll || (in.Request.State != "" && c.owns(in.Request)))
}

// withFindings adds what this service has found on the host. It doesn't ask the host.
func (rd *Reader) withFindings(ctx context.Context, in Streams) Streams {
	if in.Op.State.InFlight() {
		in.Undecided = job.IsIndeterminate(rd.cfg.Findings.Unresolved(), in.Op.Nonce)
		if what := rd.cfg.Findings.Waiting()[in.Op.Nonce]; what != "" {
			in.Remark = "writ is waiting for " + what
		}
		in.Advice = rd.cfg.Findings.Advise(&in.Op)
	}

	if len(in.Op.Launches) > 0 {
		in.LateCalls = rd.cfg.Views.LateCalls(ctx)[in.Op.Nonce]
	}

	if !in.Facts.Found && rd.cfg.Findings.Leadership().Leads {
		in.Facts = rd.cachedRequest(in.Op.Nonce).uncovered
	}

	in.Halt = rd.halt()
	if in.Frozen {
		in.FrozenAt, _ = rd.cfg.StandingOrders.FrozenAt(ctx) // the wait then counts from the order's approval
	}

	switch h := in.Request; {
	case h.State != StateOpen, in.Op.State.InFlight():
	case in.Guest.Request == h.Made.Nonce:
		found := rd.guests.ProgressOf(ctx, in.Guest)
		in.Obstacle, in.ObstacleSince, in.RetryAt = found.Obstacle, found.Since, found.RetryAt.UTC()
		in.Backup, in.Queued, in.Remark = found.Backup, found.Queued, cmp.Or(found.Remark, rd.problemOf(ctx, &in).String())
		if in.Guest.State == bin.StateWaiting || found.HasClones { // from its day on, the host shows which clones are left
			in.Clone = rd.stayingClone(ctx, h)
		}
	default:
		in.destroyedBy = rd.opThatDestroyedGuest(ctx, h.Order.Target, h.Made.At)
		if why := rd.problemOf(ctx, &in); h.waits() || why.On(op.FieldLockWait, op.FieldDestination) {
			in.Obstacle = why
		} else {
			in.Remark = why.String()
		}
	}

	if in.AwaitsShutdown {
		why := rd.problemOf(ctx, &Streams{Op: op.New("", in.Request.Order.After)})
		in.Remark = why.String()
		if why.On(op.FieldBackupWait, op.FieldDestination) {
			in.Remark = why.Text
		}
	}
	return in
}

// opThatDestroyedGuest returns the op that has destroyed a guest since a time; empty if none is known.
func (rd *Reader) opThatDestroyedGuest(ctx context.Context, t op.Target, since time.Time) op.Nonce {
	if t.Guest == nil {
		return ""
	}
	nonces, _ := rd.cfg.Views.OpsIn(ctx, op.StateSucceeded, t.Guest.VMID, since) // approvers still see the obstacles on the host
	for _, n := range nonces {
		o, err := rd.loadOp(ctx, n)
		if err == nil && o.State == op.StateSucceeded && o.Started.Class == op.GuestDestroy {
			return n
		}
	}
	return ""
}

// halt returns why the service launches nothing, and when the desk first noticed that.
func (rd *Reader) halt() Hold {
	lead := rd.cfg.Findings.Leadership()
	why := lead.Suspended
	rd.mu.Lock()
	defer rd.mu.Unlock()
	if why == nil || (!lead.Leads && lead.Leader != "") { // another instance carries the orders out
		rd.haltedAt = time.Time{}
		return Hold{}
	}
	if rd.haltedAt.IsZero() {
		rd.haltedAt = rd.cfg.Clock.Now()
	}
	return Hold{Why: why.Error(), Since: rd.haltedAt}
}

// stayingClone finds a linked clone of a waiting template that isn't on its way out.
func (rd *Reader) stayingClone(ctx context.Context, h History) Hold {
	for _, item := range h.Made.Plan.Remains {
		if item.Kind != op.PlanClone || !h.Made.Plan.Obstacles.Has(op.FieldClones) { // on LVM-thin, a clone needs no template
			continue
		}
		if clone := rd.whyCloneStays(ctx, item.Name); clone.Why != "" {
			return Hold{Why: "its linked clone " + clone.Why + ", and it stays for as long as that clone exists", Since: clone.Since}
		}
	}
	return Hold{}
}

// whyCloneStays describes the owner of a volume, unless it is about to go. When in doubt, it returns no hold: people must not
// believe that a template is safe.
func (rd *Reader) whyCloneStays(ctx context.Context, volume string) Hold {
	vmid := op.Target{Volume: volume}.Owner()
	listed, known := rd.guests.IsListed(vmid)
	clone, err := rd.guests.Load(ctx, bin.GuestStream(vmid))
	switch _, isClone := bin.SizesOf(clone.Order.Disks)[volume]; {
	case err != nil, known && !listed:
	case clone.State == bin.StateNone && listed:
		return Hold{Why: fmt.Sprint(vmid, " hasn't been removed")}
	case !isClone:
	case clone.State == bin.StateLeaving, clone.State == bin.StateKept:
		return Hold{clone.Name() + " was kept", clone.At}
	case clone.State == bin.StateStranded:
		return Hold{clone.Name() + " is stranded", clone.At}
	case clone.State == bin.StateWaiting:
		if order, err := rd.load(ctx, clone.Request); err == nil && order.lacksApproval() {
			return Hold{clone.Name() + " waits for approval", clone.At}
		}
	}
	return Hold{}
}

// WithPrefix is Lister.WithPrefix. The caller may not be allowed to see the orders.
func (rd *Reader) WithPrefix(ctx context.Context, prefix string) ([]op.Nonce, error) {
	return rd.cfg.Views.Requests().WithPrefix(ctx, prefix)
}

// A StatusChange is what another policy would do to a waiting order.
type StatusChange struct {
	Before    Status `json:"before"`
	After     Status `json:"after"`
	Unchecked bool   `json:"unchecked,omitzero" doc:"The target couldn't be read, so the role may no longer cover it."`
}

// Preview returns the status of each waiting order under the policy in force, and under another. It records nothing.
func (d *Desk) Preview(ctx context.Context, other *gate.Policy) (all []StatusChange, _ error) {
	p, err := d.policy(ctx)
	if err != nil {
		return nil, err
	}
	nonces, err := d.cfg.Views.Requests().Open(ctx)
	if err != nil {
		return nil, unavailable("the open requests can't be listed: %v", err)
	}

	look, cancel := context.WithTimeout(d.cfg.Host.ReadOnce(ctx), shortHostTimeout)
	defer cancel()
	now := d.cfg.Clock.Now()
	for _, n := range nonces {
		in, err := d.loader().Load(ctx, n)
		switch {
		case isCorrupt(err):
			continue // see CountDamaged
		case err != nil:
			return nil, unavailable("the requests can't be read: %v", journal.Redact(n, err))
		case StatusOf(in, nil, now).Phase != PhaseWaiting:
			continue
		case !in.Facts.Found:
			in.Facts, err = d.cfg.Host.Facts(look, in.Request.Order.Target)
		}

		in = d.withFindings(ctx, in)
		in.Halt = Hold{} // a halt would hide what the policy changes
		before := StatusOf(in, p, now)
		if demand := in.demandUnder(other); in.Wait.State == bin.StateDue && demand.AtLeast(in.demandUnder(p)) != demand {
			in.Guest.Day = in.Guest.DayIfApproved(now) // people get a notice period, as after a late approval
		}
		all = append(all, StatusChange{Before: before, After: StatusOf(in, other, now), Unchecked: err != nil})
	}
	return all, nil
}
