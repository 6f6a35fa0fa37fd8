package service

import (
	"context"
	"slices"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/projections/status"
)

// This file records and reads the calls that have reached the host after their attempt had ended.

// checkAttempt records a task as contested if its attempt had ended without it.
func (o outsideWatch) checkAttempt(ctx context.Context, t outside.Task) error {
	s := o.service
	n, known, err := o.announcer(ctx, t.User)
	if err != nil || !known { // the attempt of a lost history, or of another copy, which has its own alarm
		return err
	}

	record, events, err := s.readOp(ctx, n)
	if err != nil {
		return journal.Redact(n, err)
	}
	attempt, isLate := t.Contradicts(events)
	if !isLate {
		return nil
	}

	// The engine may have recorded the task, or an earlier leader that hadn't saved its progress yet.
	view := s.views.of(status.View{})
	if err := view.WaitCaughtUp(ctx); err != nil {
		return err
	}
	recorded, err := status.New(view).LateCalls(ctx)
	if err != nil || slices.ContainsFunc(recorded, func(c outside.LateCall) bool { return c.UPID == t.UPID }) {
		return err
	}

	who := s.identity()
	return s.Engine.RecordContested(op.Contested{
		Agent: who.Site.Agent, Instance: who.Instance, At: clock.System{}.Now().UTC(),
		NonceShort: n.Short(), OpID: attempt.OpID, Attempt: attempt.Attempt, UPID: t.UPID, State: record.State.String(),
	})
}

// readOp returns an op with the events of all its attempts. It stops at a damaged event, which the recovery queue and audits report.
func (s *Service) readOp(ctx context.Context, n op.Nonce) (record op.Op, events []op.Event, _ error) {
	record = op.New(string(s.Store.LedgerID()), n)
	for rec, err := range journal.Records(s.Store.ReadStream(ctx, eventstore.StreamID(n.Stream()), 0)) {
		if err != nil {
			return record, nil, err
		}

		event, err := op.Decode(rec.Type, rec.Data)
		if err != nil || record.Apply(rec) != nil {
			break
		}
		events = append(events, event)
	}
	return record, events, nil
}

// endedOps lists the ops that have ended, and left something for people to check.
func (l look) endedOps(ctx context.Context) ([]attention.Entry, error) {
	calls, err := status.New(l.service.views.of(status.View{})).LateCalls(ctx)
	if err != nil {
		return nil, err
	}

	damaged, err := l.damage(ctx)
	return append(attention.OfLateCalls(calls, l.now), damaged...), err
}
