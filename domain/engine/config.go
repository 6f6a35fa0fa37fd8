package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// Policies returns the policy in force. *PolicyBook implements it.
type Policies interface {
	// Current fails unless the policy is the newest on record.
	Current(ctx context.Context) (*gate.Policy, error)
}

// Config configures an Engine. Store, Policies, Host, Clock, Random, Log and Identity are required.
type Config struct {
	Identity  journal.Identity
	Store     eventstore.Store
	Policies  Policies
	Host      host.Host
	Executors map[op.Class]host.Executor
	// OpLaunched is called once an op's request may have reached the host. Its error is only logged. Optional.
	OpLaunched func(ctx context.Context, n op.Nonce, in op.Intent) error
	// IsNodeRemoved reports from memory whether the cluster has lost a member. It only words advice. Optional.
	IsNodeRemoved func(node string) bool

	Clock  journal.Clock
	Random func() op.Claim // returns 128 unpredictable random bits
	Log    *slog.Logger
	Tracer Tracer // may be nil

	Timing journal.Intervals // zero: journal.DefaultIntervals

	RecoverEvery  time.Duration // between two scans of recovery; 0 means 5 s
	Queue         int           // maximum number of claimed ops that haven't ended; 0 means 1024
	Parallel      int           // maximum number of ops that run at a time, apart from four urgent stops; 0 means 64
	AppendTimeout time.Duration // 0 means 10 s
	// MakesTokens means that each launch makes a token, which the host does one at a time. Ops then take turns.
	MakesTokens bool

	// Lease is how long the leader must be silent before this instance takes over. 0 means that no other
	// instance can use the store, so this one takes over at once.
	Lease time.Duration
	// Elect delays the election until it is closed. Nil: the election begins at once.
	Elect <-chan struct{}
	// RaiseFormat is [leader.ElectorConfig.RaiseFormat]. Nil: the ledger keeps its format.
	RaiseFormat func(context.Context) error
	// OnLead is called after each takeover until it succeeds. Nothing is recovered or launched before.
	OnLead            func(context.Context) error
	RollbackDetection leader.Detection
	// GivesWay is [leader.ElectorConfig.GivesWay]. It may be nil.
	GivesWay func(leader string) bool
}

// complete validates the configuration and sets defaults.
func (c Config) complete() (Config, error) {
	switch {
	case c.Store == nil, c.Policies == nil, c.Host == nil, c.Clock == nil, c.Random == nil, c.Log == nil:
		return c, errors.New("engine: Store, Policies, Host, Clock, Random and Log are required")
	case c.Queue < 0 || c.Parallel < 0:
		return c, fmt.Errorf("engine: queue %d and parallel %d must not be negative", c.Queue, c.Parallel)
	case c.Identity.Site.Agent == "" || c.Identity.Instance == "" || c.Identity.Site.Ledger == "":
		return c, errors.New("engine: agent, ledger and instance must have names")
	}

	if c.Timing == (journal.Intervals{}) {
		c.Timing = journal.DefaultIntervals()
	}
	if c.Queue == 0 {
		c.Queue = 1024
	}
	if c.Parallel == 0 {
		c.Parallel = 64
	}
	if c.RecoverEvery == 0 {
		c.RecoverEvery = 5 * time.Second
	}
	if c.AppendTimeout == 0 {
		c.AppendTimeout = 10 * time.Second
	}
	c.RollbackDetection = c.RollbackDetection.WithDefaults()

	if c.Lease != 0 && c.Lease < 2*c.AppendTimeout {
		return c, fmt.Errorf("engine: a lease of %s is shorter than two appends may take, %s", c.Lease, 2*c.AppendTimeout)
	}
	return c, nil
}
