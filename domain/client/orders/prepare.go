package orders

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/class"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// A client gets its task at once, as from the host. Looking at the target takes seconds, so that happens in the
// background: a standing order lets the op run, people are asked, or the task ends with the reason why not.

// prepareTime limits one try to prepare an order.
const prepareTime = 2 * time.Minute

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

// inBackground works on an order, unless that is already happening.
func (d *Desk) inBackground(o *client.Order, work func(ctx context.Context) error) {
	if !d.startPreparing(o.Nonce) {
		return
	}
	go func() {
		defer d.finishPreparing(o.Nonce)
		ctx, cancel := context.WithTimeout(d.serviceCtx, prepareTime+time.Minute) // with time to record a try's timeout
		defer cancel()
		if err := work(ctx); err != nil && d.serviceCtx.Err() == nil {
			// The task's log and writ status report a ledger that fails.
			d.cfg.Log.Warn("can't record why a call is delayed or refused", "client", o.Client, "task", o.UPID, "err", err)
		}
	}()
}

// prepareCall prepares the order of a call that has just arrived.
func (d *Desk) prepareCall(o *client.Order, w opCall, m client.Meaning) {
	d.inBackground(o, func(ctx context.Context) error {
		call := pendingCall{order: o, by: w.by, since: d.cfg.Clock.Now()}
		return d.try(ctx, call, prepareTime, func(ctx context.Context) error { return d.runOrAsk(ctx, w, o, m) })
	})
}

// try makes one try to prepare an order, and records why it has failed.
func (d *Desk) try(ctx context.Context, call pendingCall, timeout time.Duration, prepare func(context.Context) error) error {
	d.schedule(call)
	defer d.schedule(call) // the pause counts from the end of the try
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := prepare(limited)
	if no, final := errors.AsType[*RefusedError](err); final {
		return d.refuse(ctx, call, no.Why)
	}
	if err == nil || ctx.Err() != nil {
		return nil //nolint:nilerr // the service is stopping
	}
	return d.recordDelay(ctx, call, err.Error())
}

// refuse ends a call whose client may already have its task.
func (d *Desk) refuse(ctx context.Context, call pendingCall, why string) error {
	if call.by.OnRefusal != nil {
		call.by.OnRefusal(why)
	}
	return d.recordRefusal(ctx, call.order, why)
}

// rereadCall rebuilds the call of a recorded order. Minutes may have passed, so it refuses a call that no longer fits its guest.
func (d *Desk) rereadCall(ctx context.Context, call pendingCall) (w opCall, m client.Meaning, err error) {
	o := call.order
	w = opCall{by: call.by, in: o.Intent, guest: o.Guest}
	if o.Guest != nil {
		if w.seen, err = d.cfg.Host.ReadGuest(ctx, o.Intent.Target); err != nil {
			return w, m, unavailable("the guest can't be read: %v", err)
		}
		if !w.seen.Found || client.GuestOf(w.seen).Compare(*o.Guest) != op.MatchSame {
			return w, m, replacedSince(o)
		}
		w.guest = new(client.GuestOf(w.seen))
		if startedAfter(w.seen, call.since, d.cfg.Clock.Now()) && o.Intent.About().Takes != class.TakesSnapshot {
			return w, m, refused("guest %d has been started since this call: repeat the call if it is still wanted", o.Guest.VMID)
		}
	}
	if w.kept, err = d.keepOf(ctx, w); err != nil {
		return w, m, err
	}
	if w.kept != nil && w.kept.At.After(call.since) {
		return w, m, refused("its guest has been kept since this call")
	}
	if w.held, err = d.holdOn(ctx, w); err != nil {
		return w, m, err
	}
	var created time.Time
	err = d.cfg.Book.Read(ctx, o.Client, func(h *client.History) {
		now := d.cfg.Clock.Now()
		m = w.meaningIn(h, now)
		earlier := d.findPrecedent(ctx, w, h, m, now) // a retry must not get past people who were asked for the same
		w.refusal, w.askedAt = earlier.refusal, earlier.askedAt
		created, _ = h.Begun(o.Intent.Target.Owner())
	})
	if o.Guest != nil && created.After(o.At) { // the client's next guest can look just like the one that it meant
		return w, m, replacedSince(o)
	}
	return w, m, err
}

func replacedSince(o *client.Order) error {
	return refused("guest %d has been replaced or removed since this call", o.Guest.VMID)
}

// runOrAsk has a standing order let the op run, or asks people.
//
// While people are being asked, the op would run under the nonce of their request. So whichever comes first,
// their last approval or a standing order, the other one finds the nonce spent. If they have refused, the nonce
// is void, and o is a new order.
func (d *Desk) runOrAsk(ctx context.Context, w opCall, o *client.Order, m client.Meaning) error {
	now := d.task(ctx, o) // others may have carried it on meanwhile
	if !now.untried && now.Phase != Waiting {
		return nil
	}
	v, err := d.orderStanding(ctx, w, o, m)
	switch {
	case v.submitted, err != nil:
		return err
	case now.Phase == Waiting:
		return nil
	case w.refusal.Exists() && v.cover == nil: // a cover comes from a standing order that people have signed since
		return refused("%s", w.refusal)
	}
	ctx = host.HandOn(ctx, w.look)
	if o.Intent.Class == op.GuestDestroy && w.seen.Type == op.LXC {
		return d.removeContainer(ctx, w, o, m, v)
	}
	return d.askPeople(ctx, w, o, m, v)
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
func (d *Desk) whyCannotRun(ctx context.Context, w opCall, obstacles op.Obstacles) op.Obstacle {
	for _, why := range obstacles {
		if why.On(op.FieldStatus) && d.hasOrderedStop(ctx, w) {
			continue // it can run once the guest is stopped
		}
		return op.Because(why.Text)
	}
	return op.Obstacle{}
}

// hasOrderedStop reports whether the client has also ordered that the guest be stopped.
func (d *Desk) hasOrderedStop(ctx context.Context, w opCall) (stops bool) {
	var before []*client.Order
	if err := d.cfg.Book.Read(ctx, w.by.Client, func(h *client.History) { before = h.OrdersOn(w.in.Target) }); err != nil {
		return false
	}
	return slices.ContainsFunc(before, func(o *client.Order) bool {
		return (o.Intent.Class == op.GuestStop || o.Intent.Class == op.GuestShutdown) && d.task(ctx, o).Phase != Ended
	})
}

// obstacleInConfig returns what keeps an op from running, as far as a guest's configuration and status show it.
func (d *Desk) obstacleInConfig(ctx context.Context, w opCall) error {
	obstacles := host.QuickObstacles(w.in, w.seen)
	if len(obstacles) > 0 && obstacles[0].On(op.FieldProtection) {
		if err := d.binRefusal(ctx, w); err != nil {
			return err
		}
		if why := op.Because(d.cfg.Engine.Protects(w.in.Target)); why.Exists() {
			return unavailable("%s", why)
		}
	}
	if why := d.whyCannotRun(ctx, w, obstacles); why.Exists() {
		return refused("%s", why)
	}
	return nil
}
