package audit

import (
	"errors"
	"fmt"
	"io"

	"github.com/writ-pve/writ/domain/eventstore"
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

	relay := exportRelay{
		exporter: x,
		lines:    lines,
		progress: progress,
		received: Manifest{Ledger: h.Ledger, After: h.After, Last: h.After},
		sameCopy: x.resumed == nil,
		overlaps: x.manifest.Events+x.manifest.Unreadable+x.manifest.After > 0,
	}
	if err := relay.copyLines(); err != nil {
		return Manifest{}, err
	}

	return x.end()
}

// From returns the position after which an export for Relay must begin; 0 is the ledger's beginning. The newest written event
// follows it, and shows whether the ledger is still the same. Some stores only accept the position of an event.
func (x *Exporter) From() eventstore.Position {
	if x.resumed == nil {
		return eventstore.Position(x.reached)
	}
	return x.before
}

// An exportRelay copies the lines of a received export to an Exporter.
type exportRelay struct {
	exporter *Exporter
	lines    *lineReader
	progress func(Progress) // may be nil
	received Manifest       // describes the lines so far
	// sameCopy is true once the newest written event has been received again, which shows that both parts come from
	// the same copy of the ledger. Without such an event, it is true from the start.
	sameCopy bool
	// overlaps is true if the exporter had already reached a position, so the first lines may be repeats.
	overlaps bool
}

// copyLines copies all lines before the manifest, and then checks the manifest.
func (r *exportRelay) copyLines() error {
	for {
		r.received.SHA256 = r.lines.digestBeforeManifest()
		line, err := r.lines.next()
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return fmt.Errorf("export: it ended early: %w", err)
		}

		e, gap, manifest, err := parseLine(line)
		switch {
		case err != nil:
			return fmt.Errorf("export: %w: line %d: %w", ErrAltered, r.lines.number, err)
		case manifest != nil:
			return r.checkManifest(*manifest)
		case gap != nil:
			err = r.copyGap(line, gap.Position)
		default:
			err = r.copyEvent(line, e)
		}
		if err != nil {
			return err
		}
	}
}

func (r *exportRelay) checkManifest(manifest Manifest) error {
	if manifest != r.received {
		expected, found := differences(manifest, r.received)
		return fmt.Errorf("export: %w: %s, not %s", ErrAltered, found, expected)
	}
	if !r.sameCopy {
		return r.exporter.anotherCopy()
	}
	return nil
}

func (r *exportRelay) copyGap(line []byte, position uint64) error {
	x := r.exporter
	r.received.Unreadable++

	if !r.sameCopy && position == uint64(x.resumed.Position) {
		r.sameCopy = true // the event was damaged after it was exported
	}
	if r.isRepeat(position) {
		return nil
	}

	x.manifest.Unreadable++
	return r.write(line, position)
}

func (r *exportRelay) copyEvent(line []byte, e eventstore.Recorded) error {
	x := r.exporter
	position := uint64(e.Position)
	r.received.Events++
	r.received.Last = position

	if !r.sameCopy && e.Position >= x.resumed.Position {
		if e.Position != x.resumed.Position || e.ID != x.resumed.ID {
			return x.anotherCopy()
		}
		r.sameCopy = true
	}
	if r.isRepeat(position) {
		return nil
	}

	x.manifest.Events++
	x.manifest.Last = position
	return r.write(line, position)
}

func (r *exportRelay) isRepeat(position uint64) bool {
	return r.overlaps && position <= r.exporter.reached
}

func (r *exportRelay) write(line []byte, position uint64) error {
	x := r.exporter
	x.reached = position
	if err := x.put(line); err != nil {
		return fmt.Errorf("export: %w", err)
	}

	if r.progress != nil && x.manifest.Events%ProgressEvery == 0 {
		r.progress(Progress{Events: x.manifest.Events, Done: uint64(r.lines.read)})
	}
	return nil
}
