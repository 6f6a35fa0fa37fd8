package service

import (
	"context"
	"strings"
	"time"

	"github.com/writ-pve/writ/adapters/proxmox/api"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/outside"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/status"
)

// watchOutside reports what is destroyed without an operation, while this instance leads.
func (s *Service) watchOutside(ctx context.Context) error {
	ctx = s.untilClosed(ctx)
	s.running.Go(func() {
		select {
		case <-s.Ready(): // an old copy of the ledger never gets there, and would miss its own operations
		case <-ctx.Done():
		}
		s.eachTerm(ctx, func(ctx context.Context, leads bool) {
			if !leads {
				return
			}
			who := s.identity()
			who.Epoch = s.engine.Leadership().Epoch
			outside.New(outside.Config{
				Identity: who, Store: s.metrics.Store(s.Store), Clock: clock.System{}, Host: s.host, Ordered: s.startedByOp,
				Expected: s.opts.Config.Host.Proxmox.NoAlarmFor, Log: s.plainLog, Report: s.reportTo(attention.WatchingHost),
			}).Run(ctx)
		})
	})
	return nil
}

// startedByOp reports whether an operation has started a task of the host, or may have. Without a task, it reports whether one
// may have destroyed the guest.
func (s *Service) startedByOp(ctx context.Context, t outside.Task) (bool, error) {
	// The service user only makes tokens for attempts. If the ledger doesn't know one, another copy of the ledger has
	// acted, which has its own alarm.
	user, token, _ := strings.Cut(t.User, "!")
	if user == s.opts.Config.Host.Proxmox.User && api.AttemptTokenForm.MatchString(token) {
		return true, nil
	}
	// Each request is announced before it is sent, so the views know it once they have caught up with the ledger.
	for _, view := range []*projections.Runner{s.attemptsView, s.statuses} {
		if err := view.ReadCaughtUp(ctx, func(projections.ViewReader, eventstore.Cursor) error { return nil }); err != nil {
			return false, err
		}
	}
	if t.UPID != "" {
		if _, _, known, err := s.announcedAttempts.By(ctx, t.User); err != nil || !known {
			return false, err
		}
	}
	q := status.Query{Limit: status.MaxLimit, From: t.Began.Add(-longestWait)}
	switch {
	case t.Target.Guest != nil:
		q.VMID = t.Target.Guest.VMID
	case t.Target.Volume != "":
		q.Search = t.Target.Storage() + ":"
	default:
		q.Node = t.Target.Node
	}
	for {
		page, err := status.New(s.statuses).List(ctx, q)
		if err != nil {
			return false, err
		}
		for _, o := range page.Ops {
			agreeOnGuest := (o.Target.Guest == nil) == (t.Target.Guest == nil)
			agreeOnVolume := (o.Target.Volume == "") == (t.Target.Volume == "")
			sameKindOfTarget := agreeOnGuest && agreeOnVolume
			if sameKindOfTarget && !o.Class.Benign() {
				if sent, err := s.mayHaveStarted(ctx, o.Nonce, t); err != nil || sent {
					return sent, err
				}
			}
		}
		q.After = page.Next
		if q.After == nil {
			return false, nil
		}
	}
}

// longestWait is how long an operation can wait between its beginning and its task.
const longestWait = 7 * 24 * time.Hour

// mayHaveStarted reports whether an operation has started a task, or may have.
func (s *Service) mayHaveStarted(ctx context.Context, n op.Nonce, t outside.Task) (bool, error) {
	var events []op.Event
	for rec, err := range s.Store.ReadStream(ctx, eventstore.StreamID(n.Stream()), 0) {
		if err != nil {
			return false, err
		}
		event, err := op.Decode(rec.Type, rec.Data)
		if err != nil {
			return true, nil // audits and the recovery queue report it
		}
		events = append(events, event)
	}
	return t.StartedBy(events), nil
}
