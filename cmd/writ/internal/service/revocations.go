package service

import (
	"context"
	"sync/atomic"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/instances"
)

// A revocationsWatch lets the instance refuse the tokens and clients that were revoked elsewhere, although its own files have them.
type revocationsWatch struct {
	service *Service

	known atomic.Pointer[instances.Revocations]
}

// start fails unless it has read all revocations, so a revoked secret doesn't work even for a moment. An embedded ledger has
// some if it was moved from a database.
func (r *revocationsWatch) start(ctx context.Context, w *workers) error {
	if err := r.read(ctx); err != nil {
		return err
	}

	if r.service.opts.Config.Store.Remote() {
		w.every(instancesEvery, func(ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, instancesTimeout)
			defer cancel()
			_ = r.read(ctx) // what was read before still counts, and the status reports a ledger that fails
		})
	}
	return nil
}

func (r *revocationsWatch) read(ctx context.Context) error {
	newer, err := r.current().Read(ctx, r.service.Store)
	r.known.Store(&newer)
	return err
}

func (r *revocationsWatch) current() instances.Revocations {
	if known := r.known.Load(); known != nil {
		return *known
	}
	return instances.Revocations{}
}

// readGatewayClients returns the clients in the file that aren't removed.
func (s *Service) readGatewayClients() (*config.GatewayClients, error) {
	file, err := s.opts.Config.ReadGatewayClients()
	return s.revocations.current().ValidClients(file), err
}
