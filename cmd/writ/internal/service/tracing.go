package service

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/adapters/tracing"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/eventstore"
)

// startTracing sends traces of operations, if configured.
func (s *Service) startTracing(context.Context) error {
	conf, on, err := s.opts.Config.Collector()
	if err != nil || !on {
		return err
	}
	conf.Version, conf.Log = s.opts.Version, s.opts.Log
	if s.tracer, err = tracing.New(conf); err != nil {
		return fmt.Errorf("tracing: %w", err)
	}
	s.opts.Log.Info("sending traces of ops", "to", conf.Endpoint)
	// Closed last, it receives the end of every operation.
	s.closers = append(s.closers, s.tracer.Close)
	s.metrics.Traces(s.tracer.Dropped)
	return nil
}

// traced adds tracing to the engine's store, if configured.
func (s *Service) traced(store eventstore.Store) (eventstore.Store, engine.Tracer) {
	if s.tracer == nil {
		return store, nil
	}
	return s.tracer.Store(store), s.tracer
}
