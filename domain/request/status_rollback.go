package request

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
)

// This file applies [Rollbacks.MayHaveRun] to the answers about an order.

// MayHaveRunDetail is the whole explanation, for answers that have only one text.
const MayHaveRunDetail = "it " + MayHaveRunText + ". " + HowToCheck

// Timeline returns when the order could run.
func (in *Streams) Timeline() Timeline {
	o := &in.Op
	t := Timeline{
		Nonce: o.Nonce, Announced: o.Launching != nil, HasEffect: o.State == op.StateSucceeded || o.State == op.StateFailed,
	}
	if o.Failed != nil {
		t.FailedAt = o.Failed.At
	}

	doc, _ := in.document()
	t.NotBefore, t.ExpiresAt = doc.NotBefore, doc.ExpiresAt

	switch {
	case o.Started != nil:
		t.OrderedAt = o.Started.At
		if o.Keyless() { // another call is another op
			t.ClosedAt = t.FailedAt
		}
	case in.Request.Made != nil:
		t.OrderedAt = in.Request.Made.At
		if end := in.Request.End; end != nil && o.Voided == nil { // otherwise the end only follows the void
			t.CloseAt(HeaderOf(end).At)
		}
	case in.Call != nil && !in.Call.Needless:
		t.OrderedAt, t.ExpiresAt = in.Call.At, in.Call.At.Add(client.CallTimeout)
		if in.Call.Refused != nil {
			t.CloseAt(in.Call.Refused.At)
		}
	}

	if o.Voided != nil {
		t.VoidAt(o.Voided.At, o.Voided.Epoch != 0)
	}
	return t
}

// addRollbacks corrects the texts of an order that may have run. A person's reason stays.
func (in *Streams) addRollbacks(s *Status) {
	if len(in.Rollbacks) == 0 || !in.Rollbacks.MayHaveRun(in.Timeline()) {
		return
	}

	s.MayHaveRun, s.ToRetry = true, ""
	if s.EndedBy == "" {
		s.Why = "it " + MayHaveRunText
	}

	check := "It may have run after the backup. " + HowToCheck
	if in.Op.State == op.StateVoided && s.Remedy != "" { // its void has left the guest protected
		check += ". " + s.Remedy
	}
	s.Remedy = check
}

// addRollbacks is the same for the texts that are older than the status.
func (r *Request) addRollbacks(s Status) {
	if !s.MayHaveRun {
		return
	}

	guestStays := r.Wait != nil && r.Wait.State != bin.StateGone // then Why is about the guest
	if r.EndedBy == "" && !guestStays {
		r.Why = MayHaveRunDetail
	}
}

// mayChange reports whether the rollbacks may change a stored status. That lacks the times of the document, so this assumes the worst.
func (all Rollbacks) mayChange(e Ended) bool {
	s := e.Status
	t := Timeline{Nonce: s.Nonce, OrderedAt: s.OrderedAt, ExpiresAt: s.EndedAt, HasEffect: s.Outcome == OutcomeSucceeded}
	if s.Outcome == OutcomeFailed {
		t.ExpiresAt = e.RepeatableUntil
	}
	return all.MayHaveRun(t)
}

// RestoredAt returns when people last accepted an older copy of the ledger; zero if they never did.
func (rd *Reader) RestoredAt() time.Time { return rd.cfg.Rollbacks().LastAt() }

// MayHaveRun is [Rollbacks.MayHaveRun] for a nonce, which need not be on record. The audience is that of the caller's file, or empty.
func (rd *Reader) MayHaveRun(ctx context.Context, n op.Nonce, audience string) (bool, error) {
	if len(rd.cfg.Rollbacks()) == 0 {
		return false, nil
	}

	t, err := rd.loadTimeline(ctx, n, audience)
	return err == nil && rd.cfg.Rollbacks().MayHaveRun(t), err
}

func (rd *Reader) loadTimeline(ctx context.Context, n op.Nonce, audience string) (Timeline, error) {
	in, err := Loader{Store: rd.cfg.Store}.Load(ctx, n)
	if err != nil {
		return Timeline{}, err
	}
	if in.Request.State == "" && in.Op.Started == nil {
		in.Call, _ = rd.cfg.Views.Requests().Call(ctx, n) // while the index is being built, a call counts as an unknown id
	}

	t := in.Timeline()
	t.Audience = audience
	return t, nil
}

// CorrectAnswer marks the engine's answer about an order that may have run.
func (rd *Reader) CorrectAnswer(ctx context.Context, a job.Answer, n op.Nonce, audience string) job.Answer {
	denies := a.Outcome == job.RefusedByGate || a.Outcome == job.Voided || a.Outcome == job.Failed
	if !denies || n == "" || len(rd.cfg.Rollbacks()) == 0 {
		return a
	}

	t, err := rd.loadTimeline(ctx, n, audience)
	a.MayHaveRun = rd.cfg.Rollbacks().MayHaveRun(t)
	if err != nil { // then only the present audience rules it out
		a.MayHaveRun = audience != rd.cfg.Identity.Site.Audience()
	}

	switch {
	case a.MayHaveRun && a.Reason == gate.WrongAudience: // a script may still sign for the old audience, and needs the new one
		a.Detail = fmt.Sprintf("audience: the writ is for %q, this is %q. If it was signed before the restore, %s",
			audience, rd.cfg.Identity.Site.Audience(), MayHaveRunDetail)
	case a.MayHaveRun:
		a.Detail = "it can't run any more, but " + MayHaveRunDetail
	case a.Outcome == job.Voided && t.OrderedAt.IsZero() && audience == "":
		a.Detail = "it can't run any more. No attempt is on record, but " + MayHaveRunDetail
	}
	return a
}

// correctRefusal adds that the order may have run, if a no was refused because it came too late.
func (d *Desk) correctRefusal(ctx context.Context, n op.Nonce, err error) error {
	no, isRefused := errors.AsType[*RefusedError](err)
	if !isRefused || !slices.Contains([]string{reasonRunning, reasonNotOpen, refusal.NotFound}, no.Reason) {
		return err
	}
	if mayHaveRun, _ := d.MayHaveRun(ctx, n, ""); !mayHaveRun {
		return err
	}

	why := no.Why
	if no.Reason == refusal.NotFound { // its text blames another operation, or a bypass
		why = "the guest is gone"
	}
	return refused(no.Reason, no.Field, "%s. The order %s. %s", why, MayHaveRunText, HowToCheck)
}

// correctNotOpen replaces the refusal of a yes to an ended request that may have run. That refusal would advise a new request.
func (d *Desk) correctNotOpen(ctx context.Context, n op.Nonce, err error) error {
	if no, isRefused := errors.AsType[*RefusedError](err); !isRefused || no.Reason != reasonNotOpen {
		return err
	}
	if mayHaveRun, _ := d.MayHaveRun(ctx, n, ""); !mayHaveRun {
		return err
	}
	return refused(reasonNotOpen, "", "the request has ended, but %s", MayHaveRunDetail)
}

// whyRestoreVoids returns the reason for the void of a request from before a restore.
func (d *Desk) whyRestoreVoids(ctx context.Context, n op.Nonce) string {
	const why = "writ was restored from a backup, which voids all earlier requests"
	if mayHaveRun, err := d.MayHaveRun(ctx, n, ""); mayHaveRun || err != nil {
		return why
	}
	return why + "; make a new one"
}
