package engine

import (
	"context"
	"errors"
	"slices"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// holdsAgainst returns those waits that stop an order if they are about its guest.
func (e *Engine) holdsAgainst(ctx context.Context, doc signedop.Document, waits []bin.Guest) ([]bin.Guest, error) {
	var holds []bin.Guest
	for _, g := range waits {
		held, err := g.HoldsAgainst(ctx, e.cfg.Store, doc)
		if err != nil {
			return nil, err
		}
		if held {
			holds = append(holds, g)
		}
	}
	return holds, nil
}

// readNewWaits looks for a wait that began after an attempt was claimed.
func (e *Engine) readNewWaits(ctx context.Context, c job.ReadNewWaits) job.NewWaitsRead {
	waits, err := bin.OrderedSince(ctx, e.cfg.Store, c.Nonce.Stream(), c.Claim)
	if err != nil {
		return job.NewWaitsRead{Err: errors.New(journal.Redacted(c.Nonce, err))}
	}

	for _, g := range waits {
		atRisk := c.Streams == nil || slices.Contains(c.Streams, g.Stream)
		if atRisk && g.Request != c.Nonce {
			return job.NewWaitsRead{Name: g.Name()}
		}
	}
	return job.NewWaitsRead{}
}

// withoutLifted returns a guest's keeps without those that an op's standing order lifts. Owner is the guest, unless that is the
// op's target: then the last look proves that it has the identity which the document expects.
func (e *Engine) withoutLifted(ctx context.Context, keeps []bin.Keep, doc signedop.Document, owner op.Observed) ([]bin.Keep, error) {
	if len(keeps) == 0 || doc.StandingOrder == "" {
		return keeps, nil
	}

	guest, unidentified := signedop.IdentityOf(owner)
	if doc.Target.Guest != nil {
		guest, unidentified = doc.IdentityExpected()
	}
	if unidentified != nil {
		return keeps, nil //nolint:nilerr // no standing order can list such a guest
	}

	read := e.readStanding(ctx, job.ReadStanding{Order: doc.StandingOrder})
	if read.Err != nil || read.Record.Order == nil {
		return keeps, read.Err
	}

	// The gate checks the order's signatures after this read.
	return bin.NotLifted(ctx, e.cfg.Store, keeps, read.Record.Order.Unverified(), guest)
}
