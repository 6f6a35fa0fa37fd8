package orders

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// A client gets its task at once, as from the host. Looking at the target takes seconds, so that happens in the
// background: a standing order lets the op run, people are asked, or the task ends with the reason why not.

const (
	// prepareTime limits the preparation of one order.
	prepareTime = 2 * time.Minute
	// prepareAgain is the time between two tries, if the host or the ledger can't be asked.
	prepareAgain = 5 * time.Second
)

// Stop ends the preparation of orders. A client that asks for its task later has it continued.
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

// prepare continues an order in the background, unless that is already happening.
func (d *Desk) prepare(o *client.Order, readCall func(ctx context.Context) (opCall, client.Meaning, error)) {
	if !d.startPreparing(o.Nonce) {
		return
	}
	go func() {
		defer d.finishPreparing(o.Nonce)
		ctx, cancel := context.WithTimeout(d.serviceCtx, prepareTime)
		defer cancel()
		w, m, err := readCall(ctx)
		if err == nil {
			err = d.runOrAsk(ctx, w, o, m)
		}
		var no *RefusedError
		if errors.As(err, &no) {
			if w.by.OnRefusal != nil {
				w.by.OnRefusal(no.Why)
			}
			err = d.recordRefusal(ctx, o, no)
		}
		if err != nil {
			d.cfg.Log.Warn("an order of a client can't be prepared yet", "client", o.Client, "task", o.UPID, "err", err)
			_ = d.cfg.Clock.Wait(ctx, prepareAgain) // the next try begins when the client reads the task's state
		}
	}()
}

// Follow is Task for the client that was given the task. If preparing it was interrupted, that is continued.
func (d *Desk) Follow(ctx context.Context, by Caller, upid string) (Task, error) {
	t, err := d.Task(ctx, by.Client, upid)
	if err == nil && t.Phase == Preparing && d.cfg.Engine.Leadership().Leads {
		//nolint:contextcheck // it outlives this call
		d.prepare(t.Order, func(ctx context.Context) (opCall, client.Meaning, error) { return d.callOf(ctx, by, t.Order) })
	}
	return t, err
}

// callOf rebuilds the call of a recorded order.
func (d *Desk) callOf(ctx context.Context, by Caller, o *client.Order) (w opCall, m client.Meaning, _ error) {
	w = opCall{by: by, in: o.Intent, guest: o.Guest}
	m.Verdict = client.Means
	if o.Guest == nil {
		return w, m, nil
	}
	var err error
	if w.seen, err = d.cfg.Host.ReadGuest(ctx, o.Intent.Target); err != nil {
		return w, m, unavailable("the guest can't be read: %v", err)
	}
	var begun time.Time
	err = d.cfg.Book.Read(ctx, by.Client, func(h *client.History) {
		m = h.Judge(client.GuestOf(w.seen), d.cfg.Clock.Now())
		begun, _ = h.Begun(o.Guest.VMID)
	})
	if err != nil {
		return w, m, err
	}
	sameIdentity := w.seen.Found && client.GuestOf(w.seen).Compare(*o.Guest) == op.MatchSame
	recreated := begun.After(o.At) // the client's next guest can look just like the one that was meant
	if !sameIdentity || recreated {
		return w, m, refused("guest %d is not the one any more that this was ordered for", o.Guest.VMID)
	}
	return w, m, nil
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
func (d *Desk) recordRefusal(ctx context.Context, o *client.Order, no *RefusedError) error {
	remember := rememberNo
	if o.Refused != nil {
		if o.Refused.Why == no.Why && d.cfg.Clock.Now().Before(o.Refused.Until) {
			return nil
		}
		remember = min(2*o.Refused.Until.Sub(o.Refused.At), maxRememberNo)
	}
	return d.cfg.Book.Record(ctx, o.Client, func(*client.History) (client.Event, error) {
		return &client.Refused{
			Nonce: o.Nonce, Intent: o.Intent, Guest: o.Guest, Why: no.Why, Until: d.cfg.Clock.Now().Add(remember).UTC(),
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
