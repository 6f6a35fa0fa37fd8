package orders

import (
	"context"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// ownerFor is readOwner for a call. While a prune arrives, its deletions share one read of each guest that waits or was kept. Otherwise
// a hundred reads would delay the last order. Each deletion reads the guest again when it is admitted.
func (d *Desk) ownerFor(ctx context.Context, call opCall, vmid int) (op.Observed, error) {
	read := sync.OnceValues(func() (op.Observed, error) { return d.readOwner(ctx, vmid) })
	if call.owners != nil {
		first, _ := call.owners.LoadOrStore(vmid, read)
		read, _ = first.(func() (op.Observed, error))
	}
	return read()
}

// pruneLookTime is how long further requests of a prune join its look. The desk for requests accepts a look for a minute, which must
// leave time for its queue.
const pruneLookTime = 45 * time.Second

// askInPrune is askPeople for the deletions of one call. Their requests share a look, which the first of them begins. So it is newer
// than the call. The review and the op read everything again.
func (d *Desk) askInPrune(ctx context.Context, p preparation) error {
	shared, now := &p.call.by.Shared.look, d.cfg.Clock.Now()
	if old := shared.Load(); old == nil || journal.Age(now, old.Began).Abs() > pruneLookTime {
		shared.CompareAndSwap(old, &host.Look{Began: now})
	}

	look := shared.Load()
	err := d.askPeople(host.HandOn(ctx, look), p)
	if err != nil {
		shared.CompareAndSwap(look, nil) // one of its answers may be the cause, so the next try asks the host again
	}
	return err
}
