package changefiles

import (
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/writ-pve/writ/domain/change"
	"github.com/writ-pve/writ/internal/durable"
)

// A writer appends to the newest file. It isn't safe for concurrent use.
type writer struct {
	Folder

	opts  Options
	file  *os.File        // nil until the folder is read
	start change.Position // of the first entry that this writer tried to write
	end   change.Position
	day   change.Position // the file's
	prev  string          // digest of the last line
	older uint64          // size of the other files
	dirty bool            // the file may have more in it than end

	release func() // the lock; nil without it
}

// write appends entries durably. After an error, none of them is on record.
func (w *writer) write(entries []change.Entry) error {
	now := w.opts.Now().UTC()
	if err := w.prepare(now, len(entries) == 0); err != nil || len(entries) == 0 {
		return err
	}
	if w.opts.CheckSpace != nil {
		if err := w.opts.CheckSpace(w.older + uint64(w.end.Offset())); err != nil {
			return err
		}
	}

	var text []byte
	prev := w.prev
	var stored []change.Entry
	for _, e := range entries {
		stored = append(stored, e.Stored()...)
	}

	for _, e := range stored {
		if e.At.IsZero() {
			e.At = now
		}
		line, err := json.Marshal(change.ChainedEntry{Entry: e, Prev: prev}, jsontext.AllowInvalidUTF8(true))
		if err != nil {
			return err
		}
		prev = change.Digest(line)
		text = append(text, line...)
		text = append(text, '\n')
	}

	w.start = cmp.Or(w.start, w.end)
	w.dirty = true
	if _, err := w.file.WriteAt(text, w.end.Offset()); err != nil {
		return err
	}
	if err := w.file.Sync(); err != nil {
		return err
	}

	w.dirty, w.prev = false, prev
	w.end += change.Position(len(text))
	return nil
}

// prepare opens the file for the day, and removes what a failed write has left.
func (w *writer) prepare(now time.Time, idle bool) error {
	if w.file == nil {
		if err := w.open(now); err != nil {
			w.close()
			return err
		}
	}

	if w.dirty {
		// Sync, because the next line can go into another file. Otherwise a power failure could bring the removed lines back before it.
		if err := errors.Join(w.file.Truncate(w.end.Offset()), w.file.Sync()); err != nil {
			return err
		}
		w.dirty = false
	}
	if w.file != nil && !w.inPlace() {
		w.close() // the next write finds the end again
		return errors.New("the newest file was removed, or changed by another program")
	}

	today := change.DayOf(now)
	if w.file != nil && (today == w.day || today == w.day-change.OneDay) { // the clock can be set back a little after midnight
		return nil
	}
	if idle { // each day needs a file, so that expire counts it, but only one
		files, err := w.files()
		if err != nil || slices.ContainsFunc(files, func(file dayFile) bool { return file.day == today }) {
			return err
		}
	}
	return w.begin(today)
}

// inPlace reports whether the open file is still in the folder, and ends where the last write did.
func (w *writer) inPlace() bool {
	there, err := os.Stat(w.file.Name())
	if err != nil {
		return false
	}
	opened, err := w.file.Stat()
	return err == nil && os.SameFile(there, opened) && there.Size() == w.end.Offset()
}

// begin creates a file. Its position is after all others, even if the clock was set back.
func (w *writer) begin(today change.Position) error {
	w.close() // after an error, the next write finds the end again
	next := w.fileAt(max(today, w.end.Day()+change.OneDay), today)
	if err := durable.Create(next.path, 0o600, func(*os.File) error { return nil }); err != nil {
		return err
	}
	file, err := os.OpenFile(next.path, os.O_RDWR, 0)
	if err != nil {
		return err
	}

	w.file = file
	w.end = next.first
	w.day = next.day
	return w.expire()
}

func (w *writer) close() {
	if w.file != nil {
		_ = w.file.Close() // everything is synced
		w.file = nil
	}
}

// open finds the end of the record.
func (w *writer) open(now time.Time) error {
	if err := durable.MakeOwnFolder(w.dir); err != nil {
		return err
	}
	if w.opts.Lock != nil && w.release == nil { // two writers would overwrite each other's lines
		release, err := w.opts.Lock(filepath.Join(w.dir, "lock"))
		if err != nil {
			return err
		}
		w.release = release
	}

	files, err := w.files()
	w.end = 0
	if err != nil || len(files) == 0 {
		return err
	}

	newest := files[len(files)-1]
	w.end, w.day = newest.first, newest.day
	for last, err := range w.backwards(context.Background(), math.MaxInt64) {
		if err != nil {
			return err
		}
		w.end = max(w.end, last.next())
		w.prev = cmp.Or(w.prev, change.Digest(last.text)) // if another program has removed lines, the next one shows it
		break
	}

	if w.file, err = os.OpenFile(newest.path, os.O_RDWR, 0); err != nil {
		return err
	}
	if err := w.repair(now); err != nil {
		return err
	}
	return w.expire()
}

// maxTorn is how much of an incomplete line is kept. After a power failure, many zeros can follow it.
const maxTorn = 64 << 10

// repair wraps an incomplete last line, which a crash has left, in a complete one. Its write never returned, so its call
// wasn't passed.
func (w *writer) repair(now time.Time) error {
	torn := make([]byte, maxTorn)
	n, err := w.file.ReadAt(torn, w.end.Offset())
	if n == 0 && errors.Is(err, io.EOF) {
		return nil
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	e := change.Entry{Kind: change.Torn, At: now, Text: strings.Trim(string(torn[:n]), "\x00")}
	line, err := json.Marshal(change.ChainedEntry{Entry: e, Prev: w.prev}, jsontext.AllowInvalidUTF8(true))
	if err != nil {
		return err
	}
	// It replaces the old text in place, so a crash now leaves an incomplete line again.
	if _, err := w.file.WriteAt(append(line, '\n'), w.end.Offset()); err != nil {
		return err
	}
	w.prev = change.Digest(line)
	w.end += change.Position(len(line)) + 1
	return errors.Join(w.file.Truncate(w.end.Offset()), w.file.Sync())
}

// expire deletes the files of the oldest days, and adds up the sizes of the others. While a service records, each day gets a
// file. So expire counts the days that have files: by date, a clock that is ahead would make all files look too old.
func (w *writer) expire() error {
	files, err := w.files()
	if err != nil {
		return err
	}
	w.older = 0
	most := int(math.Ceil(w.opts.Keep.Hours()/24)) + 1 // the newest day isn't over yet
	days := make(map[change.Position]bool)
	for _, file := range slices.Backward(files) {
		days[file.day] = true
		switch size, err := file.size(); {
		case err != nil:
			return err
		case file.first == w.end.Day():
		case len(days) > most:
			if err := os.Remove(file.path); err != nil {
				w.opts.Log.Warn("can't delete old changes", "err", err) // new ones matter more
			}
		default:
			w.older += uint64(size)
		}
	}
	return nil
}
