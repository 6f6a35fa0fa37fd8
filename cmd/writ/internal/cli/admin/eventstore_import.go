package admin

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/google/uuid"

	"github.com/writ-pve/writ/adapters/esdbserver"
	"github.com/writ-pve/writ/cmd/writ/internal/files"
	"github.com/writ-pve/writ/domain/eventstore"
)

// An importedEvent is one line of a file of test data.
type importedEvent struct {
	Position    uint64 `json:"position"`
	Stream      string `json:"stream"`
	Revision    uint64 `json:"revision"`
	ID          string `json:"id"`
	Type        string `json:"type"`
	ContentType string `json:"contentType"`
	Created     int64  `json:"created"` // in 100 ns since 1970
	Data        []byte `json:"data"`
	Metadata    []byte `json:"metadata"`
}

// maxImportedLine bounds a line: an event in base64.
const maxImportedLine = 2 * eventstore.MaxEventBytes

// importedEvents reads events from a file, one JSON object per line. The store validates them.
func importedEvents(path string) iter.Seq2[eventstore.Recorded, error] {
	return func(yield func(eventstore.Recorded, error) bool) {
		f, err := os.Open(path) //nolint:gosec // the person names the file
		if err != nil {
			yield(eventstore.Recorded{}, files.Error("read", path, err))
			return
		}
		defer f.Close()

		lines := bufio.NewReaderSize(f, maxImportedLine)
		for n := 1; ; n++ {
			line, err := lines.ReadSlice('\n')
			if errors.Is(err, io.EOF) && len(line) == 0 {
				return
			}
			if err != nil && !errors.Is(err, io.EOF) {
				yield(eventstore.Recorded{}, fmt.Errorf("read %s: line %d: %w", path, n, err))
				return
			}

			e, err := parseImported(line)
			if err != nil {
				err = fmt.Errorf("read %s: line %d: %v", path, n, err)
			}
			if !yield(e, err) || err != nil {
				return
			}
		}
	}
}

func parseImported(line []byte) (eventstore.Recorded, error) {
	var v importedEvent
	if err := json.Unmarshal(line, &v, json.RejectUnknownMembers(true)); err != nil {
		return eventstore.Recorded{}, err
	}
	id, err := uuid.Parse(v.ID)
	if err != nil {
		return eventstore.Recorded{}, fmt.Errorf("id %.40q is not a UUID", v.ID)
	}
	return eventstore.Recorded{
		Stream:     eventstore.StreamID(v.Stream),
		Revision:   eventstore.Revision(v.Revision),
		Position:   eventstore.Position(v.Position),
		ID:         eventstore.EventID(id),
		Type:       esdbserver.StoredType(v.Type, v.ContentType),
		Data:       v.Data,
		Metadata:   v.Metadata,
		RecordedAt: time.Unix(v.Created/1e7, v.Created%1e7*100).UTC(),
	}, nil
}
