package request

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request/internal/batch"
)

// A survey reads every guest that may use a target's disks. Without sharing, the host's load would grow with targets times guests.

// maxAdvisoryAge is how old the reads of other guests may be in what people are shown when they request or approve. No launch rests
// on those: the engine surveys again after the approval.
const maxAdvisoryAge = time.Minute

// advisory returns a context for a look whose result is only shown to people.
func (d *Desk) advisory(ctx context.Context) context.Context {
	return host.ShareSurveys(d.cfg.Host.ReadOnce(ctx), d.cfg.Clock.Now().Add(-maxAdvisoryAge))
}

// waitingGuests selects the guests that the look at a guest which enters the recycle bin leaves out: those that wait there, of which a
// CI system has thousands. Entering takes no data, and the destroy's own survey reads every guest.
func (d *Desk) waitingGuests(ctx context.Context) func(op.Guest) bool {
	all, err := d.cfg.Views.InBin(ctx)
	if err != nil {
		return nil // so the survey reads them all
	}

	return func(other op.Guest) bool {
		g := all[other.VMID]
		return g != nil && (g.State == bin.StateWaiting || g.State == bin.StateDue) && *g.Order.Target.Guest == other
	}
}

// lookFor returns the look that the steps of a removal share until its guest is in the recycle bin; nil for other requests. It is
// also nil if the keeper may have changed the guest since the caller's look began.
func (d *Desk) lookFor(ctx context.Context, in op.Intent) *host.Look {
	if in.Class != op.GuestDestroy || in.Target.Guest == nil {
		return nil
	}
	look := host.HandedOn(ctx).OrNew(d.cfg.Clock.Now())
	if g, err := d.keeper.Load(ctx, bin.StreamOf(in.Target)); err != nil || g.State.Active() || !g.At.Before(look.Began) {
		return nil
	}
	return look
}

// draftLook returns the look for the draft of a request. The requests of a prune all ask about the same backups, so the gateway
// hands them one look. That may be as old as other reads that are only shown to people.
func (d *Desk) draftLook(ctx context.Context, spec Spec) *host.Look {
	now := d.cfg.Clock.Now()
	if shared := host.HandedOn(ctx); spec.Intent.Class == op.BackupDelete && shared != nil {
		if age := journal.Age(now, shared.Began); age >= 0 && age <= maxAdvisoryAge {
			return shared
		}
	}
	return spec.look.OrNew(now)
}

// A review is a series of looks at the requests for different targets, as when a person approves several. It asks each question
// about the cluster once.
type review struct {
	answers context.Context //nolint:containedctx // it only holds the host's answers
	began   time.Time
	targets map[string]bool
}

// reviewTime is how long a review lasts.
const reviewTime = 5 * time.Second

// joinReview returns an advisory context for the look at a request. The answers are newer than the request, and a second look at
// a target gets new ones.
func (d *Desk) joinReview(ctx context.Context, r Request) (_ context.Context, done func()) {
	now, target := d.cfg.Clock.Now(), r.Plan.Target.Key()
	d.mu.Lock()
	defer d.mu.Unlock()
	if v := d.review; now.Sub(v.began).Abs() > reviewTime || v.targets[target] || !r.MadeAt.Before(v.began) {
		d.review = review{d.advisory(context.WithoutCancel(ctx)), now, make(map[string]bool)}
	}
	d.review.targets[target] = true
	look, cancel := context.WithCancel(d.review.answers)
	stop := context.AfterFunc(ctx, cancel)
	return look, func() { stop(); cancel() }
}

// signedBatch returns a context for submitting the op that a valid signature has approved.
func (d *Desk) signedBatch(ctx context.Context, s Signature) context.Context {
	return d.batches.Join(ctx, batch.Approval{Signature: s.Signature, OfSeveral: s.Batch != nil}, d.cfg.Clock.Now())
}

// approvedBatch keeps an op in the batch of the signature that has just approved it.
func (d *Desk) approvedBatch(ctx context.Context, h History) context.Context {
	return d.batches.Rejoin(ctx, batchApprovals(h), d.cfg.Clock.Now(), ReconcileEvery)
}

// batchBegan returns when the batch of a request's op began; zero if the op isn't part of one.
func batchBegan(ctx context.Context, h History) time.Time { return batch.Began(ctx, batchApprovals(h)) }

func batchApprovals(h History) (all []batch.Approval) {
	for _, a := range h.Approvals {
		all = append(all, batch.Approval{At: a.At, Signature: a.Signature, OfSeveral: a.Batch != nil})
	}
	return all
}
