package engine

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/signedop"
)

// Storages can be defined so that no list shows a guest's disk on a pool. So every keep bars every earlier wipe.

// keptBeforeWipe returns the name of any guest or volume that was kept after a wipe was ordered, or whose keep isn't on record
// yet; empty if there is none. Wipes are rare, so it reads the streams of all guests.
func (e *Engine) keptBeforeWipe(ctx context.Context, doc signedop.Document) (string, error) {
	e.mu.Lock()
	e.wipes[doc.Nonce] = true
	keeping := len(e.keeping) > 0
	e.mu.Unlock()
	if keeping {
		return "", errors.New("a guest is being kept")
	}
	all, err := bin.WithEvent(ctx, e.cfg.Store, bin.TypeOrdered, eventstore.Cursor{})
	for _, g := range all {
		if kept, err := e.isKeptAfter(ctx, g, doc); kept || err != nil {
			return g.Name(), err
		}
	}
	return "", err
}

func (e *Engine) isKeptAfter(ctx context.Context, g bin.Guest, doc signedop.Document) (bool, error) {
	keeps, err := g.KeepsAfter(ctx, e.cfg.Store, doc)
	kept := slices.ContainsFunc(keeps, func(k bin.Keep) bool { return !k.Gone })
	if kept || err != nil || !g.State.Active() || g.State == bin.StateLeaving {
		return kept, err
	}
	owner, err := e.cfg.ReadOwner(ctx, g.Order.Target.Owner())
	if err != nil {
		return false, err
	}
	wanted, err := e.isWanted(ctx, g, owner)
	return g.KeepPending(owner, wanted), err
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
