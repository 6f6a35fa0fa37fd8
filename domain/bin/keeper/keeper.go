// Package keeper runs the recycle bin. It reads the guests that wait, and carries out the steps that [bin.Next] decides.
//
// The request desk collects the signatures for a guest's order. The keeper reaches it through [Desk] and [Request].
package keeper

import (
	"context"
	"errors"
	"time"

	"github.com/writ-pve/writ/domain/bin"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/domain/refusal"
	"github.com/writ-pve/writ/domain/retention"
)

// An Engine runs ops.
type Engine interface {
	RunSignedJob(ctx context.Context, sub job.Submission) job.Answer
	Wait(ctx context.Context, n op.Nonce) job.Answer
	// WhileIdle calls do while no op has locked the target and no fence protects it. Otherwise it returns why it can't.
	WhileIdle(ctx context.Context, in op.Intent, do func()) error
	// WhileKeeping calls do while no op has locked the target or one of its volumes. Otherwise it returns why it can't.
	WhileKeeping(ctx context.Context, t op.Target, do func()) error
	Leadership() engine.LeadershipStatus
	// CheckClock compares the clock with the host's now, and then returns why launching is suspended, or nil.
	CheckClock(ctx context.Context) error
	// MaxClockSkew returns how far apart the clocks of two leaders can be.
	MaxClockSkew() time.Duration
}

// A Host reads guests for the keeper.
type Host interface {
	host.Detacher
	host.PinReader
	// FindGuest returns the target with a VMID; false if there is none.
	FindGuest(ctx context.Context, vmid int) (op.Target, bool, error)
	// ReadGuest reads a guest's configuration and status.
	ReadGuest(ctx context.Context, target op.Target) (op.Observed, error)
	// MissingFiles returns the files that a guest's configuration refers to, but that its storages lack.
	MissingFiles(ctx context.Context, target op.Target) ([]string, error)
	// SameMAC returns the interfaces of other guests that have one of a guest's MAC or static IP addresses.
	SameMAC(ctx context.Context, seen op.Observed) ([]op.Successor, error)
	// RetentionOf reads which jobs back a guest up, and what they prune.
	RetentionOf(ctx context.Context, vmid int) (retention.Cluster, error)
	// ListDisks returns a guest's volumes as its node lists them. It leaves out those that it can't list.
	ListDisks(ctx context.Context, seen op.Observed) []op.ListedVolume
	// MigratedFrom returns when a migration last took a guest away from the target's node, in UNIX seconds by that node's clock;
	// 0 if none did.
	MigratedFrom(ctx context.Context, target op.Target) (int64, error)
	// Recreated returns evidence that a volume without a creation time was created after since, or "" if there is none.
	Recreated(ctx context.Context, target op.Target, since time.Time) (string, error)
	// FollowStarts reads each node's new tasks, and returns when it last saw each guest started or replaced.
	FollowStarts(ctx context.Context) (map[int]time.Time, error)
	Facts(ctx context.Context, target op.Target) (op.Facts, error)
	// PoolOf returns a guest's resource pool; empty if it is in none.
	PoolOf(ctx context.Context, g op.Guest) (string, error)
	// GuestStates returns the cluster's list of guests, by VMID.
	GuestStates(ctx context.Context) (map[int]host.ListedGuest, error)
	// OfflineNodes returns the members of the cluster that are off.
	OfflineNodes(ctx context.Context) ([]string, error)
	// ActiveStorages returns a name for each storage on each node that can use it, so that the keeper notices when one is back.
	ActiveStorages(ctx context.Context) ([]string, error)
	// IsStorageActive asks a storage itself whether it is active.
	IsStorageActive(ctx context.Context, node, storage string) (bool, error)
	// NodeTime reads a node's clock, truncated to seconds.
	NodeTime(ctx context.Context, node string) (time.Time, error)
	// Started returns a task that may have started or replaced a guest after since, or "" if there is none. The target
	// names the node where the guest was then. It returns an error if it can't find out, such as host.ErrTasksMissing
	// or host.ErrNodeOff.
	Started(ctx context.Context, target op.Target, since host.Since) (string, error)
	// FindBackup returns an error if it finds no backup, but couldn't read everything that may hold one.
	FindBackup(ctx context.Context, q host.BackupQuery) (host.Backup, error)
	// ReadOnce returns a context under which the host is asked each question once.
	ReadOnce(ctx context.Context) context.Context
}

// A Desk is the keeper's view of the request desk.
type Desk interface {
	// Request reads a request that must exist.
	Request(ctx context.Context, n op.Nonce) (Request, error)
	// Recheck tells the desk that a request may end now.
	Recheck(n op.Nonce)
	// Halted returns why no op may start, or nil.
	Halted() error
	// Batch returns a context under which a request's surveys share the reads of other guests since a time.
	Batch(ctx context.Context, since time.Time) context.Context
}

// A Request is an order that the keeper can carry out.
type Request interface {
	Order
	// PredatesRestore reports whether the request was made before an old copy of the ledger was accepted.
	PredatesRestore() bool
	// Survey looks at the target as the engine will, and returns what would prevent the op.
	Survey(ctx context.Context, timeout time.Duration) (op.Observed, op.Obstacles, error)
	// Submit hands the writ to the engine.
	Submit(ctx context.Context) (job.Answer, error)
	// Void makes sure that neither the op nor the guest's shutdown runs, unless it is on record already.
	Void(ctx context.Context, epoch uint64, no op.No) error
}

// A Service is the process in which a keeper runs.
type Service interface {
	// AliveAt returns when the previous process last worked, and SaveAliveAt saves that for the next one. The zero time counts as a
	// long outage.
	AliveAt() time.Time
	SaveAliveAt(now time.Time)
	// Witness leaves an entry for an event in the host's register, so that a restore can't undo a keep unnoticed. It may be repeated.
	Witness(ctx context.Context, stream string, revision uint64) error
}

// Options are copied from request.Options, which describes them.
type Options struct {
	Bin      bool
	Go       func(func())
	MaxPause time.Duration
}

// A config holds the arguments of New.
type config struct {
	readerConfig
	Options

	Identity journal.Identity
	Engine   Engine
	Host     Host
	Service  Service
	Desk     Desk
}

// A Keeper moves the guests that wait from state to state. Only the leader may call the methods that take an epoch. All methods
// may be called concurrently.
type Keeper struct {
	*Reader

	cfg     config
	leaving chan struct{}    // a semaphore: see putInLine
	claims  map[string]claim // by stream; guarded by mu
}

// Timeouts for calls to the host, and for listing guests. The short timeout applies while a person is waiting.
const (
	hostTimeout      = time.Minute
	shortHostTimeout = 10 * time.Second
	listTimeout      = 10 * time.Second
)

// noBin is why guests stay in the recycle bin after host.proxmox.user was removed.
const noBin = "the recycle bin needs a service user (host.proxmox.user), which this service no longer has"

// New returns the one keeper of a reader. Its parts are arguments, so that a missing one doesn't compile.
func New(reader *Reader, who journal.Identity, ops Engine, cluster Host, service Service, desk Desk, opts Options) *Keeper {
	reader.watch.aliveAt = service.AliveAt()
	return &Keeper{
		Reader: reader, cfg: config{reader.cfg, opts, who, ops, cluster, service, desk},
		leaving: make(chan struct{}, maxLeaving), claims: make(map[string]claim),
	}
}

// Assign makes a request the order of a guest. It returns bin.ErrOutdated if the stream has changed since g was read.
func (k *Keeper) Assign(ctx context.Context, epoch uint64, g bin.Guest, n op.Nonce, order bin.Order) (bin.Guest, error) {
	var e bin.Event = &bin.Ordered{Order: order}
	if g.State.Active() {
		e = &bin.Replaced{Order: order}
	}
	*e.Head() = k.guestHeader(n, epoch)
	next, err := k.appendGuest(ctx, g, e)
	if err == nil {
		k.Wake(g.Stream)
		k.cfg.Desk.Recheck(g.Request) // the previous request is now obsolete
	}
	return next, err
}

func (k *Keeper) guestHeader(n op.Nonce, epoch uint64) bin.Header {
	who := k.cfg.Identity
	return bin.Header{Request: n, Agent: who.Site.Agent, Instance: who.Instance, Epoch: epoch, At: k.cfg.Clock.Now().UTC()}
}

// appendGuest appends an event at the revision that g was read at. It returns bin.ErrOutdated if the stream has grown since.
func (k *Keeper) appendGuest(ctx context.Context, g bin.Guest, e bin.Event) (bin.Guest, error) {
	next, err := bin.Append(ctx, k.cfg.Store, k.cfg.Clock, g, e)
	if err != nil && !errors.Is(err, bin.ErrOutdated) {
		return g, refusal.Unavailable("the guest's record can't be written: %v", err).AdviseRetry()
	}
	return next, err
}

// loadOp reads an op. An unknown nonce isn't an error: the op's state is then absent.
func (rd *Reader) loadOp(ctx context.Context, n op.Nonce) (op.Op, error) {
	return journal.LoadOp(ctx, rd.cfg.Store, rd.cfg.Store.LedgerID(), n)
}

func isCorrupt(err error) bool {
	return errors.As(err, new(*op.CorruptStreamError))
}
