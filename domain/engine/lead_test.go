package engine_test

import (
	"context"
	"errors"
	"sync"
	"testing"

	"github.com/writ-pve/writ/domain/engine/leader"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
	"github.com/writ-pve/writ/domain/gate"
	"github.com/writ-pve/writ/domain/journal"
	"github.com/writ-pve/writ/domain/op"
)

func TestTakeOver(t *testing.T) {
	ctx := context.Background()
	m := storetest.NewMemory(ledgerID)
	as := func(instance string) journal.Identity {
		return journal.Identity{Site: gate.Site{Agent: "lab", Ledger: string(ledgerID)}, Instance: instance}
	}
	first, err := leader.TakeOver(ctx, m, as("a"), systemClock{})
	if err != nil {
		t.Fatal(err)
	}
	if err := first.Holds(ctx); err != nil || first.Epoch() != 1 {
		t.Fatalf("got epoch %d, %v; want 1 and held", first.Epoch(), err)
	}
	second, err := leader.TakeOver(ctx, m, as("b"), systemClock{})
	if err != nil {
		t.Fatal(err)
	}
	var superseded *leader.SupersededError
	if err := first.Holds(ctx); !errors.As(err, &superseded) || superseded.Instance != "b" || superseded.Epoch != 2 {
		t.Errorf("the first: got %v, want it superseded by b with epoch 2", err)
	}
	if err := second.Holds(ctx); err != nil {
		t.Errorf("the second: %v", err)
	}

	t.Log("an instance that can't read the ledger doesn't lead")
	broken := storetest.NewFaulty(m)
	third, err := leader.TakeOver(ctx, broken, as("c"), systemClock{})
	if err != nil {
		t.Fatal(err)
	}
	broken.Cut()
	if err := third.Holds(ctx); err == nil || (errors.As(err, &superseded) && superseded.Epoch == 3) {
		t.Errorf("got %v, want an error that says it could not be found out", err)
	}
}

// A heldUp store delays its answers about the head of a stream.
type heldUp struct {
	eventstore.Store
	meanwhile func()
}

func (s *heldUp) Head(ctx context.Context, stream eventstore.StreamID) (eventstore.Recorded, error) {
	e, err := s.Store.Head(ctx, stream)
	if happens := s.meanwhile; happens != nil {
		s.meanwhile = nil
		happens()
	}
	return e, err
}

func TestLeaseStaysLostAfterLateAnswer(t *testing.T) {
	ctx := context.Background()
	m := storetest.NewMemory(ledgerID)
	as := func(instance string) journal.Identity {
		return journal.Identity{Site: gate.Site{Agent: "lab", Ledger: string(ledgerID)}, Instance: instance}
	}
	slow := &heldUp{Store: m}
	first, err := leader.TakeOver(ctx, slow, as("a"), systemClock{})
	if err != nil {
		t.Fatal(err)
	}
	slow.meanwhile = func() {
		if _, err := leader.TakeOver(ctx, m, as("b"), systemClock{}); err != nil {
			t.Fatal(err)
		}
		if first.Holds(ctx) == nil {
			t.Fatal("the first still leads")
		}
	}
	var superseded *leader.SupersededError
	if err := first.Holds(ctx); !errors.As(err, &superseded) || superseded.Epoch != 2 {
		t.Errorf("by the answer of before: got %v, want it superseded with epoch 2", err)
	}
}

func TestHoldsNeedsCurrentAnswer(t *testing.T) {
	ctx := context.Background()
	m := storetest.NewMemory(ledgerID)
	who := journal.Identity{Site: gate.Site{Agent: "lab", Ledger: string(ledgerID)}, Instance: "a"}
	store := &struct{ eventstore.Store }{m}
	lead, err := leader.TakeOver(ctx, store, who, systemClock{})
	if err != nil {
		t.Fatal(err)
	}
	var superseded *leader.SupersededError
	store.Store = storetest.NewMemory(ledgerID)
	if err := lead.Holds(ctx); err == nil || errors.As(err, &superseded) {
		t.Errorf("by a ledger that is behind: got %v, want that it can't be found out", err)
	}
	store.Store = m
	if _, err := leader.TakeOver(ctx, m, who, systemClock{}); err != nil {
		t.Fatal(err)
	}
	if err := lead.Holds(ctx); !errors.As(err, &superseded) {
		t.Fatalf("got %v, want it superseded", err)
	}
	broken := storetest.NewFaulty(m)
	broken.Cut()
	store.Store = broken
	if err := lead.Holds(ctx); !errors.As(err, &superseded) {
		t.Errorf("by a ledger that can't be asked: got %v, want it superseded", err)
	}
}

func TestConcurrentTakeoversHaveOneLeader(t *testing.T) {
	ctx := context.Background()
	m := storetest.NewMemory(ledgerID)
	var mu sync.Mutex
	var leads []*leader.Lead
	var wg sync.WaitGroup
	for range 20 {
		wg.Go(func() {
			l, err := leader.TakeOver(ctx, m, journal.Identity{Site: gate.Site{Agent: "lab"}, Instance: "x"}, systemClock{})
			if err != nil {
				t.Error(err)
				return
			}
			mu.Lock()
			defer mu.Unlock()
			leads = append(leads, l)
		})
	}
	wg.Wait()
	epochs := make(map[uint64]bool)
	holding := 0
	for _, l := range leads {
		epochs[l.Epoch()] = true
		if l.Holds(ctx) == nil {
			holding++
		}
	}
	if len(epochs) != 20 || holding != 1 {
		t.Errorf("got %d epochs and %d that hold, want 20 and 1", len(epochs), holding)
	}
	if got := op.AgentStream("lab"); got != "agent-lab" {
		t.Errorf("stream: got %s", got)
	}
}
