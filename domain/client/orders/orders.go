// Package orders turns programs' calls to Proxmox VE into ops.
//
// A repeated call joins its open order, and gets the same task. The desk first records the order, with the nonce of its future op.
// It then submits the op under a standing order, or requests approval. So a crash in between loses nothing, and runs nothing
// twice. Begin with [Desk.Order].
package orders

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
	"github.com/writ-pve/writ/domain/request"
	"github.com/writ-pve/writ/domain/signedop"
	"github.com/writ-pve/writ/domain/standing"
)

// A Caller is the program or person that asks, as the host has accepted it.
type Caller struct {
	Client string // whose record it is
	AuthID string // as the host knows it: user@realm or user@realm!token
	// Address is where the call came from; empty if unknown.
	Address string
	// Reason is why it wants the call, in its own words and unchecked. It only counts if the call starts a new order.
	Reason string
	// Page means that a person clicked a button on the host's own page.
	Page bool
	// Limited reports whether the caller lacks the right to audit all guests. Answers then name only the guest that the caller
	// asks about. Optional.
	Limited func() bool
	// Shared is the task that the orders of one call share; nil if the order has its own.
	Shared *SharedTask
	// OnRefusal is called if an order is refused while it is being prepared, which can be after the call has its answer. Optional.
	OnRefusal func(why string)
	// PassStop stops a guest as the caller if that needs no approval, waits for the end, and reports whether it did. It returns a
	// *RefusedError if the caller may not stop the guest. Optional.
	PassStop func(stop op.Intent) (bool, error)
}

// A SharedTask is one by which a client follows several orders. Their own tasks get its random ID and time.
type SharedTask struct {
	ID uint32
	At time.Time

	look   atomic.Pointer[host.Look] // see askInPrune
	owners atomic.Pointer[sync.Map]  // see ownerFor
}

// An Engine reports the state of ops.
type Engine interface {
	Wait(ctx context.Context, n op.Nonce) job.Answer
	Leadership() engine.LeadershipStatus
	// Protects returns why writ itself may be protecting a target, and when to try again, or an empty string.
	Protects(t op.Target) string
}

// A Host shows guests as they are now.
type Host interface {
	Calls
	FindGuest(ctx context.Context, vmid int) (op.Target, bool, error)
	ReadGuest(ctx context.Context, target op.Target) (op.Observed, error)
	// MayReuseVMID reports whether the host lets a new guest have a VMID after its present guest is destroyed.
	MayReuseVMID(ctx context.Context, vmid int) (bool, error)
	// TaskLog returns the log of a task of the host, without the line that says how the task ended.
	TaskLog(ctx context.Context, upid string) ([]string, error)
}

// Requests collects approvals. *request.Desk implements it.
type Requests interface {
	Make(ctx context.Context, by request.Caller, a request.Spec) (request.Request, error)
	WouldRecycle(ctx context.Context, by request.Caller, spec request.Spec) (bool, error)
	Get(ctx context.Context, by request.Caller, n op.Nonce) (request.Request, error)
	RunCall(ctx context.Context, n op.Nonce, in op.Intent, as host.Caller) error
	Again(ctx context.Context, by request.Caller, n op.Nonce) error
	Withdraw(ctx context.Context, by request.Caller, n op.Nonce, reason string) (request.Request, error)
	Keep(ctx context.Context, by request.Caller, guest op.Guest, reason string) (request.Request, error)
	Refresh(ctx context.Context, vmid int) error
	EndIfOutdated(ctx context.Context, n op.Nonce) error
	EndIfForOtherRole(ctx context.Context, n op.Nonce) error
	Status(ctx context.Context, by request.Caller, n op.Nonce) (request.Status, error)
	Nonces(ctx context.Context, q request.Query) (page []op.Nonce, next string, err error)
}

// StandingOrders submit the ops that need no further approval. *standing.Desk implements it.
type StandingOrders interface {
	standing.Orderer
	RotationsOf(ctx context.Context, client string) ([]signedop.StandingOrder, error)
	TermsNaming(ctx context.Context, client string, in op.Intent, seen op.Observed) ([]signedop.StandingOrder, error)
	LiftsKeeps(ctx context.Context, client string, keeps []standing.Kept) (bool, error)
	OrdersToRenew(ctx context.Context, client string, vmid int) []op.Nonce
	KeepWarning(ctx context.Context, vmid int) string
}

// A Service is the process in which a desk runs.
type Service interface {
	// Random returns 128 unpredictable bits for a nonce.
	Random() op.Claim
	// Rollbacks correct the end of a task whose order may have run after a backup.
	Rollbacks() request.Rollbacks
	// UPID names a task as the host would, so that nothing else has that name.
	UPID(by Caller, in op.Intent, at time.Time, unique [8]byte) string
	// Page returns the address of a request's page; "" if there is no web page.
	Page(n op.Nonce) string
	// WithoutApproval reports whether the policy lets a call pass the gateway.
	WithoutApproval(ctx context.Context, in op.Intent) (bool, error)
	// PeekGuest reads only the configuration of a guest at the target's node.
	PeekGuest(ctx context.Context, target op.Target) (op.Observed, error)
	// OpenCalls lists the calls that are being prepared.
	OpenCalls(ctx context.Context, now time.Time) ([]*client.Order, error)
	// Recycled returns the guests in the recycle bin by VMID. The map is only nil if they are unknown.
	Recycled(ctx context.Context) (map[int]*bin.Guest, error)
}

// A config holds the arguments of NewDesk.
type config struct {
	Book     *client.Book
	Store    eventstore.Store
	Clock    journal.Clock
	Engine   Engine
	Host     Host
	Requests Requests
	Standing StandingOrders
	Service  Service
	Log      *slog.Logger
	Patience time.Duration
}

// A Desk accepts the destructive calls of the gateway's clients. Its methods may be called concurrently.
type Desk struct {
	cfg        config
	serviceCtx context.Context //nolint:containedctx // that of the service, not of a call
	cancel     context.CancelFunc
	active     sync.WaitGroup

	mu        sync.Mutex
	busy      map[op.Nonce]chan struct{} // orders that are being prepared; closed at the end
	settled   map[op.Nonce]progress      // see progressOf
	origins   map[op.Nonce]origin
	pending   map[op.Nonce]pendingCall
	fitChecks map[op.Nonce]fitCheck
	waitLines map[op.Nonce][]waitLine
	queues    map[queueKey]chan struct{} // one element for each admitted order
	listedAt  time.Time                  // when Reconcile last read OpenCalls
}

// NewDesk returns a desk that prepares orders until Stop is called. Its parts are arguments, so that a missing one doesn't compile.
// Unless patience is zero, it replaces the few seconds that a call waits for the ledger or for its op.
func NewDesk(
	ctx context.Context, book *client.Book, store eventstore.Store, clock journal.Clock, ops Engine, cluster Host,
	requests Requests, orders StandingOrders, service Service, log *slog.Logger, patience time.Duration,
) *Desk {
	d := &Desk{
		cfg:       config{book, store, clock, ops, cluster, requests, orders, service, log, patience},
		busy:      make(map[op.Nonce]chan struct{}),
		settled:   make(map[op.Nonce]progress),
		origins:   make(map[op.Nonce]origin),
		pending:   make(map[op.Nonce]pendingCall),
		fitChecks: make(map[op.Nonce]fitCheck),
		waitLines: make(map[op.Nonce][]waitLine),
		queues:    make(map[queueKey]chan struct{}),
	}
	d.serviceCtx, d.cancel = context.WithCancel(context.WithoutCancel(ctx))
	return d
}

// A RefusedError says why an order is refused. An immediate retry is refused too.
type RefusedError = refusal.RefusedError

// An UnavailableError is temporary. A repeated call continues the same order.
type UnavailableError = refusal.UnavailableError

// ReasonField is the Field of a refusal of Caller.Reason, and the header in which callers send their reason.
const ReasonField = "Writ-Reason"

// ErrNoGuest says that the host has no such guest, as a quorate cluster says.
var ErrNoGuest = errors.New("the host has no such guest")

func refused(format string, args ...any) *RefusedError {
	return &RefusedError{Why: fmt.Sprintf(format, args...)}
}

func unavailable(format string, args ...any) *UnavailableError {
	return refusal.Unavailable(format, args...)
}

// How long answers are remembered. A controller asks again every ten seconds.
const (
	rememberWrong   = time.Hour // that another guest is meant
	rememberRefusal = time.Hour // that people have refused it
	// What the policy or the guest's state forbids is judged again on each call. The same reason is
	// recorded less and less often, so that a controller does not fill the record.
	rememberNo    = 30 * time.Second
	maxRememberNo = 10 * time.Minute
	rememberIdle  = time.Minute // that nothing was to be done
)

// Order accepts an operation from a client program, and returns the task to follow. Repeating the
// call returns the same task. The error is ErrNoGuest, a *RefusedError or an *UnavailableError.
func (d *Desk) Order(ctx context.Context, by Caller, in op.Intent) (Task, error) {
	if err := d.checkLaunching(); err != nil {
		return Task{}, err
	}

	call, err := d.readCall(ctx, by, in)
	if err != nil {
		return Task{}, err
	}

	d.endOutdated(ctx, call)
	t, meaning, err := d.findOrRecordOrder(ctx, &call)
	if err != nil {
		return Task{}, err
	}

	if shown := t.clientView(); t.Phase == Waiting && shown.recycled {
		if by.Page && call.obstacle != nil {
			return Task{}, call.obstacle // the page shows nothing for a task that it already lists
		}
		return shown, nil
	}

	switch {
	case call.refusal.Exists():
		if err := d.runOrRepeatRefusal(ctx, call, t.Order, meaning); err != nil {
			return Task{}, err
		}
		t = d.awaitBriefly(ctx, t.Order)
	case t.Phase == Preparing, t.Phase == Waiting:
		d.prepareCall(t.Order, call, meaning) // it outlives this call
		if by.Page {
			return t, nil // the page shows the task's progress
		}
		if by.Shared != nil && queuesOnStorage(t.Order) {
			return t, nil // a keep only stops the deletions that are on record, so the rest of the prune must not wait for this one
		}
		t = d.awaitBriefly(ctx, t.Order) // programs expect the host's refusals at once
	case t.mayRunAgain(by, d.cfg.Clock.Now()):
		if err := d.cfg.Requests.Again(ctx, request.Caller{Name: by.Client}, t.Order.Nonce); err != nil {
			return Task{}, convertRequestError(err)
		}
		t = d.awaitBriefly(ctx, t.Order)
	}

	return d.taskOrRefusal(t, by)
}

// checkLaunching returns an error unless this instance leads, and launches ops.
func (d *Desk) checkLaunching() error {
	lead := d.cfg.Engine.Leadership()
	anotherLeads := !lead.Leads && lead.Leader != ""

	switch {
	case lead.Suspended != nil && !anotherLeads:
		return unavailable("writ launches nothing at the moment: %v; nothing was done", lead.Suspended)
	case !lead.Leads:
		return unavailable("this instance of writ is not the leader (%s): nothing was done, so try again there", lead.DescribeLeader())
	}
	return nil
}

// runOrRepeatRefusal handles a call that people aren't asked about again yet. The client hears of the refusal at once, unless a
// standing order was added since.
func (d *Desk) runOrRepeatRefusal(ctx context.Context, call opCall, o *client.Order, meaning client.Meaning) error {
	if !d.startPreparing(o.Nonce) {
		return refused("%s", call.refusal)
	}

	err := d.runOrAsk(ctx, call, o, meaning)
	if _, temporary := errors.AsType[*UnavailableError](err); temporary && call.by.isLimited() {
		err = refused("%s", call.refusal) // the error can name other guests
	}
	if err != nil { // the client gets no task, so the order must end here
		_ = d.recordRefusal(ctx, o, err.Error()) // otherwise it times out
	}

	d.finishPreparing(o.Nonce)
	return err
}

// taskOrRefusal returns a task as its caller may see it, or an error if its order is refused.
func (d *Desk) taskOrRefusal(t Task, by Caller) (Task, error) {
	if t.namesOthers && by.isLimited() {
		t = t.WithoutOthers()
	}

	recentlyRefused := t.Phase == Ended && d.cfg.Clock.Now().Before(t.Until)
	if t.refusedByState() || recentlyRefused {
		return Task{}, refused("%s", t.Exit)
	}
	return t, nil
}

// soon is how long a call waits for an op that may run at once. Some tools time out after 5 s.
const soon = 2 * time.Second

// awaitBriefly returns an order's task after a short wait. If the guest's state rules the op out,
// the first response then says so, as the host's would.
func (d *Desk) awaitBriefly(ctx context.Context, o *client.Order) Task {
	brief, cancel := context.WithTimeout(ctx, cmp.Or(d.cfg.Patience, soon))
	defer cancel()
	_ = d.awaitPrepared(brief, o.Nonce)
	t, err := d.Task(ctx, o.Client, o.UPID) // it may have been refused in the meantime
	if err != nil {
		return Task{Order: o, Phase: Running}
	}
	if t.Phase != Running {
		return t
	}
	d.cfg.Engine.Wait(brief, o.Nonce)
	return d.task(ctx, o)
}
