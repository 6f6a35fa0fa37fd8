package pebblestore_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/writ-pve/writ/adapters/pebblestore"
	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/internal/crashtest"
	"github.com/writ-pve/writ/internal/slowtest"
)

// ledgerToDamage returns a ledger with tables and a log.
func ledgerToDamage(t *testing.T, closed bool) (*crashtest.Disk, []acknowledged) {
	t.Helper()
	disk := crashtest.NewDisk()
	s := create(t, "ledger", small(disk))
	var acks []acknowledged
	for i := range 60 {
		stream := eventstore.StreamID(fmt.Sprintf("op-%d", i))
		events := proposal(stream, i, 2, 900)
		answer, err := s.Append(t.Context(), stream, eventstore.NoStream(), events...)
		if err != nil {
			t.Fatal(err)
		}
		acks = append(acks, acknowledged{stream, answer, events})
	}
	if closed {
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
	return disk.CrashClone(vfs.CrashCloneCfg{}), acks
}

func contents(t *testing.T, disk vfs.FS, name string) []byte {
	t.Helper()
	f, err := disk.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b, err := io.ReadAll(f)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// errHole is a loss that a crash can't cause, because later events exist.
var errHole = errors.New("a hole")

// afterwards opens a damaged ledger, and returns an error unless everything can be read.
func afterwards(disk vfs.FS, acks []acknowledged) error {
	s, err := pebblestore.Open("ledger", small(disk))
	if err != nil {
		return fmt.Errorf("refused: %w", err)
	}
	defer s.Close()
	// Like a submission, before the whole ledger has been verified.
	var lost error
	for _, a := range acks {
		n := 0
		var last error
		for _, last = range s.ReadStream(context.Background(), a.stream, 0) {
			if last == nil {
				n++
			}
		}
		switch {
		case errors.Is(last, eventstore.ErrStreamNotFound) || (last == nil && n < len(a.events)):
			lost = fmt.Errorf("%w: %s has %d of %d events, %v", errAcknowledgedLost, a.stream, n, len(a.events), last)
		case last == nil && lost != nil:
			return fmt.Errorf("%w: %s exists, but before it: %w", errHole, a.stream, lost)
		}
	}
	if lost != nil {
		return lost
	}
	return survived(s, acks)
}

// After a crash, damage to the end of the newest log or manifest looks like a torn write, so the
// newest appends may be missing without an error. Otherwise all damage must be detected.
func TestDamageIsDetected(t *testing.T) {
	slowtest.OnlyInCI(t)
	t.Parallel()
	for _, closed := range []bool{true, false} {
		t.Run(fmt.Sprintf("closed %t", closed), func(t *testing.T) {
			disk, acks := ledgerToDamage(t, closed)
			names, err := disk.List("ledger")
			if err != nil {
				t.Fatal(err)
			}
			each := 8
			switch {
			case slowtest.LongWanted():
				each = 30
			case fewCases():
				each = 3
			}
			rng := rand.New(rand.NewPCG(7, 7))
			detected := make(map[string]int)
			for _, name := range names {
				path := disk.PathJoin("ledger", name)
				whole := contents(t, disk, path)
				damages := map[string][]byte{"emptied": {}, "cut in half": whole[:len(whole)/2]}
				for range min(each, len(whole)) {
					at, bit := rng.IntN(len(whole)), rng.IntN(8)
					flipped := append([]byte(nil), whole...)
					flipped[at] ^= 1 << bit
					damages[fmt.Sprintf("bit %d of byte %d of %d", bit, at, len(whole))] = flipped
				}
				for what, content := range damages {
					copied := disk.CrashClone(vfs.CrashCloneCfg{})
					f, err := copied.Create(path, vfs.WriteCategoryUnspecified)
					if err == nil {
						_, err = f.Write(content)
					}
					if err = errors.Join(err, f.Close()); err != nil {
						t.Fatal(err)
					}
					err = afterwards(copied, acks)
					if err != nil {
						detected[kind(name)]++
					}
					if errors.Is(err, errAcknowledgedLost) && (closed || !tornByCrash(name) || errors.Is(err, errHole)) {
						t.Errorf("%s: %s: %v", name, what, err)
					}
				}
				copied := disk.CrashClone(vfs.CrashCloneCfg{})
				if err := copied.Remove(path); err != nil {
					t.Fatal(err)
				}
				if err := afterwards(copied, acks); errors.Is(err, errAcknowledgedLost) &&
					(closed || !tornByCrash(name) || errors.Is(err, errHole)) {
					t.Errorf("%s: removed: %v", name, err)
				}
			}
			for _, k := range []string{"sst", "log", "MANIFEST"} {
				if detected[k] == 0 {
					t.Errorf("no damage to %s files was detected: got %v", k, detected)
				}
			}
			t.Log(names, detected)
		})
	}
}

func kind(name string) string {
	if _, extension, ok := strings.Cut(name, "."); ok {
		return extension
	}
	kind, _, _ := strings.Cut(name, "-")
	return kind
}

func tornByCrash(name string) bool {
	return strings.HasSuffix(name, ".log") || kind(name) == "MANIFEST"
}
