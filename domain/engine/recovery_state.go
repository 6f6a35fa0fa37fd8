package engine

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// recoveryJobs runs the jobs that recovery prepares. Its methods aren't called while Recovery.mu is locked.
type recoveryJobs interface {
	// Begin makes the engine wait for End before it stops. It returns false if the engine is already
	// stopping, when all terms have ended.
	Begin() bool
	End()
	// Run runs a job to its end.
	Run(j *recoveryJob)
	// DestroysGuest reports whether a job of this process may be destroying a guest.
	DestroysGuest() bool
}

// A recoveryLeader checks leadership. See leader.Elector.
type recoveryLeader interface {
	ReasonNotToSend(epoch uint64) string
}

// recoveryConfig configures a Recovery. All fields are required except Pending, Register and Announced.
type recoveryConfig struct {
	Identity   journal.Identity
	Store      eventstore.Store
	Executors  map[op.Class]host.Executor
	Host       host.Host
	Clock      journal.Clock
	Intervals  journal.Intervals
	Log        *slog.Logger
	Suspension *leader.Suspension
	Targets    *targetLocks
	Leader     recoveryLeader
	Jobs       recoveryJobs
	Now        func() time.Time // for events

	// Pending lists the ops that are in flight on record, and those whose fence stands.
	// Nil: nothing is recovered.
	Pending func(context.Context) ([]op.Nonce, error)
	// Register and Announced: see leader.Detection. Nil: no credentials are removed.
	Register  host.Register
	Announced func(ctx context.Context, credential string) (leader.Announcement, bool, error)

	Every         time.Duration // between two scans
	AppendTimeout time.Duration
	Parallel      int // ops that run at a time
}

// A recovery settles ops in flight. Its methods may be called concurrently.
type recovery struct {
	cfg      recoveryConfig
	stopping context.Context //nolint:containedctx // the life of the engine

	reads         *fairSemaphore // of ops that are taken up
	hostQuestions chan struct{}  // one for each recovery that waits for the host
	rereads       chan struct{}  // one for each recovery that reads its op again

	// mu guards what follows. Lock order: Engine.mu, this one, targetLocks.
	mu          sync.Mutex
	parked      map[op.Nonce]parkedOp
	fences      map[op.Nonce]unreleasedFence
	holds       map[op.Nonce]int    // jobs that hold an op
	progress    map[op.Nonce]string // what ops wait for
	preempting  map[op.Nonce]int    // resolutions that wait for an op
	preemptible map[op.Nonce][]*recoveryJob
}

const (
	// readsAtOnce limits how many ops are read at a time. More would need more memory and not be faster.
	readsAtOnce = 8
	// rereadsAtOnce limits how many recoveries read their ops again after they have locked their targets.
	// After a crash, there can be thousands, and the service must still answer callers.
	rereadsAtOnce = 16
)

// newRecovery returns a recovery that does nothing until Run is called. Its jobs let go of their ops when stopping
// ends.
func newRecovery(stopping context.Context, cfg recoveryConfig) *recovery {
	return &recovery{
		cfg: cfg, stopping: stopping,
		reads:         newFairSemaphore(readsAtOnce),
		hostQuestions: make(chan struct{}, 2*cfg.Parallel), // so that a host that hangs doesn't stop all recoveries
		rereads:       make(chan struct{}, rereadsAtOnce),
		parked:        make(map[op.Nonce]parkedOp),
		fences:        make(map[op.Nonce]unreleasedFence),
		holds:         make(map[op.Nonce]int),
		progress:      make(map[op.Nonce]string),
		preempting:    make(map[op.Nonce]int),
		preemptible:   make(map[op.Nonce][]*recoveryJob),
	}
}
