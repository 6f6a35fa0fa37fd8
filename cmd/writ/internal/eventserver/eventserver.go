// Package eventserver serves a ledger to EventStoreDB clients, for writ serve and writ eventstore.
package eventserver

import (
	"context"
	"fmt"
	"net"

	"github.com/writ-pve/writ/adapters/esdbserver"
	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
)

// maxConnections leaves file handles for the ledger.
const maxConnections = 1024

// A Server serves the events of a store.
type Server struct {
	URL  string // a connection string for clients, without credentials
	Addr string // where it listens
	// Failed receives the error if the server stops unexpectedly. Stop must still be called.
	Failed <-chan error

	server *esdbserver.Server
	Ended  chan struct{} // closed when nothing listens any more
}

// Start serves until Stop is called. Users and TLS in cfg take precedence over access. The caller
// closes the store.
func Start(listen string, cfg esdbserver.Config, access config.EventAccess) (*Server, error) {
	var err error
	if cfg.Users == nil {
		if cfg.Users, err = access.Users(); err != nil {
			return nil, err
		}
	}
	if cfg.TLS == nil {
		if cfg.TLS, err = access.TLS(); err != nil {
			return nil, err
		}
	}

	server, err := esdbserver.New(cfg)
	if err != nil {
		return nil, err
	}
	l, err := net.Listen("tcp", listen)
	if err != nil {
		return nil, fmt.Errorf("serve events: %w", err)
	}
	l = route.LimitListener(l, maxConnections)

	failed := make(chan error, 1)
	s := &Server{Addr: l.Addr().String(), Failed: failed, server: server, Ended: make(chan struct{})}
	s.URL = fmt.Sprintf("esdb://%s?tls=%t", s.Addr, cfg.TLS != nil)
	go func() {
		defer close(s.Ended)
		if err := server.Serve(l); err != nil {
			failed <- err
		}
	}()
	return s, nil
}

// Stop ends subscriptions, waits for running appends until ctx ends, and returns once the listener
// is closed.
func (s *Server) Stop(ctx context.Context) error {
	err := s.server.Shutdown(ctx)
	<-s.Ended
	return err
}
