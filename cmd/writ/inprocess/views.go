package inprocess

import (
	"context"
	"iter"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/appliedkeys"
	"github.com/writ-pve/writ/projections/recoveryqueue"
)

// AppliedKeys lists the nonces that have run or can't run any more, newest first. It includes every op that had ended before the
// loop began. An error ends the list.
func (s *Service) AppliedKeys(ctx context.Context) iter.Seq2[appliedkeys.Entry, error] {
	return func(yield func(appliedkeys.Entry, error) bool) {
		var page appliedkeys.Page
		for more := true; more; more = page.Next != 0 {
			err := s.readView(ctx, appliedkeys.View{}, func(ctx context.Context, view *projections.Runner) (err error) {
				page, err = appliedkeys.Current(view).List(ctx, "", page.Next, appliedkeys.MaxLimit)
				for i := 0; i < len(page.Entries) && err == nil; i++ {
					err = s.addMayHaveRun(ctx, &page.Entries[i])
				}
				return err
			})
			if err != nil {
				yield(appliedkeys.Entry{}, err)
				return
			}
			for _, entry := range page.Entries {
				if !yield(entry, nil) {
					return
				}
			}
		}
	}
}

func (s *Service) addMayHaveRun(ctx context.Context, e *appliedkeys.Entry) (err error) {
	if e.State == op.StateVoided && e.Corrupt == "" { // the other entries have an effect
		e.MayHaveRun, err = s.service.Desk.MayHaveRun(ctx, e.Nonce, "")
	}
	return err
}

// RecoveryQueue returns the unfinished ops, oldest first: those in flight, those whose guest is still protected against a late call,
// and those with a corrupt stream.
func (s *Service) RecoveryQueue(ctx context.Context) (items []recoveryqueue.Item, err error) {
	err = s.readView(ctx, new(recoveryqueue.Queue), func(ctx context.Context, view *projections.Runner) error {
		return view.ReadCurrent(ctx, func(rows projections.ViewReader, _ eventstore.Cursor) (err error) {
			items, err = recoveryqueue.New(rows).List(ctx)
			return err
		})
	})
	return items, err
}

// readView calls read once a view is built.
func (s *Service) readView(ctx context.Context, p projections.Projection, read func(context.Context, *projections.Runner) error) error {
	return s.whileOpen(ctx, func(ctx context.Context) error {
		view := s.service.View(p.Name())
		if err := view.WaitCaughtUp(ctx); err != nil {
			return err
		}
		return read(ctx, view)
	})
}
