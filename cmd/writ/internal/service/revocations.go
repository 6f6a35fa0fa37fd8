package service

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/instances"
)

// A revocationsWatch lets the instance refuse the tokens and clients that were revoked elsewhere, or before a restore, although its own
// files have them.
type revocationsWatch struct {
	service *Service

	changing sync.Mutex // is held while known is replaced
	known    atomic.Pointer[instances.Revocations]

	recording sync.Mutex
	recorded  int // how many of the commands' notes are known to be on record
}

// start fails unless it has read all revocations, so a revoked secret doesn't work even for a moment.
func (r *revocationsWatch) start(ctx context.Context, w *workers) error {
	if err := r.read(ctx); err != nil {
		return err
	}

	r.addTags(instances.LostRevocations(r.service.provenance))
	r.addTags(instances.NotedTags(r.service.opts.Config))

	if r.service.opts.Config.Store.Remote() {
		w.every(instancesEvery, func(ctx context.Context) {
			ctx, cancel := context.WithTimeout(ctx, instancesTimeout)
			defer cancel()
			_ = r.read(ctx) // what was read before still counts, and the status reports a ledger that fails
		})
	}
	return nil
}

// addTags adds revocations that the ledger's stream may lack.
func (r *revocationsWatch) addTags(tags []string) {
	if len(tags) == 0 {
		return
	}

	r.changing.Lock()
	defer r.changing.Unlock()
	r.known.Store(new(r.current().WithTags(tags)))
}

// recordNoted records the revocations that commands have left for an embedded ledger, so that they get their traces on the host.
func (r *revocationsWatch) recordNoted(ctx context.Context) error {
	r.recording.Lock()
	defer r.recording.Unlock()

	noted, unread := instances.Noted(r.service.opts.Config)
	if len(noted) == r.recorded {
		return unread
	}

	err := instances.RecordNoted(ctx, r.service.Store, noted)
	if err == nil {
		r.recorded = len(noted)
	}
	return errors.Join(unread, err)
}

func (r *revocationsWatch) read(ctx context.Context) error {
	r.changing.Lock()
	defer r.changing.Unlock()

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
