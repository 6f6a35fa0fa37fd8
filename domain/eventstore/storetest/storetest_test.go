package storetest_test

import (
	"errors"
	"testing"
	"time"

	"github.com/writ-pve/writ/domain/clocktest"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/eventstore/storetest"
)

const ledgerID = "3f9c2ab41d6e4a70"

func TestMemory(t *testing.T) {
	storetest.Run(t, func(*testing.T) eventstore.Store { return storetest.NewMemory(ledgerID) })
}

func TestSharedMemory(t *testing.T) {
	shared := storetest.NewMemory(ledgerID)
	storetest.Suite{Open: func(*testing.T) eventstore.Store { return shared }, Rounds: 40}.Run(t)
}

func TestFaultyWithoutHooks(t *testing.T) {
	storetest.Run(t, func(*testing.T) eventstore.Store {
		return storetest.NewFaulty(storetest.NewMemory(ledgerID))
	})
}

func TestMemoryUsesItsClock(t *testing.T) {
	m := storetest.NewMemory(ledgerID)
	at := time.Date(2026, 11, 23, 10, 0, 0, 0, time.FixedZone("CET", 3600))
	m.SetClock(clocktest.From(at))
	if _, err := m.Append(t.Context(), "s", eventstore.NoStream(), one(1)); err != nil {
		t.Fatal(err)
	}
	e, err := m.Head(t.Context(), "s")
	if err != nil || !e.RecordedAt.Equal(at) || e.RecordedAt.Location() != time.UTC {
		t.Errorf("got recorded at %v, %v, want %v in UTC", e.RecordedAt, err, at)
	}
}

// Like EventStoreDB, so that tests detect code that calculates positions.
func TestMemoryRejectsPositionsWithoutEvent(t *testing.T) {
	m := storetest.NewMemory(ledgerID)
	first, err := m.Append(t.Context(), "s", eventstore.NoStream(), one(1))
	if err != nil {
		t.Fatal(err)
	}
	second, err := m.Append(t.Context(), "s", eventstore.At(0), one(2))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range []eventstore.Position{1, first.Position - 1, first.Position + 1, second.Position - 1} {
		var corrupt *eventstore.CorruptError
		for e, err := range m.ReadAll(t.Context(), eventstore.After(p), eventstore.Filter{}) {
			if !errors.As(err, &corrupt) {
				t.Errorf("read after %d: got %v, %v, want a *CorruptError", p, e, err)
			}
		}
		for n, err := range m.Subscribe(t.Context(), eventstore.After(p), eventstore.Filter{}) {
			if !errors.As(err, &corrupt) {
				t.Errorf("subscribe after %d: got %v, %v, want a *CorruptError", p, n, err)
			}
			break
		}
		if e, err := m.EventFrom(t.Context(), p); !errors.Is(err, eventstore.ErrNoEvent) {
			t.Errorf("the event at %d: got %v, %v, want ErrNoEvent", p, e, err)
		}
	}
}
