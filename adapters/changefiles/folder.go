// Package changefiles keeps the record of changes in files of JSON lines, one for each day. Each line holds the SHA-256
// of the previous one, so a changed or removed line shows.
package changefiles

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/go-json-experiment/json"

	"github.com/writ-pve/writ/domain/change"
)

// A Folder holds a record. It can be read while a service writes to it.
type Folder struct{ dir string }

// At returns the record in a folder. Without a folder, it is empty.
func At(dir string) Folder { return Folder{dir} }

// A Line is an entry with its position. If the line can't be read, the entry is empty: audits report that.
type Line struct {
	change.Entry

	Next change.Position // of the following line
	// CaughtUp is set by Follow after the newest line. The entry is empty.
	CaughtUp bool
}

// A dayFile holds changes of one day. After the clock was set back, a day can have several.
type dayFile struct {
	path  string
	first change.Position // where its lines begin
	day   change.Position
}

const extension = ".jsonl"

// fileAt returns a file of a day. Its name only has a number if another file has the day's position.
func (f Folder) fileAt(first, day change.Position) dayFile {
	name := day.Date().Format(time.DateOnly)
	if first != day {
		name += "." + strconv.FormatInt(int64(first/change.OneDay), 10)
	}
	return dayFile{filepath.Join(f.dir, name+extension), first, day}
}

// files lists the files in the order in which they were written.
func (f Folder) files() ([]dayFile, error) {
	entries, err := os.ReadDir(f.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var all []dayFile
	for _, entry := range entries {
		date, number, _ := strings.Cut(strings.TrimSuffix(entry.Name(), extension), ".")
		day, err := time.Parse(time.DateOnly, date)
		if err != nil {
			continue
		}
		first := change.DayOf(day)
		if n, err := strconv.ParseInt(number, 10, 24); err == nil {
			first = change.Position(n) * change.OneDay
		}
		if file := f.fileAt(first, change.DayOf(day)); filepath.Base(file.path) == entry.Name() {
			all = append(all, file)
		}
	}
	slices.SortFunc(all, func(a, b dayFile) int { return cmp.Compare(a.first, b.first) })
	return all, nil
}

// Copy writes all complete lines, as they are in the files.
func (f Folder) Copy(ctx context.Context, w io.Writer) error {
	out := bufio.NewWriterSize(w, blockSize)
	for raw, err := range f.forwards(ctx, 0) {
		if err == nil {
			_, err = fmt.Fprintf(out, "%s\n", raw.text)
		}
		if err != nil {
			return err
		}
	}
	return out.Flush()
}

// A rawLine is a line that isn't parsed yet, which takes most of the time.
type rawLine struct {
	text []byte // without the newline
	at   change.Position
}

func (l rawLine) next() change.Position { return l.at + change.Position(len(l.text)) + 1 }

func (l rawLine) parse() Line {
	var e change.Entry
	if json.Unmarshal(l.text, &e) != nil {
		e = change.Entry{}
	}
	return Line{Entry: e.Loaded(), Next: l.next()}
}

// forwards returns the lines from a position on, oldest first.
func (f Folder) forwards(ctx context.Context, from change.Position) iter.Seq2[rawLine, error] {
	return func(yield func(rawLine, error) bool) {
		for begin := change.Position(-1); begin < from; {
			begin = from
			files, err := f.files() // list again after the newest file, which can grow until the next one begins
			if err != nil {
				yield(rawLine{}, err)
				return
			}
			for _, file := range files {
				if file.first < from.Day() {
					continue
				}
				var more bool
				if from, more = file.read(ctx, max(file.first, from), yield); !more {
					return
				}
			}
		}
	}
}

// read yields the lines from a position on, even if the file is deleted meanwhile, and returns where they end. more is false
// after an error, or if yield returns false.
func (d dayFile) read(ctx context.Context, at change.Position, yield func(rawLine, error) bool) (end change.Position, more bool) {
	file, err := os.Open(d.path)
	if errors.Is(err, fs.ErrNotExist) {
		return at, true
	}
	if err != nil {
		yield(rawLine{}, err)
		return at, false
	}
	defer file.Close()

	for {
		lines, err := linesOf(ctx, file, at, at+blockSize)
		if err != nil {
			yield(rawLine{}, err)
			return at, false
		}
		if len(lines) == 0 {
			return at, true
		}

		for _, l := range lines {
			if !yield(l, nil) {
				return at, false
			}
			at = l.next()
		}
	}
}

// backwards returns the lines before a position, newest first.
func (f Folder) backwards(ctx context.Context, before change.Position) iter.Seq2[rawLine, error] {
	return func(yield func(rawLine, error) bool) {
		files, err := f.files()
		if err != nil {
			yield(rawLine{}, err)
			return
		}

		for _, file := range slices.Backward(files) {
			if !file.readBackwards(ctx, before, yield) {
				return
			}
		}
	}
}

// readBackwards yields the file's lines before a position, newest first. It returns false after an error, or if yield
// returns false.
func (d dayFile) readBackwards(ctx context.Context, before change.Position, yield func(rawLine, error) bool) bool {
	size, err := d.size()
	if err != nil {
		yield(rawLine{}, err)
		return false
	}

	for end := min(before, d.first+size); end > d.first; {
		lines, begin, err := d.blockBefore(ctx, end)
		for _, l := range slices.Backward(lines) {
			if !yield(l, nil) {
				return false
			}
		}
		if err != nil {
			yield(rawLine{}, err)
			return false
		}
		end = begin
	}
	return true
}

// blockBefore returns the complete lines of the block that ends at a position, and where the block before it must end.
// If ctx has ended, it returns the lines together with the error.
func (d dayFile) blockBefore(ctx context.Context, end change.Position) ([]rawLine, change.Position, error) {
	begin := max(d.first, end-blockSize)
	lines, err := d.block(ctx, begin, end)
	if errors.Is(err, errLong) {
		err = nil // a crash can leave a long end without a newline
	}

	// The block may begin inside its first line, so leave that line to the block before it.
	if begin > d.first && len(lines) > 0 {
		if rest := lines[0].next(); rest < end {
			begin = rest
		}
		lines = lines[1:]
	}
	return lines, begin, err
}

// size returns 0 if the file is missing.
func (d dayFile) size() (change.Position, error) {
	info, err := os.Stat(d.path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return change.Position(info.Size()), nil
}

// between returns the part of the record with all changes in a period. A zero time sets no limit.
func (f Folder) between(from, until time.Time) (first, end change.Position, err error) {
	files, err := f.files()
	first = math.MaxInt64
	past := false // a file after that time is included
	for _, file := range files {
		switch {
		case until.IsZero() || file.day <= change.DayOf(until):
			past = false
		case past:
			continue
		default: // it can begin with a gap of that time, or with the day before if the clock was set back a little
			size, err := file.size()
			if err != nil {
				return 0, 0, err
			}
			past = size > 0
		}
		if from.IsZero() || file.day >= change.DayOf(from) {
			first, end = min(first, file.first), file.first+change.OneDay
		}
	}
	return first, end, err
}

// blockSize is how much of a file is read at a time. It is more than any line.
const blockSize = 1 << 20

var errLong = errors.New("a line is too long, which writ can't have written")

// block returns the complete lines between two positions. A missing file has none: it was too old.
func (d dayFile) block(ctx context.Context, from, end change.Position) (lines []rawLine, err error) {
	file, err := os.Open(d.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return linesOf(ctx, file, from, end)
}

// linesOf returns the complete lines of an open file between two positions.
func linesOf(ctx context.Context, file *os.File, from, end change.Position) (lines []rawLine, err error) {
	data := make([]byte, end-from)
	n, err := file.ReadAt(data, from.Offset())
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	for text := range bytes.Lines(data[:n]) {
		if text, complete := bytes.CutSuffix(text, []byte("\n")); complete {
			lines = append(lines, rawLine{text, from})
			from = lines[len(lines)-1].next()
		}
	}
	if n == blockSize && len(lines) == 0 {
		return nil, fmt.Errorf("%s: %w", file.Name(), errLong)
	}
	return lines, ctx.Err()
}

// beginsLine reports whether a position is before a line or at the end. If that can't be read, it is assumed.
func (f Folder) beginsLine(ctx context.Context, at change.Position) bool {
	files, err := f.files()
	i := slices.IndexFunc(files, func(file dayFile) bool { return file.first == at.Day() })
	if at.Offset() == 0 || err != nil || i < 0 {
		return true
	}
	newline, err := files[i].block(ctx, at-1, at)
	return len(newline) > 0 || err != nil
}
