package service

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/notice"
)

// This file records where new recipients and collectors begin. It does so before anything can happen that they should get, so
// they miss nothing, even if the service stops before it has sent the first event.

// enrollInLedger lets new recipients and collectors begin at the ledger's end. A new leader calls it before it accepts orders.
func (c collectors) enrollInLedger(ctx context.Context) error {
	for _, to := range c.service.opts.Config.Notify {
		// Only the head is read, so that a damaged record of progress can't keep an instance from leading.
		_, err := c.service.Store.Head(ctx, eventstore.StreamID(notice.StreamPrefix+to.Name))
		if errors.Is(err, eventstore.ErrStreamNotFound) {
			_, err = c.ledgerFor(to.Name).Enroll(ctx)
		}
		if _, damaged := errors.AsType[*eventstore.CorruptError](err); err != nil && !damaged {
			return fmt.Errorf("record where the notices for %s begin: %w", to.Name, err)
		}
	}
	return nil
}

// endOfLedger returns the position of the newest event.
func (c collectors) endOfLedger(ctx context.Context) (eventstore.Cursor, error) {
	newest, err := c.service.Store.Newest(ctx)
	if err != nil || newest == 0 {
		return eventstore.Cursor{}, err
	}
	return eventstore.After(newest), nil
}

// enrollTimeout limits how long the gateway's start waits for the disk with the record of changes.
const enrollTimeout = 5 * time.Second

// enrollInChanges lets new collectors begin before the gateway's first change. After a failure, the collector's feed reports the
// error and retries with the same position.
func (c collectors) enrollInChanges(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, enrollTimeout)
	defer cancel()
	for _, name := range c.service.opts.Config.CollectorNames() {
		_, _ = c.changesFor(name, time.Time{}).Enroll(ctx)
	}
}
