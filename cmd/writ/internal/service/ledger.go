package service

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/config"
	"github.com/writ-pve/writ/cmd/writ/internal/fanout"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/projections/audit"
)

// A ledgerPart opens the ledger.
type ledgerPart struct{ service *Service }

var _ closer = ledgerPart{}

func (p ledgerPart) start(ctx context.Context, w *workers) error {
	s := p.service
	store, err := ledger.Await(ctx, s.opts.Config, s.opts.Log)
	if err != nil {
		return err
	}
	s.Store, s.subscribed = store, &fanout.Store{Store: store}
	s.Host.MovedBetween = func(ctx context.Context, vmid int, node, a, b string) (bool, error) {
		return client.MovedBetween(ctx, store, clock.System{}, vmid, node, a, b)
	}

	if store.Embedded != nil {
		// A ledger that no longer takes writes has to be reopened: stop, so that the service manager restarts the service.
		w.run(func(ctx context.Context) {
			select {
			case <-store.Embedded.Halted():
				s.reportFailure(fmt.Errorf("the ledger has stopped, restart the service: %w", store.Embedded.HaltReason()))
			case <-ctx.Done():
			}
		})
	}

	if s.forks, err = journal.ReadForks(ctx, store); err != nil {
		return err
	}
	if s.provenance, err = leader.ReadProvenance(ctx, store); err != nil {
		return err
	}
	s.rollbacks, err = audit.ReadRollbacks(ctx, store)
	return err
}

func (p ledgerPart) close() error {
	if p.service.Store == nil {
		return nil
	}
	return p.service.Store.Close()
}

// checkDiskSpace fails if the disk only has room for compactions and the last events of operations.
func (s *Service) checkDiskSpace() error {
	if s.Store.Embedded == nil {
		return nil // the database monitors its disks
	}
	reserve := s.opts.Config.Limits.DiskReserve
	// This runs for each operation, so the exact need is only determined when space is short.
	if free, _, err := s.Store.Embedded.DiskSpace(); err == nil && config.ByteSize(free) >= pebblestore.MaxCompactionBytes+reserve {
		return nil
	}
	r, err := ledger.SpaceOf(s.Store.Embedded, reserve)
	if err != nil {
		return fmt.Errorf("can't determine its disk space: %w", err)
	}
	if !r.Enough() {
		return fmt.Errorf("its disk has %s; enlarge it, or free something else on it (the ledger is %s)",
			r, s.opts.Config.Store.Embedded.Path)
	}
	return nil
}
