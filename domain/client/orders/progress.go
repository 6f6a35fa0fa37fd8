package orders

import (
	"cmp"
	"context"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
)

// A progress is the status of an order (request.Status) in the gateway's terms.
type progress struct {
	task      Task
	delay     *client.Delayed // why its call is delayed; nil if it isn't
	keptNote  string          // see KeptNote
	appliedAt time.Time       // when its op was launched; zero unless that has succeeded
	endedAt   time.Time       // when the client's use of the VMID ended, at the latest
	final     bool            // none of this can change any more
}

// maxCached bounds each cache. Forgotten entries are read again.
const maxCached = 10_000

func (d *Desk) cachedProgress(o *client.Order) progress {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.settled[o.Nonce]
}

// task returns an order's state. If that can't be read, the task counts as running: otherwise the client would order again.
func (d *Desk) task(ctx context.Context, o *client.Order) Task {
	p, err := d.progressOf(ctx, o)
	if err != nil {
		return Task{Order: o, Phase: Running}
	}
	return p.task
}

// progressOf reads what became of an order. It remembers what can't change any more: clients list their tasks every few seconds, and
// each call under a VMID asks about all earlier ones.
func (d *Desk) progressOf(ctx context.Context, o *client.Order) (progress, error) {
	if p := d.cachedProgress(o); p.final {
		return p, nil
	}
	return d.readProgress(ctx, o)
}

// readProgress is progressOf, but always reads the ledger.
func (d *Desk) readProgress(ctx context.Context, o *client.Order) (progress, error) {
	call := *o
	if d.isPreparing(o.Nonce) { // a refused call is being judged again; check before the read, as it may become a request
		call.Refused = nil
	}

	var in request.Streams
	var err error
	if o.Needless { // it has no other stream
		in.Op = op.New("", o.Nonce)
	} else if in, err = (request.Loader{Store: d.cfg.Store}).Load(ctx, o.Nonce); err != nil {
		return progress{}, err
	}

	in.Call = &call
	s := request.StatusOf(in, nil, time.Time{})
	p := progress{task: taskOf(o, &in, s), keptNote: keptNote(s), endedAt: o.At}
	if p.task.Phase == Ended && len(d.cfg.Service.Rollbacks()) > 0 && d.cfg.Service.Rollbacks().MayHaveRun(in.Timeline()) {
		p.task.Exit = request.MayHaveRunDetail
	}
	if p.delay = in.Delays.Current(o); p.delay != nil && p.task.untried {
		p.task.delay = delayError{"delayed", p.delay.Why}
		p.task.delayed, p.task.namesOthers, p.task.Waits = true, true, p.task.delay.Error()
	}
	if p.task.Phase == Waiting && s.StandingOrder == "" {
		if err := d.addWaits(ctx, &p.task); err != nil {
			return p, err
		}
	}

	if in.Op.Launching != nil {
		p.endedAt = in.Op.Since
	}
	if in.Op.Applied() {
		p.appliedAt = in.Op.Launching.At
	}
	// The bin empties itself long after the client saw its removal end, and frees the number for the client's next guest.
	if in.Op.Started != nil && s.StandingOrder != "" {
		p.endedAt = cmp.Or(p.task.recycledAt, p.endedAt)
	}

	// While its request is open, a void order can still enter its guest's stream.
	waitIsOver := in.Request.State != request.StateOpen && (s.Guest == "" || !s.Guest.Active())
	// People can still say no to a spent order, at any instance.
	canBeDeclined := !p.task.declined && s.Guest == "" && in.Op.MayHaveLateNo()
	p.final = s.Outcome == request.OutcomeSucceeded || (in.Op.Spent() && waitIsOver && !canBeDeclined)
	if p.final || !p.task.recycledAt.IsZero() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if len(d.settled) >= maxCached {
			clear(d.settled)
		}
		d.settled[o.Nonce] = p
	}
	return p, nil
}

// addWaits says what people must do for a waiting task.
func (d *Desk) addWaits(ctx context.Context, t *Task) error {
	t.Waits = d.WaitsFor(t.Order.Nonce)
	if !t.Order.Intent.About().SubmittedByCaller {
		return nil
	}
	r, err := d.cfg.Requests.Get(ctx, request.Caller{Name: t.Order.Client, ReadsAll: true}, t.Order.Nonce) // which applies the policy
	if t.awaitsCall = err == nil && !r.OrderStatus().LacksApprovals(); t.awaitsCall {
		t.Waits = "approved: do the same again to carry it out"
	}
	return err
}
