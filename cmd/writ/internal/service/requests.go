package service

import (
	"cmp"
	"context"
	"path/filepath"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/views/orderview"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/guests"
	"github.com/writ-pve/writ/projections/recoveryqueue"
	"github.com/writ-pve/writ/projections/requests"
	"github.com/writ-pve/writ/projections/status"
)

// A requestsPart accepts requests and maintains the open ones.
type requestsPart struct{ service *Service }

func (p requestsPart) start(_ context.Context, w *workers) error {
	s := p.service
	limits := s.opts.Config.Limits
	alive := &heartbeatFile{path: filepath.Join(s.opts.Config.Store.Views, "last-worked")}
	ops := status.New(s.views.of(status.View{}))

	s.clients = client.NewBook(s.identity(), s.metrics.Store(s.Store), clock.System{}, func() uint64 { return s.Engine.Leadership().Epoch })
	s.clients.Patience = s.opts.Patience

	var err error
	s.Desk, err = request.NewDesk(request.Config{
		Witness: s.vetoes.witness, ReadMarks: s.Host.ReadOwnMarks, Rollbacks: s.rollbacks, LateCalls: s.lateCallsByOrder,
		Identity: s.identity(), Store: s.metrics.Store(s.features), Policies: sharedPolicy{s}, Engine: s.promptEngine(), Host: s.Host,
		Requests: requests.New(s.views.of(requests.View{}), s.Store), OnGuest: ops.OnGuest, Detacher: s.Host,
		Pins: s.Host, AllUpgraded: s.instances.checkAllUpgraded,
		AwaitRequests: s.views.of(requests.View{}).WaitCaughtUp,
		Guests: func(ctx context.Context) ([]string, error) {
			return guests.New(s.views.of(guests.View{})).Streams(ctx, clock.System{}.Now())
		},
		Ended:     orderview.Reader(s.views.of(orderview.View{}), s.Store),
		Attempted: ops.Attempted, Unsuccessful: ops.Unsuccessful, Repeats: s.clients.Repeats,
		InBin: s.views.bin.Current, UnfinishedOn: s.unfinishedOn, OpsIn: ops.InState,
		AliveAt: alive.last(), SaveAliveAt: alive.touch, MaxPause: maxPause, UnfrozenAt: s.standingOrders.UnfrozenAt,
		Bin:            s.opts.Config.Host.Proxmox.User != "", // without a service user, a lost destroy can't be held back
		StandingOrders: s.standingOrders, Frozen: s.standingOrders.CheckNotFrozen, FrozenAt: s.standingOrders.FrozenAt,
		Clock: clock.System{}, Random: newClaim, CheckSpace: s.checkDiskSpace, CheckLists: s.views.whyStopped, Go: w.running.Go,
		PerCaller: limits.OpenRequestsPerCaller, InAll: limits.OpenRequests, WaitingPerCaller: limits.WaitingRequestsPerCaller,
	})
	if err != nil {
		return err
	}
	w.every(request.ReconcileEvery, func(ctx context.Context) {
		s.Desk.TakeUpKept(ctx)
		_ = s.Desk.SettleRestore(ctx) // look.restore lists a failure
	})
	w.every(request.ReconcileEvery, s.Desk.TendPins)
	w.every(request.ReconcileEvery, func(ctx context.Context) {
		err := s.Desk.Reconcile(ctx)
		if err != nil && cmp.Or(s.views.of(requests.View{}).Lag().Behind(), s.views.of(guests.View{}).Lag().Behind()) != nil {
			return // views.attention lists the build
		}
		s.reportTo(attention.Reconciling)(err)
		if err != nil && ctx.Err() == nil {
			s.opts.Log.Warn("can't update a request, retrying", "err", err)
		}
	})
	return nil
}

// A keepingEngine voids through the request desk, so that voiding a request also keeps its guest. At a standby, it
// takes the ops with an unknown outcome from the ledger.
type keepingEngine struct {
	promptEngine

	desk     *request.Desk
	inFlight *recoveryqueue.Queue
}

func (e keepingEngine) Void(ctx context.Context, n op.Nonce, no op.No) job.Answer {
	return e.desk.Void(ctx, n, no)
}

// openCalls lists the gateway's calls that are being prepared.
func (s *Service) openCalls(ctx context.Context, now time.Time) ([]*client.Order, error) {
	return requests.New(s.views.of(requests.View{}), s.Store).OpenCallsOn(ctx, now, func(op.Target) bool { return true })
}

// droppedCalls lists the gateway's calls that were given up after a restart.
func (s *Service) droppedCalls(ctx context.Context) (map[string][]time.Time, error) {
	return requests.New(s.views.of(requests.View{}), s.Store).DroppedCalls(ctx)
}

func (s *Service) unfinishedOn(ctx context.Context, wanted func(op.Target) bool) ([]op.Nonce, error) {
	calls := requests.New(s.views.of(requests.View{}), s.Store)
	return orderview.Unfinished(ctx, calls, s.views.of(&recoveryqueue.Queue{}), clock.System{}.Now(), wanted)
}
