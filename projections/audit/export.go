package audit

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding"
	"errors"
	"fmt"
	"hash"
	"io"
	"time"

	"github.com/writ-pve/writ/domain/eventstore"
	"github.com/writ-pve/writ/domain/op"
)

// ExportVersion is the version of the export's format.
const ExportVersion = 1

// The lines of an export are an exportHeader, exportEvents by position, and an exportManifest. An exportGap replaces an
// unreadable event. The first member identifies the kind of line.
type exportHeader struct {
	Version int                 `json:"writ_export"`
	Ledger  eventstore.LedgerID `json:"ledger"`
	After   uint64              `json:"after"` // the position after which the export begins; 0 at the ledger's beginning
}

type exportEvent struct {
	Position uint64    `json:"position"`
	Stream   string    `json:"stream"`
	Revision uint64    `json:"revision"`
	ID       string    `json:"id"`
	Type     string    `json:"type"`
	At       time.Time `json:"recorded_at"`
	// The bytes as stored, in base64.
	Data     []byte `json:"data"`
	Metadata []byte `json:"metadata"`
}

type exportGap struct {
	Position uint64 `json:"unreadable"`
	Why      string `json:"why"`
}

type exportManifest struct {
	Manifest Manifest `json:"manifest"`
}

// A Manifest is the last line of a complete export.
type Manifest struct {
	Ledger     eventstore.LedgerID `json:"ledger"`
	After      uint64              `json:"after"`
	Events     uint64              `json:"events"`
	Last       uint64              `json:"last_position"`
	Unreadable uint64              `json:"unreadable"`
	SHA256     op.Digest           `json:"sha256"` // of all lines before, including line ends
}

// An Exporter writes a ledger as lines of JSON, which Verify checks like the store. They hold whole writs, even those that
// can still be submitted, so guard an export like the ledger. Don't call its methods concurrently.
type Exporter struct {
	w        io.Writer
	sum      hash.Hash
	manifest Manifest
	reached  uint64               // position of the newest event or gap that was written
	resumed  *eventstore.Recorded // newest event of an earlier run, which the ledger must still have
	before   eventstore.Position  // of the event before resumed; 0 if there is none
	begun    bool
	line     bytes.Buffer
}

// NewExporter begins an export after a cursor. Verify only accepts exports from the ledger's beginning as complete.
func NewExporter(w io.Writer, ledger eventstore.LedgerID, after eventstore.Cursor) *Exporter {
	p, _ := after.Position()
	return &Exporter{w: w, sum: sha256.New(), reached: uint64(p), manifest: Manifest{Ledger: ledger, After: uint64(p), Last: uint64(p)}}
}

// LedgerID returns the exported ledger.
func (x *Exporter) LedgerID() eventstore.LedgerID { return x.manifest.Ledger }

// Export writes the events that exist at the time of the call, and the manifest. After an error, ResumeExport can continue.
// Each line is one Write, so the writer should be buffered.
func (x *Exporter) Export(ctx context.Context, l Ledger, progress func(Progress)) (Manifest, error) {
	if l.LedgerID() != x.manifest.Ledger {
		return Manifest{}, x.foreign(l.LedgerID())
	}
	if err := x.begin(); err != nil {
		return Manifest{}, err
	}
	if err := x.sameHistory(ctx, l); err != nil {
		return Manifest{}, err
	}

	src := &StoreReader{ledger: l, measured: progress != nil}
	if x.manifest.Events > 0 || x.reached > 0 {
		src.from = eventstore.After(eventstore.Position(x.reached))
	}
	for e, err := range src.Events(ctx, eventstore.Filter{}) {
		var gap *UnreadableError
		switch {
		case errors.As(err, &gap):
			x.manifest.Unreadable++
			x.reached = uint64(gap.Position)
			err = x.write(exportGap{Position: uint64(gap.Position), Why: SafeLine(gap.Why)})
		case err == nil:
			err = x.event(&e)
		}
		if err != nil {
			return Manifest{}, fmt.Errorf("export: %w", err)
		}

		if progress != nil && x.manifest.Events%ProgressEvery == 0 {
			done, total := src.Progress()
			progress(Progress{Events: x.manifest.Events, Done: done, Total: total})
		}
	}

	if err := ctx.Err(); err != nil {
		return Manifest{}, fmt.Errorf("export: %w", err)
	}
	return x.end()
}

// begin writes the header, unless the export is resumed.
func (x *Exporter) begin() error {
	if x.begun {
		return nil
	}
	x.begun = true
	return x.write(exportHeader{Version: ExportVersion, Ledger: x.manifest.Ledger, After: x.manifest.After})
}

// end writes the manifest.
func (x *Exporter) end() (Manifest, error) {
	x.manifest.SHA256 = op.Digest(x.sum.Sum(nil))
	return x.manifest, x.write(exportManifest{x.manifest})
}

// sameHistory checks that the ledger still has the newest event of a resumed export. If it was restored from a backup since,
// an export of both parts would look forged.
func (x *Exporter) sameHistory(ctx context.Context, l Ledger) error {
	if x.resumed == nil || x.resumed.Position == 0 {
		return nil
	}
	src := &StoreReader{ledger: l}
	if from := x.From(); from > 0 {
		src.from = eventstore.After(from)
	}
	for e, err := range src.Events(ctx, eventstore.Filter{}) {
		var gap *UnreadableError
		switch {
		case errors.As(err, &gap) && gap.Position < x.resumed.Position:
			continue
		case errors.As(err, &gap):
			return nil // it was damaged after it was exported
		case err != nil:
			return fmt.Errorf("export: %w", err)
		case e.Position == x.resumed.Position && e.ID == x.resumed.ID:
			return nil
		}
		break
	}
	return x.anotherCopy()
}

func (x *Exporter) anotherCopy() error {
	return fmt.Errorf("resume an export: the store doesn't have its last event, at position %d, "+
		"so the ledger is another copy now; begin a new export", x.resumed.Position)
}

func (x *Exporter) foreign(ledger eventstore.LedgerID) error {
	return fmt.Errorf("export: the store has ledger %s, the export ledger %s", ledger, x.manifest.Ledger)
}

func (x *Exporter) event(e *eventstore.Recorded) error {
	x.manifest.Events++
	x.manifest.Last, x.reached = uint64(e.Position), uint64(e.Position)
	return x.write(exportEvent{
		Position: uint64(e.Position), Stream: string(e.Stream), Revision: uint64(e.Revision), ID: op.ID(e.ID).String(), Type: e.Type,
		At: e.RecordedAt.UTC(), Data: e.Data, Metadata: e.Metadata,
	})
}

func (x *Exporter) write(v any) error {
	data, err := op.Marshal(v)
	if err != nil {
		return err
	}
	return x.put(data)
}

// put writes an encoded line.
func (x *Exporter) put(data []byte) error {
	x.line.Reset()
	x.line.Write(data)
	x.line.WriteByte('\n')
	x.sum.Write(x.line.Bytes())
	_, err := x.w.Write(x.line.Bytes())
	return err
}

// ResumeExport reads an export and returns an Exporter that continues it by writing to w. It also returns the length to keep:
// truncate the file to it before writing, as it may end with a manifest or an incomplete line.
func ResumeExport(r io.Reader, w io.Writer) (*Exporter, int64, error) {
	lines := newLineReader(r)
	h, err := readHeader(lines)
	if err != nil {
		return nil, 0, err
	}

	x := &Exporter{
		w: w, sum: sha256.New(), begun: true, reached: h.After,
		manifest: Manifest{Ledger: h.Ledger, After: h.After, Last: h.After},
	}
	good := lines.read
	for {
		before, err := cloneHash(lines.sum)
		if err != nil {
			return nil, 0, err
		}

		line, err := lines.next()
		if errors.Is(err, io.EOF) || errors.Is(err, errLineCutOff) {
			x.sum = before
			return x, good, nil
		}
		if err != nil {
			return nil, 0, fmt.Errorf("resume an export: %w", err)
		}

		switch e, gap, manifest, err := parseLine(line); {
		case err != nil:
			return nil, 0, fmt.Errorf("resume an export: line %d: %w; begin a new one", lines.number, err)
		case manifest != nil:
			if manifest.SHA256 != op.Digest(before.Sum(nil)) {
				return nil, 0, errors.New("resume an export: its lines don't match its manifest; begin a new one")
			}
			x.sum = before
			return x, good, nil
		case gap != nil:
			x.manifest.Unreadable++
			x.reached = gap.Position
		case uint64(e.Position) <= x.reached && x.manifest.Events > 0:
			return nil, 0, fmt.Errorf("resume an export: line %d: position %d after %d; begin a new one",
				lines.number, e.Position, x.reached)
		default:
			x.before = eventstore.Position(x.manifest.Last)
			x.manifest.Events++
			x.manifest.Last = uint64(e.Position)
			x.reached = x.manifest.Last
			x.resumed = &eventstore.Recorded{Position: e.Position, ID: e.ID}
		}
		good = lines.read
	}
}

// cloneHash copies the state of a SHA-256.
func cloneHash(h hash.Hash) (hash.Hash, error) {
	state, ok := h.(encoding.BinaryMarshaler)
	if !ok {
		return nil, errors.New("resume an export: SHA-256 can't copy its state")
	}
	data, err := state.MarshalBinary()
	if err != nil {
		return nil, fmt.Errorf("resume an export: %w", err)
	}
	c := sha256.New()
	if u, ok := c.(encoding.BinaryUnmarshaler); ok {
		err = u.UnmarshalBinary(data)
	}
	return c, err
}
