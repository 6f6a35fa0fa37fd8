package service

import (
	"context"
	"errors"
	"fmt"

	"github.com/writ-pve/writ/adapters/pebbleviews"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/appliedkeys"
	"github.com/writ-pve/writ/projections/attempts"
	"github.com/writ-pve/writ/projections/guests"
	"github.com/writ-pve/writ/projections/recoveryqueue"
	"github.com/writ-pve/writ/projections/requests"
	"github.com/writ-pve/writ/projections/seal"
	"github.com/writ-pve/writ/projections/status"
)

func (s *Service) startViews(ctx context.Context) error {
	ctx, s.stopViews = context.WithCancel(context.WithoutCancel(ctx))
	s.running.Go(func() {
		// A ledger that no longer takes writes has to be reopened: stop, so that the
		// service manager restarts the service.
		if s.Store.Embedded == nil {
			return
		}
		select {
		case <-s.Store.Embedded.Halted():
			s.reportFailure(fmt.Errorf("the ledger has stopped, restart the service: %w", s.Store.Embedded.HaltReason()))
		case <-ctx.Done():
		}
	})
	store, err := pebbleviews.Open(s.opts.Config.Store.Views, pebbleviews.Options{Logger: s.opts.Log})
	if err != nil {
		return err
	}
	s.closers = append(s.closers, store.Close)
	return s.startViewsIn(ctx, func(name string) (projections.ViewStore, error) { return openView(ctx, store, name) })
}

// startViewsIn starts each view in the store that open returns for it.
func (s *Service) startViewsIn(ctx context.Context, open func(name string) (projections.ViewStore, error)) error {
	replay := projections.NewReplay(s.Store)
	// Also after an error, because the views that have started wait for it.
	defer s.running.Go(func() { replay.Run(ctx) })
	for _, v := range []struct {
		as **projections.Runner
		of projections.Projection
		to func(projections.ViewReader)
	}{
		{&s.statuses, status.View{}, nil},
		{&s.appliedKeys, appliedkeys.View{}, nil},
		{&s.attemptsView, &attempts.Announced{}, func(v projections.ViewReader) { s.announcedAttempts = attempts.New(v) }},
		{&s.inFlightView, &recoveryqueue.Queue{}, func(v projections.ViewReader) { s.opsInFlight = recoveryqueue.New(v) }},
		{&s.requestsView, requests.View{}, nil},
		{&s.guestsView, guests.View{}, nil},
	} {
		data, err := open(v.of.Name())
		if err != nil {
			return err
		}
		if *v.as, err = s.startView(ctx, replay, data, v.of); err != nil {
			return err
		}
		if v.to != nil {
			v.to(data)
		}
	}
	data, err := open(seal.View{}.Name())
	if err == nil {
		s.startSealView(ctx, replay, data)
	}
	return err
}

// views returns the views by name.
func (s *Service) views() map[string]*projections.Runner {
	return map[string]*projections.Runner{
		"appliedkeys": s.appliedKeys, "attempts": s.attemptsView, "guests": s.guestsView, "recoveryqueue": s.inFlightView,
		"requests": s.requestsView, "seal": s.sealView, "status": s.statuses,
	}
}

// startView keeps a view up to date until ctx ends.
func (s *Service) startView(
	ctx context.Context, replay *projections.Replay, data projections.ViewStore, p projections.Projection,
) (*projections.Runner, error) {
	v := projections.New(s.Store, s.Store.StoreName, data, p, s.opts.Log)
	if err := replay.Add(ctx, v); err != nil {
		return nil, err
	}
	s.running.Go(func() {
		// Run ends early only if retrying is pointless. A view that holds more than this
		// ledger may mean that the ledger is an old copy, which must not act: so the whole
		// service stops, not just the view.
		err := v.Run(ctx)
		if ctx.Err() == nil {
			s.reportFailure(s.viewFailure(p.Name(), err))
		}
	})
	return v, nil
}

// viewFailure adds what to do about a view that has stopped.
func (s *Service) viewFailure(name string, err error) error {
	refused, ok := errors.AsType[*projections.RefusedError](err)
	switch {
	case !ok:
		return fmt.Errorf("view %s: %w", name, err)
	case refused.OldLedger:
		return fmt.Errorf("%w. Put the newest copy of the ledger back; "+
			"or, if there is none, run writ store accept-rollback, which clears the views; "+
			"or, if that was done on another machine, delete them: %s", err, s.opts.Config.Store.Views)
	}
	return fmt.Errorf("%w. While no service uses it, delete the folder of the views: %s", err, s.opts.Config.Store.Views)
}

// viewReady returns why a view can't be relied on, or nil.
func viewReady(v *projections.Runner) error {
	switch lag := v.Lag(); {
	case lag.Err != nil:
		return lag.Err
	case !lag.CaughtUp:
		return errors.New("the view lags behind the ledger")
	}
	return nil
}
