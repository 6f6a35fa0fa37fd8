package pebblestore_test

import (
	"slices"
	"testing"

	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/domain/eventstore"
)

// The store reads a page in the order of the streams' names, and must cut it by position.
func TestReadAllKeepsLargeEventsInOrder(t *testing.T) {
	t.Parallel()
	s := create(t, t.TempDir(), pebblestore.Options{})
	want := []eventstore.StreamID{"h", "g", "a", "f", "b", "e", "c", "d"}
	for _, stream := range want {
		if _, err := s.Append(t.Context(), stream, eventstore.NoStream(), proposal(stream, 0, 1, 250_000)...); err != nil {
			t.Fatal(err)
		}
	}
	var got []eventstore.StreamID
	for e, err := range s.ReadAll(t.Context(), eventstore.Cursor{}, eventstore.Filter{}) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, e.Stream)
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
