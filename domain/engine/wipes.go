package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// Storages can be defined so that no list shows a guest's disk on a pool. So every keep bars, and every wait holds, every earlier
// wipe.

// readBeforeWipe looks for any guest or volume that stops a wipe. Wipes are rare, so it reads the streams of all guests.
func (e *Engine) readBeforeWipe(ctx context.Context, doc signedop.Document) (r job.GuestRecordRead, _ error) {
	// The wipe makes itself known before it looks for keeps. WhileKeeping does the reverse, so one of them sees the other.
	e.mu.Lock()
	e.wipes[doc.Nonce] = true
	keeping := len(e.keeping) > 0
	e.mu.Unlock()
	if keeping {
		return r, errors.New("a guest is being kept")
	}

	all, err := bin.WithEvent(ctx, e.cfg.Store, "", eventstore.Cursor{})
	if err != nil {
		return r, err
	}

	for _, g := range all {
		kept, held, err := e.stopsWipe(ctx, g, doc)
		switch {
		case err != nil:
			return r, err
		case kept:
			return job.GuestRecordRead{Kept: g.Name()}, nil
		case held:
			r.Held = &g
		}
	}
	return r, nil
}

// stopsWipe reports whether a guest was kept after a wipe was ordered, even if that isn't on record yet, and whether its wait
// holds the wipe.
func (e *Engine) stopsWipe(ctx context.Context, g bin.Guest, doc signedop.Document) (kept, held bool, err error) {
	counts := func(k bin.Keep) bool { return !k.Gone }
	mayBeLifted := doc.StandingOrder != "" && slices.ContainsFunc(g.Keeps, counts)
	var owner op.Observed
	if g.IsHeld() || mayBeLifted {
		owner, err = host.ReadOwner(ctx, e.guests, g.Order.Target.Owner())
		if err != nil {
			return false, false, err
		}
	}

	keeps, err := e.keepsAgainst(ctx, doc, g, owner)
	kept = slices.ContainsFunc(keeps, counts)
	if kept || err != nil || !g.Holds(owner) {
		return kept, false, err
	}

	wanted, err := e.isWanted(ctx, g, owner)
	if err != nil {
		return false, false, err
	}

	held, err = g.HoldsAgainst(ctx, e.cfg.Store, doc)
	return g.KeepPending(owner, wanted), held, err
}

// checkWipes returns an error if a wipe has read the keeps, and may still be announced. One that is announced comes before the
// keep, and people may take days to settle it.
func (e *Engine) checkWipes(ctx context.Context) error {
	e.mu.Lock()
	wipes := slices.Sorted(maps.Keys(e.wipes))
	e.mu.Unlock()

	for _, n := range wipes {
		o, err := journal.LoadOp(ctx, e.cfg.Store, e.cfg.Store.LedgerID(), n)
		if err != nil {
			return errors.New(journal.Redacted(n, err))
		}
		if o.State == op.StateStarted {
			return fmt.Errorf("operation %s is about to wipe a storage", n.Short())
		}
	}
	return nil
}
