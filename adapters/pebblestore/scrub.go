package pebblestore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/writ-pve/writ/domain/eventstore"
)

// scrubRate is how many bytes per second are checked in the background.
const scrubRate = 32 << 20

// checkTables checks the frame of each table and counts the keys of all. It checks the newest
// tables completely, up to so many bytes, and returns the others.
func (s *store) checkTables(ctx context.Context, upTo int64) (keys uint64, unread []table, err error) {
	tables, err := s.tables()
	if err != nil {
		return 0, nil, err
	}
	whole := 0
	for i, t := range tables {
		if whole == i && int64(t.size) <= upTo {
			upTo -= int64(t.size)
			whole++
		}
		n, err := s.check(ctx, t, i < whole, unthrottled)
		if err = errors.Join(err, ctx.Err()); err != nil {
			return 0, nil, err
		}
		keys += n
	}
	return keys, tables[whole:], nil
}

// scrub checks the tables that Open hasn't fully checked, until the store is closed. If damage is found,
// by scrub or by anything else, it writes damageFile, so that a new process doesn't
// continue until it reads the same block.
func (s *store) scrub(unread []table) {
	defer close(s.scrubbed)
	for _, t := range unread {
		if s.stopping() {
			break
		}
		if err := s.checkUsed(context.Background(), t, s.throttle); s.damaged(err) != nil && s.fs.Reason() == nil {
			s.log.Warn("ledger: can't check a table", "err", err)
		}
	}

	select {
	case <-s.closing:
	case <-s.fs.Halted():
	}
	why := s.fs.Reason()
	var corrupt *eventstore.CorruptError
	if !errors.As(why, &corrupt) {
		return
	}

	s.log.Error("ledger damaged: it takes no more appends; restore the folder from a backup", "dir", s.dir, "err", why)
	// Without the file, the next process finds the damage when it reads or scrubs the block.
	if err := writeFile(s.disk, s.dir, damageFile, fmt.Appendf(nil, "%s %s\n", time.Now().UTC().Format(time.RFC3339), why)); err != nil {
		s.log.Error("ledger: can't write "+damageFile, "err", err)
	}
}

func unthrottled(int) {}

// throttle waits as long as reading so many bytes may take, or until the store stops.
func (s *store) throttle(bytes int) {
	pause := time.NewTimer(time.Duration(bytes) * time.Second / scrubRate)
	defer pause.Stop()
	select {
	case <-pause.C:
	case <-s.closing:
	case <-s.fs.Halted():
	}
}

// stopping reports whether the store is being closed or has halted.
func (s *store) stopping() bool {
	select {
	case <-s.closing:
		return true
	default:
		return s.fs.Reason() != nil
	}
}

// checkUsed checks a table completely. It ignores errors if a compaction has replaced the
// table meanwhile.
func (s *store) checkUsed(ctx context.Context, t table, pause func(bytes int)) error {
	_, err := s.check(ctx, t, true, pause)
	if err == nil {
		return nil
	}
	tables, listErr := s.tables()
	if listErr != nil {
		return err
	}
	for _, u := range tables {
		if u.number == t.number {
			return err
		}
	}
	return nil
}

// damaged halts the store if err reports damage: an append could rest on the damage, and
// a compaction could spread it. It returns err.
func (s *store) damaged(err error) error {
	var corrupt *eventstore.CorruptError
	if errors.As(err, &corrupt) {
		s.fs.Halt(err)
	}
	return err
}

// readDamageNote returns the content of damageFile; empty if there is none.
func readDamageNote(disk vfs.FS, dir string) (string, error) {
	b, err := readFile(disk, disk.PathJoin(dir, damageFile))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err != nil {
		return "", err
	}
	if b = bytes.TrimSpace(b); len(b) == 0 {
		return "unknown", nil
	}
	return string(b), nil
}

// A table is one of pebble's files of sorted keys. It never changes.
type table struct {
	number            uint64 // newer files have higher numbers
	path              string
	size              uint64
	smallest, largest []byte // keys, according to the manifest
	partly            bool   // only some of its keys count
}

// tables returns the tables in use, newest first.
func (s *store) tables() ([]table, error) {
	levels, err := s.db.SSTables()
	if err != nil {
		return nil, translate(err, "")
	}
	var all []table
	for _, level := range levels {
		for _, t := range level {
			number := uint64(t.BackingSSTNum)
			all = append(all, table{
				number: number, path: s.disk.PathJoin(s.dir, fmt.Sprintf("%06d.sst", number)), size: t.Size,
				smallest: t.Smallest.UserKey, largest: t.Largest.UserKey, partly: t.Virtual,
			})
		}
	}
	slices.SortFunc(all, func(a, b table) int { return cmp.Compare(b.number, a.number) })
	return all, nil
}

// check reads the frame of a table: footer, properties, index, first and last block, each with
// its checksum. It compares the first and last key with the manifest. If whole, it reads all
// other blocks as well, and then calls pause. An *eventstore.CorruptError means
// that the table is damaged; after other errors its state is unknown.
func (s *store) check(ctx context.Context, t table, whole bool, pause func(bytes int)) (keys uint64, err error) {
	damaged := func(err error) error {
		return &eventstore.CorruptError{Why: fmt.Sprintf("table %s: %s", t.path, err)}
	}

	file, err := s.disk.Open(t.path)
	if err != nil {
		return 0, err
	}
	readable, err := sstable.NewSimpleReadable(file)
	if err != nil {
		return 0, errors.Join(err, file.Close())
	}

	// From here on, read errors count as damage.
	r, err := sstable.NewReader(ctx, readable, s.readTables)
	if err != nil {
		return 0, errors.Join(damaged(err), readable.Close())
	}
	defer func() { err = errors.Join(err, r.Close()) }()

	properties, err := r.ReadPropertiesBlock(ctx, nil)
	if err != nil {
		return 0, damaged(err)
	}
	if !t.partly {
		if err := checkEnds(r, t); err != nil {
			return 0, damaged(err)
		}
	}

	if !whole {
		return properties.NumEntries, nil
	}
	if err := r.ValidateBlockChecksums(); err != nil {
		return 0, damaged(err)
	}
	pause(int(t.size))
	return properties.NumEntries, nil
}

// checkEnds detects an undamaged table in the place of another one.
func checkEnds(r *sstable.Reader, t table) error {
	it, err := r.NewIter(sstable.NoTransforms, nil, nil, sstable.AssertNoBlobHandles)
	if err != nil {
		return err
	}
	var first, last []byte
	if kv := it.First(); kv != nil {
		first = bytes.Clone(kv.K.UserKey)
	}
	if kv := it.Last(); kv != nil {
		last = bytes.Clone(kv.K.UserKey)
	}
	if err := errors.Join(it.Error(), it.Close()); err != nil {
		return err
	}
	if !bytes.Equal(first, t.smallest) || !bytes.Equal(last, t.largest) {
		return fmt.Errorf("its keys go from %x to %x, in the manifest from %x to %x", first, last, t.smallest, t.largest)
	}
	return nil
}
