package esdbserver

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"time"

	"github.com/EventStore/EventStore-Client-Go/v4/protos/gossip"
	"github.com/EventStore/EventStore-Client-Go/v4/protos/serverfeatures"
	"github.com/EventStore/EventStore-Client-Go/v4/protos/streams"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"

	"github.com/writ-pve/writ/domain/eventstore"
)

// A Writer appends for a writable server. It should accept streams whose names begin with $:
// otherwise clients can't delete streams or write stream metadata.
//
// Other programs may append to the store while the server runs, but not to streams that clients
// delete: only the server's own appends check for deletion atomically.
type Writer interface {
	eventstore.Appender
}

// A Config configures a server.
type Config struct {
	Store eventstore.Store
	// Writer writes to Store. Nil: the server is read-only.
	Writer Writer
	// Users maps names to passwords. Nil: no authentication, every client has full access.
	Users map[string]Password
	// TLS needs a certificate. Nil: cleartext HTTP/2, over which most clients send no credentials.
	TLS *tls.Config
	// Log may be nil.
	Log *slog.Logger
	// Clock determines the age of events. Nil: time.Now.
	Clock func() time.Time
	// Options override the server's gRPC options. Interceptors run after authentication.
	Options []grpc.ServerOption
	// MaxReads limits the open subscriptions and reads of all clients. Further ones get RESOURCE_EXHAUSTED, except for 64
	// on connections that hold few. 0: no limit.
	MaxReads int
	// MaxReadsSetting is the name under which that error tells operators to raise the limit.
	MaxReadsSetting string
	// RestoredAt is when people last accepted an older copy of the ledger. Unless it is zero, a subscription from beyond the end of $all
	// or of a stream of links gets INVALID_ARGUMENT.
	RestoredAt time.Time
}

const (
	maxMessage = 17 << 20 // bytes, as in EventStoreDB and its clients
	maxHeaders = 32 << 10 // bytes
	maxCalls   = 4096     // concurrent calls on a connection, including subscriptions
)

// A Server serves one store, on one or more listeners.
type Server struct {
	grpc   *grpc.Server
	stop   context.CancelFunc // ends subscriptions
	writes func() int64       // number of running writes
}

// New returns a server that is ready to [Server.Serve].
func New(cfg Config) (*Server, error) {
	if cfg.Store == nil {
		return nil, errors.New("event store server: Store is missing")
	}
	for name, password := range cfg.Users {
		if name == "" || password == "" {
			return nil, fmt.Errorf("event store server: user %q: name or password is empty", name)
		}
	}

	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if cfg.Clock == nil {
		cfg.Clock = time.Now
	}

	stopping, stop := context.WithCancel(context.Background())
	s := &Server{stop: stop, writes: func() int64 { return 0 }}
	auth := newAuthInterceptor(cfg.Users, cfg.Log)
	options := []grpc.ServerOption{
		// The Go client pings every ten seconds, even without a running call. The default policy
		// closes such connections.
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: 2 * time.Second, PermitWithoutStream: true}),
		// Detect subscribers that disappeared without closing their connection.
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: 30 * time.Second, Timeout: 20 * time.Second}),
		grpc.ConnectionTimeout(10 * time.Second),
		grpc.MaxRecvMsgSize(maxMessage),
		grpc.MaxHeaderListSize(maxHeaders),
		grpc.MaxConcurrentStreams(maxCalls),
		grpc.ChainUnaryInterceptor(auth.unary),
		grpc.ChainStreamInterceptor(auth.stream),
		grpc.UnknownServiceHandler(rejectUnknown),
	}
	if cfg.TLS != nil {
		options = append(options, grpc.Creds(credentials.NewTLS(cfg.TLS)))
	}
	s.grpc = grpc.NewServer(append(options, cfg.Options...)...)

	view := newLinkView(cfg.Store)
	service := &streamsService{ledger: &ledger{store: view, now: cfg.Clock, restoredAt: cfg.RestoredAt}, view: view, stopping: stopping}
	service.reads = newReadLimit(cfg)
	if len(cfg.Options) == 0 { // an interceptor couldn't read a shared message
		service.encoded = new(encodedEvents)
	}
	if cfg.Writer != nil {
		service.writer = &writer{ledger: &ledger{store: cfg.Store, now: cfg.Clock}, store: cfg.Writer}
		s.writes = service.writer.underWay.Load
	}

	streams.RegisterStreamsServer(s.grpc, service)
	serverfeatures.RegisterServerFeaturesServer(s.grpc, &features{writable: cfg.Writer != nil})
	gossip.RegisterGossipServer(s.grpc, &member{id: memberID(cfg.Store.LedgerID()), now: cfg.Clock})
	return s, nil
}

// Serve accepts connections until Shutdown, and then returns nil. It closes the listener.
func (s *Server) Serve(l net.Listener) error {
	err := s.grpc.Serve(l)
	if err == nil || errors.Is(err, grpc.ErrServerStopped) {
		return nil
	}
	return fmt.Errorf("serve events on %s: %v", l.Addr(), err)
}

// Shutdown rejects new calls, ends subscriptions with UNAVAILABLE, and waits for the other calls. When
// ctx ends, it aborts those that are still running, and returns an error if there were appends or
// deletes among them, whose outcome is then unknown. It doesn't close the store.
func (s *Server) Shutdown(ctx context.Context) error {
	s.stop()
	done := make(chan struct{})
	go func() {
		s.grpc.GracefulStop()
		close(done)
	}()
	var err error
	select {
	case <-done:
	case <-ctx.Done():
		// Subscribers that don't read may still be connected. Aborting those isn't an error.
		if n := s.writes(); n > 0 {
			err = fmt.Errorf("stop serving events: %d appends or deletes were aborted, and their outcome is unknown: %v", n, ctx.Err())
		}
		s.grpc.Stop() // ends GracefulStop too
		<-done
	}
	return err
}
