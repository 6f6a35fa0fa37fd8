package httpapi

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/ops"
	"github.com/writ-pve/writ/adapters/httpapi/route"
)

// Server returns a server for the API with limits for each phase of a request. tlsConf is optional.
func (a *API) Server(tlsConf *tls.Config) *http.Server {
	return &http.Server{
		Handler:           a.Handler(),
		TLSConfig:         tlsConf,
		ReadHeaderTimeout: 5 * time.Second,
		// For headers and body. Submissions remove the deadline once they have the body, because they may wait for
		// the op.
		ReadTimeout:    15 * time.Second,
		WriteTimeout:   ops.ClaimTimeout + ops.MaxWait + 30*time.Second,
		IdleTimeout:    2 * time.Minute,
		MaxHeaderBytes: 32 << 10,
		ConnContext:    route.WithConn,
		ErrorLog:       slog.NewLogLogger(a.Log.Handler(), slog.LevelDebug),
	}
}

// Serve serves a listener until the server is shut down, and then returns nil. Without authentication it
// rejects listeners that other machines can reach.
func (a *API) Serve(srv *http.Server, l net.Listener) error {
	if err := route.CheckListen(l.Addr().String(), a.Callers.Identified()); err != nil {
		return fmt.Errorf("serve http: %w", err)
	}
	l = route.LimitListener(l, a.cfg.MaxConnections)
	var err error
	if srv.TLSConfig != nil {
		err = srv.ServeTLS(l, "", "")
	} else {
		err = srv.Serve(l)
	}
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return fmt.Errorf("serve http: %w", err)
}

// SocketServer returns a server for a Unix socket that only administrators can open. Its clients need no token.
func (a *API) SocketServer() *http.Server {
	srv := a.Server(nil)
	srv.ConnContext = func(ctx context.Context, _ net.Conn) context.Context { return route.OnSocket(ctx) }
	return srv
}

// ServeSocket is like Serve, but takes a SocketServer.
func (a *API) ServeSocket(srv *http.Server, l net.Listener) error {
	if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve the socket: %w", err)
	}
	return nil
}
