package service

import (
	"cmp"
	"context"
	"path/filepath"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/views/deskviews"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/projections/guests"
	"github.com/writ-pve/writ/projections/requests"
)

// A requestsPart accepts requests and maintains the open ones.
type requestsPart struct{ service *Service }

func (p requestsPart) start(_ context.Context, w *workers) error {
	s := p.service
	limits := s.opts.Config.Limits
	alive := &heartbeatFile{path: filepath.Join(s.opts.Config.Store.Views, "last-worked")}

	s.clients = client.NewBook(s.identity(), s.metrics.Store(s.Store), clock.System{}, func() uint64 { return s.Engine.Leadership().Epoch })
	s.clients.Patience = s.opts.Patience

	s.Desk = request.NewDesk(s.identity(), s.metrics.Store(s.Store), clock.System{}, sharedPolicy{s}, s.promptEngine(), s.Host,
		s.deskViews(), s.standingOrders, deskService{s, alive}, request.Options{
			Bin: s.hasBin(), Go: w.running.Go, MaxPause: maxPause,
			PerCaller: limits.OpenRequestsPerCaller, InAll: limits.OpenRequests, WaitingPerCaller: limits.WaitingRequestsPerCaller,
		})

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

// hasBin reports whether the service has a recycle bin. Without a service user, a lost destroy can't be held back.
func (s *Service) hasBin() bool { return s.opts.Config.Host.Proxmox.User != "" }

func (s *Service) deskViews() *deskviews.Views {
	return deskviews.New(s.views.of, s.Store, s.clients, s.views.bin.Current, clock.System{}.Now)
}

// A deskService implements request.Service and standing.Service.
type deskService struct {
	service *Service
	alive   *heartbeatFile
}

func (deskService) Random() op.Claim               { return newClaim() }
func (d deskService) CheckSpace() error            { return d.service.checkDiskSpace() }
func (d deskService) CheckViews() error            { return d.service.views.whyStopped() }
func (d deskService) AliveAt() time.Time           { return d.alive.last() }
func (d deskService) SaveAliveAt(now time.Time)    { d.alive.touch(now) }
func (d deskService) Rollbacks() request.Rollbacks { return d.service.rollbacks }

func (d deskService) Unreachable(name string) op.Obstacle { return d.service.unreachable(name) }

func (d deskService) Witness(ctx context.Context, stream string, revision uint64) error {
	return d.service.vetoes.witness(ctx, stream, revision)
}

// A keepingEngine voids through the request desk, so that voiding a request also keeps its guest.
type keepingEngine struct {
	promptEngine

	desk *request.Desk
}

func (e keepingEngine) Void(ctx context.Context, n op.Nonce, no op.No) job.Answer {
	return e.desk.Void(ctx, n, no)
}

// openCalls lists the gateway's calls that are being prepared.
func (s *Service) openCalls(ctx context.Context, now time.Time) ([]*client.Order, error) {
	return requests.New(s.views.of(requests.View{}), s.Store).OpenCallsOn(ctx, now, func(op.Target) bool { return true })
}

// wrongGuests lists the gateway's calls that were refused because they meant another guest.
func (s *Service) wrongGuests(ctx context.Context) ([]client.Refused, error) {
	return requests.New(s.views.of(requests.View{}), s.Store).WrongGuests(ctx)
}

// droppedCalls lists the gateway's calls that were given up after a restart.
func (s *Service) droppedCalls(ctx context.Context) (map[string][]time.Time, error) {
	return requests.New(s.views.of(requests.View{}), s.Store).DroppedCalls(ctx)
}
