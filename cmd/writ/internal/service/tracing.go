package service

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/adapters/tracing"
)

// A tracingPart sends traces of operations, if configured.
type tracingPart struct{ service *Service }

var _ closer = tracingPart{}

func (p tracingPart) start(context.Context, *workers) error {
	s := p.service
	conf, on, err := s.opts.Config.Collector()
	if err != nil || !on {
		return err
	}
	conf.Version, conf.Log = s.opts.Version, s.opts.Log
	if s.tracer, err = tracing.New(conf); err != nil {
		return fmt.Errorf("tracing: %w", err)
	}
	s.opts.Log.Info("sending traces of ops", "to", conf.Endpoint)
	s.metrics.Traces(s.tracer.Dropped)
	return nil
}

func (p tracingPart) close() error {
	if p.service.tracer == nil {
		return nil
	}
	return p.service.tracer.Close()
}
