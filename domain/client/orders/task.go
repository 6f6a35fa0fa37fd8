package orders

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/internal/text"
)

// A Phase is the progress of an order.
type Phase uint8

// The phases.
const (
	Preparing Phase = iota + 1 // neither people nor the engine have it yet
	Waiting                    // for people
	Running                    // its op is on record
	Ended
)

// OK is the exit status of a task that did what was ordered. If the host's own task ended with
// warnings, the exit status is the host's: "WARNINGS: n".
const OK = "OK"

// A Task is an order as its client follows it.
type Task struct {
	Order *client.Order
	Phase Phase
	Exit  string // OK, "WARNINGS: n", or why it was not done; empty until it has ended
	EndAt time.Time
	// Waits says what the task waits for, with a link; empty unless people are asked.
	Waits string
	// Until is when people can be asked again, after they have refused the call.
	Until time.Time

	// untouched: it has ended without an effect. What people have approved may then run again,
	// for as long as they have approved it.
	untouched bool
	approved  time.Time
	attempts  int
	// awaitsCall: people have approved a host-call, which its client must repeat.
	awaitsCall bool
	// recycled: it has ended with its guest in the recycle bin.
	recycled bool
	// untried: it has reached neither people nor a standing order.
	untried bool
	// namesOthers: see NamesOthers.
	namesOthers bool
}

// refusedByState reports whether the op ended before it changed anything, because of the guest's
// state or the policy.
func (t Task) refusedByState() bool { return t.Phase == Ended && t.untouched }

// refusal returns the answer to a client that repeats an order which has ended; "" if it hasn't. People also read when to
// try again.
func (t Task) refusal(to Caller) string {
	if !to.Page || t.Until.IsZero() {
		return t.Exit
	}
	return t.Exit + ". It can be requested again after " + text.Minute(t.Until.Add(time.Minute-1))
}

// maxBackoff bounds the time between two attempts.
const maxBackoff = 10 * time.Minute

// mayRunAgain reports whether a retry by the client starts another attempt. Each attempt is
// recorded, so the time between a tool's attempts grows. A person's click doesn't wait.
func (t Task) mayRunAgain(by Caller, now time.Time) bool {
	backoff := min(time.Second<<min(t.attempts, 16), maxBackoff)
	if by.Page {
		backoff = 0
	}
	return t.refusedByState() && now.Before(t.approved) && !now.Before(t.EndAt.Add(backoff))
}

// ErrNoTask says that a client has no such task.
var ErrNoTask = errors.New("there is no such task")

// Task returns the state of a client's task, on every instance and after restarts. The error is ErrNoTask or an
// *UnavailableError, after which the task may still be running.
func (d *Desk) Task(ctx context.Context, clientName, upid string) (Task, error) {
	var o *client.Order
	err := d.cfg.Book.Read(ctx, clientName, func(h *client.History) { o = h.OrderOf(upid) })
	switch {
	case err != nil:
		return Task{}, unavailable("%v", err)
	case o == nil:
		return Task{}, ErrNoTask
	}
	return d.clientView(ctx, d.task(ctx, o)), nil
}

// Tasks returns the orders of a client, the newest first, except those that came to nothing.
func (d *Desk) Tasks(ctx context.Context, clientName string, most int) ([]Task, error) {
	var all []*client.Order
	if err := d.cfg.Book.Read(ctx, clientName, func(h *client.History) { all = h.Newest(most) }); err != nil {
		return nil, unavailable("%v", err)
	}
	var tasks []Task
	for _, o := range all {
		if t := d.task(ctx, o); t.Phase != Preparing || d.isPreparing(o.Nonce) {
			tasks = append(tasks, d.clientView(ctx, t))
		}
	}
	return tasks, nil
}

// TasksWith returns all orders of a client whose tasks have such ids, the oldest first.
func (d *Desk) TasksWith(ctx context.Context, clientName string, is func(upid string) bool) ([]Task, error) {
	var all []*client.Order
	if err := d.cfg.Book.Read(ctx, clientName, func(h *client.History) { all = h.Newest(math.MaxInt) }); err != nil {
		return nil, unavailable("%v", err)
	}
	var tasks []Task
	for _, o := range slices.Backward(all) {
		if is(o.UPID) {
			tasks = append(tasks, d.task(ctx, o))
		}
	}
	return tasks, nil
}

// task returns an order's state from the records of its op and its request. If they can't be read,
// the task counts as running: otherwise the client would order again.
func (d *Desk) task(ctx context.Context, o *client.Order) Task {
	d.mu.Lock()
	t, known := d.done[o.Nonce]
	d.mu.Unlock()
	if known {
		return t
	}
	t = d.readTask(ctx, o)
	if host.Succeeded(t.Exit) {
		d.mu.Lock()
		defer d.mu.Unlock()
		if len(d.done) >= maxDone {
			clear(d.done) // they are read again
		}
		d.done[o.Nonce] = t
	}
	return t
}

// maxDone bounds the tasks that are remembered as done: lists of tasks are asked for every few
// seconds.
const maxDone = 10_000

func (d *Desk) readTask(ctx context.Context, o *client.Order) Task {
	t := Task{Order: o, Phase: Running}
	if o.Needless {
		t.end(OK, o.At)
		return t
	}
	a := d.cfg.Engine.Status(ctx, o.Nonce)
	switch a.Outcome { //nolint:exhaustive // the others are answers to a submission
	case job.Unknown:
		return d.taskWithoutOp(ctx, t)
	case job.Unavailable, job.Corrupt:
	case job.Succeeded, job.AlreadyApplied:
		exit := OK
		if host.Succeeded(a.ExitStatus) {
			exit = a.ExitStatus
		}
		t.end(exit, a.Since)
	case job.Failed:
		if a.Failure.Kind == op.KindInterrupted {
			if r := d.taskWithoutOp(ctx, t); r.Phase == Waiting {
				return r // it is tried again
			}
		}
		t.end(a.Detail, a.Since)
		t.namesOthers = namesOthers(a.Failure.Kind, a.Failure.Evidence)
		t.untouched = a.Failure.Effect == op.EffectNone
		if t.untouched && !o.Intent.About().SubmittedByCaller { // which needs a new approval
			t.attempts = a.Attempt
			r, err := d.cfg.Requests.Get(ctx, request.Caller{Name: o.Client, ReadsAll: true}, o.Nonce)
			if err == nil && r.State == request.StateSubmitted { // or else a standing order had let it run
				t.approved = r.ExpiresAt
			}
		}
	case job.Voided:
		if r := d.taskWithoutOp(ctx, t); r.Phase == Ended {
			return r // which knows who has refused it
		}
		t.end(a.Detail, a.Since)
		t.Until = a.Since.Add(rememberRefusal)
	}
	return t
}

func (t *Task) end(exit string, at time.Time) {
	t.Phase = Ended
	t.Exit = exit
	t.EndAt = at
}

// taskWithoutOp returns the state of an order that has no op yet.
func (d *Desk) taskWithoutOp(ctx context.Context, t Task) Task {
	// While an order is being judged again, its old refusal doesn't count. Ask first, as the judgement may end in a request.
	isRefused := t.Order.Refused != nil && !d.isPreparing(t.Order.Nonce)
	r, err := d.cfg.Requests.Get(ctx, request.Caller{Name: t.Order.Client, ReadsAll: true}, t.Order.Nonce)
	t.untried = errors.Is(err, request.ErrNotFound)
	switch {
	case t.untried && isRefused:
		t.end(t.Order.Refused.Why, t.Order.Refused.At)
		t.Until = t.Order.Refused.Until
	case t.untried:
		t.Phase = Preparing
	case err != nil, r.State == request.StateSubmitted:
	case r.State == request.StateOpen:
		d.waitingText(&t, r)
	case r.State == request.StateExpired:
		t.end("it was not approved in time", r.EndedAt)
	case r.EndedBy == t.Order.Client: // the client may order again
		t.end(personOf(r.EndedBy)+" withdrew the request", r.EndedAt)
	default:
		if r.SetAside != "" && r.State == request.StateWithdrawn {
			r.Why = reasonOfKeep(r.Why)
		}
		t.end(withReason("refused by "+cmp.Or(r.EndedBy, "writ"), r.Why), r.EndedAt)
		t.Until = r.EndedAt.Add(rememberRefusal)
	}
	return t
}

// Withdraw withdraws an order that waits for approval. Ops that have begun can't be stopped.
func (d *Desk) Withdraw(ctx context.Context, clientName, upid string) error {
	t, err := d.Task(ctx, clientName, upid)
	switch {
	case err != nil:
		return err
	case t.Phase == Ended:
		return nil
	case t.Phase != Waiting:
		return refused("it has begun, and can't be stopped any more")
	}
	reason := personOf(clientName) + " stopped the task in Proxmox VE"
	_, err = d.cfg.Requests.Withdraw(ctx, request.Caller{Name: clientName}, t.Order.Nonce, reason)
	return convertRequestError(err)
}

// BeforeMaking must be called before a client creates a guest. It records that the number is in use from now
// on, and withdraws the client's open orders for an earlier guest: the next one can look exactly like it, and approvals
// must not apply to both. Call [Desk.FreeNumber] first.
func (d *Desk) BeforeMaking(ctx context.Context, clientName string, at op.Target) error {
	if err := d.withdrawOrders(ctx, clientName, at); err != nil {
		return err
	}
	if err := d.cfg.Book.Begins(ctx, clientName, *at.Guest); err != nil {
		return unavailable("%v", err)
	}
	return nil
}

func (d *Desk) withdrawOrders(ctx context.Context, clientName string, at op.Target) error {
	var before []*client.Order
	if err := d.cfg.Book.Read(ctx, clientName, func(h *client.History) { before = h.OrdersOn(at) }); err != nil {
		return unavailable("%v", err)
	}
	for _, o := range before {
		if err := d.awaitPrepared(ctx, o.Nonce); err != nil {
			return err
		}
		if phase := d.task(ctx, o).Phase; phase == Ended || phase == Preparing {
			continue
		}
		seen, err := d.cfg.Host.ReadGuest(ctx, o.Intent.Target)
		if err != nil {
			return unavailable("the guest that has the number can't be read: %v", err)
		}
		if seen.Found {
			return nil // so the host makes no other one
		}
		const reason = "its guest is gone, and the next one gets the number"
		_, err = d.cfg.Requests.Withdraw(ctx, request.Caller{Name: clientName}, o.Nonce, reason)
		var begun *request.RefusedError
		if err != nil && !errors.As(err, &begun) && !errors.Is(err, request.ErrNotFound) {
			return convertRequestError(err)
		}
	}
	return nil
}

// convertRequestError converts errors of Requests to those of this package.
func convertRequestError(err error) error {
	var no *request.RefusedError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &no):
		return refused("%v", no)
	}
	return unavailable("%v", err)
}
