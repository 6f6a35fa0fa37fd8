package request

import (
	"context"
	"sync"
	"time"

	"github.com/writ-pve/writ/domain/bin/keeper"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

// A readerConfig holds the arguments of NewReader.
type readerConfig struct {
	Identity       journal.Identity
	Store          eventstore.Store
	Clock          journal.Clock
	Policies       engine.Policies
	Findings       Findings
	Views          Views
	StandingOrders StandingOrders
	Rollbacks      func() Rollbacks
}

// A Reader shows requests and the status of orders. It records nothing, and needs neither an engine nor a host, so it also serves
// earlier moments of a ledger. Its cache stays empty unless it is part of a [Desk]. Its methods may be called concurrently.
type Reader struct {
	cfg    readerConfig
	guests *keeper.Reader

	mu       sync.Mutex // guards what follows
	epoch    uint64     // of the term to which the cache belongs; 0: none
	cache    map[op.Nonce]*cacheEntry
	haltedAt time.Time // see halt
}

// NewReader returns a reader. For rollbacks, see [Service].
func NewReader(
	who journal.Identity, store eventstore.Store, clock journal.Clock, policies engine.Policies, findings Findings, views Views,
	orders StandingOrders, rollbacks func() Rollbacks,
) *Reader {
	rd := &Reader{cfg: readerConfig{who, store, clock, policies, findings, views, orders, rollbacks}}
	rd.guests = keeper.NewReader(store, clock, policies, findings, views, orders, recordedOrders{rd})
	return rd
}

// load reads a request that must exist.
func (rd *Reader) load(ctx context.Context, n op.Nonce) (History, error) {
	h, err := Load(ctx, rd.cfg.Store, n)
	switch {
	case err != nil:
		return h, unavailable("the request can't be read: %v", err)
	case h.State == "":
		return h, ErrNotFound
	}
	return h, nil
}

// loadOp reads an op. If there is none, it is absent, which is no error.
func (rd *Reader) loadOp(ctx context.Context, n op.Nonce) (op.Op, error) {
	return journal.LoadOp(ctx, rd.cfg.Store, rd.cfg.Store.LedgerID(), n)
}

// policy returns the policy in force.
func (rd *Reader) policy(ctx context.Context) (*gate.Policy, error) {
	p, err := rd.cfg.Policies.Current(ctx)
	if err != nil {
		return nil, unavailable("the policy can't be read: %v", err)
	}
	return p, nil
}
