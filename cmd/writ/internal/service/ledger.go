package service

import (
	"context"
	"fmt"

	"github.com/writ-pve/writ/cmd/writ/internal/clock"
	"github.com/writ-pve/writ/cmd/writ/internal/fanout"
	"github.com/writ-pve/writ/cmd/writ/internal/ledger"
	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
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
	pins := journal.New(store, clock.System{}, bin.PinJournal())
	s.Host.HasPinRecord = func(ctx context.Context, backup op.Target) (bool, error) {
		record, err := pins.Read(ctx) // after an error, this is the last state that was read
		return record.Covers(backup), err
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
