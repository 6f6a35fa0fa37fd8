// Package inprocess runs writ inside a Go program. [Open] an installation that writ init or writ setup has made, and pass
// [Service.RunJob] an intent, a signed file (a writ) and an executor. Each writ takes effect at most once, across retries and crashes.
// Package [github.com/writ-pve/writ/cmd/writ/inprocess/inprocesstest] gives tests a simulated cluster.
//
// The program runs the same parts as writ serve, including recovery and the recycle bin. Commands such as writ keep reach it
// through the local socket. To call a service that is already running, use [github.com/writ-pve/writ/adapters/httpapi/client].
package inprocess

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/client"
	"github.com/writ-pve/writ/cmd/writ/internal/apiclient"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/localenv"
	"github.com/writ-pve/writ/cmd/writ/internal/service"
)

const (
	closeGrace     = 20 * time.Second // the default of writ serve --grace
	takeoverMargin = 15 * time.Second // on top of the previous leader's lease
	pollInterval   = 250 * time.Millisecond
)

var errClosed = errors.New("the installation is closed")

// Options configure [Open]. The zero value is valid.
type Options struct {
	// Executor sends the calls of [Service.RunSignedJob] to the host. The default is [Send].
	Executor Executor
	// Listen opens the ports that the configuration names: the HTTP API with the web page, the gateway, and the event stream.
	Listen bool
	// Log receives the service's log, in the configured level and format. The default is standard error.
	Log io.Writer
	// Logger replaces Log. Its handler decides the level and the format.
	Logger *slog.Logger
}

// A Service is an open installation. Its methods may be called concurrently.
type Service struct {
	service  *service.Service
	config   *config.Config
	executor Executor

	open    context.Context //nolint:containedctx // it ends when the service begins to close
	end     context.CancelCauseFunc
	calls   sync.RWMutex // each call holds a read lock, so that the ledger isn't closed under it
	stopped chan struct{}
	stopErr error // set before stopped is closed
}

// Open starts the installation that a writ.yaml describes, and begins to recover the ops that an earlier process left in flight.
// As with writ serve, WRIT_ variables override the file. ctx only limits the start. The caller must call [Service.Close].
//
// Open fails if another process is running the installation. On a shared database, it first waits for that process's lease to expire.
func Open(ctx context.Context, configFile string, o Options) (*Service, error) {
	conf, err := config.LoadToServe(configFile)
	if err != nil {
		return nil, err
	}

	// This only improves the message. The ledger's lock, or the lease on a database, keeps two processes apart.
	if conn, err := localenv.DialSocket(ctx, "unix", conf.SocketPath()); err == nil {
		_ = conn.Close()
		return nil, fmt.Errorf("open %s: its service is already running: stop it, or call it with package client", configFile)
	}

	log := service.NewLogger(conf.Log.Level, conf.Log.Format, cmp.Or[io.Writer](o.Log, os.Stderr))
	if o.Logger != nil {
		log = service.AdaptLogger(o.Logger)
	}
	running, err := service.Start(ctx, service.Options{Config: conf, Log: log, Version: "inprocess", SocketOnly: !o.Listen, FlushNotices: true})
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", configFile, err)
	}

	s := &Service{service: running, config: conf, executor: o.Executor, stopped: make(chan struct{})}
	s.open, s.end = context.WithCancelCause(context.Background())
	go func() {
		// A failed part can mean that the ledger is an old copy, which must not act. writ serve exits then.
		select {
		case err := <-running.Failed:
			log.Error("a part of the service has failed, so the service stops", "err", err)
			s.end(err)
		case <-s.open.Done():
		}
		s.stopErr = s.stop()
		close(s.stopped)
	}()

	if err := s.awaitLeadership(ctx, conf.Store.LeaderLease()+takeoverMargin); err != nil {
		return nil, errors.Join(fmt.Errorf("open %s: %w", configFile, err), s.Close())
	}
	return s, nil
}

// awaitLeadership waits until this process may run ops. On a database, another instance's lease may have to end first.
func (s *Service) awaitLeadership(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer context.AfterFunc(s.open, cancel)()
	for {
		err := s.service.Engine.AwaitLeadership(ctx)
		if err == nil || s.service.Engine.Leadership().IsHalted() || (clock.System{}).Wait(ctx, pollInterval) != nil {
			return err
		}
	}
}

// URL returns the address of the HTTP API. It is empty unless [Options.Listen] is set.
func (s *Service) URL() string { return s.service.URL }

// Client returns a client for requests, keeps and events, which acts for a person of the policy. Like a command with --as, it uses the
// local socket, and the service rejects any other name. Its ops never reach the program's executors.
func (s *Service) Client(person string) *client.Client { return apiclient.OverSocket(s.config, person) }

// ReloadPolicy reads the policy file and puts it in force, as SIGHUP does for writ serve. An invalid file changes nothing.
func (s *Service) ReloadPolicy(ctx context.Context) error {
	return s.whileOpen(ctx, func(ctx context.Context) error {
		_, err := s.service.ReloadPolicy(ctx)
		return err
	})
}

// Done is closed once the service has stopped, after [Service.Close] or after a failure. Close then returns the cause.
func (s *Service) Done() <-chan struct{} { return s.stopped }

// Close launches nothing more, and releases the ledger. It first allows 20 seconds for running ops to end and for the last notices.
// The next [Open] or writ serve recovers the ops that are still in flight.
//
// If the service had stopped because of a failure, Close returns that failure. It may be called again.
func (s *Service) Close() error {
	s.end(errClosed)
	<-s.stopped
	return s.stopErr
}

func (s *Service) stop() error {
	s.calls.Lock()
	s.calls.Unlock() //nolint:staticcheck // it only waits for running calls; later ones see that open has ended
	ctx, cancel := context.WithTimeout(context.Background(), closeGrace)
	defer cancel()
	err := s.service.Stop(ctx)
	if cause := context.Cause(s.open); !errors.Is(cause, errClosed) {
		return errors.Join(cause, err)
	}
	return err
}

// whileOpen calls f unless the service is closed. Close cancels the context of f, and waits for f to return.
func (s *Service) whileOpen(ctx context.Context, f func(context.Context) error) error {
	s.calls.RLock()
	defer s.calls.RUnlock()
	if err := context.Cause(s.open); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(s.open, cancel)()
	return f(ctx)
}
