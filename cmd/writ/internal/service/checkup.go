package service

import (
	"context"
	"slices"
	"time"

	"github.com/writ-pve/writ/cmd/writ/internal/checkup"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/domain/attention"
	"github.com/writ-pve/writ/domain/request"
)

// checkupTimeout is how long writ status waits for a checkup. It leaves time to list the last one instead.
const checkupTimeout = attentionTimeout - time.Second

// checkups runs doctor's checks of the host now and then, also on a standby.
type checkups struct{ service *Service }

func (p checkups) start(_ context.Context, w *workers) error {
	watch := checkup.NewWatch(p.checkUp, clock.System{})
	p.service.background.checkups.Store(watch)
	w.run(watch.Run)
	return nil
}

func (p checkups) checkUp(ctx context.Context) (r checkup.Result, _ error) {
	s := p.service
	c := checkup.Checkup{Conf: s.opts.Config, Host: s.Host, Trust: s.trust, Now: clock.System{}.Now}
	if policy, err := s.policyInForce(ctx); err == nil { // an unreadable policy has its own entry
		c.Classes = checkup.ReachOf(policy.Document())
	}
	if err := c.Run(ctx); err != nil {
		return r, err
	}

	defer s.sweepLeftovers(ctx) // sweep last, because the leftovers' storages may hang
	r.Entries = slices.Concat(c.Entries, s.checkToolCredentials(ctx))
	if guests, _, _ := s.Desk.ListBin(ctx, request.Caller{Name: "status", ReadsAll: true}); len(guests) == 0 {
		return r, nil
	}

	uses, err := s.Host.StorageUses(ctx)
	if err != nil {
		r.Entries = append(r.Entries, attention.MeasuringStorages.Failed(err))
	}
	for _, u := range uses {
		r.Storages = append(r.Storages, attention.StorageUse{
			Storage: u.Storage, Node: u.Node, Shared: bool(u.Shared), Used: int64(u.Used), Size: int64(u.Size),
		})
	}
	return r, nil
}

func (l look) lastCheckup(ctx context.Context) (checkup.Result, error) {
	watch := l.service.background.checkups.Load()
	if !l.askHost {
		return watch.Last()
	}
	ctx, cancel := context.WithTimeout(ctx, checkupTimeout)
	defer cancel()
	return watch.Fresh(ctx)
}

func (l look) checkup(ctx context.Context) ([]attention.Entry, error) {
	r, err := l.lastCheckup(ctx)
	all := append(l.fallback(), r.Entries...) // a checkup can be minutes old
	if err != nil || !attention.AnyNearlyFull(r.Storages) {
		return all, err
	}
	guests, _, err := l.service.Desk.ListBin(ctx, request.Caller{Name: "status", ReadsAll: true})
	return append(attention.OfStorages(r.Storages, guests), all...), err
}
