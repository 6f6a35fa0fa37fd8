package orders

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A client gets its task at once, as it would from the host. Reading the target takes seconds, so the desk prepares the order in
// the background: it submits the op under a standing order, requests approval, or ends the task with a refusal.

// prepareTime limits one try to prepare an order.
const prepareTime = 2 * time.Minute

// recordTime limits the ledger's work before and after a try.
const recordTime = time.Minute

// Stop ends the preparation of orders. The next leader continues them.
func (d *Desk) Stop() {
	d.mu.Lock()
	d.cancel()
	d.mu.Unlock()
	d.active.Wait()
}

// startPreparing marks an order as being prepared. It returns false if it is already, or if the desk stops.
func (d *Desk) startPreparing(n op.Nonce) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.busy[n] != nil || d.serviceCtx.Err() != nil {
		return false
	}
	d.busy[n] = make(chan struct{})
	d.active.Add(1)
	return true
}

func (d *Desk) isPreparing(n op.Nonce) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.busy[n] != nil
}

func (d *Desk) finishPreparing(n op.Nonce) {
	d.mu.Lock()
	defer d.mu.Unlock()
	close(d.busy[n])
	delete(d.busy, n)
	d.active.Done()
}

// awaitPrepared waits until an order isn't being prepared, or ctx ends.
func (d *Desk) awaitPrepared(ctx context.Context, n op.Nonce) error {
	d.mu.Lock()
	busy := d.busy[n]
	d.mu.Unlock()
	if busy == nil {
		return nil
	}
	select {
	case <-busy:
		return nil
	case <-ctx.Done():
		return unavailable("an earlier call is still being prepared")
	}
}

// inBackground works on an order, unless that is already happening. The context only ends when the desk stops.
func (d *Desk) inBackground(o *client.Order, work func(ctx context.Context) error) {
	if !d.startPreparing(o.Nonce) {
		return
	}
	go func() {
		defer d.finishPreparing(o.Nonce)
		if err := work(d.serviceCtx); err != nil && d.serviceCtx.Err() == nil {
			// The task's log and writ status report a ledger that fails.
			d.cfg.Log.Warn("can't record why a call is delayed or refused", "client", o.Client, "task", o.UPID, "err", err)
		}
	}()
}

// prepareCall prepares the order of a call that has just arrived.
func (d *Desk) prepareCall(o *client.Order, call opCall, m client.Meaning) {
	defer d.notePoll(o) // a repeat also counts while an earlier try is running
	d.inBackground(o, func(ctx context.Context) error {
		pending := pendingCall{order: o, by: call.by, since: d.cfg.Clock.Now(), disks: append([]string{}, call.seen.Volumes...)}

		return d.try(ctx, pending, prepareTime, func(ctx context.Context, pending pendingCall) error {
			if pending.waited > soon {
				return d.prepareLater(ctx, pending)
			}
			return d.runOrAsk(ctx, call, o, m)
		})
	})
}

// prepareLater is runOrAsk for a call that has waited.
func (d *Desk) prepareLater(ctx context.Context, pending pendingCall) error {
	call, m, err := d.rereadCall(ctx, pending)
	if err != nil {
		return err
	}
	return d.runOrAsk(ctx, call, pending.order, m)
}

// try makes one try to prepare an order, and records why it has failed. The timeout begins when the order is admitted.
func (d *Desk) try(ctx context.Context, pending pendingCall, timeout time.Duration, prepare func(context.Context, pendingCall) error) error {
	leave, ok := d.admit(ctx, &pending)
	if !ok {
		return nil // the next leader continues it
	}
	defer leave()

	d.schedule(pending)
	defer d.schedule(pending) // the pause counts from the end of the try

	ctx, stop := context.WithTimeout(ctx, timeout+recordTime)
	defer stop()
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	err := prepare(limited, pending)
	if no, final := errors.AsType[*RefusedError](err); final {
		return d.refuse(ctx, pending, no.Why)
	}
	if err == nil || ctx.Err() != nil {
		return nil // the next leader continues a try that a stop has interrupted
	}
	return d.recordDelay(ctx, pending, err.Error())
}

// refuse ends a call whose client may already have its task.
func (d *Desk) refuse(ctx context.Context, pending pendingCall, why string) error {
	if pending.by.OnRefusal != nil {
		pending.by.OnRefusal(why)
	}
	return d.recordRefusal(ctx, pending.order, why)
}

// rereadCall rebuilds the call of a recorded order. Minutes may have passed, so it refuses a call that no longer fits its guest.
// A delayed call must not take a disk that is newer than the call, or a newer snapshot with the same name.
func (d *Desk) rereadCall(ctx context.Context, pending pendingCall) (call opCall, m client.Meaning, err error) {
	o := pending.order
	call = opCall{by: pending.by, in: o.Intent, guest: o.Guest, delayedSince: pending.since}
	if o.Guest != nil {
		if call.seen, err = d.cfg.Host.ReadGuest(ctx, o.Intent.Target); err != nil {
			return call, m, unavailable("the guest can't be read: %v", err)
		}
		if !call.seen.Found || client.GuestOf(call.seen).Compare(*o.Guest) != op.MatchSame {
			return call, m, replacedSince(o)
		}
		call.guest = new(client.GuestOf(call.seen))
		if change := pending.changeIn(call.seen, d.cfg.Clock.Now()); change != "" && o.Intent.About().Takes != class.TakesSnapshot {
			return call, m, refused("guest %d %s since this call: repeat the call if it is still wanted", o.Guest.VMID, change)
		}
	}

	if call.kept, err = d.keepOf(ctx, call); err != nil {
		return call, m, err
	}
	if call.kept != nil && call.kept.At.After(pending.since) {
		return call, m, refused("its guest has been kept since this call")
	}
	if call.held, err = d.holdOn(ctx, call); err != nil {
		return call, m, err
	}

	var created time.Time
	err = d.cfg.Book.Read(ctx, o.Client, func(h *client.History) {
		now := d.cfg.Clock.Now()
		m = call.meaningIn(h, now)
		earlier := d.findPrecedent(ctx, call, h, m, now) // a retry must not bypass people who were asked to approve the same call
		call.refusal, call.askedAt, call.declined = earlier.refusal, earlier.askedAt, earlier.declined
		created, _ = h.Begun(o.Intent.Target.Owner())
	})
	if o.Guest != nil && created.After(o.At) { // the client's next guest can look just like the one that it meant
		return call, m, replacedSince(o)
	}
	return call, m, err
}

// changeIn says why a guest has more to lose than when the call arrived; "" if nothing shows that.
func (pending pendingCall) changeIn(seen op.Observed, now time.Time) string {
	isNew := func(disk string) bool { return !slices.Contains(pending.disks, disk) }
	switch {
	case startedAfter(seen, pending.since, now):
		return "has been started"
	case pending.disks != nil && slices.ContainsFunc(seen.Volumes, isNew):
		return "has got another disk"
	}
	return ""
}

func replacedSince(o *client.Order) error {
	return refused("guest %d has been replaced or removed since this call", o.Guest.VMID)
}

// A preparation is a call on its way to people.
type preparation struct {
	call    opCall
	order   *client.Order
	meaning client.Meaning // whether the client means the guest that has the VMID now
	verdict verdict        // of the client's standing orders
}

// runOrAsk submits the op under a standing order, or requests approval.
//
// Both ways use the order's nonce, so the op runs once even if the last approval races with a standing order. If people have
// declined the request, its nonce is void, and the caller passes a new order.
func (d *Desk) runOrAsk(ctx context.Context, call opCall, o *client.Order, m client.Meaning) error {
	task := d.task(ctx, o) // another call may have prepared it meanwhile
	if !task.untried && task.Phase != Waiting {
		return nil
	}

	call.askedAt = journal.Later(call.askedAt, task.askedAt)
	if o.Intent.Class == op.SnapshotDelete { // for a rotation
		ctx = host.HandOn(ctx, call.look)
	}
	v, err := d.orderStanding(ctx, call, o, m)
	switch {
	case v.submitted, err != nil:
		return err
	case task.Phase == Waiting:
		return nil
	case call.isWrongRollback(m): // people aren't asked about a guest that the client doesn't mean
		return d.rejectUncovered(ctx, call, m)
	case call.refusal.Exists() && v.cover == nil: // a cover comes from a standing order that people have signed since
		return refused("%s", call.refusal)
	}

	v.why = cmp.Or(d.whyStopWaits(ctx, call), v.why)
	ctx = host.HandOn(ctx, call.look)
	p := preparation{call: call, order: o, meaning: m, verdict: v}
	switch {
	case o.Intent.Class == op.GuestDestroy && call.seen.Type == op.LXC:
		return d.removeContainer(ctx, p)
	case o.Intent.Class == op.BackupDelete && call.by.Shared != nil:
		return d.askInPrune(ctx, p)
	}
	return d.askPeople(ctx, p)
}

// recordRefusal ends an order that has reached neither people nor a standing order.
func (d *Desk) recordRefusal(ctx context.Context, o *client.Order, why string) error {
	o, p, err := d.reread(ctx, o)
	if err != nil || !p.task.untried {
		return err
	}
	remember := rememberNo
	if o.Refused != nil {
		if o.Refused.Why == why && d.cfg.Clock.Now().Before(o.Refused.Until) && p.delay == nil {
			return nil
		}
		remember = min(2*o.Refused.Until.Sub(o.Refused.At), maxRememberNo)
	}
	return d.cfg.Book.Record(ctx, o.Client, func(*client.History) (client.Event, error) {
		return &client.Refused{
			Nonce: o.Nonce, Intent: o.Intent, Guest: o.Guest, Why: why, Until: d.cfg.Clock.Now().Add(remember).UTC(),
		}, nil
	})
}

// whyCannotRun returns why an op can't run, in plain words, or no obstacle. Such an op is not put up for
// approval.
func (d *Desk) whyCannotRun(ctx context.Context, call opCall, obstacles op.Obstacles) op.Obstacle {
	for _, why := range obstacles {
		if why.On(op.FieldStatus) && d.hasOrderedStop(ctx, call) {
			continue // it can run once the guest is stopped
		}
		return op.Because(why.Text)
	}
	return op.Obstacle{}
}

// hasOrderedStop reports whether the client has also ordered that the guest be stopped.
func (d *Desk) hasOrderedStop(ctx context.Context, call opCall) (stops bool) {
	var before []*client.Order
	if err := d.cfg.Book.Read(ctx, call.by.Client, func(h *client.History) { before = h.OrdersOn(call.in.Target) }); err != nil {
		return false
	}
	return slices.ContainsFunc(before, func(o *client.Order) bool {
		return (o.Intent.Class == op.GuestStop || o.Intent.Class == op.GuestShutdown) && d.task(ctx, o).Phase != Ended
	})
}

// obstacleInConfig returns what keeps an op from running, as far as a guest's configuration and status show it.
func (d *Desk) obstacleInConfig(ctx context.Context, call opCall) error {
	obstacles := host.QuickObstacles(call.in, call.seen)
	if len(obstacles) > 0 && obstacles[0].On(op.FieldProtection) {
		if err := d.binRefusal(ctx, call); err != nil {
			return err
		}
		if why := op.Because(d.cfg.Engine.Protects(call.in.Target)); why.Exists() {
			return unavailable("%s", why)
		}
	}
	if why := d.whyCannotRun(ctx, call, obstacles); why.Exists() {
		return refused("%s", why)
	}
	return nil
}
