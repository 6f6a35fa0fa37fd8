package pebblestore

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/writ-pve/writ/domain/eventstore"

	"github.com/writ-pve/writ/adapters/pebblestore/failstop"
)

// Options of a store. The zero value is for production.
type Options struct {
	// Logger also receives pebble's messages, most of them at debug level. Nil: nothing is logged.
	Logger *slog.Logger
	// Clock sets the times of events. Nil: time.Now.
	Clock func() time.Time
	// CacheBytes is the memory for blocks read from disk, besides the tables in memory.
	// 0: 16 MiB, which holds the filters of a million ops.
	CacheBytes int64
	// MemTableBytes is the size of a table in memory. Opening reads as much from the
	// log. 0: 16 MiB.
	MemTableBytes uint64
	// MaxGroup bounds the appends that share one fsync. 0: 256.
	MaxGroup int
	// SystemStreams allows appends to streams whose names start with $. It is for the
	// EventStoreDB server, which keeps metadata in $$name, and never for a ledger of ops.
	SystemStreams bool
	// CheckAtOpen is how many bytes of tables, newest first, Open checks completely. The
	// others are checked in the background. 0: 64 MiB. Negative: none.
	CheckAtOpen int64
	// Reserve is how many bytes of the disk compactions leave free. 0: 64 MiB.
	Reserve uint64
	// Unfinished is for the target of a copy. Create then makes a ledger that Open rejects without
	// this option, until [Store.Finish] has succeeded.
	Unfinished bool
	// FS replaces the disk in tests. Nil: the operating system's.
	FS vfs.FS

	// stallTimeout is how long appends may wait for a compaction while the disk
	// has no space for one. 0: 10 s.
	stallTimeout time.Duration
}

// maxSublevels is how many sublevels level 0 may have before appends wait for a compaction.
// Each start adds one, and none is removed while the disk has no space for compactions.
const maxSublevels = 64

func (o Options) withDefaults() Options {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Clock == nil {
		o.Clock = time.Now
	}
	if o.CacheBytes <= 0 {
		o.CacheBytes = 16 << 20
	}
	if o.MemTableBytes == 0 {
		o.MemTableBytes = 16 << 20
	}
	if o.MaxGroup <= 0 {
		o.MaxGroup = 256
	}
	if o.CheckAtOpen == 0 {
		o.CheckAtOpen = 64 << 20
	}
	if o.Reserve == 0 {
		o.Reserve = 64 << 20
	}
	if o.stallTimeout == 0 {
		o.stallTimeout = 10 * time.Second
	}
	if o.FS == nil {
		o.FS = vfs.Default
	}
	return o
}

func pebbleOptions(o Options, g *failstop.FS) *pebble.Options {
	p := &pebble.Options{
		FS:           g,
		MemTableSize: o.MemTableBytes,
		// Pebble counts two tables in memory as part of its cache: the one being written,
		// and the one being flushed or kept for reuse.
		CacheSize: o.CacheBytes + 2*int64(o.MemTableBytes),
		// Pinned, because pebble's default changes with its version. This version records
		// in the log how far it was synced, which distinguishes damage in the middle
		// of a log from a tail torn by a crash.
		FormatMajorVersion: pebble.FormatWALSyncChunks,
		// Only deletions need table statistics. And pebble would read those of a damaged
		// table again and again.
		DisableTableStats: true,
		// Opening reads the whole manifest. By default it grows to 128 MiB, which takes
		// seconds to read. With 1, pebble rewrites it when the changes outweigh the content.
		MaxManifestFileSize: 1,
		Logger:              &failstop.Logger{Log: o.Logger, FS: g},
		EventListener: &pebble.EventListener{
			// Pebble would retry a failed flush or compaction at once, for ever.
			BackgroundError: func(err error) {
				g.Halt(fmt.Errorf("background work: %w", err))
				o.Logger.Error("ledger stopped: background work failed", "err", err)
			},
			DataCorruption: func(info pebble.DataCorruptionInfo) {
				g.Halt(&eventstore.CorruptError{Why: fmt.Sprintf("table %s: %v", info.Path, info.Details)})
			},
			DiskSlow: func(info pebble.DiskSlowInfo) {
				o.Logger.Warn("disk slow", "file", info.Path, "duration", info.Duration)
			},
		},
	}

	// Ops have random names, so each flushed table overlaps all others of its level. With
	// pebble's own threshold of 4, compactions take some 7 percent more of the processor time
	// of a busy ledger.
	p.L0CompactionThreshold = 8
	p.L0StopWritesThreshold = maxSublevels
	// Otherwise many reads, as for a rebuild of the views, make pebble rewrite the whole ledger to merge a few small tables.
	p.Experimental.ReadSamplingMultiplier = -1
	p.LBaseMaxBytes = baseLevelBytes

	for i := range p.TargetFileSizes {
		p.TargetFileSizes[i] = 64 << 20 // large, because opening checks every table
	}
	for i := range p.Levels {
		p.Levels[i].FilterPolicy = bloom.FilterPolicy(10)
	}
	return p
}

// readerOptions returns the options for reading the tables that pebble writes.
func readerOptions(o Options) sstable.ReaderOptions {
	p := pebbleOptions(o, failstop.New(o.FS, ""))
	p.EnsureDefaults()
	return p.MakeReaderOptions()
}
