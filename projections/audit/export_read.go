package audit

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"iter"
	"regexp"
	"strings"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// maxExportLine is the maximum length of a line. The largest event in base64 is shorter.
const maxExportLine = 2 << 20

// maxBadLines is the number of unreadable or blank lines in a row at which reading stops.
const maxBadLines = 1000

var (
	// errLineTooLong replaces a skipped line.
	errLineTooLong = fmt.Errorf("a line longer than %d bytes", maxExportLine)
	// errLineCutOff replaces a last line without its end. A broken connection returns io.ErrUnexpectedEOF instead,
	// which says nothing about the export.
	errLineCutOff = errors.New("a line that was cut off")
)

// A lineReader reads the lines of an export in bounded memory, and computes their digest.
type lineReader struct {
	in     *bufio.Reader
	sum    hash.Hash
	read   int64 // bytes of the lines so far
	number int
	buf    []byte
}

func newLineReader(r io.Reader) *lineReader {
	return &lineReader{in: bufio.NewReaderSize(r, 256<<10), sum: sha256.New()}
}

// next returns a line without its end. The next call overwrites it.
func (l *lineReader) next() ([]byte, error) {
	l.buf = l.buf[:0]
	tooLong := false
	for {
		part, err := l.in.ReadSlice('\n')
		l.sum.Write(part)
		l.read += int64(len(part))
		tooLong = tooLong || len(l.buf)+len(part) > maxExportLine
		if !tooLong {
			l.buf = append(l.buf, part...)
		}

		switch {
		case tooLong && (err == nil || l.number == 0): // without a header, the rest is of no use
			l.number++
			return nil, errLineTooLong
		case err == nil:
			l.number++
			return l.buf[:len(l.buf)-1], nil
		case errors.Is(err, bufio.ErrBufferFull):
		case errors.Is(err, io.EOF) && bytes.HasPrefix(l.buf, []byte(manifestStart)) && bytes.HasSuffix(l.buf, []byte("}}")):
			return l.buf, nil // editors and shells drop the last line end, which no digest covers
		case errors.Is(err, io.EOF) && (len(l.buf) > 0 || tooLong):
			return nil, errLineCutOff
		default:
			return nil, err
		}
	}
}

// digestBeforeManifest returns the digest of all lines so far if the manifest is next. Otherwise it returns zero.
func (l *lineReader) digestBeforeManifest() op.Digest {
	if next, err := l.in.Peek(len(manifestStart)); err == nil && string(next) == manifestStart {
		return op.Digest(l.sum.Sum(nil))
	}
	return op.Digest{}
}

// An IncompleteError describes what an export lacks.
type IncompleteError struct{ Expected, Found string }

func (e *IncompleteError) Error() string { return "export: " + e.Found + ", expected " + e.Expected }

// An Export reads what an Exporter wrote. Call Events only once.
type Export struct {
	file   *countingReader
	lines  *lineReader
	header exportHeader
	size   uint64
}

// OpenExport reads the first line of an export, in any form that [AsWritten] accepts. An unknown size is 0.
func OpenExport(r io.Reader, size int64) (*Export, error) {
	x := &Export{file: &countingReader{Reader: r}, size: uint64(max(size, 0))}
	written, err := AsWritten(x.file)
	if err != nil {
		return x, fmt.Errorf("read an export: %w", err)
	}
	x.lines = newLineReader(written)
	x.header, err = readHeader(x.lines)
	return x, err
}

func readHeader(l *lineReader) (h exportHeader, err error) {
	start, _ := l.in.Peek(128) // fewer, if there are no more
	why := reencoded(start)
	line, err := l.next()
	badLine := errors.Is(err, io.EOF) || errors.Is(err, errLineCutOff) || errors.Is(err, errLineTooLong)
	switch {
	case err != nil && !badLine:
		return h, fmt.Errorf("read an export: %w", err)
	case why.Exists():
		return h, errors.New("read an export: " + why.String())
	case err != nil || !bytes.HasPrefix(line, []byte(`{"writ_export":`)):
		return h, errors.New("read an export: the first line is not a header of writ audit export")
	}
	if err := op.Unmarshal(line, &h); err != nil {
		return h, fmt.Errorf("read an export: header: %s", SafeLine(err.Error()))
	}
	if h.Version != ExportVersion {
		return h, fmt.Errorf("read an export: version %d is unknown to this program, which reads %d", h.Version, ExportVersion)
	}
	return h, nil
}

var headerForm = regexp.MustCompile(`^\{"writ_export":\S*(\n|$)`)

const copyAgain = "; copy it again, as a binary file, or write it with --out FILE instead of >"

// reencoded describes a change of encoding that an export's first bytes reveal. Digests are over bytes, so a sound ledger
// would seem damaged.
func reencoded(start []byte) op.Obstacle {
	switch {
	case bytes.HasPrefix(start, []byte(`{"kind":`)):
		return op.Because("it holds the changes that passed the gateway; the ledger is in the file without -changes")
	case bytes.Contains(start, []byte(`"writ_export"`)) && !headerForm.Match(start):
		return op.Because("an editor or another program has reformatted it" + copyAgain)
	}
	return op.Obstacle{}
}

// Name implements Reader.
func (x *Export) Name() string { return "export" }

// LedgerID implements Reader.
func (x *Export) LedgerID() eventstore.LedgerID { return x.header.Ledger }

// Progress implements Reader, in bytes.
func (x *Export) Progress() (done, total uint64) { return x.file.read.Load(), x.size }

// Events implements Reader. An *IncompleteError describes what is missing, such as events that the manifest counts.
// More elements may follow it.
func (x *Export) Events(ctx context.Context, filter eventstore.Filter) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		if x.header.After > 0 {
			found := fmt.Sprintf("one that starts after position %d", x.header.After)
			if !yield(eventstore.Recorded{}, &IncompleteError{"an export from the ledger's beginning", found}) {
				return
			}
		}

		x.readBody(ctx, filter, yield)
	}
}

// readBody yields the events and errors of the lines after the header.
func (x *Export) readBody(ctx context.Context, filter eventstore.Filter, yield func(eventstore.Recorded, error) bool) {
	read := Manifest{Ledger: x.header.Ledger, After: x.header.After, Last: x.header.After}
	lastReadable := x.lines.number
	for ctx.Err() == nil {
		if x.lines.number-lastReadable >= maxBadLines {
			yield(eventstore.Recorded{}, tooManyBadLines(lastReadable))
			return
		}

		read.SHA256 = x.lines.digestBeforeManifest()
		line, err := x.lines.next()
		switch {
		case errors.Is(err, errLineTooLong):
			if !yield(eventstore.Recorded{}, x.unreadable(read.Last, err.Error())) {
				return
			}
			continue
		case err != nil:
			yield(eventstore.Recorded{}, explainEarlyEnd(err))
			return
		}

		e, gap, manifest, err := parseLine(line)
		if err == nil {
			lastReadable = x.lines.number
		}

		switch {
		case err != nil:
			err = x.unreadable(read.Last, err.Error())
		case manifest != nil:
			x.end(read, *manifest, yield)
			return
		case gap != nil:
			read.Unreadable++
			err = x.unreadable(gap.Position, "the store couldn't read it either: "+SafeLine(gap.Why))
		default:
			read.Events++
			read.Last = uint64(e.Position)
			if !filter.Passes(e.Stream) {
				continue
			}
		}

		if !yield(e, err) {
			return
		}
	}

	yield(eventstore.Recorded{}, ctx.Err())
}

func tooManyBadLines(after int) error {
	found := fmt.Sprintf("%d unreadable lines in a row after line %d, so the rest wasn't read", maxBadLines, after)
	return &IncompleteError{"the lines of an export", found}
}

// explainEarlyEnd returns the error to report when reading fails before the manifest.
func explainEarlyEnd(err error) error {
	switch {
	case errors.Is(err, io.EOF):
		found := "an end without one: the export was cut off or is not finished"
		return &IncompleteError{"a manifest at the end", found}
	case errors.Is(err, errLineCutOff):
		return &IncompleteError{"a manifest at the end", "a line that was cut off"}
	case errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("read an export: the connection broke, which says nothing about the ledger; try again: %w", err)
	}
	return fmt.Errorf("read an export: %w", err)
}

// unreadable returns the error for the line that was just read.
func (x *Export) unreadable(position uint64, why string) error {
	return &UnreadableError{Position: eventstore.Position(position), Line: x.lines.number, Why: why}
}

const manifestStart = `{"manifest":`

// end compares what was read with what the manifest says.
func (x *Export) end(read, manifest Manifest, yield func(eventstore.Recorded, error) bool) {
	if read != manifest {
		expected, found := differences(manifest, read)
		if !yield(eventstore.Recorded{}, &IncompleteError{"what the manifest says: " + expected, found}) {
			return
		}
	}
	switch _, err := x.lines.next(); {
	case err == nil, errors.Is(err, errLineCutOff), errors.Is(err, errLineTooLong):
		yield(eventstore.Recorded{}, &IncompleteError{"nothing after the manifest", "more lines"})
	case !errors.Is(err, io.EOF):
		yield(eventstore.Recorded{}, fmt.Errorf("read an export: %w", err))
	}
}

// differences lists the fields that differ between two manifests.
func differences(a, b Manifest) (inA, inB string) {
	var as, bs []string
	for _, f := range []struct {
		name string
		a, b any
	}{
		{"ledger", a.Ledger, b.Ledger},
		{"after", a.After, b.After},
		{"events", a.Events, b.Events},
		{"last_position", a.Last, b.Last},
		{"unreadable", a.Unreadable, b.Unreadable},
		{"sha256", a.SHA256, b.SHA256},
	} {
		if f.a != f.b {
			as, bs = append(as, fmt.Sprintf("%s %v", f.name, f.a)), append(bs, fmt.Sprintf("%s %v", f.name, f.b))
		}
	}
	return strings.Join(as, ", "), strings.Join(bs, ", ")
}

// parseLine parses any line but the first. The results share no memory with the line.
func parseLine(line []byte) (e eventstore.Recorded, gap *exportGap, manifest *Manifest, err error) {
	switch {
	case bytes.HasPrefix(line, []byte(manifestStart)):
		var m exportManifest
		err = op.Unmarshal(line, &m)
		manifest = &m.Manifest
	case bytes.HasPrefix(line, []byte(`{"unreadable":`)):
		gap = new(exportGap)
		err = op.Unmarshal(line, gap)
	default:
		var w exportEvent
		if err = op.Unmarshal(line, &w); err == nil {
			e, err = w.recorded()
		}
	}
	if err != nil {
		return eventstore.Recorded{}, nil, nil, errors.New(SafeLine(err.Error()))
	}
	return e, gap, manifest, nil
}

func (w *exportEvent) recorded() (eventstore.Recorded, error) {
	e := eventstore.Recorded{
		Stream: eventstore.StreamID(w.Stream), Revision: eventstore.Revision(w.Revision), Position: eventstore.Position(w.Position),
		Type: w.Type, Data: w.Data, Metadata: w.Metadata, RecordedAt: w.At,
	}
	id, err := hex.DecodeString(strings.ReplaceAll(w.ID, "-", ""))
	switch {
	case err != nil || len(id) != len(e.ID) || op.ID(id).String() != w.ID:
		return eventstore.Recorded{}, fmt.Errorf("id: %q is not a UUID in lower case", SafeLine(w.ID))
	case w.Stream == "":
		return eventstore.Recorded{}, errors.New("stream: missing")
	case w.Type == "":
		return eventstore.Recorded{}, errors.New("type: missing")
	}
	e.ID = eventstore.EventID(id)
	return e, nil
}
