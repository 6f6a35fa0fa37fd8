//go:build slow || long

package kills_test

import (
	"context"
	"crypto/rand"
	"log/slog"
	mathrand "math/rand/v2"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/domain/engine"
	"github.com/writ-pve/writ/domain/engine/enginetest"
	"github.com/writ-pve/writ/domain/engine/job"
	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/host"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
	"github.com/writ-pve/writ/internal/crashtest"
)

// A machine is one life of the service: an engine with a store.
type machine struct {
	h      *history
	power  *power
	disk   *crashtest.Disk
	store  *pebblestore.Store
	engine *engine.Engine
	calls  sync.WaitGroup
	ctx    context.Context
	end    context.CancelFunc
}

// rise turns the power on. Opening the ledger must always succeed.
func (h *history) rise(life int) *machine {
	h.t.Helper()
	m := &machine{h: h, power: &power{}, disk: h.disk}
	var err error
	if m.store, err = pebblestore.Open(ledgerDir, h.options(m.disk)); err != nil {
		h.t.Fatalf("life %d: the ledger does not open: %v", life, err)
	}
	h.survived(life, m.store)
	m.ctx, m.end = context.WithCancel(context.Background())
	who := journal.Identity{Site: gate.Site{Agent: "lab", Ledger: string(powerLedger)}, Instance: "one"}
	store := acking{m.store, m}
	book := engine.NewPolicyBook(store, who, h.clock)
	pve := line{h.host, m.power}
	pace := journal.DefaultIntervals()
	pace.StaleLook, pace.StaleSurvey = time.Hour, time.Hour // in a hurry, a moment without a processor is long
	m.engine, err = engine.New(m.ctx, engine.Config{
		Identity: who, Store: store, Policies: book, Host: pve, Executors: map[op.Class]host.Executor{op.GuestDestroy: pve},
		Clock: h.clock, Timing: pace, Log: slog.New(slog.NewTextHandler(h.log, nil)),
		Random:            func() (c op.Claim) { _, _ = rand.Read(c[:]); return c },
		RollbackDetection: leader.Detection{HighWater: witness{m}},
		OnLead:            func(ctx context.Context) error { _, err := book.Enforce(ctx, powerPolicy(), op.Digest{}); return err },
	}, m.pending, enginetest.NoRequests{}, enginetest.UnreadableGuests{}, enginetest.NoStandingOrders{})
	if err != nil {
		h.t.Fatal(err)
	}
	return m
}

// lose cuts the power, and returns the disk for the next life.
func (m *machine) lose(rng *mathrand.Rand) *crashtest.Disk {
	m.h.t.Helper()
	m.power.mu.Lock()
	m.power.off = true
	after := m.disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: []int{0, 30, 100}[rng.IntN(3)], RNG: rng})
	m.power.mu.Unlock()
	m.stop()
	return after
}

// stop ends what is left of a life in memory.
func (m *machine) stop() {
	m.h.t.Helper()
	m.end()
	if err := m.engine.Stop(m.ctx); err != nil {
		m.h.t.Error(err)
	}
	m.calls.Wait()
	if err := m.store.Close(); err != nil {
		m.h.t.Error(err)
	}
	if err := m.engine.Suspended(); err != nil {
		m.h.t.Errorf("nothing was launched any more: %v", err)
	}
}

// load submits new and old orders.
func (m *machine) load(fresh int) {
	h := m.h
	beat := time.NewTicker(700 * time.Microsecond)
	m.calls.Go(func() { <-m.ctx.Done(); beat.Stop() })
	for range 6 {
		m.calls.Go(func() {
			for {
				select {
				case <-beat.C:
				case <-m.ctx.Done():
					return
				}
				h.mu.Lock()
				if fresh > 0 {
					fresh--
					h.orders = append(h.orders, h.newOrder(100+len(h.orders)))
				}
				o := h.orders[len(h.orders)-1-h.rngOf(len(h.orders))]
				h.mu.Unlock()
				m.deliver(o)
			}
		})
	}
}

// rngOf prefers new orders. Called with the lock held.
func (h *history) rngOf(n int) int {
	if mathrand.IntN(4) > 0 {
		n = min(n, 12)
	}
	return mathrand.IntN(n)
}

// deliver submits an order, and notes the answer unless the power is off.
func (m *machine) deliver(o *powerOrder) job.Answer {
	a := m.engine.RunSignedJob(m.ctx, o.sub)
	_ = m.power.on(func() error {
		m.h.mu.Lock()
		defer m.h.mu.Unlock()
		switch a.Outcome { //nolint:exhaustive // the answers that acknowledge
		case job.Succeeded, job.AlreadyApplied, job.InFlight, job.Indeterminate:
			o.acked = true
		case job.Corrupt, job.RefusedByGate:
			if a.Reason != gate.NonceSpent {
				m.h.t.Errorf("op %s: got %s: %s", o.nonce.Short(), a.Outcome, a.Detail)
			}
		}
		return nil
	})
	return a
}

// An acking store notes which appends the engine knows to be on record, until the power fails.
type acking struct {
	*pebblestore.Store

	m *machine
}

// Append implements eventstore.Appender.
func (s acking) Append(
	ctx context.Context, stream eventstore.StreamID, expected eventstore.Expected, events ...eventstore.Proposed,
) (eventstore.Appended, error) {
	got, err := s.Store.Append(ctx, stream, expected, events...)
	dark := s.m.power.on(func() error {
		if err == nil {
			s.m.h.mu.Lock()
			defer s.m.h.mu.Unlock()
			s.m.h.acks = append(s.m.h.acks, acknowledgement{stream, got, events[len(events)-1].ID})
		}
		return nil
	})
	if dark != nil {
		return eventstore.Appended{}, dark
	}
	return got, err
}

// A witness is the high-water mark on a disk that loses nothing. It must never be ahead of the
// ledger.
type witness struct{ m *machine }

// Seen implements engine.HighWater.
func (w witness) Seen(context.Context) (leader.Mark, bool, error) {
	w.m.h.mu.Lock()
	defer w.m.h.mu.Unlock()
	return w.m.h.mark, w.m.h.marked, nil
}

// Keep implements engine.HighWater.
func (w witness) Keep(_ context.Context, mark leader.Mark) error {
	return w.m.power.on(func() error {
		w.m.h.mu.Lock()
		defer w.m.h.mu.Unlock()
		w.m.h.mark, w.m.h.marked = mark, true
		return nil
	})
}
