package audit

import (
	"errors"
	"fmt"
	"io"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// ErrAltered means that a received export doesn't match its digest.
var ErrAltered = errors.New("the export was altered in transit")

// Relay is Export with a received export instead of the store, which must begin after From. After ErrAltered, discard
// everything that was written.
func (x *Exporter) Relay(r io.Reader, progress func(Progress)) (Manifest, error) {
	lines := newLineReader(r)
	h, err := readHeader(lines)
	switch {
	case err != nil:
		return Manifest{}, err
	case h.Ledger != x.manifest.Ledger:
		return Manifest{}, x.foreign(h.Ledger)
	case h.After != uint64(x.From()):
		return Manifest{}, fmt.Errorf("export: it continues after position %d, but received what follows %d", x.From(), h.After)
	}
	if err := x.begin(); err != nil {
		return Manifest{}, err
	}
	read := Manifest{Ledger: h.Ledger, After: h.After, Last: h.After}
	known := x.resumed == nil
	written := x.manifest.Events+x.manifest.Unreadable+x.manifest.After > 0
	for {
		if next, err := lines.in.Peek(len(manifestStart)); err == nil && string(next) == manifestStart {
			read.SHA256 = op.Digest(lines.sum.Sum(nil)) // of the lines before it
		}
		line, err := lines.next()
		if err != nil {
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return Manifest{}, fmt.Errorf("export: it ended early: %w", err)
		}
		e, gap, manifest, err := parseLine(line)
		at := uint64(e.Position)
		switch {
		case err != nil:
			return Manifest{}, fmt.Errorf("export: %w: line %d: %w", ErrAltered, lines.number, err)
		case manifest != nil && *manifest != read:
			expected, found := differences(*manifest, read)
			return Manifest{}, fmt.Errorf("export: %w: %s, not %s", ErrAltered, found, expected)
		case manifest != nil && !known:
			return Manifest{}, x.anotherCopy()
		case manifest != nil:
			return x.end()
		case gap != nil:
			read.Unreadable++
			at = gap.Position
			known = known || at == uint64(x.resumed.Position) // damaged after it was exported
		default:
			read.Events++
			read.Last = at
			if !known && e.Position >= x.resumed.Position {
				if known = e.Position == x.resumed.Position && e.ID == x.resumed.ID; !known {
					return Manifest{}, x.anotherCopy()
				}
			}
		}
		if written && at <= x.reached {
			continue
		}
		if gap != nil {
			x.manifest.Unreadable++
		} else {
			x.manifest.Events++
			x.manifest.Last = at
		}
		x.reached = at
		if err := x.put(line); err != nil {
			return Manifest{}, fmt.Errorf("export: %w", err)
		}
		if progress != nil && x.manifest.Events%ProgressEvery == 0 {
			progress(Progress{Events: x.manifest.Events, Done: uint64(lines.read)})
		}
	}
}

// From returns the position after which an export for Relay must begin; 0 is the ledger's beginning. The newest written event
// follows it, and shows whether the ledger is still the same. Some stores only accept the position of an event.
func (x *Exporter) From() eventstore.Position {
	if x.resumed == nil {
		return eventstore.Position(x.reached)
	}
	return x.before
}
