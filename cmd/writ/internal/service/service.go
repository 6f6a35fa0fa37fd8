// Package service assembles the parts of writ serve: ledger, policy, host, engine, views and
// interfaces.
package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/writ-pve/writ/adapters/changefiles"
	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/metrics"
	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/tracing"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/hosttrust"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/projections"
	"github.com/writ-pve/writ/projections/attempts"
	"github.com/writ-pve/writ/projections/recoveryqueue"
)

// Options configure a service.
type Options struct {
	Config *config.Config
	Log    *slog.Logger
	// Listener replaces Config.Listen unless it is nil.
	Listener net.Listener
	// Pace replaces the engine's default intervals unless it is zero.
	Pace journal.Intervals
	// SealEvery replaces seal.Every unless it is zero.
	SealEvery time.Duration
	// Version is shown in the OpenAPI document.
	Version string
}

// A Service is a running writ serve. Its exported fields don't change.
type Service struct {
	URL string // of the HTTP interface
	// GatewayURL is the URL of the Proxmox VE gateway, or "".
	GatewayURL string
	Audience   string // that signed files must name
	Store      *ledger.Ledger
	// Failed receives the error of a part that has stopped. Stop must still be called.
	Failed <-chan error

	opts         Options
	host         *proxmox.Host
	trust        *hosttrust.Trust
	features     eventstore.Store // the ledger, for what older versions may not be able to read
	policies     *engine.PolicyBook
	pastPolicies *engine.PolicyHistory
	engine       *engine.Engine
	api          *httpapi.API
	server       *http.Server
	socket       *http.Server   // nil if there is none
	gateway      *gatewayServer // nil if there is none
	changes      *changefiles.Recorder
	appliedKeys  *projections.Runner
	inFlightView *projections.Runner // ops in flight
	attemptsView *projections.Runner // announced requests
	statuses     *projections.Runner
	requestsView *projections.Runner // requests for approval
	guestsView   *projections.Runner // guests that wait
	sealView     *projections.Runner
	desk         *request.Desk
	bin          struct { // the recycle bin, for notifications
		mu     sync.Mutex
		at     time.Time
		guests []request.Recycled
	}

	standingOrders *standing.Book
	standingDesk   *standing.Desk

	tokens            tokensInForce
	userConfig        userConfigState
	hostToken         hostToken
	hostHealth        hostHealth
	background        background
	nodeCertificates  shownCertificates
	releases          releases
	metrics           *metrics.Metrics
	tracer            *tracing.Tracer // nil unless ops are traced
	opsInFlight       *recoveryqueue.Queue
	announcedAttempts *attempts.Announced
	provenance        leader.Provenance
	watch             attentionWatch
	alarms            *alarms
	plainLog          *slog.Logger // for alarms that have an event of their own

	failed    chan error
	running   sync.WaitGroup
	stopViews context.CancelFunc
	closers   []func() error // in the order of starting
}

// newService returns a service whose parts are not started yet.
func newService(o Options) *Service {
	s := &Service{opts: o, plainLog: o.Log, failed: make(chan error, 4), metrics: metrics.New(o.Version, clock.System{}.Now)}
	s.Failed = s.failed
	s.background.began = clock.System{}.Now()
	s.alarms = &alarms{agent: o.Config.Agent, instance: o.Config.Instance, raised: make(chan struct{}, 1)}
	s.opts.Log = slog.New(&alarmHandler{Handler: o.Log.Handler(), alarms: s.alarms})
	return s
}

// Start starts a service. After an error nothing keeps running.
func Start(ctx context.Context, o Options) (_ *Service, err error) {
	s := newService(o)
	defer func() {
		if err != nil {
			err = errors.Join(err, s.close())
		}
	}()
	// Check the policy before anything is opened or recorded.
	policy, err := config.ReadPolicy(o.Config.Policy.Path)
	if err != nil {
		return nil, fmt.Errorf("policy: %w", err)
	}
	if _, err := policy.Compile(1); err != nil {
		return nil, fmt.Errorf("policy can't be put in force:\n%w", err)
	}
	for _, step := range []func(context.Context) error{
		s.startTracing, s.openHost, s.openStore, s.startViews, s.startEngine, s.startDesk, s.startStanding, s.watchOutside, s.startEvents,
		s.watchNodeCertificates, s.watchHostHealth, s.watchCheckups, s.watchPolicy, s.watchRemovals,
		s.startGateway, s.watchHostToken, s.startNotices, s.startSeals, s.watchRelease, s.startHTTP,
		s.watchAttention,
	} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// Ready is closed once recovery knows everything that was in flight at the start. Until then
// nothing new is launched.
func (s *Service) Ready() <-chan struct{} { return s.engine.Ready() }

func (s *Service) openStore(ctx context.Context) error {
	var err error
	s.Store, err = ledger.Await(ctx, s.opts.Config, s.opts.Log)
	if err != nil {
		return err
	}
	s.closers = append(s.closers, s.Store.Close)
	s.host.MovedBetween = s.movedBetween
	s.provenance, err = leader.ReadProvenance(ctx, s.Store)
	return err
}

func (s *Service) reportFailure(err error) {
	select {
	case s.failed <- err:
	default: // the first errors are enough
	}
}

// Stop shuts the service down. It launches nothing more, answers waiting callers, and lets running
// operations finish until ctx ends. The others stay in flight on record, and their tasks continue
// on the host.
func (s *Service) Stop(ctx context.Context) error {
	s.api.Drain()
	// Concurrently: requests wait for operations, which must not be launched meanwhile.
	stopped, gatewayStopped := make(chan error, 1), make(chan error, 1)
	go func() { stopped <- s.engine.Stop(ctx) }()
	go func() { gatewayStopped <- s.gateway.stop(ctx) }()
	return errors.Join(shutDown(ctx, s.server), shutDown(ctx, s.socket), <-stopped, <-gatewayStopped, s.close())
}

// shutDown lets a server's requests finish until ctx ends. The server may be nil.
func shutDown(ctx context.Context, server *http.Server) error {
	if server == nil {
		return nil
	}
	if err := server.Shutdown(ctx); err != nil {
		return errors.Join(fmt.Errorf("end requests: %w", err), server.Close())
	}
	return nil
}

// close releases everything, in reverse order.
func (s *Service) close() error {
	var errs []error
	if s.engine != nil {
		// It is already stopped, or has never run an operation.
		errs = append(errs, s.engine.Stop(canceledContext()))
	}
	errs = append(errs, s.gateway.stop(canceledContext()))
	if s.stopViews != nil {
		s.stopViews()
	}
	s.running.Wait()
	for i := len(s.closers) - 1; i >= 0; i-- {
		errs = append(errs, s.closers[i]())
	}
	s.closers = nil
	return errors.Join(errs...)
}

// untilClosed returns a context for work that reads the views. It ends before they do.
func (s *Service) untilClosed(ctx context.Context) context.Context {
	ctx, end := context.WithCancel(context.WithoutCancel(ctx))
	stopViews := s.stopViews
	s.stopViews = func() { end(); stopViews() }
	return ctx
}

func canceledContext() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}
