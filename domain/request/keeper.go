package request

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/bin/keeper"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request/internal/batch"
)

// Refresh looks at a guest that waits, and records what has become of it. It doesn't release the guest's order.
func (d *Desk) Refresh(ctx context.Context, vmid int) error {
	epoch, err := d.leaderEpoch()
	if err != nil {
		return err
	}
	return d.keeper.Refresh(ctx, epoch, bin.GuestStream(vmid))
}

// TakeUpKept starts to remove the marks of the guests that were just kept, and returns at once. Reconcile does that too, but other
// guests can hold it up, and it does nothing while the list of requests is being rebuilt.
func (d *Desk) TakeUpKept(ctx context.Context) {
	if epoch, err := d.leaderEpoch(); err == nil {
		d.keeper.TakeUpKept(ctx, epoch)
	}
}

// TendPins is keeper.Keeper.TendPins. It does nothing while another instance leads, or while launching is stopped.
func (d *Desk) TendPins(ctx context.Context) {
	if epoch, err := d.acceptingEpoch(); err == nil {
		d.keeper.TendPins(ctx, epoch)
	}
}

// PinTroubles is keeper.Keeper.PinTroubles.
func (d *Desk) PinTroubles(ctx context.Context) []bin.PinTrouble { return d.keeper.PinTroubles(ctx) }

// Detach is keeper.Keeper.Detach.
func (d *Desk) Detach(ctx context.Context, call keeper.Detach) (sent bool, _ error) {
	epoch, err := d.leaderEpoch()
	if err != nil {
		return false, err
	}
	return d.keeper.Detach(ctx, epoch, call)
}

// A keepersDesk implements keeper.Desk.
type keepersDesk struct{ desk *Desk }

func (k keepersDesk) Request(ctx context.Context, n op.Nonce) (keeper.Request, error) {
	h, err := k.desk.load(ctx, n)
	return guestOrder{recordedOrder{k.desk.Reader, h}, k.desk}, err
}

func (k keepersDesk) Recheck(n op.Nonce) { k.desk.markDirty(n) }

func (k keepersDesk) Halted() error {
	_, err := k.desk.acceptingEpoch()
	return err
}

func (keepersDesk) Batch(ctx context.Context, since time.Time) context.Context {
	return batch.Since(ctx, since)
}

// A guestOrder implements keeper.Request.
type guestOrder struct {
	recordedOrder

	desk *Desk
}

func (o guestOrder) PredatesRestore() bool { return o.desk.predatesRestore(o.history) }

func (o guestOrder) Survey(ctx context.Context, timeout time.Duration) (op.Observed, op.Obstacles, error) {
	return o.desk.observeFor(host.ShareSurveys(ctx, batchBegan(ctx, o.history)), o.history.Order, o.Plan(), timeout)
}

func (o guestOrder) Submit(ctx context.Context) (job.Answer, error) {
	return o.desk.runOp(ctx, o.history)
}

func (o guestOrder) Void(ctx context.Context, epoch uint64, no op.No) error {
	if err := o.desk.withdrawShutdown(ctx, epoch, o.history, no); err != nil {
		return err
	}
	return o.desk.voidUnlessSpent(ctx, o.history.Made.Nonce, no)
}

// CarryKeep must succeed before a guest's identity changes, so that a keep goes on covering the guest. change returns the
// identity that the guest will have. The record comes first, because the host's answer can get lost. A standby may call it.
func (d *Desk) CarryKeep(ctx context.Context, at op.Target, change func(bin.Identity) bin.Identity) error {
	g, err := d.keeper.Load(ctx, bin.StreamOf(at))
	if err != nil || len(g.Keeps) == 0 {
		return err
	}
	seen, err := d.keeper.ReadGuestBriefly(ctx, at)
	if err != nil {
		return err
	}
	return bin.CarryKeep(ctx, d.cfg.Store, d.cfg.Clock, d.cfg.Identity, bin.StreamOf(at), func(g bin.Guest) *bin.KeepCarried {
		return g.KeepToCarry(seen, change(bin.IdentityOf(seen)))
	})
}
