package pebblestore_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/domain/eventstore"
)

// proposal returns the events of one append. Each names its append and the number of its events,
// so that incomplete appends are detected.
func proposal(stream eventstore.StreamID, n, events, size int) []eventstore.Proposed {
	all := make([]eventstore.Proposed, events)
	for i := range all {
		all[i] = proposedEvent(stream, n, i, events, size)
	}
	return all
}

func proposedEvent(stream eventstore.StreamID, n, i, of, size int) eventstore.Proposed {
	tag := fmt.Sprintf("%s append %d event %d of %d ", stream, n, i, of)
	id := sha256.Sum256([]byte(tag))
	data := make([]byte, len(tag)+size)
	// Random, because compressible data wouldn't fill tables.
	_, _ = rand.NewChaCha8(id).Read(data[copy(data, tag):])
	return eventstore.Proposed{ID: eventstore.EventID(id[:16]), Type: "Happened", Data: data, Metadata: []byte(tag)}
}

// An acknowledged append must never be lost.
type acknowledged struct {
	stream eventstore.StreamID
	answer eventstore.Appended
	events []eventstore.Proposed
}

// survived checks that a ledger is undamaged, and holds all acknowledged appends and no
// incomplete ones.
func survived(s *pebblestore.Store, acks []acknowledged) error {
	ctx := context.Background()
	if err := s.Verify(ctx); err != nil {
		return err
	}
	at := make(map[eventstore.Position]eventstore.Recorded)
	var last eventstore.Recorded
	for e, err := range s.ReadAll(ctx, eventstore.Cursor{}, eventstore.Filter{}) {
		if err != nil {
			return err
		}
		at[e.Position] = e
		last = e
		var stream string
		var n, i, of int
		if _, err := fmt.Sscanf(string(e.Metadata), "%s append %d event %d of %d", &stream, &n, &i, &of); err != nil {
			return fmt.Errorf("position %d: metadata %q: %w", e.Position, e.Metadata, err)
		}
		for k := range i { // the append's earlier events
			want := fmt.Sprintf("%s append %d event %d of %d ", stream, n, k, of)
			if string(at[e.Position-eventstore.Position(i-k)].Metadata) != want {
				return fmt.Errorf("position %d holds %q, but %q is missing before it", e.Position, e.Metadata, want)
			}
		}
		if next := proposedEvent(e.Stream, n, i, of, len(e.Data)-len(e.Metadata)); !bytes.Equal(next.Data, e.Data) || next.ID != e.ID {
			return fmt.Errorf("position %d: its bytes have changed", e.Position)
		}
	}
	var i, of, n int
	var stream string
	if len(at) > 0 {
		if _, err := fmt.Sscanf(string(last.Metadata), "%s append %d event %d of %d", &stream, &n, &i, &of); err != nil || i != of-1 {
			return fmt.Errorf("the ledger ends with an incomplete append: %q, %v", last.Metadata, err)
		}
	}
	for _, a := range acks {
		first := int(a.answer.Position) - len(a.events) + 1
		for i, want := range a.events {
			got, ok := at[eventstore.Position(first+i)]
			if !ok {
				return fmt.Errorf("%w: position %d, %q", errAcknowledgedLost, first+i, want.Metadata)
			}
			revision := int(a.answer.Revision) - len(a.events) + 1 + i
			if got.Stream != a.stream || int(got.Revision) != revision || got.ID != want.ID ||
				!bytes.Equal(got.Data, want.Data) || !bytes.Equal(got.Metadata, want.Metadata) {
				return fmt.Errorf("position %d: got %s@%d %q, want %s@%d %q",
					got.Position, got.Stream, got.Revision, got.Metadata, a.stream, revision, want.Metadata)
			}
		}
	}
	return nil
}

var errAcknowledgedLost = errors.New("an acknowledged append is lost")

// goesOn checks that a ledger accepts appends.
func goesOn(t *testing.T, s eventstore.Store, stream eventstore.StreamID) {
	t.Helper()
	expected := eventstore.NoStream()
	if head, err := s.Head(t.Context(), stream); err == nil {
		expected = eventstore.At(head.Revision)
	}
	if _, err := s.Append(t.Context(), stream, expected, proposal(stream, 1_000_000, 2, 10)...); err != nil {
		t.Fatalf("append: %v", err)
	}
}
