package keeper

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
)

// A guest goes into the recycle bin without an approval, because that only marks a stopped guest, and one click reverts it.
// Both are ops, bound to the digest of the configuration that the keeper has just read.

// fenceDuration is how long a guest stays protected after the request to destroy it got lost. The host starts accepted
// requests sooner, even if a clock is set in between.
const fenceDuration = 15 * time.Minute

// MarkIntent returns an intent to mark a guest, with placeholders for the parameters. It only serves to look at the guest.
func MarkIntent(t op.Target) op.Intent {
	return op.Intent{Class: op.GuestSetAside, Target: t, Params: op.Params{
		SetAside: strings.Repeat("0", op.MinNonceDigits), Digest: strings.Repeat("0", 40), Day: "2000-01-01",
	}}
}

// mark puts the guest into the recycle bin, or protects it again after a failed destroy.
func (a *advance) mark(ctx context.Context) error {
	seen, day := a.look.Guest, a.guest.DayIfApproved(a.cfg.Clock.Now())
	ctx = host.HandOn(ctx, a.looks.present)
	if opID, ok := a.changeMarks(ctx, op.GuestSetAside, op.Params{Day: day.UTC().Format(time.DateOnly)}, a.guest.Order.AskedBy); ok {
		a.look.Autostart = seen.Config.Autostart
		a.looks = hostLooks{present: a.looks.present, guest: &seen.Observed, marked: true}
		return a.recordMarks(ctx, opID, seen.Node)
	}
	return nil
}

// unmark restores the old configuration of a kept guest.
func (a *advance) unmark(ctx context.Context, p op.Params) {
	keeps := a.guest.Keeps
	_, a.look.Unmarked = a.changeMarks(ctx, op.GuestKeep, p, keeps[len(keeps)-1].By)
}

// changeMarks runs an op on the guest's marks, and waits for its end. After a success, the guest has to be read again.
func (a *advance) changeMarks(ctx context.Context, class op.Class, p op.Params, by string) (opID string, ok bool) {
	seen := a.look.Guest
	p.Digest = seen.Digest
	answer := a.runForGuest(ctx, op.Intent{Class: class, Target: targetOf(seen.Observed), Params: p}, by)
	if answer.Outcome != job.Succeeded {
		return "", false
	}
	a.look.Guest = nil
	return answer.OpID, true
}

// runForGuest runs an op that only the keeper can order, waits for its end, and adds a failure to the look.
func (a *advance) runForGuest(ctx context.Context, in op.Intent, by string) job.Answer {
	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	in.Params.SetAside = string(a.guest.Order.SetAside)
	answer := a.cfg.Engine.RunSignedJob(ctx, job.Submission{Intent: in, SubmittedBy: by, Recycling: new(a.request.Document())})
	if answer.Outcome == job.InFlight {
		answer = a.cfg.Engine.Wait(ctx, answer.Nonce)
	}
	if answer.Outcome != job.Succeeded {
		a.look.Failure = cmp.Or(answer.Detail, "its operation has not ended yet")
	}
	return answer
}

// recordMarks records that an op has put the guest into the recycle bin. The gate counts the guest's days from the first such
// record.
func (a *advance) recordMarks(ctx context.Context, opID, node string) error {
	o := a.guest.Order
	_, err := bin.Begin(ctx, a.cfg.Store, a.cfg.Clock, &op.SetAside{
		SetAside: o.SetAside, OpID: opID, Guest: *o.Target.Guest, Name: o.Identity.Name, Node: node,
		Agent: a.cfg.Identity.Site.Agent, Instance: a.cfg.Identity.Instance, Epoch: a.epoch, At: a.cfg.Clock.Now().UTC(),
	})
	if err != nil {
		return refusal.Unavailable("the record of the recycle bin can't be written: %v", err)
	}
	return nil
}

// findMarkOps looks for ops that have marked or unmarked the guest before a crash, or after their caller had given up. Without
// writ's line in the notes, only they show whose protection it is.
func (a *advance) findMarkOps(ctx context.Context, seen op.Observed) error {
	g, l := a.guest, &a.look
	hasLine := seen.InBin != ""
	unexplainedLine := hasLine && l.MarkedAt.IsZero()
	unexplainedProtection := !hasLine && seen.Protection && g.Began == nil
	mayBeUnmarked := !hasLine && g.State == bin.StateLeaving
	inDoubt := unexplainedLine || unexplainedProtection || mayBeUnmarked
	if !seen.Found || l.Unmarked || !inDoubt {
		return nil
	}

	nonces, err := a.cfg.Views.OnGuest(ctx, seen.VMID, g.OrderedAt.Add(-a.cfg.Engine.MaxClockSkew()))
	for _, n := range nonces {
		o, err := a.loadOp(ctx, n)
		switch {
		case err != nil && !isCorrupt(err):
			return err
		case err != nil || o.State != op.StateSucceeded || o.Started.Intent.Params.SetAside != string(g.Order.SetAside):
		case o.Started.Class == op.GuestKeep:
			l.Unmarked = true
		default:
			// No line in the notes records the autostart. Older versions always wrote both onboot and description.
			sent, _ := url.ParseQuery(o.Launching.Request.Query)
			if sent.Has("onboot") && !sent.Has("description") {
				l.Autostart = true
			}
			if err := a.recordMarks(ctx, o.OpID, seen.Node); err != nil {
				return err
			}
		}
	}
	return err
}

// FencedUntil returns the latest time at which a lost call to destroy a guest may still arrive, even one that people have
// voided since.
func (rd *Reader) FencedUntil(ctx context.Context, vmid int, own *op.Op) (time.Time, error) {
	nonces, err := rd.cfg.Views.OnGuest(ctx, vmid, rd.cfg.Clock.Now().Add(-fenceDuration))
	if err != nil {
		return time.Time{}, refusal.Unavailable("can't check for lost calls: %v", err)
	}
	fences := []time.Time{{}}
	addFence := func(o *op.Op) {
		if o.Fenced != nil {
			fences = append(fences, o.Fenced.At.Add(fenceDuration))
		}
	}
	addFence(own) // the list may lag behind
	for _, n := range nonces {
		o, err := rd.loadOp(ctx, n)
		if err != nil && !isCorrupt(err) {
			return time.Time{}, refusal.Unavailable("can't check for lost calls: an op can't be read")
		}
		addFence(&o)
	}
	return slices.MaxFunc(fences, time.Time.Compare), nil
}
