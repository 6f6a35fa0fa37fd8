package pebblestore_test

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/internal/golden"
)

var sample = eventstore.Recorded{
	Stream: "op-6f1c\x00a", Revision: 3, Position: 258, RecordedAt: time.Date(2026, 11, 23, 9, 0, 0, 123456789, time.UTC),
	ID: eventstore.EventID{1, 2, 3, 15: 0xff}, Type: "OpStarted",
	Data: []byte(`{"op_id":"x"}`), Metadata: []byte(`{"chain":"00"}`),
}

// The golden file must never change: old ledgers hold these bytes.
func TestStoredForm(t *testing.T) {
	key, place := pebblestore.EventKey(sample.Stream, sample.Revision), pebblestore.PositionKey(sample.Position)
	got := fmt.Sprintf("event key   %x\nevent       %x\nplace key   %x\nplace       %x\n",
		key, pebblestore.EncodeEvent(key, sample), place, pebblestore.EncodeLocation(place, sample.Stream, sample.Revision))
	golden.Compare(t, "testdata/stored-v1.golden", got)
	if e, err := pebblestore.DecodeEvent(key, pebblestore.EncodeEvent(key, sample)); err != nil || !reflect.DeepEqual(e, sample) {
		t.Errorf("decoded: got %+v, %v, want %+v", e, err, sample)
	}
}

func TestDecodeDetectsEveryFlippedBit(t *testing.T) {
	key := pebblestore.EventKey("op-1", 3)
	value := pebblestore.EncodeEvent(key, sample)
	place := pebblestore.PositionKey(258)
	at := pebblestore.EncodeLocation(place, "op-1", 3)
	flip := func(b []byte, i int) []byte {
		b = slices.Clone(b)
		b[i/8] ^= 1 << (i % 8)
		return b
	}
	var corrupt *eventstore.CorruptError
	for i := range 8 * len(value) {
		if _, err := pebblestore.DecodeEvent(key, flip(value, i)); !errors.As(err, &corrupt) {
			t.Errorf("bit %d of an event: got error %v, want a *CorruptError", i, err)
		}
	}
	for i := range 8 * len(key) {
		if _, err := pebblestore.DecodeEvent(flip(key, i), value); !errors.As(err, &corrupt) {
			t.Errorf("bit %d of an event's key: got error %v, want a *CorruptError", i, err)
		}
	}
	for i := range 8 * len(at) {
		if _, _, _, err := pebblestore.DecodeLocation(place, flip(at, i)); !errors.As(err, &corrupt) {
			t.Errorf("bit %d of a place: got error %v, want a *CorruptError", i, err)
		}
	}
	for i := range 8 * len(place) {
		if _, _, _, err := pebblestore.DecodeLocation(flip(place, i), at); !errors.As(err, &corrupt) {
			t.Errorf("bit %d of a place's key: got error %v, want a *CorruptError", i, err)
		}
	}
}

func TestKeysAreSortedByStreamAndRevision(t *testing.T) {
	names := []eventstore.StreamID{"a", "a\x00", "a\x00\x01", "a\x00\xff", "a\x01", "aa", "a\xff", "b"}
	var keys [][]byte
	owner := make(map[string]eventstore.StreamID)
	for _, n := range names {
		var before []byte
		for _, r := range []eventstore.Revision{0, 1, 255, 256, 1 << 32, 1<<64 - 1} {
			k := pebblestore.EventKey(n, r)
			if bytes.Compare(before, k) >= 0 {
				t.Errorf("%q@%d sorts before the revision before it", n, r)
			}
			keys, before, owner[string(k)] = append(keys, k), k, n
		}
	}
	slices.SortFunc(keys, bytes.Compare)
	seen := make(map[eventstore.StreamID]bool)
	for i, k := range keys {
		n := owner[string(k)]
		if i > 0 && owner[string(keys[i-1])] == n {
			continue
		}
		if seen[n] {
			t.Errorf("keys of another stream are among those of %q", n)
		}
		seen[n] = true
	}
}

func FuzzDecode(f *testing.F) {
	key := pebblestore.EventKey("op-1", 3)
	f.Add(key, pebblestore.EncodeEvent(key, sample))
	place := pebblestore.PositionKey(258)
	f.Add(place, pebblestore.EncodeLocation(place, "op-1", 3))
	f.Add([]byte{}, []byte{})
	f.Fuzz(func(t *testing.T, key, value []byte) {
		var corrupt *eventstore.CorruptError
		if e, err := pebblestore.DecodeEvent(key, value); err != nil && !errors.As(err, &corrupt) {
			t.Errorf("got error %v, want a *CorruptError", err)
		} else if err == nil && !bytes.Equal(pebblestore.EventKey(e.Stream, e.Revision), key) {
			t.Errorf("key %x was decoded as %s@%d", key, e.Stream, e.Revision)
		}
		if _, _, _, err := pebblestore.DecodeLocation(key, value); err != nil && !errors.As(err, &corrupt) {
			t.Errorf("got error %v, want a *CorruptError", err)
		}
	})
}
