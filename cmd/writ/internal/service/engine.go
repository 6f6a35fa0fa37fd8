package service

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/writ-pve/writ/adapters/httpapi/route"
	"github.com/writ-pve/writ/adapters/proxmox/access"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/removal"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/standing"
	"github.com/writ-pve/writ/projections/recoveryqueue"
	"github.com/writ-pve/writ/projections/status"
)

// newClaim returns 128 random bits. rand.Read never fails.
func newClaim() op.Claim {
	var c op.Claim
	_, _ = rand.Read(c[:])
	return c
}

func (s *Service) identity() journal.Identity {
	c := s.opts.Config
	site := gate.Site{Agent: c.Agent, Ledger: s.provenance.Audience, SelfStorages: c.Self.Storages}
	for _, g := range c.Self.Guests {
		site.Self = append(site.Self, op.Guest(g))
	}
	return journal.Identity{Site: site, Instance: c.Instance}
}

// An enginePart runs and recovers operations while this instance leads.
type enginePart struct{ service *Service }

var (
	_ drainer = enginePart{}
	_ closer  = enginePart{}
	_ holder  = enginePart{}
)

func (p enginePart) start(ctx context.Context, _ *workers) error {
	s := p.service
	who := s.identity()
	s.Audience = who.Site.Audience()
	s.policies = engine.NewPolicyBook(s.Store, who, clock.System{})
	s.pastPolicies = engine.NewPolicyHistory(s.Store)

	// Only the leader may put a policy in force, and only once this copy of the ledger is known to
	// be valid.
	onLead := func(ctx context.Context) error {
		if err := (collectors{s}).enrollInLedger(ctx); err != nil {
			return err
		}
		return policyFile{s}.enforceAtTakeover(ctx)
	}

	pace := s.opts.Pace
	if pace == (journal.Intervals{}) {
		pace = journal.DefaultIntervals()
	}
	pace.LiftFence = time.Duration(s.opts.Config.Host.Proxmox.LiftFenceAfter)

	s.standingOrders = standing.NewBook(s.metrics.Store(s.Store), clock.System{})
	s.Host.FailedRemovals = func(ctx context.Context, vmid int) ([]removal.Failure, error) {
		return status.New(s.views.of(status.View{})).FailedRemovals(ctx, s.Store, vmid)
	}

	store := s.metrics.Store(s.Store)
	var tracer engine.Tracer
	if s.tracer != nil {
		store, tracer = s.tracer.Store(store), s.tracer
	}

	cfg := engine.Config{
		Identity: who, Store: store, Tracer: tracer, Policies: s.policies, Host: s.metrics.Host(s.Host),
		IsNodeRemoved:     s.Host.IsRemoved,
		Executors:         s.metrics.Executors(s.Host.Executors()),
		Clock:             clock.Monotonic{},
		Random:            newClaim,
		Log:               s.opts.Log,
		OpLaunched:        client.NewBook(who, s.Store, clock.System{}, func() uint64 { return s.Engine.Leadership().Epoch }).NoteOp,
		RollbackDetection: rollbackChecks{s}.detection(), Lease: s.opts.Config.Store.LeaderLease(), OnLead: onLead,
		Elect: s.election.begun, RaiseFormat: func(ctx context.Context) error { return s.Store.RaiseFormat(ctx, who) },
		MakesTokens: s.Host.Mode() == access.ModeAttempt,
		GivesWay:    s.instances.givesWay,
		Timing:      pace, Queue: s.opts.Config.Limits.Queue, Parallel: s.opts.Config.Limits.Parallel,
	}
	pending := recoveryqueue.InFlight(s.views.of(&recoveryqueue.Queue{}))

	var err error
	s.Engine, err = engine.New(ctx, cfg, pending, request.Stored{Ledger: store}, s.Host, s.standingOrders)
	return err
}

// holdsBack keeps later parts from working and from answering callers, until the first try to lead has ended.
func (p enginePart) holdsBack() <-chan struct{} { return p.service.election.tried }

// drain launches nothing more, and lets running operations finish.
func (p enginePart) drain() func(context.Context) error {
	return func(ctx context.Context) error {
		defer close(p.service.engineStopped)
		return p.stop(ctx)
	}
}

func (p enginePart) stop(ctx context.Context) error {
	if p.service.Engine == nil {
		return nil
	}
	return p.service.Engine.Stop(ctx)
}

// close stops the engine once more. That saves the high-water mark of what other parts have recorded since it drained.
func (p enginePart) close() error { return p.stop(canceledContext()) }

// A promptEngine refuses new ops while the engine waits for the views that show what is in flight. The engine would claim them, and
// leave their callers without an answer for minutes.
type promptEngine struct {
	*engine.Engine

	views *views
}

func (s *Service) promptEngine() promptEngine { return promptEngine{s.Engine, &s.views} }

func (e promptEngine) checkViews(ctx context.Context) error {
	if route.Ended(e.Ready()) {
		return nil
	}

	for _, name := range ViewsNeededToStart {
		if err := e.views.byName[name].CheckBuilt(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (e promptEngine) RunSignedJob(ctx context.Context, sub job.Submission) job.Answer {
	if err := e.checkViews(ctx); err != nil {
		return job.Answer{Outcome: job.Unavailable, Detail: "no operation can start yet: " + err.Error()}
	}
	return e.Engine.RunSignedJob(ctx, sub)
}

func (e promptEngine) WhileIdle(ctx context.Context, in op.Intent, do func()) error {
	if err := e.checkViews(ctx); err != nil {
		return err
	}
	return e.Engine.WhileIdle(ctx, in, do)
}

func (e promptEngine) WhileKeeping(ctx context.Context, t op.Target, do func()) error {
	if err := e.checkViews(ctx); err != nil {
		return err
	}
	return e.Engine.WhileKeeping(ctx, t, do)
}
