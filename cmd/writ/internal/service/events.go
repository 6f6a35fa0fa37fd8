package service

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/adapters/esdbserver"
	"github.com/writ-pve/writ/cmd/writ/internal/eventserver"
)

// startEvents lets EventStoreDB clients read the ledger.
func (s *Service) startEvents(context.Context) error {
	c := s.opts.Config.Serve
	if c.EventsListen == "" {
		return nil
	}
	conf := esdbserver.Config{Store: s.Store, Log: s.opts.Log}
	var err error
	if conf.TLS, _, err = c.EventsTLS.Load(s.opts.Log); err != nil {
		return fmt.Errorf("serve.events_tls: %w", err)
	}
	server, err := eventserver.Start(c.EventsListen, conf, c.EventsAccess())
	if err != nil {
		return fmt.Errorf("serve.events_listen: %w", err)
	}
	s.opts.Log.Info("EventStoreDB clients can read the ledger", "url", server.URL)
	s.running.Go(func() {
		<-server.Ended
		select {
		case err := <-server.Failed:
			s.reportFailure(err)
		default:
		}
	})
	endViews := s.stopViews
	s.stopViews = func() {
		// It is read-only, so there is nothing to wait for.
		if err := server.Stop(canceledContext()); err != nil {
			s.opts.Log.Warn("can't stop the events server cleanly", "err", err)
		}
		endViews()
	}
	return nil
}
