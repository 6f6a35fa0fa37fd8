// Package service assembles writ serve. Start with Service.parts, which lists everything that runs.
package service

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/adapters/changefiles"
	"github.com/writ-pve/writ/adapters/httpapi"
	"github.com/writ-pve/writ/adapters/metrics"
	"github.com/writ-pve/writ/adapters/proxmox"
	"github.com/writ-pve/writ/adapters/proxmox/hosttrust"
	"github.com/writ-pve/writ/adapters/tracing"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/standing"
)

// Options configure a service.
type Options struct {
	Config *config.Config
	Log    *slog.Logger
	// Listener replaces Config.Listen unless it is nil.
	Listener net.Listener
	// GatewayListener replaces the address in Config.Serve.ProxmoxListen unless it is nil.
	GatewayListener net.Listener
	// SocketOnly opens no port, whatever Config says. The HTTP interface is then only on the local socket.
	SocketOnly bool
	// FlushNotices makes Stop send the remaining notices. It is for programs that may not start again soon.
	FlushNotices bool
	// Pace replaces the engine's default intervals unless it is zero.
	Pace journal.Intervals
	// SealEvery replaces seal.Every unless it is zero.
	SealEvery time.Duration
	// Patience replaces the gateway's timeouts of a few seconds unless it is zero, so that tests don't depend on the machine's speed.
	Patience time.Duration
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

	// Parts create these for later ones. Tests of other packages use them to act as people do.
	Host         *proxmox.Host
	Engine       *engine.Engine
	Desk         *request.Desk         // for requests
	StandingDesk *standing.Desk        // for standing orders
	Changes      *changefiles.Recorder // nil without the gateway

	opts     Options
	plainLog *slog.Logger // for alarms that have an event of their own
	metrics  *metrics.Metrics
	failed   chan error
	started  sequence

	// What else parts create for later ones.
	tracer         *tracing.Tracer // nil unless ops are traced
	trust          *hosttrust.Trust
	provenance     leader.Provenance
	rollbacks      request.Rollbacks
	forks          []journal.Fork
	subscribed     eventstore.Store // the ledger, for other programs that follow it
	policies       *engine.PolicyBook
	pastPolicies   *engine.PolicyHistory
	clients        *client.Book // the gateway and the desk must share it: see Book.Repeats
	standingOrders *standing.Book
	api            *httpapi.API

	// Parts and state that other parts read.
	views            views
	election         election
	gateway          gatewayServer
	notifier         notifier
	watch            attentionWatch
	hostHealth       hostHealth
	hostToken        hostToken
	nodeCertificates nodeCertificates
	releases         releases
	userConfig       userConfig
	vetoes           vetoes
	revocations      revocationsWatch
	instances        instancesWatch
	background       background
	alarms           *alarms
	engineStopped    chan struct{} // closed once the engine has drained

	reloading sync.Mutex // held from reading the policy file to putting it in force

	tokensDigest        atomic.Pointer[op.Digest] // of the tokens in force
	protectionCheckedAt atomic.Pointer[time.Time] // see look.unprotected
	restoredAfter       sync.Map                  // the nonces of failed ops; see look.isRestored
}

// parts lists the whole running program. The parts start in this order, and stop in reverse: see [sequence.stop].
func (s *Service) parts() []part {
	return []part{
		// What everything builds on.
		tracingPart{s}, // closes last, so it receives the end of every operation
		hostPart{s},    // the client for Proxmox VE
		ledgerPart{s},  // the event store
		&s.views,       // the projections of its events

		// Operations, and the two ways to approve them.
		enginePart{s},   // runs and recovers operations while this instance leads
		&s.vetoes,       // leaves a trace on the host when people take a permission back
		requestsPart{s}, // requests, and the recycle bin
		standingPart{s}, // standing orders

		outsideWatch{s},     // reports what is destroyed without an operation
		eventsPart{s},       // serves the ledger to subscribers
		&s.nodeCertificates, // checks the certificate of every node
		&s.hostHealth,       // checks that the host answers
		checkups{s},         // runs doctor's checks of the host
		policyWatch{s},      // follows the policy that another instance puts in force
		removalsWatch{s},    // follows the people whom another instance removes
		&s.revocations,      // follows the tokens and clients that another instance revokes
		&s.gateway,          // serves the API of Proxmox VE
		&s.hostToken,        // warns before the API token expires
		&s.notifier,         // records alarms, and sends notices and the collectors' events
		sealsPart{s},        // seals the ledger
		&s.releases,         // records the host's release

		// These read the state of all others.
		&httpServer{service: s}, // the HTTP interface and the web page
		&s.instances,            // reports this instance to the others, and follows their reports
		&s.watch,                // turns what needs attention into notices

		&s.election, // tries to lead, once nothing else can fail
	}
}

// newService returns a service whose parts are not started yet.
func newService(o Options) *Service {
	s := &Service{opts: o, plainLog: o.Log, failed: make(chan error, 4), metrics: metrics.New(o.Version, clock.System{}.Now)}
	s.Failed, s.engineStopped = s.failed, make(chan struct{})
	s.views.service, s.gateway.service, s.notifier.service, s.watch.service, s.userConfig.service = s, s, s, s, s
	s.hostHealth.service, s.hostToken.service, s.nodeCertificates.service, s.releases.service, s.vetoes.service = s, s, s, s, s
	s.revocations.service, s.instances.service = s, s
	s.election = election{service: s, begun: make(chan struct{}), tried: make(chan struct{})}
	s.background.began = clock.System{}.Now()
	s.alarms = &alarms{agent: o.Config.Agent, instance: o.Config.Instance, raised: make(chan struct{}, 1)}
	s.opts.Log = slog.New(&alarmHandler{Handler: o.Log.Handler(), alarms: s.alarms})
	return s
}

// failedStartGrace is how long a service whose start has failed may take to stop.
const failedStartGrace = 3 * time.Second

// Start starts a service. After an error nothing keeps running.
func Start(ctx context.Context, o Options) (*Service, error) {
	// Check the policy before anything is opened or recorded.
	policy, err := config.ReadPolicy(o.Config.Policy.Path)
	if err != nil {
		return nil, fmt.Errorf("policy: %w", err)
	}
	if _, err := policy.Compile(1); err != nil {
		return nil, fmt.Errorf("policy can't be put in force:\n%w", err)
	}
	s := newService(o)
	if err := s.started.start(ctx, s.parts()...); err != nil {
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), failedStartGrace)
		defer cancel()
		return nil, errors.Join(err, s.Stop(grace))
	}
	return s, nil
}

// Ready is closed once recovery knows everything that was in flight at the start. Until then
// nothing new is launched.
func (s *Service) Ready() <-chan struct{} { return s.Engine.Ready() }

func (s *Service) reportFailure(err error) {
	select {
	case s.failed <- err:
	default: // the first errors are enough
	}
}

// Stop shuts the service down. It launches nothing more, answers waiting callers, and lets running
// operations finish until ctx ends. The others stay in flight on record, and their tasks continue
// on the host.
func (s *Service) Stop(ctx context.Context) error { return s.started.stop(ctx) }
