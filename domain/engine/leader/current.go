package leader

import (
	"context"
	"errors"
	"fmt"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A database's leader that wakes from a hang answers reads from its old state, until it learns that it was deposed. So a read that
// misses an event proves nothing. That node can't complete an append, which needs the quorum.

// ProveCurrent makes sure that later reads include every event that was on record before the call. Call it, and search again, before
// a missing event has a lasting consequence. An embedded store doesn't need it.
//
// It repeats the newest request for heartbeats, which changes nothing for the leader or its standbys. A heartbeat wouldn't do: a
// standby has none, and a superseded leader's could hide its successor's resignation.
func ProveCurrent(ctx context.Context, store eventstore.Store, who journal.Identity, clock journal.Clock) error {
	stream := journal.NewAppender(store, op.StandbyPrefix+who.Site.Agent)
	_, err := stream.Append(ctx, who.Site.Agent, op.TypeHeartbeatsRequested, func(uint64) ([]byte, error) {
		request, err := newestRequest(ctx, store, who.Site.Agent)
		if err != nil {
			return nil, err
		}

		request.Agent = who.Site.Agent
		request.Instance = who.Instance
		request.At = clock.Now().UTC()
		return op.Marshal(request)
	})
	if err != nil {
		return fmt.Errorf("make sure that the database answers with its newest state: %w", err)
	}
	return nil
}

// proveCurrent is ProveCurrent for this instance. The detector doesn't see the append, because the ledger may be an old copy.
func (d *Detector) proveCurrent(ctx context.Context) error {
	if !d.cfg.InDatabase {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, d.cfg.SaveTimeout)
	defer cancel()
	return ProveCurrent(ctx, d.cfg.Store, d.cfg.Identity, d.cfg.Clock)
}

// confirmLead is like Holds, but its read is current. It ends a term that has a successor.
func (e *Elector) confirmLead(ctx context.Context, t *Term) error {
	if err := e.cfg.Detector.proveCurrent(ctx); err != nil {
		return err
	}

	err := t.Holds(ctx)
	if _, superseded := errors.AsType[*SupersededError](err); superseded {
		t.end() // wakes keepLeading
	}
	return err
}
