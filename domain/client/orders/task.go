package orders

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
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
	// Waits says what the task waits for, with a link if people are asked; empty if it needs no help.
	Waits string
	// Until is when people can be asked again, after they have refused the call.
	Until time.Time

	// untouched means that the order has ended without an effect. An approved op may then run again while its approval is valid.
	untouched bool
	approved  time.Time
	attempts  int
	// expected is the target that people have approved. mismatched means that the last attempt found a different target.
	expected   *signedop.Expect
	mismatched bool
	// outdated means that writ has ended the request, because its target or the policy changed while people were deciding.
	outdated bool
	// awaitsCall means that people have approved a host-call, which its client must repeat.
	awaitsCall bool
	// recycled means that the task has ended with its guest in the recycle bin.
	recycled bool
	// recycledAt is when the order put its guest there; zero if it hasn't.
	recycledAt time.Time
	// askedAt is when people were asked, or declined it without being asked; zero otherwise.
	askedAt time.Time
	// declined means that a caller other than the order's client has declined the order.
	declined bool
	// undoneBy is the caller who said no, if that was the requester.
	undoneBy string
	// untried is true until approvers are asked, or a standing order runs the op.
	untried bool
	// asked means that the order has a request.
	asked bool
	// delayed means that the order is still untried, and the reason is on record.
	delayed bool
	// delay is the text of Waits while it is delayed, and of Exit after writ has given up on it.
	delay delayError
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
	return d.clientTask(ctx, o), nil
}

// TasksMatching returns the newest orders of a client that match, the newest first, except those that came to nothing.
func (d *Desk) TasksMatching(ctx context.Context, clientName string, most int, match func(*client.Order) bool) ([]Task, error) {
	var all []*client.Order
	if err := d.cfg.Book.Read(ctx, clientName, func(h *client.History) { all = h.Newest(math.MaxInt) }); err != nil {
		return nil, unavailable("%v", err)
	}

	var tasks []Task
	for _, o := range all {
		if most <= 0 {
			break
		}
		if !match(o) {
			continue
		}

		most--
		if t := d.clientTask(ctx, o); t.Phase != Preparing || t.delayed || d.isPreparing(o.Nonce) {
			tasks = append(tasks, t)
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

func (t *Task) end(exit string, at time.Time) {
	t.Phase = Ended
	t.Exit = exit
	t.EndAt = at
}

// Withdraw is StopTask for the task's own client.
func (d *Desk) Withdraw(ctx context.Context, clientName, upid string) error {
	t, err := d.Task(ctx, clientName, upid)
	if err != nil {
		return err
	}
	return d.StopTask(ctx, clientName, t)
}

// StopTask declines an order for a caller that may stop its task. Once its op is announced, that only bars further attempts.
//
// A Stop can arrive just after the task has failed. Another caller's Stop still counts as a no, because the tool may repeat its call.
func (d *Desk) StopTask(ctx context.Context, name string, t Task) error {
	if t.Phase == Ended && (name == t.Order.Client || host.Succeeded(t.Exit)) {
		return nil
	}

	by := request.Caller{Name: name, Voids: true}
	_, err := d.cfg.Requests.Withdraw(ctx, by, t.Order.Nonce, personOf(name)+" stopped the task in Proxmox VE")
	if no, ok := errors.AsType[*RefusedError](err); ok && no.Reason == refusal.InFlight && name == t.Order.Client {
		return refused("%v. If you repeat the call, that is a new order", no)
	}
	if errors.As(err, new(*UnavailableError)) {
		return unavailable("the task may still run, so stop it again, or use writ decline: %v", err)
	}
	return convertRequestError(err)
}

// BeforeMaking must be called before a client creates a guest. It records that the number is in use from now
// on, and withdraws the client's open orders for an earlier guest: the next one can look exactly like it, and approvals
// must not apply to both. Call [Desk.CheckVMID] first.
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
			return nil // the VMID is taken, so the host won't create another guest with it
		}

		const reason = "its guest is gone, and the next one gets the number"
		_, err = d.cfg.Requests.Withdraw(ctx, request.Caller{Name: clientName, InNameOnly: true}, o.Nonce, reason)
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
