package pebblestore

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/writ-pve/writ/adapters/pebblestore/failstop"
)

const (
	// baseLevelBytes is the target size of the base level. A compaction merges it with all
	// tables of level 0 at once. Under continuous writes it can grow to twice that.
	baseLevelBytes = 1 << 30
	// MaxCompactionBytes is the most disk space that a compaction needs before it deletes the
	// tables it replaces: that of the base level, and of what is merged with it. Between
	// other levels, pebble exceeds it only while twice as much is free.
	MaxCompactionBytes = 3 << 30
	// retryCompaction is the pause before a compaction that lacked disk space is tried again.
	retryCompaction = time.Second
)

// A compactionScheduler allows one compaction at a time, and none while
//
//   - the store has halted. A compaction that meets a damaged block before it has written
//     anything isn't stopped by failstop.FS. Pebble would repeat it for ever, at full speed;
//   - the disk has less space than the compaction may need. The compaction would use up the
//     reserve for recording how ops end, and a failed write halts the ledger.
//
// Without compactions look-ups get slower, and once level 0 has maxSublevels sublevels, appends
// wait. So before accepting new work, callers check that this space is free too, see
// [Store.CompactionSpace]. If appends wait for stallTimeout nevertheless, the store halts with
// a reason, because a ledger that waits for ever looks like a slow one, and can't be closed.
type compactionScheduler struct {
	pebble.CompactionScheduler
	fs           *failstop.FS
	reserve      uint64        // bytes of the disk that compactions leave free
	stallTimeout time.Duration // for appends that wait because the disk has no space

	mu          sync.Mutex // guards what follows; taken after all of pebble's
	postponedAt time.Time  // since when compactions wait for disk space; zero while they don't
	retrying    bool       // retry is scheduled
	stalled     bool       // appends wait for a compaction
	compacting  bool
}

// newCompactionScheduler wraps pebble's own scheduler, without the ticker that asks ten times
// a second whether a compaction may start.
func newCompactionScheduler(g *failstop.FS, o Options) *compactionScheduler {
	return &compactionScheduler{
		CompactionScheduler: pebble.NewConcurrencyLimitSchedulerWithNoPeriodicGrantingForTest(),
		fs:                  g, reserve: o.Reserve, stallTimeout: o.stallTimeout,
	}
}

// Register implements [pebble.CompactionScheduler].
func (s *compactionScheduler) Register(goroutines int, db pebble.DBForCompaction) {
	s.CompactionScheduler.Register(goroutines, &gatedDB{DBForCompaction: db, scheduler: s})
}

type gatedDB struct {
	pebble.DBForCompaction
	scheduler *compactionScheduler
}

// GetAllowedWithoutPermission implements [pebble.DBForCompaction]. It is called before
// each compaction, and after each flush.
func (m *gatedDB) GetAllowedWithoutPermission() int {
	if m.scheduler.fs.Reason() != nil {
		return 0
	}
	if !m.scheduler.hasSpace() {
		m.scheduler.postpone()
		return 0
	}
	m.scheduler.resume()
	return m.DBForCompaction.GetAllowedWithoutPermission()
}

// hasSpace compares the free space with the size of all tables, which no compaction exceeds. It
// adds up files, because it is called with pebble's locks held and so can't ask pebble.
func (s *compactionScheduler) hasSpace() bool {
	g := s.fs
	disk, err := g.GetDiskUsage(g.Dir())
	if err != nil || disk.AvailBytes >= MaxCompactionBytes+s.reserve {
		return true // if the free space is unknown, just try
	}
	tables := uint64(0)
	names, err := g.List(g.Dir())
	if err != nil {
		return true
	}
	for _, name := range names {
		if filepath.Ext(name) != ".sst" {
			continue
		}
		// A table that is gone was replaced.
		if info, err := g.Stat(g.PathJoin(g.Dir(), name)); err == nil {
			tables += uint64(info.Size())
		}
	}
	return tables+s.reserve <= disk.AvailBytes
}

// postpone schedules a retry, which runs without pebble's locks.
func (s *compactionScheduler) postpone() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.postponedAt.IsZero() {
		s.postponedAt = time.Now()
	}
	if !s.retrying {
		s.retrying = true
		time.AfterFunc(retryCompaction, s.retry)
	}
}

func (s *compactionScheduler) resume() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.postponedAt = time.Time{}
}

func (s *compactionScheduler) retry() {
	s.mu.Lock()
	s.retrying = false
	// During a compaction the disk has less space than before and after it.
	waitedTooLong := !s.postponedAt.IsZero() && time.Since(s.postponedAt) >= s.stallTimeout
	hopeless := s.stalled && !s.compacting && waitedTooLong
	s.mu.Unlock()
	// Releasing a permission wakes the compactions that wait for one.
	if granted, permission := s.TrySchedule(); granted {
		permission.Done()
	} else if hopeless {
		s.fs.Halt(fmt.Errorf("its tables must be compacted before the next append, but the disk has no space for that: %w", syscall.ENOSPC))
	}
}

// listen keeps track of write stalls and compactions.
func (s *compactionScheduler) listen(l *pebble.EventListener) {
	note := func(change func()) {
		s.mu.Lock()
		defer s.mu.Unlock()
		change()
	}
	l.WriteStallBegin = func(pebble.WriteStallBeginInfo) { note(func() { s.stalled = true }) }
	l.WriteStallEnd = func() { note(func() { s.stalled = false }) }
	l.CompactionBegin = func(pebble.CompactionInfo) { note(func() { s.compacting = true }) }
	// The timeout restarts, because the replaced tables are still being deleted.
	l.CompactionEnd = func(pebble.CompactionInfo) { note(func() { s.compacting, s.postponedAt = false, time.Time{} }) }
}

func (s *store) CompactionSpace() (uint64, error) {
	done, err := s.reading(context.Background())
	if err != nil {
		return 0, err
	}
	defer done()
	var m *pebble.Metrics
	// After a halt, pebble may never return.
	if err := s.fs.UnlessHalted(func() error { m = s.db.Metrics(); return nil }); err != nil {
		return 0, err
	}
	tables, written := uint64(m.Total().TablesSize), uint64(m.Compact.InProgressBytes)
	needs := min(tables, MaxCompactionBytes)
	return needs - min(needs, written), nil
}

func (s *store) DiskSpace() (free, total uint64, err error) {
	u, err := s.disk.GetDiskUsage(s.dir)
	if err != nil {
		return 0, 0, fmt.Errorf("ask for the free space in %s: %w", s.dir, err)
	}
	return u.AvailBytes, u.TotalBytes, nil
}

// FreeSpace returns how many bytes are free on the disk of a folder.
func FreeSpace(dir string) (uint64, error) {
	u, err := vfs.Default.GetDiskUsage(dir)
	if err != nil {
		return 0, fmt.Errorf("ask for the free space in %s: %w", dir, err)
	}
	return u.AvailBytes, nil
}
