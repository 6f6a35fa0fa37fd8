package request

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/bin/keeper"
	"github.com/writ-pve/writ/domain/client"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/internal/diskspace"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/request/internal/batch"
)

// An Engine runs and voids ops.
type Engine interface {
	keeper.Engine
	job.Adviser
	Void(ctx context.Context, n op.Nonce, no op.No) job.Answer
	// Blocker returns the op with an unknown outcome that holds a target; empty if there is none.
	Blocker(t op.Target) op.Nonce
	// Unresolved lists the ops whose outcome recovery has not found yet.
	Unresolved() []job.Answer
	// Waiting says what each op in recovery waits for.
	Waiting() map[op.Nonce]string
}

// A Host shows targets.
type Host interface {
	TargetReader
	keeper.Host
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

// Config is what a desk needs. Only the limits and the members that say so are optional. A desk works without those, but leaving out
// one from the group "Saying no" silently weakens a no.
type Config struct {
	// The desk's tools.

	Identity journal.Identity
	Store    eventstore.Store
	Policies engine.Policies
	Engine   Engine
	Host     Host
	Clock    journal.Clock
	// Random returns 128 unpredictable random bits for a nonce.
	Random func() op.Claim
	// CheckSpace returns why nothing more should be recorded, or nil.
	CheckSpace func() error
	// Go runs a function in the background. Optional: without it, Reconcile waits for a guest whose host hangs.
	Go func(func())

	// Lists of requests and ops.

	Requests Lister
	// OnGuest lists all ops on a guest that are in flight, or have ended since a time. It may lag behind the ledger.
	OnGuest func(ctx context.Context, vmid int, since time.Time) ([]op.Nonce, error)
	// Guests lists at least the streams of all guests that need care (bin.Guest.NeedsCare).
	Guests func(ctx context.Context) ([]string, error)
	// Ended returns those of some orders whose status a view has stored. Optional.
	Ended func(ctx context.Context, orders []op.Nonce) map[op.Nonce]Ended
	// Rollbacks correct the answers about orders that may have run after a backup. Optional.
	Rollbacks Rollbacks
	// LateCalls returns the contested tasks of each order, oldest first. They only correct its status. Optional.
	LateCalls func(ctx context.Context) map[op.Nonce][]op.Contested

	// Saying no. These let a decline or keep reach every order that it is meant for, and outlast a restore.

	// AwaitRequests waits until the view behind Requests is built. Optional: without it, a keep fails during that build.
	AwaitRequests func(ctx context.Context) error
	// OpsIn lists the ops on a guest that began since a time, and are in a state. It may lag behind the ledger.
	// Optional: without it, readers don't learn of declined calls, or that another op has destroyed a request's guest.
	OpsIn func(ctx context.Context, state op.State, vmid int, since time.Time) ([]op.Nonce, error)
	// UnfinishedOn lists at least the gateway's open calls and the ops in flight, on the targets that a filter accepts. It includes
	// the orders whose target it doesn't know. Optional: without it, a keep doesn't decline them.
	UnfinishedOn func(ctx context.Context, wanted func(op.Target) bool) ([]op.Nonce, error)
	// Attempted lists the ops on a guest, its volumes or its backups that began since a time, and are in flight or have failed without
	// effect. It covers every event on record, or fails. Optional: without it, a keep doesn't decline the failed ones.
	Attempted func(ctx context.Context, vmid int, since time.Time) ([]op.Nonce, error)
	// Unsuccessful lists the ops on the guests with a name or VMID that began since a time, and haven't succeeded, newest first. It
	// covers every event on record, or fails. Optional: without it, only an id finds an order that is spent.
	Unsuccessful func(ctx context.Context, guest string, since time.Time) ([]op.Nonce, error)
	// Repeats is client.Book.Repeats. Optional: without it, a no doesn't end a tool's repeat that is already under way.
	Repeats func(ctx context.Context, client string, n op.Nonce) ([]op.Nonce, error)
	// Witness leaves an entry for an event in the host's register. It may be repeated. Optional: without it, a restore
	// of an older ledger undoes a keep.
	Witness func(ctx context.Context, stream string, revision uint64) error

	// The recycle bin.

	// Bin means that this service has a recycle bin, which needs a service user.
	Bin bool
	// InBin returns the guests in the recycle bin by VMID, as the ledger has them now. Optional: without it, a removal reads them all
	// from the host.
	InBin func(ctx context.Context) (map[int]*bin.Guest, error)
	// Detacher is optional: see keeper.Config.
	Detacher host.Detacher
	// Pins and AllUpgraded are optional: see keeper.Config.
	Pins        host.PinReader
	AllUpgraded func() error
	// ReadMarks is Host.ReadGuest for the comparison after a restore. It leaves out the marks of other installations. It is optional.
	ReadMarks func(ctx context.Context, target op.Target) (op.Observed, error)

	// Outages, which extend the time in which people can keep a guest. Without MaxPause and CheckLists, some go unnoticed.

	// AliveAt is when the service last worked before this process, and SaveAliveAt saves that for the next one. Optional: without
	// them, every restart counts as a long outage.
	AliveAt     time.Time
	SaveAliveAt func(now time.Time)
	// MaxPause is the longest pause that doesn't count as an outage. A suspended machine causes such pauses. Optional.
	MaxPause time.Duration
	// CheckLists returns why the views have stopped, or nil. People then get no notices about the recycle bin, and can't list it. So
	// that time counts as an outage. Optional.
	CheckLists func() error

	// Standing orders and their freeze.

	// StandingOrders is only needed for removals under standing orders.
	StandingOrders engine.StandingOrders
	// Frozen returns why nothing may be destroyed unattended, or nil.
	Frozen func(ctx context.Context) error
	// UnfrozenAt is optional: see keeper.Config.
	UnfrozenAt func(ctx context.Context) (time.Time, error)
	// FrozenAt returns when the present freeze began. Optional.
	FrozenAt func(ctx context.Context) (time.Time, error)

	// Limits.

	// These limit the open requests plus those of the last hour, so that a caller can't fill the disk by making and
	// withdrawing requests.
	PerCaller int // 0: 100
	InAll     int // 0: 10,000
	// WaitingPerCaller is PerCaller for requests whose op waits for its day. They don't count for PerCaller, because a few
	// would block a caller for weeks. InAll limits them separately, too.
	WaitingPerCaller int // 0: 1,000
}

// A Desk accepts requests and signatures, and submits approved ops. It changes nothing while another instance leads. Its
// methods may be called concurrently. Call [Desk.Reconcile] every [ReconcileEvery].
type Desk struct {
	cfg       Config
	keeper    *keeper.Keeper
	hostSlots chan struct{} // one element for each survey of the host, which is expensive
	// restoreSlots are the hostSlots of restores, which must not queue behind plans that wait for a backup server.
	restoreSlots chan struct{}

	initLock   chan struct{} // holds one element while initTerm runs
	restore    restoreProgress
	nonceLocks sync.Map // see lockNonce

	mu          sync.Mutex // guards what follows
	epoch       uint64     // of the term to which the cache belongs; 0: none
	cache       map[op.Nonce]*cacheEntry
	callerSlots map[slotShare]chan struct{} // like hostSlots, for each caller
	// assignedEpoch is the term in which all open requests were compared with the streams of their guests.
	assignedEpoch uint64
	// obstacleCache holds the obstacles that were found for readers.
	obstacleCache map[op.Nonce]cachedObstacles
	review        review
	batches       batch.Arrivals
	haltedAt      time.Time // see halt
}

// How many requests are made at a time, and how long the host may take.
const (
	maxHostReads          = 4
	maxHostReadsPerCaller = 2
	hostTimeout           = time.Minute
)

// NewDesk returns a desk.
func NewDesk(cfg Config) (*Desk, error) {
	required := []bool{
		cfg.Store != nil, cfg.Policies != nil, cfg.Engine != nil, cfg.Host != nil, cfg.Requests != nil, cfg.OnGuest != nil,
		cfg.Guests != nil, cfg.Clock != nil, cfg.Random != nil, cfg.CheckSpace != nil, cfg.Frozen != nil,
	}
	if slices.Contains(required, false) {
		return nil, errors.New("request: Store, Policies, Engine, Host, Requests, OnGuest, Guests, Clock, Random, " +
			"CheckSpace and Frozen are required")
	}
	if cfg.Pins != nil && cfg.AllUpgraded == nil {
		return nil, errors.New("request: Pins needs AllUpgraded")
	}
	if cfg.PerCaller < 0 || cfg.InAll < 0 || cfg.WaitingPerCaller < 0 {
		return nil, fmt.Errorf("request: limits of %d and %d for each caller and %d in all must not be negative",
			cfg.PerCaller, cfg.WaitingPerCaller, cfg.InAll)
	}

	cfg.PerCaller = cmp.Or(cfg.PerCaller, 100)
	cfg.InAll = cmp.Or(cfg.InAll, 10_000)
	cfg.WaitingPerCaller = cmp.Or(cfg.WaitingPerCaller, 1000)

	d := &Desk{
		cfg:           cfg,
		hostSlots:     make(chan struct{}, maxHostReads),
		restoreSlots:  make(chan struct{}, maxHostReads),
		initLock:      make(chan struct{}, 1),
		callerSlots:   make(map[slotShare]chan struct{}),
		obstacleCache: make(map[op.Nonce]cachedObstacles),
	}
	d.restore.lock = make(chan struct{}, 1)
	d.keeper = d.newKeeper()
	return d, nil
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
	return d.cfg.OnGuest(ctx, h.Order.Target.Guest.VMID, h.Made.At.Add(-hostTimeout-d.cfg.Engine.MaxClockSkew()))
}

// leaderEpoch returns the epoch in which this instance leads, or an error if it doesn't.
func (d *Desk) leaderEpoch() (uint64, error) {
	s := d.cfg.Engine.Leadership()
	if !s.Leads && s.IsHalted() && s.Leader == "" {
		return 0, &UnavailableError{Why: fmt.Sprintf("this instance has halted, and is not the leader: %v; nothing was done", s.Suspended), Halted: true}
	}
	if !s.Leads && errors.Is(s.ReadError, eventstore.ErrLoginRejected) {
		return 0, unavailable("%v, so this instance can't lead: see writ status; nothing was done", eventstore.ErrLoginRejected)
	}
	if !s.Leads {
		// This isn't Lasting: the leader may have died, and a standby can't tell that before it takes over.
		return 0, unavailable("this instance is not the leader (%s), so it accepts no requests or signatures; nothing was done", s.DescribeLeader())
	}
	return s.Epoch, nil
}

// acceptingEpoch is leaderEpoch for calls that can start an op. They also need launching not to be stopped, and room in the ledger.
func (d *Desk) acceptingEpoch() (uint64, error) { return d.acceptingEpochFor("") }

// leastDemanding is the class that needs the least room in the ledger. The desk assumes it until it has loaded the request.
const leastDemanding = op.BackupDelete

// acceptingEpochFor is acceptingEpoch for an op of a known class, which may need less room.
func (d *Desk) acceptingEpochFor(class op.Class) (uint64, error) {
	epoch, err := d.leaderEpoch()
	if err != nil {
		return 0, err
	}
	if s := d.cfg.Engine.Leadership(); s.Suspended != nil {
		why := fmt.Sprintf("launching is stopped, and so are requests: %v; nothing was done", s.Suspended)
		return 0, &UnavailableError{Why: why, Halted: s.IsHalted()}
	}
	if err := diskspace.ForClass(class, d.cfg.CheckSpace()); err != nil {
		return 0, unavailable("the ledger is short of room: %v; nothing was done", err)
	}
	return epoch, nil
}

// load reads a request that must exist.
func (d *Desk) load(ctx context.Context, n op.Nonce) (History, error) {
	h, err := Load(ctx, d.cfg.Store, n)
	switch {
	case err != nil:
		return h, unavailable("the request can't be read: %v", err)
	case h.State == "":
		return h, ErrNotFound
	}
	return h, nil
}

// loadOp reads an op. If there is none, it is absent, which is no error.
func (d *Desk) loadOp(ctx context.Context, n op.Nonce) (op.Op, error) {
	return journal.LoadOp(ctx, d.cfg.Store, d.cfg.Store.LedgerID(), n)
}

// policy returns the policy in force.
func (d *Desk) policy(ctx context.Context) (*gate.Policy, error) {
	p, err := d.cfg.Policies.Current(ctx)
	if err != nil {
		return nil, unavailable("the policy can't be read: %v", err)
	}
	return p, nil
}
