package request

import (
	"cmp"
	"context"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/bin/keeper"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request/internal/batch"
)

// Options are the choices about a desk. The zero value works.
type Options struct {
	// Bin means that this service has a recycle bin, which needs a service user.
	Bin bool
	// Go runs a function in the background. Without it, Reconcile waits for a guest whose host hangs.
	Go func(func())
	// MaxPause is the longest pause that doesn't count as an outage. A suspended machine causes such pauses. With 0, none counts.
	MaxPause time.Duration

	// These limit the open requests plus those of the last hour, so that a caller can't fill the disk by making and
	// withdrawing requests.
	PerCaller int // 0: 100
	InAll     int // 0: 10,000
	// WaitingPerCaller is PerCaller for requests whose op waits for its day. They don't count for PerCaller, because a few
	// would block a caller for weeks. InAll limits them separately, too.
	WaitingPerCaller int // 0: 1,000
}

// A config holds the arguments of NewDesk.
type config struct {
	readerConfig
	Options

	Engine  Engine
	Host    Host
	Service Service
}

// A Desk accepts requests and signatures, and submits approved ops. It changes nothing while another instance leads. Its
// methods may be called concurrently. Call [Desk.Reconcile] every [ReconcileEvery].
type Desk struct {
	*Reader

	cfg       config
	keeper    *keeper.Keeper
	hostSlots chan struct{} // one element for each survey of the host, which is expensive
	// restoreSlots are the hostSlots of restores, which must not queue behind plans that wait for a backup server.
	restoreSlots chan struct{}

	initLock   chan struct{} // holds one element while initTerm runs
	restore    restoreProgress
	nonceLocks sync.Map // see lockNonce

	// The reader's mu guards what follows.
	callerSlots map[slotShare]chan struct{} // like hostSlots, for each caller
	// assignedEpoch is the term in which all open requests were compared with the streams of their guests.
	assignedEpoch uint64
	// obstacleCache holds the obstacles that were found for readers.
	obstacleCache map[op.Nonce]cachedObstacles
	review        review
	batches       batch.Arrivals
}

// How many requests are made at a time, and how long the host may take.
const (
	maxHostReads          = 4
	maxHostReadsPerCaller = 2
	hostTimeout           = time.Minute
)

// NewDesk returns a desk. Its parts are arguments, so that a missing one doesn't compile.
func NewDesk(
	who journal.Identity, store eventstore.Store, clock journal.Clock, policies engine.Policies, ops Engine, cluster Host,
	views Views, orders StandingOrders, service Service, opts Options,
) *Desk {
	reader := NewReader(who, store, clock, policies, ops, views, orders, service.Rollbacks)
	cfg := config{reader.cfg, opts, ops, cluster, service}
	cfg.PerCaller = cmp.Or(cfg.PerCaller, 100)
	cfg.InAll = cmp.Or(cfg.InAll, 10_000)
	cfg.WaitingPerCaller = cmp.Or(cfg.WaitingPerCaller, 1000)

	d := &Desk{
		Reader:        reader,
		cfg:           cfg,
		hostSlots:     make(chan struct{}, maxHostReads),
		restoreSlots:  make(chan struct{}, maxHostReads),
		initLock:      make(chan struct{}, 1),
		callerSlots:   make(map[slotShare]chan struct{}),
		obstacleCache: make(map[op.Nonce]cachedObstacles),
	}
	d.restore.lock = make(chan struct{}, 1)
	d.keeper = keeper.New(reader.guests, who, ops, cluster, service, keepersDesk{d},
		keeper.Options{Bin: opts.Bin, Go: opts.Go, MaxPause: opts.MaxPause})
	return d
}

// A slotShare identifies a caller's share of some slots.
type slotShare struct {
	caller string
	of     chan struct{}
}

// slotsFor returns the slots for surveys of a class.
func (d *Desk) slotsFor(c op.Class) chan struct{} {
	if c == op.RestoreOverwrite {
		return d.restoreSlots
	}
	return d.hostSlots
}

// hostSlotsOf returns a caller's share of the slots for a class.
func (d *Desk) hostSlotsOf(name string, c op.Class) chan struct{} {
	caller := slotShare{name, d.slotsFor(c)}

	d.mu.Lock()
	defer d.mu.Unlock()
	if d.callerSlots[caller] == nil {
		d.callerSlots[caller] = make(chan struct{}, maxHostReadsPerCaller)
	}
	return d.callerSlots[caller]
}

// opsSince returns the ops on a request's guest that may have ended since the request was being made.
func (d *Desk) opsSince(ctx context.Context, h History) ([]op.Nonce, error) {
	return d.cfg.Views.OnGuest(ctx, h.Order.Target.Guest.VMID, h.Made.At.Add(-hostTimeout-d.cfg.Engine.MaxClockSkew()))
}

// leaderEpoch returns the epoch in which this instance leads, or an error if it doesn't.
func (d *Desk) leaderEpoch() (uint64, error) { return d.cfg.Engine.Leadership().LeaderEpoch() }

// acceptingEpoch is leaderEpoch for calls that can start an op. They also need launching not to be stopped, and room in the ledger.
func (d *Desk) acceptingEpoch() (uint64, error) { return d.acceptingEpochFor("") }

// leastDemanding is the class that needs the least room in the ledger. The desk assumes it until it has loaded the request.
const leastDemanding = op.BackupDelete

// acceptingEpochFor is acceptingEpoch for an op of a known class, which may need less room.
func (d *Desk) acceptingEpochFor(class op.Class) (uint64, error) {
	return d.cfg.Engine.Leadership().AcceptingEpoch(class, d.cfg.Service.CheckSpace)
}
