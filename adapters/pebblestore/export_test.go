package pebblestore

import (
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/writ-pve/writ/adapters/pebblestore/failstop"
)

// For the tests of the stored form.
var (
	EventKey       = eventKey
	EncodeEvent    = encodeEvent
	DecodeEvent    = decodeEvent
	PositionKey    = positionKey
	EncodeLocation = encodeLocation
	DecodeLocation = decodeLocation
)

// Scrub checks a table ten times, as if it had so many bytes. It returns once closing is closed.
func Scrub(disk vfs.FS, path string, bytes uint64, closing chan struct{}) {
	s := &store{
		disk: disk, readTables: readerOptions(Options{FS: disk}.withDefaults()), fs: failstop.New(disk, ""),
		closing: closing, scrubbed: make(chan struct{}),
	}
	s.scrub(slices.Repeat([]table{{path: path, size: bytes, partly: true}}, 10))
}

// WithoutStallTimeout makes a ledger halt as soon as appends wait for disk space.
func WithoutStallTimeout(o Options) Options {
	o.stallTimeout = 1
	return o
}

// HaltsAfterStall reports whether a ledger halts after its appends have waited for disk space for an
// hour, while a compaction is running or not.
func HaltsAfterStall(compacting bool) bool {
	s := newCompactionScheduler(failstop.New(vfs.NewMem(), ""), Options{stallTimeout: time.Minute})
	s.Register(1, busy{})
	var l pebble.EventListener
	s.listen(&l)
	l.WriteStallBegin(pebble.WriteStallBeginInfo{})
	if compacting {
		l.CompactionBegin(pebble.CompactionInfo{})
	}
	s.postponedAt = time.Now().Add(-time.Hour)
	s.retry()
	return s.fs.Reason() != nil
}

// busy is a database that allows no more compactions.
type busy struct{ pebble.DBForCompaction }

func (busy) GetAllowedWithoutPermission() int { return 0 }

// Sublevels returns the number of sublevels of level 0.
func Sublevels(s *Store) int { return int(s.impl.(*store).db.Metrics().Levels[0].Sublevels) }

var DiskFor = diskFor

// Gathered returns how many appends wait for the next group.
func Gathered(s *Store) int { return len(s.impl.(*store).requests) }
