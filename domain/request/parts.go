package request

import (
	"context"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/bin/keeper"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/op"
)

// This file lists what a desk needs. No part is optional, because a desk that lacked one could miss an order that people have refused.

// Findings are what recovery has found out about the ops in flight.
type Findings interface {
	keeper.Leader
	job.Adviser
	// Unresolved lists the ops whose outcome recovery has not found yet.
	Unresolved() []job.Answer
	// Waiting says what each op in recovery waits for.
	Waiting() map[op.Nonce]string
}

// An Engine runs and voids ops.
type Engine interface {
	keeper.Engine
	Findings
	Void(ctx context.Context, n op.Nonce, no op.No) job.Answer
	// Blocker returns the op with an unknown outcome that holds a target; empty if there is none.
	Blocker(t op.Target) op.Nonce
}

// A Host shows targets.
type Host interface {
	TargetReader
	keeper.Host
	// ReadOwnMarks is ReadGuest without the marks of other installations.
	ReadOwnMarks(ctx context.Context, target op.Target) (op.Observed, error)
	// ReadAhead begins a request's look with several reads at once.
	ReadAhead(ctx context.Context, in op.Intent, skip host.Skip)
	PlanSkipping(ctx context.Context, in op.Intent, skip host.Skip) (op.Plan, error)
	// SetupObstacles returns the obstacles that come from how the service is set up, such as missing rights.
	SetupObstacles(ctx context.Context, in op.Intent) op.Obstacles
}

// A Lister lists requests and the calls at the gateway. It may lag behind the ledger.
type Lister interface {
	// List returns a page of the requests of a caller, or of all if of is empty, and where the next page begins. Open
	// requests come first, then the newest. The page covers every event on record.
	List(ctx context.Context, of string, q Query) (page []op.Nonce, next string, err error)
	// Open returns at least all requests that are open when it is called.
	Open(ctx context.Context) ([]op.Nonce, error)
	// WithPrefix returns the nonces of the requests and calls that begin with some digits.
	WithPrefix(ctx context.Context, prefix string) ([]op.Nonce, error)
	// Call returns the call with a nonce; nil if there is none.
	Call(ctx context.Context, n op.Nonce) (*client.Order, error)
}

// Views find orders and guests, whose own streams the desk then reads.
type Views interface {
	keeper.Views
	Requests() Lister
	// AwaitRequests waits until the view behind Requests is built.
	AwaitRequests(ctx context.Context) error
	// InBin returns the guests in the recycle bin by VMID, as the ledger has them now.
	InBin(ctx context.Context) (map[int]*bin.Guest, error)

	// OpsIn lists the ops on a guest that began since a time, and are in a state. It may lag behind the ledger.
	OpsIn(ctx context.Context, state op.State, vmid int, since time.Time) ([]op.Nonce, error)
	// UnfinishedOn lists at least the gateway's open calls and the ops in flight, on the targets that a filter accepts. It includes
	// the orders whose target it doesn't know. The backlog of other targets must not delay it.
	UnfinishedOn(ctx context.Context, wanted func(op.Target) bool) ([]op.Nonce, error)
	// Attempted lists the ops on a guest, its volumes or its backups that began since a time, and are in flight or have failed without
	// effect. It covers every event on record, or fails.
	Attempted(ctx context.Context, vmid int, since time.Time) ([]op.Nonce, error)
	// Unsuccessful lists the ops on the guests with a name or VMID that began since a time, and haven't succeeded, newest first. It
	// covers every event on record, or fails.
	Unsuccessful(ctx context.Context, guest string, since time.Time) ([]op.Nonce, error)
	// Repeats is client.Book.Repeats.
	Repeats(ctx context.Context, client string, n op.Nonce) ([]op.Nonce, error)

	// Ended returns those of some orders whose status is stored. The desk folds the streams of the others.
	Ended(ctx context.Context, orders []op.Nonce) map[op.Nonce]Ended
	// LateCalls returns the contested tasks of each order, oldest first. They only correct its status.
	LateCalls(ctx context.Context) map[op.Nonce][]op.Contested
}

// StandingOrders are the standing orders and their freeze. *standing.Book implements it.
type StandingOrders interface {
	engine.StandingOrders
	keeper.Freeze
	// FrozenAt returns when the present freeze began.
	FrozenAt(ctx context.Context) (time.Time, error)
}

// A Service is the process in which a desk runs.
type Service interface {
	keeper.Service
	// Random returns 128 unpredictable bits for a nonce.
	Random() op.Claim
	// CheckSpace returns why nothing more should be recorded, or nil.
	CheckSpace() error
	// CheckViews returns why the views have stopped, or nil. People then get no notices about the recycle bin, and can't list it. So
	// that time counts as an outage, which extends the time in which they can keep a guest.
	CheckViews() error
	// Rollbacks returns the restores of the ledger. They correct the answers about orders that may have run after a backup.
	Rollbacks() Rollbacks
}
