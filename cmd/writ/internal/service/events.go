package service

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/adapters/esdbserver"
	"github.com/writ-pve/writ/cmd/writ/internal/eventserver"
)

// usualEventReads limits the open subscriptions and reads on the port, unless limits.subscribers allows more.
const usualEventReads = 512

// An eventsPart lets EventStoreDB clients read the ledger, if configured.
type eventsPart struct{ service *Service }

func (p eventsPart) start(_ context.Context, w *workers) error {
	s := p.service
	c := s.opts.Config.Serve
	if c.EventsListen == "" || s.opts.SocketOnly {
		return nil
	}

	conf := esdbserver.Config{
		Store: s.subscribed, Log: s.opts.Log, RestoredAt: s.rollbacks.LastAt(),
		MaxReads: max(usualEventReads, s.opts.Config.Limits.Subscribers), MaxReadsSetting: "limits.subscribers",
	}
	var err error
	if conf.TLS, _, err = c.EventsTLS.Load(s.opts.Log); err != nil {
		return fmt.Errorf("serve.events_tls: %w", err)
	}

	server, err := eventserver.Start(c.EventsListen, conf, c.EventsAccess())
	if err != nil {
		return fmt.Errorf("serve.events_listen: %w", err)
	}
	s.opts.Log.Info("EventStoreDB clients can read the ledger", "url", server.URL)

	w.run(func(ctx context.Context) {
		select {
		case err := <-server.Failed:
			s.reportFailure(err)
		case <-ctx.Done():
		}
		<-ctx.Done()
		// It is read-only, so there is nothing to wait for.
		if err := server.Stop(ctx); err != nil {
			s.opts.Log.Warn("can't stop the events server cleanly", "err", err)
		}
	})
	return nil
}
