package pebblestore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/writ-pve/writ/domain/eventstore"

	"github.com/writ-pve/writ/adapters/pebblestore/failstop"
)

// A store implements [Store].
type store struct {
	dir      string
	ledger   eventstore.LedgerID
	db       *pebble.DB
	fs       *failstop.FS
	disk     vfs.FS
	log      *slog.Logger
	clock    func() time.Time
	maxGroup int

	readTables sstable.ReaderOptions
	imported   imported
	system     bool // see Options.SystemStreams

	requests chan *request
	closing  chan struct{} // closed by Close
	written  chan *group   // not yet durable, in order
	stopped  chan struct{} // closed when the last group is answered
	scrubbed chan struct{} // closed when scrub has ended

	// Reads hold life shared, because a closed db must not be called.
	life   sync.RWMutex
	closed bool // guarded by life

	mu      sync.Mutex          // guards the three below
	end     eventstore.Position // events up to here are durable, and later ones hidden
	changed chan struct{}       // closed when end moves
	heads   map[eventstore.StreamID]*atomic.Pointer[eventstore.Recorded]

	backups sync.Mutex // held during a backup
}

// Create makes a new ledger in a folder that is empty or doesn't exist. When it returns nil,
// the ledger is durable. After an error or a crash, the folder isn't a ledger and must be
// emptied before the next attempt.
func Create(dir string, ledger eventstore.LedgerID, o Options) error {
	nothing := func(*pebble.DB) error { return nil }
	if err := create(dir, ledger, o.withDefaults(), nothing); err != nil {
		return fmt.Errorf("create ledger %s: %w", dir, err)
	}
	return nil
}

// create makes a ledger with the content that fill writes.
func create(dir string, ledger eventstore.LedgerID, o Options, fill func(*pebble.DB) error) error {
	if err := checkLedgerID(ledger); err != nil {
		return err
	}
	if err := checkEmpty(o.FS, dir); err != nil {
		return err
	}

	// The ledger holds complete writs, so only its owner may read it.
	if err := o.FS.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	g := failstop.New(o.FS, dir)
	db, err := openPebble(dir, o, g, func(p *pebble.Options) { p.ErrorIfExists = true })
	if err != nil {
		return err
	}

	err = g.UnlessHalted(func() error {
		if err := fill(db); err != nil {
			return err
		}
		// This also syncs everything that fill wrote.
		return db.Set(metaKey("ledger"), []byte(ledger), pebble.Sync)
	})
	if err = errors.Join(err, g.ReleaseRemovals()); err != nil {
		// Don't close the database, because that would write more.
		g.Halt(err)
		return errors.Join(err, g.Unlock())
	}

	if err := g.UnlessHalted(db.Close); err != nil {
		return errors.Join(err, g.Unlock())
	}

	if o.Unfinished {
		if err := writeFile(o.FS, dir, unfinishedFile, []byte(unfinishedText)); err != nil {
			return err
		}
	}

	// Write the marker last: without it the folder isn't a ledger.
	return writeFile(o.FS, dir, markerFile, currentMarker(ledger).encode())
}

// Open opens a ledger. It rejects a folder that doesn't exist, is empty, isn't a ledger, needs a
// newer program, is unfinished, or is open in another process. It returns an *eventstore.CorruptError if
// events are missing, or if the tables it checks are damaged (see Options.CheckAtOpen).
// A rejected folder keeps all its files.
//
// After a crash, every acknowledged append is on record. An append that was in progress is on
// record completely or not at all.
func Open(dir string, o Options) (*Store, error) {
	if o.FS == nil {
		o.FS = diskFor(dir)
	}
	o = o.withDefaults()
	m, err := readMarker(o.FS, dir)
	if err != nil {
		return nil, err
	}
	if !o.Unfinished {
		if err := checkFinished(o.FS, dir); err != nil {
			return nil, fmt.Errorf("open ledger %s: %w", dir, err)
		}
	}

	s, err := hold(context.Background(), dir, m, o)
	if err != nil {
		return nil, err
	}
	return &Store{s}, nil
}

// hold opens the folder that a marker describes. ctx is only for opening.
func hold(ctx context.Context, dir string, m marker, o Options) (*store, error) {
	g := failstop.New(o.FS, dir)
	db, err := openPebble(dir, o, g, func(p *pebble.Options) { p.ErrorIfNotExists = true })
	if err != nil {
		return nil, fmt.Errorf("open ledger %s: %w", dir, err)
	}
	s := &store{
		dir: dir, ledger: m.ledger, db: db, fs: g, disk: o.FS, log: o.Logger, clock: o.Clock, maxGroup: o.MaxGroup,
		readTables: readerOptions(o), system: o.SystemStreams,

		requests: make(chan *request, o.MaxGroup),
		closing:  make(chan struct{}),
		written:  make(chan *group, maxWrittenGroups),
		stopped:  make(chan struct{}),
		scrubbed: make(chan struct{}),
		changed:  make(chan struct{}),
		heads:    make(map[eventstore.StreamID]*atomic.Pointer[eventstore.Recorded]),
	}
	unread, err := s.start(ctx, o)
	if err != nil {
		// Not closed: closing would change the folder.
		g.Halt(err)
		return nil, errors.Join(fmt.Errorf("open ledger %s: %w", dir, err), g.Unlock())
	}
	go s.commitAll()
	go s.acknowledgeAll()
	go s.scrub(unread) //nolint:contextcheck,gosec // it ends with the store
	return s, nil
}

// start checks the ledger before it changes the folder. It returns the tables that it hasn't
// checked completely.
func (s *store) start(ctx context.Context, o Options) (unread []table, err error) {
	noted, err := readDamageNote(s.disk, s.dir)
	if err != nil {
		return nil, err
	}
	if noted != "" {
		o.CheckAtOpen = math.MaxInt64
		s.log.Warn("ledger: damage was found earlier, checking everything", "dir", s.dir, "found", noted)
	}

	keys, unread, err := s.checkTables(ctx, o.CheckAtOpen)
	if err == nil {
		err = s.checkComplete(ctx, keys, noted != "")
	}
	if err != nil {
		return nil, err
	}

	// Now the files that the manifest doesn't name may be deleted.
	if err := errors.Join(s.fs.ReleaseRemovals(), s.fs.Reason()); err != nil {
		return nil, err
	}
	if noted != "" {
		// If this fails, the next Open checks everything again.
		if err := s.disk.Remove(s.disk.PathJoin(s.dir, damageFile)); err != nil {
			return nil, err
		}
	}

	if err := s.writeEnd(); err != nil {
		return nil, err
	}
	if err := writeFile(s.disk, s.dir, ownerFile, ownerText(o.Clock())); err != nil {
		return nil, err
	}

	s.log.Info("ledger opened", "ledger", s.ledger, "dir", s.dir, "position", uint64(s.end))
	return unread, nil
}

func (s *store) Halted() <-chan struct{} { return s.fs.Halted() }

func (s *store) SyncTimes() (count uint64, within map[float64]uint64, sum float64) {
	return s.fs.SyncTimes()
}

func (s *store) HaltReason() error { return s.fs.Reason() }

// openPebble opens the database. Its errors hold no pebble types.
func openPebble(dir string, o Options, g *failstop.FS, with func(*pebble.Options)) (*pebble.DB, error) {
	p := pebbleOptions(o, g)
	with(p)
	merging := newCompactionScheduler(g, o)
	merging.listen(p.EventListener)
	p.Experimental.CompactionScheduler = merging

	opened := make(chan *pebble.DB, 1)
	err := g.UnlessHalted(func() error {
		db, err := openWithinCache(dir, p)
		opened <- db
		return err
	})
	if err == nil {
		return <-opened, nil
	}

	g.Halt(err)
	var broken *fs.PathError
	if lockErr := g.LockError(); lockErr != nil && !errors.As(lockErr, &broken) {
		return nil, fmt.Errorf(
			"it is held by %s: stop that process first, because a ledger must only have one writer (%w)",
			describeOwner(o.FS, dir), lockErr,
		)
	}
	if broken != nil { // translate would hide its cause, such as a read-only lock file
		return nil, errors.Join(broken, g.Unlock())
	}
	return nil, errors.Join(translate(err, ""), g.Unlock())
}

// checkComplete finds the end of the ledger, and checks that no events are missing. Pebble
// treats a damaged manifest as one that ends at the damage, and a damaged end of the log
// as torn by a crash. Either would silently lose events, and then an op could run again.
// keys is the number of keys in tables. Right after opening, that is all keys, because pebble
// has put the content of the log into a table.
func (s *store) checkComplete(ctx context.Context, keys uint64, every bool) error {
	id, closer, err := s.db.Get(metaKey("ledger"))
	if errors.Is(err, pebble.ErrNotFound) {
		return &eventstore.CorruptError{Why: "the record of the ledger's id is gone: restore the folder from a backup"}
	}
	if err != nil {
		return translate(err, "")
	}
	got := eventstore.LedgerID(id)
	if err := closer.Close(); err != nil {
		return translate(err, "")
	}
	if got != s.ledger {
		return &eventstore.CorruptError{
			Why: fmt.Sprintf(
				"%s names ledger %s, the events are of ledger %.40q: the files of two ledgers are mixed",
				markerFile, s.ledger, got,
			),
		}
	}

	if s.end, err = s.lastPosition(); err != nil {
		return err
	}
	known, err := readEnd(s.disk, s.dir)
	if err != nil {
		return err
	}
	if s.imported, err = readImported(s.db); err != nil {
		return err
	}
	if known = max(known, uint64(s.imported.end)); uint64(s.end) < known {
		return &eventstore.CorruptError{
			Why: fmt.Sprintf(
				"the ledger ends at position %d, but it had reached %d: "+
					"events are missing, restore the folder from a backup",
				s.end, known,
			),
		}
	}

	// Keys are written once and never removed, so their number follows from the end.
	if keys == s.imported.keysUpTo(s.end) && !every {
		return nil
	}
	s.log.Warn("ledger: checking every event", "dir", s.dir, "events", uint64(s.end))
	return s.verifyEvents(ctx, s.end)
}

// lastPosition returns the newest position on record.
func (s *store) lastPosition() (eventstore.Position, error) {
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: []byte{positionPrefix}, UpperBound: []byte{positionPrefix + 1}})
	if err != nil {
		return 0, translate(err, "")
	}
	defer it.Close()
	if !it.Last() {
		return 0, translate(it.Error(), "")
	}
	if len(it.Key()) != 9 {
		return 0, &eventstore.CorruptError{Why: fmt.Sprintf("position key %x has %d bytes, want 9", it.Key(), len(it.Key()))}
	}
	return eventstore.Position(binary.BigEndian.Uint64(it.Key()[1:])), nil
}

func (s *store) writeEnd() error {
	return writeFile(s.disk, s.dir, endFile, fmt.Appendf(nil, "%d\n", s.end))
}

func (s *store) LedgerID() eventstore.LedgerID { return s.ledger }

func (s *store) Close() error {
	s.mu.Lock()
	select {
	case <-s.closing:
		s.mu.Unlock()
		return nil
	default:
		close(s.closing)
	}
	s.mu.Unlock()

	select {
	case <-s.stopped:
	case <-s.fs.Halted(): // the committer may never return
	}
	<-s.scrubbed

	s.life.Lock()
	defer s.life.Unlock()
	s.closed = true
	if why := s.fs.Reason(); why != nil {
		// Pebble may hold its own locks for ever, so it can't be closed.
		return errors.Join(fmt.Errorf("close ledger %s: it had stopped: %w", s.dir, why), s.fs.Unlock())
	}

	// Remove the file before releasing the lock. Afterwards it could be the next owner's.
	err := s.disk.Remove(s.disk.PathJoin(s.dir, ownerFile))
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	err = errors.Join(err, s.writeEnd())
	if err = errors.Join(err, s.fs.UnlessHalted(s.db.Close), s.fs.Unlock()); err != nil {
		return fmt.Errorf("close ledger %s: %w", s.dir, err)
	}
	return nil
}

// translate hides pebble's error types.
func translate(err error, stream eventstore.StreamID) error {
	if err == nil {
		return nil
	}
	var ours *eventstore.CorruptError
	if errors.As(err, &ours) {
		return ours
	}
	if pebble.IsCorruptionError(err) {
		return &eventstore.CorruptError{Stream: stream, Why: err.Error()}
	}
	return errors.New(err.Error())
}
