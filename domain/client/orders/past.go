package orders

import (
	"cmp"
	"context"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A pastOrder is what became of an earlier order to destroy or replace a guest.
type pastOrder struct {
	appliedAt time.Time // when its op was launched; zero unless that has succeeded
	endedAt   time.Time // when the client's use of the VMID ended, at the latest
}

// pastOf reads what became of an order. It remembers the ops that can't change any more, because each call under a VMID asks about
// all earlier ones.
func (d *Desk) pastOf(ctx context.Context, o *client.Order) (pastOrder, error) {
	d.mu.Lock()
	past, known := d.past[o.Nonce]
	d.mu.Unlock()
	if known {
		return past, nil
	}
	earlier, err := journal.LoadOp(ctx, d.cfg.Store, d.cfg.Store.LedgerID(), o.Nonce)
	if err != nil {
		return past, err
	}
	past.endedAt = o.At
	if earlier.Launching != nil {
		past.endedAt = earlier.Since
	}
	if earlier.Applied() {
		past.appliedAt = earlier.Launching.At
	}
	// The bin empties itself long after the client saw its removal end, and frees the number for the client's next guest.
	if earlier.Started != nil && earlier.Started.Standing != nil {
		removed, err := d.recycledAt(ctx, d.task(ctx, o))
		if err != nil {
			return past, err
		}
		past.endedAt = cmp.Or(removed, past.endedAt)
	}
	if earlier.State == op.StateSucceeded || earlier.State == op.StateVoided {
		d.mu.Lock()
		defer d.mu.Unlock()
		if len(d.past) >= maxDone {
			clear(d.past) // they are read again
		}
		d.past[o.Nonce] = past
	}
	return past, nil
}
